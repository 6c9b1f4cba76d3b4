//! Malformed answers: those that do not fit their operation, such as a string where a number was stored.
//!
//! The harness's own clients describe such an answer in the error of the operation. External client programs can write
//! any error text, so the check `clients` reports their mistakes instead.

use crate::evidence::facts::{Facts, completed};
use crate::failures::Finding;
use crate::{Check, Reason, Verdict};
use history::{Operation, Outcome};
use records::values::text::and_more;
use workloads::Workload;

/// The maximum number of wrong answers that are listed.
const LISTED: usize = 10;

/// Marks the check invalid if the system gave a malformed answer. This applies only to histories from the harness's own
/// clients, because other clients' errors need not describe the system's answers.
pub(super) fn invalidate_on_wrong_answer(
    mut check: Check,
    workload: &dyn Workload,
    facts: &Facts<'_>,
) -> Check {
    if !facts.own_clients {
        return check;
    }

    let operations = facts.history.operations.iter();
    let mut wrong = operations
        .filter_map(|operation| Some((completed(operation), describe(workload, operation)?)));
    let Some((time, first)) = wrong.next() else { return check };
    let mut listed = vec![first.clone()];
    listed.extend(wrong.by_ref().take(LISTED - 1).map(|(_, text)| text));
    let total = listed.len() + wrong.count();
    let message = and_more(&first, total - 1);

    // A counterexample explains more than a wrong answer, so its message and its reason stay first.
    if check.verdict() == Verdict::Invalid {
        check.message += &format!("; {message}");
    } else {
        check.message = message;
    }
    check.add_reason(Reason::WrongAnswer);

    let finding = Finding { time, headline: first, ..Finding::of_reason(Reason::WrongAnswer) };
    check.findings.push(Finding { check: check.name.clone(), ..finding });
    check.details.wrong_answers = listed;
    check
}

/// Describes the wrong answer to an operation, if it got one.
fn describe(workload: &dyn Workload, operation: &Operation) -> Option<String> {
    let Outcome::Info { error, .. } = &operation.outcome else { return None };
    let answer = workloads::wrong_answer(error.as_deref()?)?;
    let node = operation.node.map_or("a node".to_owned(), |node| node.to_string());
    let key = operation.key.as_ref().map_or(String::new(), |key| format!(" on key {key}"));
    let text = workload.describe(operation);
    let at = operation.invoked.as_seconds();
    let process = operation.process;
    Some(format!("{node} gave a wrong answer to {text}{key} ({process}, {at:.1} s): {answer}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::{Event, Header, History, Kind, Nanos, NodeId, Order, Process};
    use serde_json::json;

    /// Judges a history of writes that ended with these errors.
    /// `before` is the verdict that the check has had so far, with the message "as before".
    fn judge(errors: &[&str], own_clients: bool, before: Verdict) -> Check {
        let events = errors.iter().zip(0..).flat_map(|(error, process)| {
            [(Kind::Invoke, None), (Kind::Info, Some((*error).to_owned()))].map(|(kind, error)| {
                let index = 2 * process + u64::from(kind != Kind::Invoke);
                Event {
                    index,
                    time: Nanos(index * 1_000_000_000),
                    process: Process::Client(process),
                    kind,
                    f: "write".to_owned(),
                    key: Some("k1".to_owned()),
                    value: json!(3),
                    node: Some(NodeId(2)),
                    error,
                }
            })
        });
        let history = History::from_events(Header::new("kv"), events.collect(), Order::Time);
        let history = history.unwrap();
        let facts = Facts { nodes: 3, own_clients, ..Facts::of(&history) };
        let check = Check::new("linearizable", before, "as before");
        invalidate_on_wrong_answer(check, workloads::by_name("kv").unwrap(), &facts)
    }

    #[test]
    fn a_wrong_answer_is_a_violation_that_names_operation_answer_and_node() {
        // An error `protocol: …` quotes a malformed answer. Here it ends the second write, which c1 invokes at 2 s.
        let check = judge(&["timeout", "protocol: a value"], true, Verdict::Valid);
        assert_eq!(check.verdict(), Verdict::Invalid);
        let expected = "n2 gave a wrong answer to write 3 on key k1 (c1, 2.0 s): a value";
        assert_eq!(check.message, expected);

        let check = judge(&["protocol: a value"; 30], true, Verdict::Unknown);
        assert!(check.message.ends_with(": a value, and 29 more"), "{}", check.message);
        assert_eq!(json!(check)["wrong_answers"].as_array().unwrap().len(), LISTED);

        // The message of an earlier violation stays first.
        let check = judge(&["protocol: a value"], true, Verdict::Invalid);
        assert!(check.message.starts_with("as before; n2 gave"), "{}", check.message);
    }

    #[test]
    fn other_errors_and_other_clients_accuse_nobody() {
        // A bare `protocol` quotes no answer, and a quotation counts only from a built-in client.
        for (errors, own) in [(["protocol", "timeout"], true), (["protocol: x", "timeout"], false)]
        {
            assert_eq!(judge(&errors, own, Verdict::Valid).message, "as before");
        }
    }
}
