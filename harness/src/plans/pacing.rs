//! Fits drawn faults to a system whose timing the harness does not set.
//!
//! A schedule with fixed times suits a system that fails over and restarts within a second. Other systems get paced
//! rounds: each waits until the cluster has recovered, and its times are scaled to the failover time while it is played.
//! A measured time is therefore no part of the plan. The receipts of the run hold it.

use super::{Plan, Request};
use crate::systems::System;
use crate::values::duration;
use crate::values::exit::Failure;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::time::Duration;

/// The shortest run that has time to measure a failover and to use the result.
const LEAST_TIME: Duration = Duration::from_secs(20);

/// How the faults of a run follow the failover time of the system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Pacing {
    /// The failover time that the system states.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
    pub(crate) failover: Option<Duration>,
    /// Whether the rounds are paced, so that their times are scaled while they are played.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) scales_rounds: bool,
    /// Whether the run may end before every class has had its turn, because the user did not name the classes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) may_omit: bool,
}

impl Pacing {
    /// Returns the pacing of a run whose faults keep their times.
    pub(super) fn of(system: &dyn System) -> Self {
        Self { failover: system.profile().failover, ..Self::default() }
    }

    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Plan {
    /// Returns whether drawn faults are played in paced rounds.
    pub(super) fn needs_pacing(&self, request: &Request, system: &dyn System) -> bool {
        !system.profile().nodes.takes_settings
            && !self.subject.needs_fixed_times
            && self.nodes > 1
            && !self.faults.is_empty()
            && (self.pacing.failover.is_some() || request.time >= LEAST_TIME)
    }

    /// Draws paced rounds.
    pub(super) fn draw_paced_rounds(&mut self, may_omit: bool) -> Result<(), Failure> {
        self.rounds = faults::Round::paced(&self.schedule_settings())
            .map_err(|error| Failure::usage(error.to_string()))?;
        self.rounds.retain(|round| round.length() <= self.time);
        if self.rounds.is_empty() {
            let message =
                format!("`--time {}` is too short for a fault", duration::text(self.time));
            return Err(Failure::usage(message).hint("try a longer `--time`"));
        }
        self.pacing = Pacing { scales_rounds: true, may_omit, ..self.pacing };
        Ok(())
    }

    /// Returns whether the clients must keep up with rounds that last only a few election timeouts.
    pub(crate) fn has_fast_rounds(&self) -> bool {
        !self.rounds.is_empty()
            && self.known_profile().is_some_and(|profile| profile.nodes.takes_settings)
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
    fn a_long_run_or_a_stated_failover_gets_paced_rounds() {
        for (keys, words, is_paced) in [
            ("", "--faults partition --time 20s", true),
            ("", "--faults partition --time 12s", false),
            ("failover = '5s'", "--faults partition --time 12s", true),
            ("nodes = 1", "--faults kill --time 60s", false),
            ("", "--faults none --time 60s", false),
        ] {
            let plan = resolve(keys, words, 1);
            assert_eq!(plan.pacing.scales_rounds, is_paced, "{keys} {words}");
            assert_eq!(plan.rounds.is_empty(), !is_paced, "{keys} {words}");
            let text = serde_json::to_string(&plan).unwrap();
            assert_eq!(text.contains("pacing"), is_paced, "{keys} {words}");
            assert_eq!(serde_json::from_str::<Plan>(&text).unwrap(), plan);
        }
    }

    /// A replay checks each round against the budget, with other code than the one that drew it.
    #[test]
    fn paced_rounds_can_be_replayed() {
        for (seed, nodes) in (0..12).zip([3, 4, 5, 6].into_iter().cycle()) {
            let keys = if seed % 3 == 0 { "survives = 1" } else { "" };
            let mut plan = resolve(keys, &format!("--faults all --time 60s --nodes {nodes}"), seed);
            assert!(plan.pacing.may_omit && plan.rounds.len() > 20);
            assert_eq!(plan.check().map_err(|failure| failure.message), Ok(()), "seed {seed}");
        }
    }
}
