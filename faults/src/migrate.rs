//! Converts the data that earlier releases stored. Only loaders call this module, and no other module knows those forms.

use crate::environment::{Cause, Receipt};
use crate::moments::{Moment, MomentLog};

/// The phrases by which a receipt without a [`Cause`] tells it.
const CAUSES: [(&str, Cause); 4] = [
    ("nothing tried to cross a held link", Cause::NoTraffic),
    ("no connection attempt was observed", Cause::NoTraffic),
    ("no packet was sent over these links", Cause::NoTraffic),
    ("the members did not change", Cause::MembersUnchanged),
];

/// Converts a line of `faults.jsonl`. In early releases, only the reason said why a fault had no effect.
pub(crate) fn receipt(receipt: &mut Receipt) {
    if receipt.effective || Cause::stored(&receipt.evidence).is_some() {
        return;
    }
    if let Some((_, cause)) = CAUSES.iter().find(|(phrase, _)| receipt.reason.contains(phrase)) {
        cause.store(&mut receipt.evidence);
    }
}

/// Converts the `moments.json` of a run.
///
/// Up to 0.5.0, the strikes had no sources, and named a log line by its first words, including folders and ids. Such a
/// name is neither a part of the line nor its [kind](Moment::of_line), so it becomes a pattern of these words.
#[must_use]
pub fn moment_log(mut log: MomentLog) -> MomentLog {
    if !log.sources.is_empty() {
        return log;
    }
    log.sources = vec![String::new(); log.strikes.len()];

    let entries = log.strikes.iter_mut().flat_map(|round| &mut round.entries);
    for entry in entries {
        let Some(mut aim) = entry.aim() else { continue };
        for moment in &mut aim.any_of {
            if let Moment::Log(words) = moment {
                *words = words.replace(' ', "*");
            }
        }
        entry.set_aim(Some(&aim));
    }
    log
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::moments::names::contains;
    use serde_json::json;

    #[test]
    fn a_strike_without_a_source_still_finds_its_line() {
        let awaited_text = |sources: &[&str]| {
            let aim = json!({"any_of": ["log re opened dir home kv wal"], "within_ms": 100});
            let kill = json!({"id": 1, "fault": "kill", "trigger": {"at": {"ms": 0}}, "duration_ms": 10,
                "target": "one", "how": {"moment": aim}, "seed": 1});
            let file = json!({"catalog": {}, "growth": [], "strikes": [{"entries": [kill]}], "sources": sources});

            let log = moment_log(serde_json::from_value(file).unwrap());
            assert_eq!(log.sources.len(), log.strikes.len());
            match &log.strikes[0].entries[0].aim().unwrap().any_of[..] {
                [Moment::Log(text)] => text.clone(),
                other => panic!("{other:?}"),
            }
        };

        assert!(contains(&awaited_text(&[]), "12:00 re-opened dir=/home/7-kv/n1/wal"));
        assert_eq!(
            awaited_text(&["strike"]),
            "re opened dir home kv wal",
            "a log with sources is current"
        );
    }
}
