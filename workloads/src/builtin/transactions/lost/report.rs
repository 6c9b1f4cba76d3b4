//! Adds missing writes to a verdict: as a violation if they are lost, and otherwise as a warning.

use super::{Evidence, Loss, LossProof, LossReads, Losses};
use crate::builtin::transactions::explain::{Focus, Which, WrongRead};
use crate::builtin::transactions::findings::Findings;
use crate::promise::direct_violation;
use crate::{AnomalySummary, FailureEvidence, Rule, TransactionProof, TransactionVerdict};
use checker::transactions::DataType;
use checker::{Verdict, Violation};

/// The name of the anomaly.
const LOST: &str = "lost commit";

/// Puts the missing writes of a history into words.
pub(in crate::builtin::transactions) struct LossReport<'a> {
    pub(in crate::builtin::transactions) findings: &'a Findings<'a>,
    pub(in crate::builtin::transactions) losses: &'a Losses,
}

impl LossReport<'_> {
    /// Adds a violation if a loss is proven, and otherwise a warning if a write seems lost.
    pub(in crate::builtin::transactions) fn add_to(&self, verdict: &mut TransactionVerdict) {
        let all = &self.losses.all;
        if let Some(found @ LossProof { loss, .. }) = &self.losses.proof {
            let count = all.iter().filter(|loss| loss.evidence == Evidence::FinalReads).count();
            let message = self.summary(loss, count, ["is", "are"]);
            let (violation, proof, summary) = self.explain(found);
            verdict.isolation.violate_every_level(&message, LOST, vec![(violation, proof)]);
            verdict.summaries.extend(summary);
            verdict.lost_writes = count;
            return;
        }
        let overtaken = all.iter().find(|loss| matches!(loss.evidence, Evidence::Overtaken(_)));
        let Some(loss) = overtaken.or(all.first()) else { return };
        let summary = self.summary(loss, all.len(), ["seems", "seem"]);
        let judgement = &mut verdict.isolation.judgement;
        judgement.message = format!("{}; {summary}", judgement.message);
        let mut warning = format!("{summary}: {}", self.evidence(loss));
        if judgement.ruling == Verdict::Valid {
            warning += ". The level allows this, because it does not say when a commit must become visible";
        }
        verdict.warnings.push(warning);
        verdict.is_durability_in_doubt =
            overtaken.is_some() && self.findings.data_type == DataType::List;
    }

    /// Converts a proven loss to a violation. The last of the final reads is marked as wrong.
    fn explain(&self, found: &LossProof) -> (Violation, TransactionProof, Option<AnomalySummary>) {
        let LossProof { loss, reads, transactions } = found;
        let operations = transactions.iter().filter_map(|txn| (self.findings.operation)(*txn));
        let indexes = operations.map(|operation| operation.index).collect();
        let sentences = self.sentences(found);

        let key = self.findings.names.key_text(loss.key).to_owned();
        let value = self.findings.names.value_text(loss.value);
        let txn = transactions.last().copied();
        let focus = Focus {
            keys: vec![key.clone()],
            values: vec![(key.clone(), value.clone())],
            wrong: vec![WrongRead { txn, key, which: Which::Last(Vec::new()) }],
        };
        let (operations, culprit) = self.findings.explainer().descriptions(transactions, &focus);

        let operation = self.findings.operation;
        let summary = operation(reads.first_miss).map(|first_miss| AnomalySummary {
            evidence: FailureEvidence::of_change(
                operation(loss.writer),
                reads.last_sighting.and_then(operation),
                first_miss,
                vec![self.write(loss)],
            ),
            name: None,
            headline: format!("The acknowledged {} is lost", self.write(loss)),
            culprit,
            contradicted: None,
            reasons: Vec::new(),
            keys: focus.keys,
            objection: format!("{value} is missing"),
            sentences: sentences.clone(),
        });

        let proof = TransactionProof { operations, cycle: Vec::new() };
        (direct_violation(Rule::LostCommit.code(), indexes, sentences), proof, summary)
    }

    fn noun(&self) -> &'static str {
        match self.findings.data_type {
            DataType::List => "append",
            DataType::Register => "write",
        }
    }

    /// Returns words such as `append of 2 to key x`.
    fn write(&self, loss: &Loss) -> String {
        let names = self.findings.names;
        let value = names.value_text(loss.value);
        let key = names.key_text(loss.key);
        format!("{} of {value} to key {key}", self.noun())
    }

    fn summary(&self, example: &Loss, count: usize, [singular, plural]: [&str; 2]) -> String {
        let write = self.write(example);
        match count {
            1 => format!("the acknowledged {write} {singular} lost"),
            _ => {
                format!("{count} acknowledged {}s {plural} lost, such as the {write}", self.noun())
            }
        }
    }

    fn evidence(&self, loss: &Loss) -> String {
        match loss.evidence {
            Evidence::FinalReads => "no final read shows it".to_owned(),
            Evidence::Outlived => "the final reads show only earlier writes".to_owned(),
            Evidence::Overtaken(later) => format!(
                "the later {} of {} was built on a version without it, and the last read of the key lacks it",
                self.noun(),
                self.findings.names.value_text(later)
            ),
            Evidence::MissingFor(time) => format!(
                "the last read of the key lacks it, and no read has shown it for {:.0} s",
                time.as_secs_f64()
            ),
            Evidence::MissingFrom(reads) => format!("the last {reads} reads of the key lack it"),
        }
    }

    fn sentences(&self, LossProof { loss, reads, transactions }: &LossProof) -> Vec<String> {
        // The proof numbers its transactions from T1.
        let name = |txn| format!("T{}", transactions.partition_point(|other| *other < txn) + 1);
        let LossReads { last_sighting, first_miss, first_final } = *reads;
        let seen = last_sighting
            .map_or(String::new(), |reader| format!(", and {} still read it", name(reader)));
        let [writer, first_miss, first_final] = [loss.writer, first_miss, first_final].map(name);
        let instead = match self.findings.data_type {
            DataType::List => "",
            DataType::Register => {
                ": each returned the initial value, or a version on which this write was built"
            }
        };
        vec![
            format!("The acknowledged {} is lost.", self.write(loss)),
            format!("{writer} committed it{seen}. {first_miss} is the first later read that lacks it."),
            format!("No final read ({first_final} and later) shows it{instead}."),
            "Final reads follow the last fault and go through every node, so a stale read does not explain this."
                .to_owned(),
        ]
    }
}
