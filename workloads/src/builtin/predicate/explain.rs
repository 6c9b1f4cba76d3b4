//! Explains a counterexample by conditions and rows.

use super::search::{Case, Counterexample, reads};
use super::step::{self, Row, Statement};
use super::table::Table;
use super::versions::{Absence, Access, INSERTED};
use crate::promise::{direct_violation, explain_failure};
use crate::{AnomalySummary, Dependency, FailureEvidence, Rule, TransactionProof};
use checker::Violation;
use checker::transactions::{self, AnomalyKind, Proof, Reason};

pub(super) struct Explainer<'a> {
    table: &'a Table<'a>,
    cases: &'a [Case],
    /// The transactions that are shown as T1, T2, …
    shown: Vec<usize>,
}

impl<'a> Explainer<'a> {
    pub(super) fn new(found: &'a Counterexample<'a>) -> Self {
        Self { table: &found.table, cases: &found.cases, shown: Vec::from_iter(found.involved()) }
    }

    /// Returns the name of the first case's anomaly. Adya's suffix `-item` is for cycles without a phantom.
    pub(super) fn name(&self) -> String {
        let name = self.cases[0].anomaly.name();
        match self.phantom() {
            Some(_) => format!("a phantom ({})", name.replace("-item", "")),
            None => name,
        }
    }

    /// Returns a transaction and the key of a row that it did not find, if the proof of the first case contains
    /// such a read. Of several in a cycle, returns the smallest pair.
    fn phantom(&self) -> Option<(usize, usize)> {
        let (txn, key) = match &self.cases[0].anomaly.proof {
            Proof::Cycle(steps) => steps
                .iter()
                .filter_map(|step| match &step.reason {
                    Reason::Overwrite { key, read, .. } if read.is_empty() => {
                        Some((step.from, *key))
                    }
                    _ => None,
                })
                .min()?,
            Proof::Conflict { key, first: (txn, transactions::Access::Read(read)), .. }
                if *read != [INSERTED] =>
            {
                (*txn, *key)
            }
            _ => return None,
        };
        Some((txn as usize, key as usize))
    }

    /// Explains the counterexample. If the cases have different proofs, each proof is given with its assumptions.
    pub(super) fn explain(&self) -> (Violation, TransactionProof, AnomalySummary) {
        let proofs: Vec<Vec<String>> = self.cases.iter().map(|case| self.sentences(case)).collect();
        let sentences = self.join_proofs(&proofs);
        let (rule, cycle) = match &self.cases[0].anomaly.proof {
            Proof::Cycle(steps) => (Rule::DependencyCycle, &steps[..]),
            _ => (Rule::ForbiddenRead, &[][..]),
        };

        let headline = match self.phantom() {
            Some((txn, key)) => self.phantom_headline(txn, key),
            // The first sentence of the first proof names the forbidden read.
            None if cycle.is_empty() => proofs[0][0].trim_end_matches('.').to_owned(),
            None => format!(
                "No order of these {} transactions explains the rows that they found",
                self.shown.len()
            ),
        };

        let proof = TransactionProof {
            operations: self.shown.iter().map(|txn| self.describe(*txn)).collect(),
            cycle: if proofs.len() == 1 {
                cycle.iter().map(|step| self.dependency(step)).map(|(edge, _)| edge).collect()
            } else {
                Vec::new()
            },
        };

        let operations = self.shown.iter().map(|txn| self.table.operation(*txn).index).collect();
        let violation = direct_violation(rule.code(), operations, sentences.clone());
        let shown = self.shown.iter().map(|txn| self.table.operation(*txn));
        let summary = AnomalySummary {
            evidence: FailureEvidence::of_conflict(
                self.table.operation(self.shown[0]),
                shown,
                Vec::new(),
            ),
            name: Some(self.cases[0].anomaly.name()),
            headline,
            culprit: None,
            contradicted: None,
            reasons: Vec::new(),
            keys: Vec::new(),
            objection: String::new(),
            sentences,
        };
        (violation, proof, summary)
    }

    /// Says that `txn` did not find the row with this key, and which transaction inserted the row.
    fn phantom_headline(&self, txn: usize, key: usize) -> String {
        let (row, writers) = self.table.rows[key];
        let inserter = writers.inserter.map_or("no transaction".to_owned(), |txn| self.txn(txn));
        let was_found = false;
        format!("A phantom: {}, which {inserter} inserted", self.access(txn, row, was_found))
    }

    /// Joins the proofs, one for each case, and names the anomaly. A proof that all cases share is given once.
    fn join_proofs(&self, proofs: &[Vec<String>]) -> Vec<String> {
        let mut sentences = proofs[0].clone();
        if proofs.iter().any(|proof| *proof != sentences) {
            sentences = vec![
                "A row that a read did not find was either not inserted yet or already deleted."
                    .to_owned(),
            ];
            for (case, proof) in self.cases.iter().zip(proofs) {
                let choices: Vec<String> =
                    case.choices.iter().map(|choice| self.choice(*choice)).collect();
                sentences.push(format!("If {}: {}", choices.join(", and "), proof.join(" ")));
            }
        }
        sentences.push(format!("For reference: this anomaly is known as {}.", self.name()));
        sentences
    }

    fn txn(&self, txn: usize) -> String {
        format!("T{}", self.shown.partition_point(|shown| *shown < txn) + 1)
    }

