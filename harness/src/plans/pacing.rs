//! How the rounds of a plan are fitted to the system while they are played.
//!
//! If the harness does not set a system's timeouts, the times of its rounds are scaled to the failover time that the run
//! measures. A measured time is therefore no part of the plan. The receipts of the run hold it.

use crate::systems::{Profile, System};
use crate::values::duration;
use faults::Playback;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::time::Duration;

/// How the faults of a run follow the failover time of the system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "the fields of `plan.json`")]
pub(crate) struct Pacing {
    /// The failover time that the system states.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
    pub(crate) failover: Option<Duration>,
    /// Whether the times of the rounds are scaled while they are played.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) scales_rounds: bool,
    /// Whether the run may end before every class has had its turn, because the user did not name the classes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) may_omit: bool,
    /// Whether rounds are shortened or passed over until every class has had its turn.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) fits_classes: bool,
    /// Whether the system states that no node ever takes over from another.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_leaderless: bool,
    /// Whether further rounds strike the moments that the run learns.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) strikes_moments: bool,
    /// Whether further rounds drive the system into its rare states, and vary the load.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) explores: bool,
    /// Whether these rounds keep the rate, because the user gave it or the workload needs it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) keeps_rate: bool,
    /// Whether they keep the number of keys, because the user gave it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) keeps_keys: bool,
    /// The least length of the work, if it goes on until the run has tested enough.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
    pub(crate) min_time: Option<Duration>,
}

impl Pacing {
    /// Returns the pacing of a run whose faults keep their times.
    pub(super) fn of(system: &dyn System, request: &super::Request) -> Self {
        let Profile { failover, is_leaderless, .. } = *system.profile();
        Self { failover, is_leaderless, min_time: request.min_time, ..Self::default() }
    }

    pub(crate) fn playback(self) -> Playback {
        let mut playback = Playback::default();
        playback.is_scaled = self.scales_rounds;
        playback.failover = self.failover;
        playback.fits_classes = self.fits_classes;
        playback.strikes_moments = self.strikes_moments;
        (playback.explores, playback.may_omit) = (self.explores, self.may_omit);
        (playback.keeps_rate, playback.keeps_keys) = (self.keeps_rate, self.keeps_keys);
        playback
    }

    /// Returns whether the rounds were drawn for named classes, and not for `all` or `swarm`.
    pub(super) fn has_named_classes(self) -> bool {
        self.fits_classes && !self.may_omit
    }

    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl super::Plan {
    /// How long a run without `--time` may go on.
    pub(crate) const LONGEST_EXTENSION: Duration = Duration::from_secs(120);

    /// Returns the length of the work that a progress bar shows at `elapsed`.
    pub(crate) fn time_limit_at(&self, elapsed: Duration) -> Duration {
        let goes_on =
            self.pacing.min_time.is_some() && elapsed > self.time + Duration::from_secs(1);
        if goes_on { self.time + Self::LONGEST_EXTENSION } else { self.time }
    }

    /// Plans at least this much time, unless the user has given the exact time.
    pub(super) fn make_room(&mut self, time: Duration) {
        if self.pacing.min_time.is_some() {
            self.time = self.time.max(time.min(Duration::from_secs(24 * 3_600)));
        }
    }
}

#[expect(clippy::ref_option, reason = "serde passes a reference")]
fn write_time<S: Serializer>(time: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    time.map(duration::text).serialize(serializer)
}

fn read_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    duration::as_text::deserialize(deserializer).map(Some)
}

#[cfg(test)]
mod tests {
    use crate::plans::{Plan, Request};
    use crate::values::seed::Seed;
    use clap::Parser;

    #[derive(Parser)]
    struct Words {
        #[command(flatten)]
        run: Request,
    }

    fn resolve(keys: &str, words: &str, seed: u64) -> Plan {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("store.toml");
        let text = "name = 'store'\nabout = 'a store'\nstart = ['sh']\nclient = ['sh']\n\
            ports = { peers = [1], client = 2 }\nshared_network = true\n";
        std::fs::write(&path, format!("{text}{keys}")).unwrap();
        let words = format!("run --system {} {words}", path.display());
        Plan::resolve(&Words::parse_from(words.split(' ')).run, Seed(seed)).unwrap()
    }

    #[test]
    fn every_system_gets_rounds_however_short_the_run_is() {
        for (keys, words, is_scaled) in [
            ("", "--faults partition --time 20s", true),
            ("", "--faults partition,pause --time 2s", true),
            ("", "--faults all --time 4s", true),
            ("failover = '5s'", "--faults partition --time 12s", true),
            ("nodes = 1", "--faults kill,pause --time 1s", false),
        ] {
            let mut plan = resolve(keys, words, 1);
            assert_eq!(plan.pacing.scales_rounds, is_scaled, "{keys} {words}");
            assert!(plan.schedule.entries.is_empty(), "{keys} {words}");
            let first = plan.rounds.iter().take(plan.faults.len() + 1);
            let first: Vec<&str> = first.flat_map(|round| round.schedule.classes()).collect();
            assert!(plan.faults.iter().all(|class| first.contains(&class.as_str())), "{first:?}");
            let text = serde_json::to_string(&plan).unwrap();
            assert_eq!(serde_json::from_str::<Plan>(&text).unwrap(), plan);
            assert_eq!(plan.check().map_err(|failure| failure.message), Ok(()), "{keys} {words}");
        }
        assert!(resolve("", "--faults none", 1).rounds.is_empty());
    }

    #[test]
    fn a_file_can_say_that_there_is_no_leader() {
        let waits = |keys| {
            let plan = resolve(keys, "--faults partition,pause --time 60s", 1);
            plan.rounds.iter().any(|round| round.name == faults::Round::FAILOVER)
        };
        assert!(waits("") && !waits("failover = 'none'"));
    }

    /// A replay checks each round against the budget, with other code than the one that drew it.
    #[test]
    fn scaled_rounds_can_be_replayed() {
        for (seed, nodes) in (0..12).zip([3, 4, 5, 6].into_iter().cycle()) {
            let keys = if seed % 3 == 0 { "survives = 1" } else { "" };
            let mut plan = resolve(keys, &format!("--faults all --time 60s --nodes {nodes}"), seed);
            assert!(plan.pacing.may_omit && plan.rounds.len() > 20);
            assert_eq!(plan.check().map_err(|failure| failure.message), Ok(()), "seed {seed}");
        }
    }
}
