//! The check `corruption`: a server that reports corrupt data is believed, unless a fault has damaged files.
//!
//! The reports come from the errors of operations, of `setup` and the commands of faults, and of calls between nodes. An internal
//! error proves no corruption, so it only causes a warning.

use crate::evidence::RunEvidence;
use crate::evidence::facts::completed;
use crate::failures::{FailureKind, Finding, Gravity, Signature, without_details};
use crate::{Check, CheckName, Reason, Verdict};
use faults::{OwnClass, Receipt, registry};
use history::{Nanos, NodeId, Outcome};
use records::values::text::{first_of, label};
use records::{Observation, Observed};
use std::collections::BTreeSet;
use workloads::ServerFault;

/// The maximum number of findings.
const FINDING_LIMIT: usize = 200;
const WARNING_LIMIT: usize = 3;
/// The maximum length of a quoted error, in characters.
const QUOTE_LIMIT: usize = 200;

/// An error in which a server has named a fault of its own.
struct Report {
    fault: ServerFault,
    time: Nanos,
    node: Option<NodeId>,
    /// What has failed, such as "a `read`".
    subject: String,
    error: String,
    /// The code and the message, without what differs between two occurrences.
    signature: String,
}

impl Report {
    /// Returns `None` if the `error` has no code of a server's fault.
    fn new(time: Nanos, node: Option<NodeId>, subject: &str, error: &str) -> Option<Self> {
        let (fault, from_code) = ServerFault::find(error)?;
        let code_end = from_code.find(|c: char| !c.is_alphanumeric() && c != '_');
        let (code, message) = from_code.split_at(code_end.unwrap_or(from_code.len()));
        // Some clients print the code after the message.
        let message = if message.contains(char::is_alphabetic) { message } else { error };
        let message = without_details(message.trim_start_matches([':', ' ']));
        Some(Self {
            fault,
            time,
            node,
            subject: subject.to_owned(),
            error: label(error, QUOTE_LIMIT),
            signature: format!("{code} {message}").trim_end().to_owned(),
        })
    }

    fn describe(&self) -> String {
        let node = self.node.map_or(String::new(), |node| format!(" on {node}"));
        format!("{} failed{node} at {:.1} s: {}", self.subject, self.time.as_seconds(), self.error)
    }

    fn failure(&self) -> Finding {
        let kind = FailureKind::Reason(Reason::ReportedCorruption);
        let title = format!("a server reported corruption: {}", self.signature);
        Finding {
            headline: format!("A server reported corruption; {}", self.describe()),
            time: Some(self.time),
            ..Finding::new(Signature::new(kind, &self.signature), Gravity::WrongAnswer, title)
        }
    }
}

/// Returns `None` if no server has reported a fault of its own.
pub(super) fn check(evidence: &RunEvidence<'_>) -> Option<Check> {
    let mut violations = Vec::new();
    let mut recurrences = Vec::new();
    let mut warnings = Vec::new();
    let mut listed = BTreeSet::new();
    for report in reports(evidence) {
        let excuse = excuse(&report, evidence);
        // Each signature is listed at most twice: once with an excuse, and once without.
        let is_new = listed.insert((report.signature.clone(), excuse.is_some()));
        match excuse {
            Some(excuse) if is_new => warnings.push(format!("{}; {excuse}", report.describe())),
            Some(_) => {}
            None if is_new => violations.push(report),
            None => recurrences.push(report),
        }
    }
    if listed.is_empty() {
        return None;
    }

    let failures = violations.iter().chain(&recurrences).take(FINDING_LIMIT).map(Report::failure);
    let headlines = Vec::from_iter(violations.iter().map(Report::describe));
    let mut check = match first_of(&headlines) {
        Some(message) => Check::of(CheckName::Corruption, Verdict::Invalid, message),
        None => Check::of(CheckName::Corruption, Verdict::Valid, "no error proves corruption"),
    };
    check.warnings.extend(warnings.into_iter().take(WARNING_LIMIT));

    if let Some(first) = violations.first() {
        check = check.at_nodes(first.node.as_slice());
        check.set_moment(first.time);
        check.set_reason(Some(Reason::ReportedCorruption));
        check.set_findings(failures);
    }
    Some(check)
}

/// Returns all reports, the earliest first.
fn reports(evidence: &RunEvidence<'_>) -> Vec<Report> {
    let mut reports = Vec::new();
    for operation in &evidence.facts.history.operations {
        let (Outcome::Fail { error: Some(error), .. } | Outcome::Info { error: Some(error), .. }) =
            &operation.outcome
        else {
            continue;
        };
        if ServerFault::find(error).is_some() {
            let time = completed(operation).unwrap_or(operation.invoked);
            let subject = format!("a `{}`", label(&operation.f, 40));
            reports.extend(Report::new(time, operation.node, &subject, error));
        }
    }

    let mut observed = BTreeSet::new();
    for seen in evidence.facts.observations {
        if let Observed::CommandFailed { node, error } = &seen.what {
            observed.insert(error.as_str());
            reports.extend(Report::new(seen.time, *node, "a command", error));
        }
    }

    // Only receipts have the errors of built-in systems.
    let is_new = |error: &&str| !observed.iter().any(|known| error.contains(known));
    for receipt in evidence.receipts {
        // A receipt does not say when its commands failed, only that they had ended by the heal.
        let time = receipt.healed.unwrap_or(receipt.injected);
        let subject = format!("the fault `{}`", label(&receipt.fault, 40));
        let errors = receipt.command_errors().into_iter().filter(is_new);
        reports.extend(errors.filter_map(|error| Report::new(time, None, &subject, error)));
    }

    for (time, node, error) in evidence.further.failed_calls.data_losses() {
        reports.extend(Report::new(time, Some(node), "a call by a peer", &error));
    }
    reports.sort_by_key(|report| report.time);
    reports
}

