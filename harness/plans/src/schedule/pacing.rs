//! Sets the pacing of a plan, and passes it on to the nemesis.

use crate::{Pacing, Plan, Request};
use faults::{LoadLimits, Playback, ScheduleSettings};
use std::time::Duration;
use systems::{Profile, System};

/// Returns the pacing of a run whose faults keep their times.
pub(crate) fn of(system: &dyn System, request: &Request) -> Pacing {
    let Profile { failover, is_leaderless, .. } = *system.profile();
    Pacing { failover, is_leaderless, min_time: request.min_time, ..Pacing::default() }
}

impl Plan {
    /// How long a run without `--time` may go on.
    pub const LONGEST_EXTENSION: Duration = Duration::from_secs(120);

    /// Returns what the nemesis may draw.
    pub fn schedule_settings(&self) -> ScheduleSettings {
        ScheduleSettings {
            classes: self.drawn_classes().map(str::to_owned).collect(),
            intensities: self.intensities.clone(),
            nodes: self.nodes.into(),
            budget: self.fault_budget,
            kind: None,
            kinds: self.classes_by_kind(),
            work: self.time,
            seed: self.seed.derive("schedule"),
        }
    }

    /// Returns what the nemesis must know to draw and play the rounds.
    pub fn playback(&self) -> Playback {
        let profile = self.system().profile();
        // A user who names the classes asks for no test of durability.
        let is_durable = self.kinds.is_empty() && self.fault_budget.crash >= self.nodes.into();
        let wants_outage = profile.faults.opens_with_outage || (is_durable && self.pacing.may_omit);
        let limits =
            LoadLimits { keeps_rate: self.load.keeps_rate, keeps_keys: self.load.keeps_keys };

        Playback {
            rounds: self.replayed.iter().chain(&self.rounds).cloned().collect(),
            timed: self.timed_faults().to_vec(),
            election: profile.nodes.takes_settings.then_some(self.election),
            failover: self.pacing.failover,
            failover_limit: self.failover_limit(),
            deadline: self.deadline,
            overtime: self.overtime(),
            load: self.varies_load().then_some(limits),
            strikes_moments: self.strikes_moments(),
            tests_outage: wants_outage && self.nodes > 1,
            spares_kinds: self.spares_kinds,
            is_leaderless: self.pacing.is_leaderless,
            is_whole_at_start: self.is_whole_at_start(),
            has_leases: self
                .workload()
                .is_some_and(|workload| workload.functions().contains(&"renew")),
            has_shards: self.shards.is_some(),
            uses_udp: profile.uses_udp,
            loses_messages: profile.faults.loses_messages,
        }
    }

    /// Returns the length of the work that a progress bar shows at `elapsed`.
    pub fn time_limit_at(&self, elapsed: Duration) -> Duration {
        let usual = if elapsed > self.time { self.time + self.overtime() } else { self.time };
        let goes_on = self.pacing.min_time.is_some() && elapsed > usual + Duration::from_secs(1);
        if goes_on { usual + Self::LONGEST_EXTENSION } else { usual }
    }

    /// Plans at least this much time, unless the user has given the exact time.
    pub(crate) fn make_room(&mut self, time: Duration) {
        const LONGEST_RUN: Duration = Duration::from_secs(24 * 3_600);
        if self.pacing.min_time.is_some() {
            self.time = self.time.max(time.min(LONGEST_RUN));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Plan, Request};
    use clap::Parser;
    use records::values::seed::Seed;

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
            // A single node has no failover by which rounds could be scaled.
            ("nodes = 1", "--faults kill,pause --time 1s", false),
        ] {
            let mut plan = resolve(keys, words, 1);
            assert_eq!(plan.pacing.scales_rounds, is_scaled, "{keys} {words}");
            assert!(plan.draws_rounds(), "{keys} {words}");

            let text = serde_json::to_string(&plan).unwrap();
            assert_eq!(serde_json::from_str::<Plan>(&text).unwrap(), plan);
            assert_eq!(plan.check().map_err(|failure| failure.message), Ok(()), "{keys} {words}");
        }

        assert!(!resolve("", "--faults none", 1).has_rounds());
    }

    #[test]
    fn only_a_long_run_raises_the_rate_and_only_if_the_user_has_not_given_it() {
        for (words, expected) in [
            ("--time 19s", None),
            ("--time 59s", Some(true)),
            ("--time 60s", Some(false)),
            ("--time 60s --rate 50", Some(true)),
        ] {
            let load = resolve("", &format!("--faults all {words}"), 1).playback().load;
            assert_eq!(load.map(|limits| limits.keeps_rate), expected, "{words}");
        }
    }

    #[test]
    fn only_a_durable_system_must_survive_a_crash_of_all_nodes() {
        for (keys, expected) in
            [("durable = true", true), ("", false), ("durable = true\nnodes = 1", false)]
        {
            assert_eq!(
                resolve(keys, "--faults kill", 1).playback().tests_outage,
                expected,
                "{keys}"
            );
        }
    }
}
