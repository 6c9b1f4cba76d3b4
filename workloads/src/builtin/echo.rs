//! `echo`: a node must answer each request with the text of that request.
//!
//! Every text is unique, so an answer to another request is detected.

use crate::PlantedViolation::SwappedAnswers;
use crate::decode::unknown_function;
use crate::promise::{
    PromiseViolation, WorkloadVerdict, answer_and_end, answer_field, pluralized, process_and_node,
    shortened,
};
use crate::properties::{AnswerSource, Culprit, Properties};
use crate::{
    Caller, DecodeError, Examination, Generator, Invocation, JudgeOptions, Rule, Settings, Workload,
};
use checker::CheckResult;
use history::{History, NodeId, Operation};
use serde_json::{Value, json};

const FUNCTIONS: &[&str] = &["echo"];

/// The workload `echo`.
pub(crate) struct Echo;

fn echo(what: &str) -> Invocation {
    Invocation { f: "echo", key: None, value: json!(format!("Please echo {what}")) }
}

#[derive(Default)]
struct EchoGenerator(u64);

impl Generator for EchoGenerator {
    fn next(&mut self, _: &Caller) -> Invocation {
        self.0 += 1;
        echo(&self.0.to_string())
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![echo("this last one")]
    }
}

impl Workload for Echo {
    fn name(&self) -> &'static str {
        "echo"
    }

    fn about(&self) -> &'static str {
        "text that nodes return unchanged: echo (Maelstrom)"
    }

    fn check(&self) -> &'static str {
        "echoed"
    }

    fn functions(&self) -> &'static [&'static str] {
        FUNCTIONS
    }

    fn properties(&self) -> Properties {
        Properties {
            promise: Some("The answer repeats the request."),
            culprit: Culprit::Last,
            answers: AnswerSource::Items("echo"),
            shows_lost_writes: false,
            violations: &[SwappedAnswers],
            ..Properties::DEFAULT
        }
    }

    fn generator(&self, _: &Settings) -> Option<Box<dyn Generator>> {
        Some(Box::<EchoGenerator>::default())
    }

    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        vec![echo(&format!("after the faults, {node}, {attempt}"))]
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
        let mut right = 0;
        let mut wrong = 0;
        let mut first = None;

        for operation in &history.operations {
            if operation.f != "echo" {
                return Err(DecodeError::new(operation, unknown_function(operation, FUNCTIONS)));
            }
            let Some((answer, _)) = answer_and_end(operation) else { continue };
            if is_echo(operation, answer) {
                right += 1;
                continue;
            }

            wrong += 1;
            let caller = process_and_node(operation);
            let sent = shortened(&operation.input);
            let said = shortened(answer_field(answer, "echo"));
            let sentence = format!("{caller} sent {sent} and received {said}.");
            first.get_or_insert(
                PromiseViolation::of_answer(Rule::WrongEcho, operation, sentence)
                    .with_culprit(operation, format!("the request was {sent}")),
            );
        }

        let found = match first {
            Some(finding) => WorkloadVerdict::Invalid(vec![PromiseViolation {
                message: format!(
                    "{wrong} of {} did not match the request",
                    pluralized(right + wrong, "answer")
                ),
                ..finding
            }]),
            None => WorkloadVerdict::Valid(format!(
                "{}, each matching its request",
                pluralized(right, "answer")
            )),
        };
        Ok(found.into())
    }

    fn describe(&self, operation: &Operation) -> String {
        let sent = format!("{} {}", operation.f, shortened(&operation.input));
        match answer_and_end(operation) {
            Some((answer, _)) if is_echo(operation, answer) => sent,
            Some((answer, _)) => format!("{sent} → {}", shortened(answer_field(answer, "echo"))),
            None => sent,
        }
    }
}

/// Returns whether a node answered with the text of the request. Maelstrom's client records the
/// whole answer of the node.
fn is_echo(operation: &Operation, answer: &Value) -> bool {
    *answer == operation.input || *answer_field(answer, "echo") == operation.input
}

#[cfg(test)]
mod tests {
    use crate::promise::tests::{Line::*, judge, read};

    #[test]
    fn an_answer_is_what_was_told() {
        let right = [Ok("echo", "\"a\"", "\"a\""), Info("echo", "\"b\""), Ok("echo", "{}", "{}")];
        assert_eq!(judge("echo", &right), "valid: 2 answers, each matching its request []");
        let mut wrong = right.to_vec();
        wrong.push(Ok("echo", "\"c\"", "\"b\""));
        let said = "invalid: 1 of 3 answers did not match the request [6] \
                    c3 on n1 sent \"c\" and received \"b\".";
        assert_eq!(judge("echo", &wrong), said);
        assert!(read("echo", &[Ok("generate", "1", "1")]).is_err());
    }

    #[test]
    fn the_whole_answer_of_a_node_holds_its_echo() {
        let whole = |answer| judge("echo", &[Ok("echo", "\"a\"", answer)]);
        let right = r#"{"type":"echo_ok","in_reply_to":1,"echo":"a"}"#;
        assert_eq!(whole(right), "valid: 1 answer, each matching its request []");
        let said = "invalid: 1 of 1 answer did not match the request [0] \
                    c0 on n1 sent \"a\" and received \"b\".";
        assert_eq!(whole(r#"{"type":"echo_ok","in_reply_to":1,"echo":"b"}"#), said);
        let error = whole(r#"{"type":"error","in_reply_to":1,"echo":"a"}"#);
        assert!(error.starts_with("invalid"), "{error}");
    }
}
