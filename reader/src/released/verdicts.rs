//! Reads what earlier releases said only in sentences. The phrases here are theirs, and never change.

use crate::verdicts::evidence::facts::Injection;
use crate::verdicts::{
    Check, CheckName, OperationRow, Overlap, Reason, Verdict, VerdictDocument, Violation, fact,
};
use faults::{Link, PartitionShape};
use history::NodeId;
use records::values::text::without_more;
use workloads::Rule;

impl VerdictDocument {
    /// Adds the reasons that a document from a file may lack.
    pub fn upgraded(mut self) -> Self {
        self.checks.iter_mut().for_each(Check::upgrade);
        self
    }
}

impl Check {
    /// Returns the reason, also of a check that a program of an earlier release has built.
    pub(crate) fn released_reason(&self) -> Option<Reason> {
        self.reason().or_else(|| reason(self))
    }

    /// Returns whether the first crash is the report of a sanitizer, in a verdict that has no fact for that.
    pub(crate) fn has_released_sanitizer_report(&self) -> bool {
        let exits = self.get(fact::UNEXPLAINED).unwrap_or_default();
        exits.first().is_some_and(|text| text.starts_with("a sanitizer found a defect"))
    }

    /// Returns the nodes of a failure whose record has only a sentence.
    pub(crate) fn released_nodes(&self) -> Vec<NodeId> {
        named_nodes(&self.message)
    }

    /// Returns the part of the message by which earlier releases told failures apart.
    pub fn released_symptom(&self) -> &str {
        use CheckName::{Assertions, Crashes, Programs};
        match self.known_name() {
            Some(Assertions | Programs | Crashes) => without_more(&self.message),
            _ => self.message.split([':', ';']).next().unwrap_or_default(),
        }
    }

    /// Brings a check of an earlier release up to date: infers its reason, and marks the warnings about a short run.
    fn upgrade(&mut self) {
        if self.is(CheckName::Isolation) {
            self.message = with_plain_names(&self.message);
        }
        if self.verdict == Verdict::Valid || self.code().is_some() {
            return;
        }
        self.set_reason(reason(self));
        let has_no_time_warnings = self.other_warnings().count() == self.warnings.len();
        if has_no_time_warnings {
            for warning in std::mem::take(&mut self.warnings) {
                match warning.contains("`--time`") {
                    true => self.warn_of_time(warning),
                    false => self.warnings.push(warning),
                }
            }
        }
    }
}

/// Infers the [`Reason`] of a check from its message and its first violation.
fn reason(check: &Check) -> Option<Reason> {
    use CheckName::{Coverage, Isolation, Linearizable, Power, Recovery, Replicas};
    let says = |phrase| check.message.contains(phrase);
    let first = check.violations.first();
    let has_cycle = first.is_some_and(|first| !first.cycle.is_empty());
    let is_disordered = says("incompatible-order") && !check.has(fact::LOST_WRITES);
    Some(match check.known_name()? {
        Linearizable if says("ended before its time") => Reason::Broken(Rule::LeaseEndedEarly),
        Linearizable if says("released twice") => Reason::Broken(Rule::ReleasedTwice),
        Linearizable if says("token") && says("become invalid") => {
            Reason::Broken(Rule::TokenRevived)
        }
        Linearizable if says("gave a wrong answer to") && first.is_none() => Reason::WrongAnswer,
        Linearizable => first?.order_reason()?,
        Isolation if has_cycle || is_disordered => Reason::Broken(Rule::DependencyCycle),
        Recovery if says("catch up") => Reason::NodeBehind,
        Recovery if says("replaced") => Reason::StuckChange,
        Replicas if says("but holds other") => Reason::DifferentStates,
        Coverage if says("the run ended before its final") => Reason::EndedEarly,
        Power if says("answers did not match their requests") => Reason::UnmatchedAnswers,
        _ => return None,
    })
}

impl Violation {
    /// Returns how many sentences precede the checker's proof.
    pub(crate) fn released_preamble(&self) -> usize {
        let openings =
            [" had finished ", "The outcome of ", " legal order ", "Nothing can come first"];
        let is_proof = |sentence: &String| openings.iter().any(|words| sentence.contains(words));
        self.sentences.iter().take_while(|sentence| !is_proof(sentence)).count()
    }

    /// Implements [`workloads::Culprit::Contradicting`], which no built-in workload uses.
    pub(crate) fn contradicts(&self, row: &OperationRow) -> bool {
        let named = format!("{} ({}", row.text, row.process);
        self.sentences
            .iter()
            .any(|sentence| sentence.starts_with("But ") && sentence.contains(&named))
    }
}

impl Overlap {
    /// Reads the values in a detail: `n2`, `one-way-in n2`, `n1 ┃ n2 n3` or `n1 ┃ n3 bridged by n2`.
    pub(crate) fn released_injection(&self) -> Injection {
        let Self { fault, detail, start, end } = self.clone();
        let mut sides = "";
        let mut nodes = "";
        let mut shape_name = None;
        if let Some((bridged, bridge)) = detail.split_once(" bridged by ") {
            sides = bridged;
            nodes = bridge;
            shape_name = Some("bridge");
        } else if detail.contains('┃') {
            sides = &detail;
        } else {
            nodes = &detail;
            shape_name = detail.split(' ').next();
        }
        let shape = PartitionShape::ALL.into_iter().find(|known| Some(known.name()) == shape_name);
        let nodes = named_nodes(nodes);
        let cut = links_between_sides(sides);
        let form =
            detail.split(' ').next().and_then(|name| serde_json::from_value(name.into()).ok());
        Injection { fault, nodes, cut, shape, form, detail, start, end, ..Injection::default() }
    }
}

/// Returns the links from each side of a text such as `n1 ┃ n2 n3` to every other side.
fn links_between_sides(sides: &str) -> Vec<Link> {
    let all = named_nodes(sides);
    let mut cut = Vec::new();
    for side in sides.split('┃').map(named_nodes) {
        for to in all.iter().filter(|node| !side.contains(node)) {
            cut.extend(side.iter().map(|from| Link::new(*from, *to)));
        }
    }
    cut
}

fn named_nodes(text: &str) -> Vec<NodeId> {
    text.split(|c: char| !c.is_alphanumeric()).flat_map(str::parse::<NodeId>).collect()
}

/// Puts plain words before each bare name of an anomaly that ends a clause, as in `not serializable: G1a`.
fn with_plain_names(text: &str) -> String {
    let clause = |clause: &str| {
        let (before, name) = clause.split_at(clause.rfind(": ").map_or(0, |colon| colon + 2));
        format!("{before}{}", workloads::anomaly_in_words(name))
    };
    text.split("; ").map(clause).collect::<Vec<_>>().join("; ")
}
