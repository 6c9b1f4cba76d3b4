//! Converts the data that earlier releases stored. Only loaders call this module, and no other module knows those forms.

use crate::class_name::{KILL, PAUSE};
use crate::entry::Entry;
use crate::environment::{Cause, Receipt};
use crate::moments::{CatalogGrowth, Moment, MomentCatalog, MomentLog};
use crate::network::shape::PartitionShape;
use crate::schedule::{Round, Schedule};
use crate::target::Target;
use serde::Deserialize;
use serde_json::Value;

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

/// Converts the option `load` of an entry. Up to 0.9.0, it could ask clients for other requests with the same meaning.
pub(crate) fn load(stored: &Value) -> Value {
    let mut load = stored.clone();
    if let Some(fields) = load.as_object_mut() {
        fields.remove("varies_spelling");
    }
    load
}

/// The `moments.json` of a run in version 1.
#[derive(Deserialize)]
pub struct FirstMomentLog {
    catalog: MomentCatalog,
    growth: Vec<CatalogGrowth>,
    /// All rounds, or only the strikes if the plan lists the others. An empty one was a stretch without faults.
    strikes: Vec<Schedule>,
    #[serde(default)]
    sources: Vec<String>,
}

impl From<FirstMomentLog> for MomentLog {
    fn from(FirstMomentLog { catalog, growth, mut strikes, sources }: FirstMomentLog) -> Self {
        if sources.is_empty() {
            strikes.iter_mut().flat_map(|round| &mut round.entries).for_each(loosen_lines);
        }
        Self { catalog, growth, rounds: rounds(strikes), ..Self::default() }
    }
}

/// Converts the strikes of a log of moments or of a plan.
#[must_use]
pub fn rounds(strikes: Vec<Schedule>) -> Vec<Round> {
    let played = strikes.into_iter().filter(|schedule| !schedule.entries.is_empty());
    let name = |schedule: &Schedule| match &schedule.entries[..] {
        [entry] if is_failover(entry) => Round::FAILOVER,
        _ => "strike",
    };
    played.map(|schedule| Round { name: name(&schedule).to_owned(), schedule }).collect()
}

/// Returns whether a single fault was drawn to last until another node has taken over. Its duration is then only a limit.
fn is_failover(entry: &Entry) -> bool {
    let takes_away = entry.shape == Some(PartitionShape::Isolate)
        || [KILL, PAUSE].contains(&entry.fault.as_str());
    let hits_leader = matches!(entry.target, Target::Leader | Target::LeaderMinority);
    takes_away && hits_leader && entry.trigger.latest().is_zero() && entry.aim().is_none()
}

/// Up to 0.5.0, the strikes had no sources, and named a log line by its first words, including folders and ids. Such a
/// name is neither a part of the line nor its [kind](Moment::of_line), so it becomes a pattern of these words.
fn loosen_lines(entry: &mut Entry) {
    let Some(mut aim) = entry.aim() else { return };
    for moment in &mut aim.any_of {
        if let Moment::Log(words) = moment {
            *words = words.replace(' ', "*");
        }
    }
    entry.set_aim(Some(&aim));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::moments::names::contains;
    use serde_json::json;

    #[test]
    fn a_stored_failover_is_still_one_and_a_stored_load_may_ask_for_spellings() {
        let round = |target: &str| {
            let how = json!({"load": {"speedup": 10, "varies_spelling": true}});
            let pause = json!({"id": 1, "fault": "pause", "trigger": {"at": {"ms": 0}}, "duration_ms": 24000,
                "target": target, "how": how, "seed": 1});
            serde_json::from_value(json!({"entries": [pause]})).unwrap()
        };

        let rounds = rounds(vec![round("leader"), Schedule::default(), round("follower")]);
        assert_eq!(
            Vec::from_iter(rounds.iter().map(|round| &round.name)),
            [Round::FAILOVER, "strike"]
        );
        assert_eq!(rounds[0].schedule.entries[0].load_change().unwrap().speedup.get(), 10);
    }

    #[test]
    fn a_strike_without_a_source_still_finds_its_line() {
        let awaited_text = |sources: &[&str]| {
            let aim = json!({"any_of": ["log re opened dir home kv wal"], "within_ms": 100});
            let kill = json!({"id": 1, "fault": "kill", "trigger": {"at": {"ms": 0}}, "duration_ms": 10,
                "target": "one", "how": {"moment": aim}, "seed": 1});
            let file = json!({"catalog": {}, "growth": [], "strikes": [{"entries": [kill]}], "sources": sources});

            let log = MomentLog::from(serde_json::from_value::<FirstMomentLog>(file).unwrap());
            match &log.rounds[0].schedule.entries[0].aim().unwrap().any_of[..] {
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
