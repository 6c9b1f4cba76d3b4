//! The table of what a run says about a failure.

use super::TrialOutcome::{Failed, Passed, Untested};
use super::*;
use crate::failures::Signature;
use crate::{Check, RaftRule, Verdict, VerdictDocument};

/// Parses a kind, and its error after a colon. It may end in `+` if the cluster had all resting keys, in `!` if it came before all others,
/// and in `?` if a repeated change would explain it.
fn failure(text: &str) -> Finding {
    let kind = text.trim_end_matches(['+', '!', '?']);
    let (kind, error) = kind.split_once(':').unwrap_or((kind, ""));
    let (check, gravity) = match kind {
        "crash" => ("crashes", Gravity::Crash),
        "not-served" | "no-failover" => ("recovery", Gravity::Stall),
        "lost-write" => ("linearizable", Gravity::DataLoss),
        _ => ("linearizable", Gravity::WrongAnswer),
    };
    let signature = match kind {
        "crash" => Finding::of_output(&[format!("FATAL {error}")]).signature,
        _ => Signature::new(kind.to_owned().into(), error),
    };
    Finding {
        check: check.into(),
        faults_before: ["kill".into()].into(),
        has_all_resting_keys: text.ends_with('+'),
        may_belong_to: Vec::from_iter(text.ends_with('?').then_some(FailureKind::AppliedTwice)),
        time: Some(history::Nanos(if text.ends_with('!') { 1 } else { 9 })),
        ..Finding::new(signature, gravity, kind)
    }
}

#[test]
fn a_run_fails_passes_or_does_not_test() {
    // The failures of the first run, of which the first is sought; those of the later run; what that run lacks.
    // A run lacks the verdict of a check, its `end`, an effective `kill`, or a further fault that is a `need`.
    for (first, later, lacks, expected) in [
        // A failure that recurs counts, whatever the run lacks.
        ("stale-read", "stale-read", "coverage recovery", Failed),
        // A pass needs a whole run with the deciding check, enough power and the faults that the failure needs.
        ("stale-read", "", "", Passed),
        ("stale-read", "", "power", Untested),
        ("stale-read", "", "linearizable", Untested),
        ("stale-read", "", "end", Untested),
        ("stale-read", "", "need", Untested),
        // The run names this kind as untested.
        ("raft-kept-tail", "", "", Untested),
        // A crash prevents a pass only if the run then lacks too much to have shown the failure.
        ("stale-read", "crash!", "", Passed),
        ("stale-read", "crash", "coverage", Passed),
        ("stale-read", "crash!", "coverage", Untested),
        ("stale-read crash", "crash!", "coverage", Passed),
        ("stale-read", "crash", "coverage kill", Untested),
        ("stale-read", "crash", "coverage recovery", Untested),
        // A later failure prevents a pass if it may be the sought one under another name.
        ("stale-read", "lost-write", "", Passed),
        ("stale-read", "missed-write+", "", Untested),
        ("lost-write", "stale-read", "", Passed),
        ("lost-write", "missed-write", "", Untested),
        ("lost-write", "missed-write+", "", Passed),
        // A missed write recurs as a loss, or as a stale read if it had all resting keys.
        ("missed-write", "lost-write", "", Failed),
        ("missed-write", "stale-read", "", Untested),
        ("missed-write+", "stale-read", "", Failed),
        ("missed-write+ stale-read", "stale-read", "", Untested),
        ("anomaly", "lost-write", "", Untested),
        ("applied-twice", "lost-write", "", Passed),
        ("illegal-order", "stale-read", "", Untested),
        ("applied-twice", "refused-change", "", Passed),
        // The sum may hold a repeated add in place of the refused one.
        ("applied-twice", "refused-change?", "", Untested),
        ("not-served", "crash", "", Untested),
        // The run has not seen a failover, like every run of 0.8.0.
        ("no-failover", "", "", Untested),
        // The crash may only have got another message, or have become a stall.
        ("crash:assertion", "crash:missing", "", Untested),
        ("crash:assertion", "not-served", "", Untested),
        ("crash:assertion crash:missing", "crash:missing", "", Passed),
    ] {
        let checks = ["linearizable", "crashes", "recovery", "coverage", "power"].map(|name| {
            let verdict = if lacks.contains(name) { Verdict::Unknown } else { Verdict::Valid };
            let mut check = Check::new(name, verdict, "");
            check.details.untested_kinds = vec![FailureKind::Raft(RaftRule::KeptTail)];
            check
        });
        let mut document = VerdictDocument::of("run", checks.to_vec());
        let kills = document.coverage.faults.entry("kill".into()).or_default();
        kills.effective = u64::from(!lacks.contains("kill"));

        let failures = later.split_whitespace().map(failure).collect();
        let run = Reach { failures, ..Reach::of(&document) };
        let run = if lacks == "end" { run.cut_short() } else { run };

        let beside = Vec::from_iter(first.split(' ').map(failure));
        let mut sought = SoughtFailure::new(beside[0].clone(), beside);
        sought.needs.extend((lacks == "need").then(|| "pause".to_owned()));
        assert_eq!(sought.outcome(&run, None), expected, "{first}; then {later}; lacks {lacks}");
    }
}

#[test]
fn only_a_failure_of_the_old_code_is_known_to_be_another() {
    // The first failure of `first` is sought, and `known` is that of another run of the old code.
    // `expected` says whether `later` may be the sought failure in another form.
    for (first, known, later, expected, why) in [
        ("crash:a", "", "crash:b", true, "the message may have changed"),
        ("crash:a", "", "lost-write", true, "the error may be ignored"),
        ("lost-write", "", "crash:a", true, "an assertion may catch the loss"),
        ("crash:a crash:b", "", "crash:b", false, "the first run had both"),
        ("crash:a", "crash:b", "crash:b", false, "another run of the old code had it"),
        ("lost-write", "missed-write", "missed-write", true, "a missed write may be a loss"),
        ("crash:a lost-write", "", "missed-write", false, "it is the loss, less well proven"),
    ] {
        let beside = Vec::from_iter(first.split(' ').map(failure));
        let mut sought = SoughtFailure::new(beside[0].clone(), beside);
        sought.known_ids.extend(known.split_whitespace().map(|kind| failure(kind).id()));
        assert_eq!(sought.may_have_become(&failure(later)), expected, "{first}, {later}: {why}");
    }
}
