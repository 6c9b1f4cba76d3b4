//! Converts what earlier releases have stored, when it is loaded. The phrases here are theirs, and never change.

use crate::plan::{Omission, OmissionCause};
use crate::{Observation, Observed, RecordedStatus, Role};
use faults::{Entry, Round};
use nix::sys::signal::Signal;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const SURVIVED_PANIC: &str = "a panic that its process survived";
const TO_BE_RESTARTED: &str = ", to be restarted";
const WHEN_ASKED: &str = "; it was asked ";
const NO_PEER_TRAFFIC: &str = "the nodes sent each other nothing in the whole run, so no fault between them could affect them";

/// Converts a line of `cluster.jsonl` in version 1, which said some facts only in phrases.
pub(crate) fn observations(mut line: Value) -> serde_json::Result<Vec<Observation>> {
    let time = Deserialize::deserialize(&line["time"])?;

    // From 0.6.0 on, a line has this field if its other fields say less.
    let what = match Observed::deserialize(&line["exact"]) {
        Ok(exact) => exact,
        Err(_) => {
            convert_fields(&mut line);
            Observed::deserialize(line)?
        }
    };

    // 0.8.0 recorded a lowered rate only in a warning.
    let is_lowered = matches!(&what, Observed::Note { text } if first_rate(text).is_some());
    let lowered = is_lowered.then_some(Observed::Overloaded);
    Ok([what].into_iter().chain(lowered).map(|what| Observation { time, what }).collect())
}

fn convert_fields(line: &mut Value) {
    let field = |name: &str| line[name].as_str().map(str::to_owned);
    let text = field("text").unwrap_or_default();

    match (field("type").as_deref(), field("status")) {
        (Some("status"), _) if line["role"].as_str().and_then(Role::named).is_none() => {
            line["role"] = json!(Role::Running);
        }
        (Some("exit"), Some(status)) if status == SURVIVED_PANIC => {
            line["type"] = json!("survived-panic");
        }
        (Some("exit"), Some(status)) => {
            line["asks_restart"] = json!(status.ends_with(TO_BE_RESTARTED));
            line["status"] = json!(parse_status(status.trim_end_matches(TO_BE_RESTARTED)));
        }
        (Some("finding"), _) => {
            if let Some((text, request)) = text.split_once(WHEN_ASKED) {
                line["text"] = json!(text);
                line["request"] = json!(request);
            }
        }
        (Some("note"), _) if text == NO_PEER_TRAFFIC => line["type"] = json!("no-peer-traffic"),
        _ => {}
    }
}

/// Returns the status that is displayed as `text`.
fn parse_status(text: &str) -> RecordedStatus {
    let status = match text.rsplit_once(' ') {
        Some(("exit code", code)) => code.parse().ok().map(RecordedStatus::Code),
        Some(("signal", signal)) => signal.parse().ok().map(RecordedStatus::Signal),
        _ => text.parse().ok().map(|signal: Signal| RecordedStatus::Signal(signal as i32)),
    };
    match status {
        Some(status) if status.to_string() == text => status,
        _ => RecordedStatus::Other(text.to_owned()),
    }
}

/// Reads the rate with which a run began from a warning of 0.8.0, which says that the run has lowered it.
pub fn first_rate(text: &str) -> Option<u32> {
    let (planned, _) = text.strip_prefix("the rate was lowered from ")?.split_once(" to ")?;
    planned.parse().ok()
}

/// Converts a `plan.json`.
pub fn plan(plan: &mut Value) {
    // In version 1, the budget of faults was a number of nodes.
    if plan["plan"] == 1 {
        plan["fault_budget"] = json!({"down": plan["fault_budget"], "crash": plan["nodes"]});
    }
    // Early releases repeated the faults of a drawn schedule that had no effect. A replay plays each once.
    if let Some(fields) = plan.as_object_mut() {
        fields.remove("repeat_ineffective");
    }
    if plan["plan"].as_u64().is_some_and(|version| version < 4) {
        convert_rounds(plan);
    }
}

