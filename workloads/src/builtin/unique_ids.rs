//! `unique-ids`: nodes generate ids, and no two requests may get the same id.
//!
//! As in Maelstrom, an id can be any JSON value except null. Two ids are equal if their JSON texts are equal.
//! Requests without an answer are ignored, because their ids are unknown.

use crate::PlantedViolation::RepeatedAnswer;
use crate::client::store::{self, StoreProgram, StoreStep};
use crate::decode::unknown_function;
use crate::promise::{
    ImpossibleAnswers, PromiseViolation, WorkloadVerdict, answer_and_end, answer_field, pluralized,
    process_and_node, shortened,
};
use crate::properties::{AnswerSource, Culprit, Properties};
use crate::{
    Caller, DecodeError, Examination, FailureEvidence, Generator, Invocation, JudgeOptions, Rule,
    Settings, Workload,
};
use checker::CheckResult;
use history::{History, NodeId, Operation, value_text};
use serde_json::Value;
use std::collections::HashMap;

const FUNCTIONS: &[&str] = &["generate"];

/// The workload `unique-ids`.
pub(crate) struct UniqueIds;

fn generate() -> Invocation {
    Invocation { f: "generate", key: None, value: Value::Null }
}

struct IdGenerator;

impl Generator for IdGenerator {
    fn next(&mut self, _: &Caller) -> Invocation {
        generate()
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![generate()]
    }
}

impl Workload for UniqueIds {
    fn name(&self) -> &'static str {
        "unique-ids"
    }

    fn about(&self) -> &'static str {
        "ids that nodes create: generate; no id may be returned twice"
    }

    fn check(&self) -> &'static str {
        "unique"
    }

    fn functions(&self) -> &'static [&'static str] {
        FUNCTIONS
    }

    fn properties(&self) -> Properties {
        Properties {
            promise: Some("No id is handed out twice."),
            culprit: Culprit::Last,
            answers: AnswerSource::Items("generate"),
            violations: &[RepeatedAnswer],
            ..Properties::DEFAULT
        }
    }

    fn generator(&self, _: &Settings) -> Option<Box<dyn Generator>> {
        Some(Box::new(IdGenerator))
    }

    fn recovery(&self, _: NodeId, _: u64) -> Vec<Invocation> {
        vec![generate()]
    }

    /// On a store, an id is the revision of a write.
    fn on_store(&self) -> Option<StoreProgram> {
        Some(|store, _| {
            Box::pin(async move {
                let write = StoreStep::Write("id".to_owned(), "0".to_owned());
                Ok(store::commit(store, Vec::new(), vec![write]).await?.revision.into())
            })
        })
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        Ok(self.judge_with_evidence(history, options)?.result)
    }

    fn judge_with_evidence(
        &self,
        history: &History,
        _: &JudgeOptions<'_>,
    ) -> Result<Examination, DecodeError> {
        let mut given: HashMap<String, &Operation> = HashMap::new();
        let mut again = 0;
        let mut first = None;
        let mut impossible = ImpossibleAnswers::default();

        for operation in &history.operations {
            if operation.f != "generate" {
                return Err(DecodeError::new(operation, unknown_function(operation, FUNCTIONS)));
            }
            let Some((answer, _)) = answer_and_end(operation) else { continue };
            let id = answer_field(answer, "id");
            if id.is_null() {
                impossible.record(operation, "is not an id");
                continue;
            }

            let Some(before) = given.insert(value_text(id), operation) else { continue };
            again += 1;
            first.get_or_insert_with(|| {
                let [earlier, later] = [before, operation].map(process_and_node);
                let sentence =
                    format!("{earlier} received the id {}, and so did {later}.", shortened(id));
                let objects = vec![format!("id {}", shortened(id))];
                let evidence = FailureEvidence::of_conflict(before, [operation], objects);
                PromiseViolation::new(Rule::DuplicateId, &[before, operation], sentence, evidence)
            });
        }

        let found = match first {
            Some(finding) => {
                let message = pluralized(again, "duplicate id");
                WorkloadVerdict::Invalid(vec![PromiseViolation { message, ..finding }])
            }
            None => {
                WorkloadVerdict::Valid(format!("{}, all unique", pluralized(given.len(), "id")))
            }
        };
        Ok(impossible.and(found).into())
    }

    fn describe(&self, operation: &Operation) -> String {
        match answer_and_end(operation) {
            Some((answer, _)) => format!("generate → {}", shortened(answer_field(answer, "id"))),
            None => operation.f.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::promise::tests::{Line::*, judge, read};

    #[test]
    fn an_id_that_is_given_twice_is_found_with_both_who_got_it() {
        let right = [
            Ok("generate", "null", "1"),
            Ok("generate", "null", "\"1\""),
            Info("generate", "null"),
            Fail("generate", "null"),
            Ok("generate", "null", "[1,2]"),
        ];
        assert_eq!(judge("unique-ids", &right), "valid: 3 ids, all unique []");

        let mut wrong = right.to_vec();
        wrong.push(Ok("generate", "null", "\"1\""));
        wrong.push(Ok("generate", "null", "[1, 2]"));
        let said = "invalid: 2 duplicate ids [2, 10] c1 on n1 received the id \"1\", \
                    and so did c5 on n1.";
        assert_eq!(judge("unique-ids", &wrong), said);

        // Ids beyond 64 bits keep all their digits.
        let large = [
            Ok("generate", "null", "[18446744073709551616]"),
            Ok("generate", "null", "[18446744073709551617]"),
        ];
        assert_eq!(judge("unique-ids", &large), "valid: 2 ids, all unique []");
        let judged = judge("unique-ids", &[large[0], large[0]]);
        let said =
            "invalid: 1 duplicate id [0, 2] c0 on n1 received the id [18446744073709551616],";
        assert!(judged.starts_with(said), "{judged}");

        assert!(
            read("unique-ids", &[Ok("write", "1", "1")]).is_err(),
            "`unique-ids` has no function `write`"
        );

        // Of a whole reply, only the field `id` counts.
        let whole = [
            Ok("generate", "null", r#"{"type":"generate_ok","id":7,"in_reply_to":1}"#),
            Ok("generate", "null", r#"{"type":"generate_ok","id":7,"in_reply_to":2}"#),
        ];
        let judged = judge("unique-ids", &whole);
        assert!(judged.starts_with("invalid: 1 duplicate id [0, 2]"), "{judged}");
    }
}