/// Says why a report is no violation. Returns `None` if it is one.
fn excuse(report: &Report, evidence: &RunEvidence<'_>) -> Option<String> {
    if report.fault == ServerFault::Internal {
        return Some("an internal error is often a bug of the server".to_owned());
    }
    if evidence.plan.is_none() {
        return Some("a history does not tell whether a fault had damaged files".to_owned());
    }

    // Nodes copy data from each other, so damage on any node counts.
    let observations = evidence.facts.observations;
    let mut receipts = evidence.receipts.iter();
    let cause = receipts.find(|receipt| may_have_damaged(receipt, report.time, observations))?;
    Some(format!("the fault `{}` may have damaged files", label(&cause.fault, 40)))
}

/// Returns whether a correct server may have damaged data at `time` because of this fault.
fn may_have_damaged(receipt: &Receipt, time: Nanos, observations: &[Observation]) -> bool {
    if receipt.injected > time || receipt.nodes.is_empty() {
        return false;
    }
    if receipt.fault != faults::class_name::DISK_ERROR {
        return match registry::by_name(&receipt.fault) {
            Some(class) => class.class().damages_files,
            // A wipe leaves no file behind. Any other commands of the user may do anything to a node that they lose.
            None => receipt.fault != OwnClass::WIPE && !receipt.has_harmless_commands(),
        };
    }

    // A failed sync drops what the process has written. The next process must recover from that.
    let has_restarted = |restarted: &NodeId| {
        let ready = Observed::Ready { node: *restarted };
        let is_in_time =
            |seen: Nanos| receipt.healed.is_some_and(|end| end <= time) && seen <= time;
        observations
            .iter()
            .any(|seen| seen.what == ready && seen.time > receipt.injected && is_in_time(seen.time))
    };
    !receipt.nodes.iter().all(has_restarted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// Returns a fault on n1 that lasts from 10 to 20.
    fn receipt(fault: &str, evidence: Value) -> Receipt {
        let receipt = json!({"id": 1, "fault": fault, "target": "all", "nodes": ["n1"], "injected": 10,
            "in_effect": 10, "healed": 20, "evidence": evidence, "effective": true, "reason": ""});
        serde_json::from_value(receipt).unwrap()
    }

    #[test]
    fn only_a_fault_that_may_have_damaged_files_excuses_corruption() {
        let restart = [Observation { time: Nanos(30), what: Observed::Ready { node: NodeId(1) } }];
        // The fault lasts from 10 to 20, and n1 restarts at 30. `time` is when the server reports corruption.
        for (fault, evidence, time, expected, why) in [
            ("bit-flip", json!({}), 99, true, "damage stays after the heal"),
            ("bit-flip", json!({}), 5, false, "the report came first"),
            ("power-loss", json!({}), 15, false, "a server must survive it"),
            ("disk-error", json!({}), 25, true, "the process has lost what it wrote"),
            ("disk-error", json!({}), 35, false, "the next process must recover"),
            ("vacuum", json!({"loses_node": false}), 15, false, "the command is harmless"),
            ("shred", json!({}), 15, true, "a receipt of 0.8.0 does not tell"),
            ("wipe", json!({}), 15, false, "the node begins anew"),
            ("shred", json!({"loses_node": true}), 15, true, "the command may do anything"),
        ] {
            let is_excuse = may_have_damaged(&receipt(fault, evidence), Nanos(time), &restart);
            assert_eq!(is_excuse, expected, "{fault} at {time}: {why}");
        }
    }

    #[test]
    fn reports_are_the_same_if_only_their_numbers_differ() {
        let signature = |error| Report::new(Nanos(0), None, "", error).unwrap().signature;
        // XX001 is PostgreSQL's code for corrupt data. The text before the code is no part of the signature.
        let chunk =
            signature("`inject` for n1 failed: XX001: missing chunk number 0 in pg_toast_16");
        assert_eq!(chunk, signature("server-error: XX001: missing chunk number 7 in pg_toast_9"));
        assert_ne!(chunk, signature("server-error: XX001: invalid page in block 3"));
        // If the code comes last, the message before it tells the reports apart.
        assert_ne!(signature("bad page (SQLSTATE XX001)"), signature("bad row (SQLSTATE XX001)"));
    }
}