/// Up to version 3, a plan listed the rounds that its seed had drawn, and said which generators added others.
fn convert_rounds(plan: &mut Value) {
    let take = |object: &mut Value, name: &str| object.as_object_mut()?.remove(name);
    let mut pacing = take(plan, "pacing").unwrap_or_else(|| json!({}));
    let Some(switches) = pacing.as_object_mut() else { return };

    // Only the fast rounds of `--faults all` were not fitted to their classes.
    let is_drawn = plan["rounds"]
        .as_array()
        .is_some_and(|rounds| rounds.iter().any(|round| round["name"] != Round::WRITTEN));
    if switches.remove("fits_classes").is_none()
        && !switches.contains_key("scales_rounds")
        && is_drawn
    {
        switches.insert("may_omit".to_owned(), true.into());
    }
    if switches.remove("explores").is_none() {
        switches.insert("keeps_rate".to_owned(), true.into());
    }
    switches.remove("strikes_moments");
    switches.remove("keeps_spelling");

    for name in ["keeps_rate", "keeps_keys", "watches_rate", "has_lower_rate"] {
        plan["load"][name] = switches.remove(name).unwrap_or(false.into());
    }
    for name in ["tests_first_start", "has_slower_timers"] {
        plan[name] = switches.remove(name).unwrap_or(false.into());
    }
    if let Some(Ok(strikes)) = take(plan, "strikes").map(serde_json::from_value) {
        plan["replayed"] = json!(faults::migrate::rounds(strikes));
    }
    // The entries name their kinds, except for a crash of all nodes that `--faults-on` has not confined.
    if is_drawn && let Ok(rounds) = Vec::<Round>::deserialize(&plan["rounds"]) {
        let kinds = BTreeSet::from_iter(
            rounds.iter().flat_map(|round| &round.schedule.entries).map(Entry::kind),
        );
        plan["hit_kinds"] = json!(Vec::from_iter(kinds.iter().flatten()));
        plan["spares_kinds"] = json!(!kinds.contains(&None));
    }
    take(plan, "strike_sources");
    take(plan, "shares");
    plan["pacing"] = pacing;
    plan["plan"] = 4.into();
}

/// Returns whether a schedule is a `shrunk.toml` of an early release, which said only in a comment that it has no faults.
pub fn is_shrunk_to_nothing(schedule: &str) -> bool {
    schedule.starts_with("# Failed in ") && schedule.contains(" with 0 faults")
}

/// An omission in `plan.json`. Up to 0.8.0, only a sentence gave its cause.
#[derive(Deserialize)]
pub(crate) struct StoredOmission {
    fault: String,
    reason: String,
    cause: Option<OmissionCause>,
}

impl From<StoredOmission> for Omission {
    fn from(StoredOmission { fault, reason, cause }: StoredOmission) -> Self {
        let cause = cause.unwrap_or_else(|| cause_in(&reason));
        Self { fault, reason, cause }
    }
}

