//! Sets the pacing of a plan, and passes it on to the nemesis.

use crate::plans::{Pacing, Plan, Request};
use crate::systems::{Profile, System};
use faults::Playback;
use std::time::Duration;

/// Returns the pacing of a run whose faults keep their times.
pub(in crate::plans) fn of(system: &dyn System, request: &Request) -> Pacing {
    let Profile { failover, is_leaderless, .. } = *system.profile();
    Pacing { failover, is_leaderless, min_time: request.min_time, ..Pacing::default() }
}

impl Plan {
    /// How long a run without `--time` may go on.
    pub const LONGEST_EXTENSION: Duration = Duration::from_secs(120);

    /// Returns the pacing in the form that the nemesis takes.
    pub fn playback(&self) -> Playback {
        let pacing = self.pacing;
        Playback {
            is_scaled: pacing.scales_rounds,
            failover: pacing.failover,
            fits_classes: pacing.fits_classes,
            strikes_moments: pacing.strikes_moments,
            explores: pacing.explores,
            may_omit: pacing.may_omit,
            keeps_rate: pacing.keeps_rate,
            keeps_keys: pacing.keeps_keys,
            keeps_spelling: pacing.keeps_spelling,
            failover_limit: self.failover_limit(),
            deadline: self.deadline,
            is_whole_at_start: self.is_whole_at_start(),
            ..Playback::default()
        }
    }

    /// Returns whether some load of the run may ask the clients for other spellings.
    pub fn may_vary_spelling(&self) -> bool {
        let entries = self.schedules().flat_map(|schedule| &schedule.entries);
        let mut loads = entries.filter_map(faults::Entry::load_change);
        self.pacing.explores || loads.any(|load| load.varies_spelling)
    }

    /// Returns the length of the work that a progress bar shows at `elapsed`.
    pub fn time_limit_at(&self, elapsed: Duration) -> Duration {
        let goes_on =
            self.pacing.min_time.is_some() && elapsed > self.time + Duration::from_secs(1);
        if goes_on { self.time + Self::LONGEST_EXTENSION } else { self.time }
    }

    /// Plans at least this much time, unless the user has given the exact time.
    pub(in crate::plans) fn make_room(&mut self, time: Duration) {
        const LONGEST_RUN: Duration = Duration::from_secs(24 * 3_600);
        if self.pacing.min_time.is_some() {
            self.time = self.time.max(time.min(LONGEST_RUN));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::plans::{Plan, Request};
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
    fn a_single_run_explores_after_one_minute_or_with_named_classes_after_three() {
        for (faults, seconds) in [("all", 60), ("partition,kill", 180)] {
            let explores = |seconds: u32| {
                resolve("", &format!("--faults {faults} --time {seconds}s"), 1).pacing.explores
            };
            assert!(explores(seconds) && !explores(seconds - 1), "{faults}");
        }
    }

    #[test]
    fn a_word_among_the_faults_keeps_the_usual_spelling() {
        for (faults, keeps_spelling) in [("all", false), ("all,-spelling", true)] {
            let playback = resolve("", &format!("--faults {faults} --time 60s"), 1).playback();
            assert_eq!((playback.explores, playback.keeps_spelling), (true, keeps_spelling));
        }
        assert_eq!(resolve("", "--faults kill,-spelling", 1).faults, ["kill"]);
    }

    #[test]
    fn a_file_can_say_that_there_is_no_leader() {
        let waits = |keys| {
            let plan = resolve(keys, "--faults partition,pause --time 60s", 1);
            plan.rounds.iter().any(|round| round.name == faults::Round::FAILOVER)
        };
        assert!(waits("") && !waits("failover = 'none'"));
    }

    #[test]
    fn one_failover_takes_a_minority_only_if_the_system_claims_to_serve_without_it() {
        let limit = "recovery_limit = '5s'";
        for (keys, nodes, expected) in [
            (limit, 5, vec![1]),
            (limit, 7, vec![1]),
            (limit, 3, vec![]),
            (limit, 4, vec![]),
            ("", 5, vec![]),
            (&format!("{limit}\nsurvives = 1"), 5, vec![]),
            (&format!("{limit}\nsurvives = 2"), 7, vec![]),
        ] {
            let mut plan = resolve(keys, &format!("--faults all --time 40s --nodes {nodes}"), 1);
            assert_eq!(plan.check().map_err(|failure| failure.message), Ok(()), "{keys}");

            let failovers =
                plan.rounds.iter().filter(|round| round.name == faults::Round::FAILOVER);
            let targets = failovers.map(|round| round.schedule.entries[0].target);
            let wide = targets.enumerate().filter(|(_, target)| *target != faults::Target::Leader);
            let places = Vec::from_iter(wide.map(|(place, _)| place));
            assert_eq!(places, expected, "{keys}, {nodes} nodes");
        }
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