    /// Describes a transaction as it was recorded, and marks the reads that the proof uses.
    fn describe(&self, txn: usize) -> String {
        let used = self
            .cases
            .iter()
            .flat_map(|case| reads(&case.anomaly))
            .filter(|(reader, _)| *reader == txn);
        let rows: Vec<Row> = used.map(|(_, key)| self.table.rows[key].0).collect();
        let (steps, _) = step::decode(self.table.operation(txn)).unwrap_or_default();
        let texts = steps.iter().map(|step| match step {
            Statement::Read(range, Some(_)) if rows.iter().any(|row| range.contains(row)) => {
                format!("»{step}«")
            }
            _ => step.to_string(),
        });
        format!("{}  {}", self.txn(txn), Vec::from_iter(texts).join(", "))
    }

    /// Says by which step a transaction found or missed a row.
    fn access(&self, txn: usize, row: Row, is_found: bool) -> String {
        let fits = |step: &&Statement| match is_found {
            true => step.has(row) && !matches!(step, Statement::Insert(_)),
            false => step.misses(row),
        };
        let step = self.table.transactions[txn].steps.iter().find(fits);
        format!(
            "{} {}",
            self.txn(txn),
            step.map_or(format!("read row {row}"), |step| clause(step, row))
        )
    }

    /// Says which version of an absent row a case assumes.
    fn choice(&self, (absence, version): (Absence, Access)) -> String {
        let read = self.table.transactions[absence.txn].steps[absence.step].request();
        let state =
            if version == Access::AlreadyDeleted { "already deleted" } else { "not inserted yet" };
        let (row, _) = self.table.rows[absence.key];
        format!("row {row} was {state} when {} {read}", self.txn(absence.txn))
    }

    /// Explains one case: a sentence for each edge of its cycle, or else why its read is forbidden.
    fn sentences(&self, Case { anomaly, .. }: &Case) -> Vec<String> {
        match &anomaly.proof {
            Proof::Cycle(steps) => self.cycle_sentences(steps),
            _ => self.forbidden_read_sentences(anomaly),
        }
    }

    /// Gives the reason for each edge of a cycle, starting at the earliest transaction.
    fn cycle_sentences(&self, steps: &[transactions::Step]) -> Vec<String> {
        let mut sentences: Vec<String> =
            steps.iter().map(|step| self.dependency(step)).map(|(_, sentence)| sentence).collect();
        let earliest = (0..steps.len()).min_by_key(|at| steps[*at].from).unwrap_or(0);
        sentences.rotate_left(earliest);
        sentences.push("No order of these transactions fits all of this.".to_owned());
        sentences
    }

    /// Says what the reader did with the row of an anomaly, and why that is forbidden.
    fn forbidden_read_sentences(&self, anomaly: &transactions::Anomaly) -> Vec<String> {
        let (txn, key) = reads(anomaly)[0];
        let (row, writers) = self.table.rows[key];
        let steps = self.table.transactions[txn]
            .steps
            .iter()
            .filter(|step| step.has(row) || step.misses(row));
        let clauses: Vec<String> = steps.map(|step| clause(step, row)).collect();

        let failure =
            writers.inserter.and_then(|inserter| explain_failure(self.table.operation(inserter)));
        let objection = match (writers.inserter.map(|inserter| self.txn(inserter)), anomaly.kind) {
            (None, _) => "no transaction inserted that row".to_owned(),
            (Some(inserter), _) if failure.is_some() => {
                format!("{inserter}, which inserted that row, failed")
            }
            (Some(inserter), AnomalyKind::G1b) => {
                format!("{inserter} inserted that row and deleted it before it committed")
            }
            (_, AnomalyKind::Internal) => {
                "within a transaction, only its own steps may add or remove a row".to_owned()
            }
            (_, kind) if kind.is_impossible_read() => {
                "a row cannot be found or deleted before it is inserted".to_owned()
            }
            _ => "after the other transactions, the promise does not allow that".to_owned(),
        };

        let sentence = format!("{} {}, but {objection}.", self.txn(txn), clauses.join(", then "));
        std::iter::once(sentence).chain(failure).collect()
    }

    /// Returns an edge of a cycle, and the sentence that gives its reason.
    fn dependency(&self, step: &transactions::Step) -> (Dependency, String) {
        let (from, to) = (step.from as usize, step.to as usize);
        let (first, second) = (self.txn(from), self.txn(to));
        let row = |key: &u32| self.table.rows[*key as usize].0;
        let verb = |value: &u32| if *value == INSERTED { "inserted" } else { "deleted" };

        let (why, fact) = match &step.reason {
            Reason::Write { key, .. } => (
                format!("ww {}", row(key)),
                format!("{second} deleted row {}, which {first} inserted", row(key)),
            ),
            Reason::Read { key, value } => {
                let read = self.access(to, row(key), *value == INSERTED);
                (format!("wr {}", row(key)), format!("{read}, which {first} {}", verb(value)))
            }
            Reason::Overwrite { key, read, written } => {
                let read = self.access(from, row(key), !read.is_empty());
                (format!("rw {}", row(key)), format!("{read}, which {second} {}", verb(written)))
            }
            Reason::Process => {
                ("process".to_owned(), format!("One client ran {first} and then {second}"))
            }
            Reason::RealTime => {
                ("real time".to_owned(), format!("{first} had ended before {second} began"))
            }
        };

        let [from, to] = [from, to].map(|txn| self.table.operation(txn).index);
        (
            Dependency { from, to, why },
            format!("{fact}, so {first} must be ordered before {second}."),
        )
    }
}

/// Says what a step did with a row.
fn clause(step: &Statement, row: Row) -> String {
    match step {
        Statement::Insert(_) => format!("inserted row {row}"),
        Statement::Delete(_) => format!("deleted row {row}"),
        _ if step.has(row) => format!("{} and found row {row}", step.request()),
        _ => format!("{} and did not find row {row}", step.request()),
    }
}
