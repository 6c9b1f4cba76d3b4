//! Names the exits before a failure that no fault has injected. They can lose data just as a kill can.

use history::{Nanos, NodeId};
use records::values::text::duration;
use records::{ExitCause, Observation, Observed};
use std::ops::Range;

/// Describes the last restart of a stuck cluster in `period`, which ends with the failure. Without one, describes the
/// last exit of a node by itself, and prefers one of `nodes`.
pub(super) fn sentence(
    observations: &[Observation],
    period: Range<Nanos>,
    nodes: &[NodeId],
) -> Option<String> {
    let is_cure = |seen: &&Observation| {
        matches!(seen.what, Observed::CureBegan { .. }) && period.contains(&seen.time)
    };
    if let Some(cure) = observations.iter().rfind(is_cure) {
        let ago = duration(period.end.0 - cure.time.0);
        return Some(format!("{}, {ago} before the failure.", cure.what.warning()?));
    }

    let mut exits = Vec::new();
    for Observation { time, what } in observations {
        if let Observed::Exit { node, status, cause, asks_restart, .. } = what
            && matches!(cause, ExitCause::Permitted | ExitCause::Unexplained)
            && period.contains(time)
        {
            exits.push((node, time, status, *asks_restart));
        }
    }

    // Prefer an exit of one of `nodes`, and then the latest.
    let nearest = exits.iter().max_by_key(|(node, time, ..)| (nodes.contains(node), *time));
    let &(node, time, status, asks_restart) = nearest?;

    let ago = duration(period.end.0 - time.0);
    let mut text = format!("{node} ended ({status}) {ago} before the failure");
    if asks_restart {
        text += ", for a restart that `restart_on` allows";
    }
    if exits.len() > 1 {
        text += &format!(". It is one of {} exits that were not injected", exits.len());
    }
    Some(text + ".")
}

#[cfg(test)]
mod tests {
    use crate::evidence::facts::Facts;
    use crate::explanation::{Origin, Window};
    use crate::failures::Finding;
    use crate::{Check, CheckName, Verdict};
    use history::{Header, History, Nanos, NodeId, Order};
    use serde_json::{from_value, json};

    const SECOND: u64 = 1_000_000_000;

    /// Returns the line `Exit` for a failure of n1 at 30 s. Each exit has a second, a node and a cause.
    fn line(name: CheckName, exits: &[(u64, &str, &str)]) -> Option<String> {
        let observations = &Vec::from_iter(exits.iter().map(|&(second, node, cause)| {
            let asks_restart = cause == "permitted";
            let status = if asks_restart { json!({"code": 3}) } else { json!({"signal": 9}) };
            let exit = json!({"time": second * SECOND, "type": "exit", "node": node, "status": status, "cause": cause, "asks_restart": asks_restart});
            from_value(exit).unwrap()
        }));
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
        let facts = Facts { observations, ..Facts::of(&history) };
        let mut check = Check::of(name, Verdict::Invalid, "").at_nodes(&[NodeId(1)]);
        let mut origin = Origin::default();
        let time = Nanos(30 * SECOND);
        let failure = Finding { time: Some(time), ..check.findings[0].clone() };
        let window = Window::of_failure(&failure, &check, &facts).unwrap();
        origin.name_faults(&check, window, time, &facts, &[]);
        origin.store(&mut check);
        Origin::lines(&[check]).into_iter().find(|(name, _)| *name == "Exit").map(|(_, text)| text)
    }

    #[test]
    fn an_exit_that_was_not_injected_is_named_if_it_is_near_the_failure() {
        let near = [(27, "n1", "permitted"), (28, "n2", "unexplained")];
        let text = line(CheckName::Assertions, &near).unwrap();
        // n2 ended later, but the node of the failure is preferred. Its exit came 3 s before the failure.
        assert!(text.starts_with("n1 ended (exit code 3) 3"), "{text}");
        assert!(text.contains("`restart_on` allows. It is one of 2 exits"), "{text}");
        assert_eq!(
            line(CheckName::Crashes, &near),
            None,
            "for a crash, the exit is the failure itself"
        );

        let far = [(1, "n1", "permitted"), (29, "n1", "fault"), (31, "n1", "permitted")];
        assert_eq!(
            line(CheckName::Assertions, &far),
            None,
            "these exits are long ago, injected, or after the failure"
        );
        assert!(line(CheckName::Replicas, &far).is_some(), "a replica keeps its damage");
    }
}