fn cause_in(reason: &str) -> OmissionCause {
    if let Some(why) = reason.strip_prefix("unavailable here, because ") {
        OmissionCause::Unavailable(why.to_owned())
    } else if reason.ends_with("other seeds play these") {
        OmissionCause::LeftToOtherSeeds
    } else if reason == "excluded by `--faults`" {
        OmissionCause::ExcludedByFlag
    } else {
        OmissionCause::Unfit
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ExitCause;
    use OmissionCause::{ExcludedByFlag, LeftToOtherSeeds, Unavailable, Unfit};
    use RecordedStatus::{Code, Other, Signal};
    use history::NodeId;
    use std::assert_matches;

    const NODE: NodeId = NodeId(2);

    fn converted(mut line: Value) -> Vec<Observed> {
        line["time"] = json!(5);
        observations(line).unwrap().into_iter().map(|observation| observation.what).collect()
    }

    fn exit_line(status: &str) -> Value {
        json!({"type": "exit", "node": "n2", "status": status, "cause": "not-ready"})
    }

    #[test]
    fn a_status_is_read_from_its_text() {
        for (status, asks_restart, text) in [
            (Code(3), false, "exit code 3"),
            (Code(3), true, "exit code 3, to be restarted"),
            (Signal(9), false, "SIGKILL"),
            // This signal has no name.
            (Signal(40), false, "signal 40"),
            (Other("signal 9".to_owned()), false, "signal 9"),
        ] {
            let cause = ExitCause::NotReady;
            let exit = Observed::Exit { node: NODE, status, cause, asks_restart, log: Vec::new() };
            assert_eq!(converted(exit_line(text)), [exit]);
        }
    }

    #[test]
    fn facts_are_read_from_their_phrases() {
        let note = |text| json!({"type": "note", "text": text});
        let panic = Observed::SurvivedPanic { node: NODE, log: Vec::new() };
        assert_eq!(converted(exit_line("a panic that its process survived")), [panic]);
        assert_eq!(converted(note(NO_PEER_TRAFFIC)), [Observed::NoPeerTraffic]);

        let lowered = converted(note("the rate was lowered from 500 to 60 operations a second"));
        assert_matches!(lowered[..], [Observed::Note { .. }, Observed::Overloaded]);

        let request = Some("`x`".to_owned());
        assert_eq!(
            converted(json!({"type": "finding", "text": "it ended; it was asked `x`"})),
            [Observed::Finding { node: None, text: "it ended".to_owned(), request }],
        );
    }

    #[test]
    fn the_field_exact_replaces_its_line() {
        let text = "it wrote `; it was asked `".to_owned();
        let exact = json!({"type": "finding", "text": text});
        let line = json!({"type": "finding", "text": text, "exact": exact});
        assert_eq!(converted(line), [Observed::Finding { node: None, text, request: None }]);
    }

    #[test]
    fn a_plan_loses_the_forms_of_early_releases() {
        let mut stored =
            json!({"plan": 1, "nodes": 5, "fault_budget": 2, "repeat_ineffective": true});
        plan(&mut stored);
        assert_eq!(stored["fault_budget"], json!({"down": 2, "crash": 5}));
        assert_eq!(stored.get("repeat_ineffective"), None);
    }

    #[test]
    fn a_plan_of_version_3_keeps_its_kinds_and_its_limits() {
        let kill = json!({"id": 1, "fault": "kill", "trigger": {"at": {"ms": 0}}, "duration_ms": 10, "target": "one",
            "how": {"among": "db"}, "seed": 1});
        let pacing = json!({"fits_classes": true, "explores": true, "keeps_keys": true, "tests_first_start": true});
        let mut stored = json!({"plan": 3, "pacing": pacing, "shares": {"theme": 75}, "strikes": [{"entries": [kill]}],
            "rounds": [{"name": "kill", "schedule": {"entries": [kill]}}]});
        plan(&mut stored);

        assert_eq!(stored["pacing"], json!({}), "its classes were named");
        assert_eq!([&stored["load"]["keeps_rate"], &stored["load"]["keeps_keys"]], [false, true]);
        assert_eq!(
            (&stored["hit_kinds"], &stored["tests_first_start"]),
            (&json!(["db"]), &json!(true))
        );
        assert_eq!(stored["replayed"][0]["schedule"], stored["rounds"][0]["schedule"]);
        assert_eq!(stored.get("shares"), None);
    }

    #[test]
    fn only_a_plan_without_causes_is_read_by_its_sentences() {
        for (reason, recorded, expected) in [
            ("30s allows at most 9 classes; other seeds play these", None, LeftToOtherSeeds),
            ("excluded by `--faults`", None, ExcludedByFlag),
            ("unavailable here, because of FUSE", None, Unavailable("of FUSE".to_owned())),
            ("there is only one node", None, Unfit),
            // A recorded cause is used, whatever the sentence says.
            ("a reworded sentence", Some("left-to-other-seeds"), LeftToOtherSeeds),
        ] {
            let entry = json!({"fault": "kill", "reason": reason, "cause": recorded});
            assert_eq!(Omission::deserialize(entry).unwrap().cause, expected, "{reason}");
        }
    }
}
