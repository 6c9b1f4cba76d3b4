//! The check `records`: a file of the run that is missing, cut short or unreadable may hide a failure, or its excuse.
//!
//! Such a run is never valid, and the checks that depend on the file are unknown, unless its whole lines prove a violation.

use crate::evidence::RunEvidence;
use crate::evidence::damage::Damage;
use crate::{Check, CheckName, Doubt, Verdict};

const REMEDY: &str = "copy the whole run folder again, and check it with a harness that is at least as new as the run";

pub(super) fn check(evidence: &RunEvidence<'_>) -> Option<Check> {
    if evidence.further.damage.is_empty() {
        return None;
    }
    let files = Vec::from_iter(evidence.further.damage.iter().map(|damage| damage.file.as_str()));
    let problems =
        evidence.further.damage.iter().map(|damage| format!("{} {}", damage.file, damage.problem));
    let doubt = Doubt::suspicious(Vec::from_iter(problems).join("; "), REMEDY);
    let check = Check::doubted(CheckName::Records, doubt);
    Some(check.figure("files", files))
}

/// Withdraws a result that depends on a damaged record.
pub(super) fn qualify(check: Check, evidence: &RunEvidence<'_>) -> Check {
    if check.is(CheckName::Records) || check.is(CheckName::Run) {
        return check;
    }
    let Some(Damage { file, .. }) =
        evidence.further.damage.iter().find(|damage| damage.may_change(&check))
    else {
        return check;
    };
    let message = match check.verdict() {
        Verdict::Invalid => format!("{}; but the whole {file} might explain that", check.message),
        _ => format!("needs the whole {file}"),
    };
    let mut withdrawn = Check { name: check.name, ..Check::default() };
    withdrawn.add_doubt(Doubt::suspicious(message, REMEDY));
    withdrawn
}
