//! Begins the drawn faults of a durable system with a crash of all nodes.
//!
//! Such an outage loses the writes that were acknowledged just before it, so clients must be served until it strikes.
//! A real server may need most of a run to come back from any other fault. The outage therefore comes first,
//! unless the run explores: the nemesis then plays it at any time in the first half.
//!
//! Only one round may precede it: the first loss of the leader, if the system claims to fail over within a limit for
//! which the run has time. After the outage, that round would prove nothing until the nodes have had their whole limit.

use crate::plans::Plan;
use crate::systems::System;
use faults::class_name;
use faults::{Entry, Random, Round, Schedule, Target, Trigger};
use serde_json::Value;
use std::time::Duration;

/// The longest time for which clients work before the outage.
const LONGEST_WARM_UP: Duration = Duration::from_secs(4);
/// How long the nodes stay down.
const DOWN_TIME: Duration = Duration::from_millis(500);
/// A run gets the outage only if it has this much time for it and for each class that the user named.
const TIME_PER_CLASS: Duration = Duration::from_millis(1500);

impl Plan {
    /// Puts an outage before the drawn faults, if the system claims to be durable and a class of the run can cause one.
    pub(in crate::plans) fn open_with_outage(&mut self, system: &dyn System) {
        let faults = &system.profile().faults;
        let nodes = usize::from(self.nodes);
        let has_named_classes = self.pacing.has_named_classes();
        let has_one_kind = self.kinds.is_empty();
        let is_durable = has_one_kind && self.fault_budget.crash >= nodes;
        let is_wanted = faults.opens_with_outage || (is_durable && !has_named_classes);
        // The outage takes the time of a class, and must leave time for each named class, or else for one drawn class.
        let other_classes = if has_named_classes { self.faults.len() as u32 } else { 1 };
        let has_time = self.time >= TIME_PER_CLASS * (other_classes + 1);
        if is_wanted
            && has_time
            && nodes > 1
            && let Some(outage) = self.outage()
        {
            let schedule = Schedule { entries: vec![outage] };
            let place = usize::from(self.begins_with_test_of_failover());
            self.rounds.insert(place, Round { name: Round::OUTAGE.to_owned(), schedule });
        }
    }

    /// Returns whether the first round can show that the system misses its limit for a failover.
    fn begins_with_test_of_failover(&self) -> bool {
        let has_time = self.failover_limit().is_some_and(|limit| limit + self.deadline < self.time);
        let is_failover = self.rounds.first().is_some_and(|round| round.name == Round::FAILOVER);
        has_time && is_failover && self.is_whole_at_start()
    }

    /// Returns an entry that takes all nodes down early in the run. Of the run's classes, it uses the one that can lose
    /// the most data. Returns `None` if the run has no class that ends nodes.
    fn outage(&self) -> Option<Entry> {
        let sync_delay_ms = 200;
        let harshest_first = [
            (class_name::POWER_LOSS, faults::PowerLoss::after_slow_syncs(sync_delay_ms)),
            (class_name::CRASH, faults::Crash::together()),
            (class_name::KILL, Value::Null),
        ];
        let (class, how) = harshest_first
            .into_iter()
            .find(|(class, _)| self.faults.iter().any(|chosen| chosen == class))?;

        // The time varies, so that it does not always meet the same phase of a server's periodic flush.
        let mut random = Random::new(self.seed.derive("outage"), 0);
        let mut latest = LONGEST_WARM_UP.min(self.time / 8);
        if self.pacing.explores {
            // An exploring run draws the time of the whole round as well.
            latest /= 4;
        }
        if self.has_brief_rounds() {
            latest = latest.min(self.election * 4);
        }
        let earliest = latest * 2 / 3;

        Some(Entry {
            id: 1,
            fault: class.to_owned(),
            trigger: Trigger::At { time: random.between(earliest, latest) },
            duration: DOWN_TIME,
            target: Target::All,
            same_as: None,
            shape: None,
            heal: None,
            how,
            // JSON readers that use doubles keep only 53 bits of an integer.
            seed: random.draw() >> 11,
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::plans::{Plan, Request};
    use clap::Parser;
    use faults::Target;
    use records::values::seed::Seed;
    use std::time::Duration;

    #[derive(Parser)]
    struct Words {
        #[command(flatten)]
        run: Request,
    }

    #[test]
    fn all_faults_always_test_the_durability_of_a_built_in_system() {
        for time in ["5s", "30s"] {
            let words = Words::parse_from(["run", "--faults", "all", "--time", time]);
            let mut plan = Plan::resolve(&words.run, Seed(1)).unwrap();
            plan.check().unwrap();
            assert_eq!(plan.rounds[0].name, "all-nodes", "{time}");
        }
    }

    #[test]
    fn only_a_durable_system_begins_with_a_crash_of_all_nodes() {
        let folder = tempfile::tempdir().unwrap();
        for is_durable in [true, false] {
            let path = folder.path().join(format!("{is_durable}.toml"));
            let text = "name = 'a'\nabout = 'b'\nstart = ['sh']\nclient = ['sh']\nnodes = 3\n\
                ports = { peers = [1], client = 2 }\nshared_network = true\n";
            std::fs::write(&path, format!("{text}durable = {is_durable}")).unwrap();

            let runs =
                [("kill", "60s"), ("partition,crash", "60s"), ("all", "60s"), ("kill", "10s")];
            for (seed, (faults, time)) in (0..12).zip(runs.into_iter().cycle()) {
                let words =
                    ["run", "--faults", faults, "--time", time, "--system", path.to_str().unwrap()];
                let mut plan = Plan::resolve(&Words::parse_from(words).run, Seed(seed)).unwrap();
                plan.check().unwrap();

                let first = plan.schedules().find_map(|schedule| schedule.entries.first()).unwrap();
                let crashes =
                    faults::registry::by_name(&first.fault).unwrap().class().tests_crashes;
                let is_outage = crashes
                    && first.target == Target::All
                    && !faults::Crash::is_rolling(&first.how);
                assert_eq!(is_outage, is_durable, "{faults}, seed {seed}: {first:?}");
                assert!(
                    !is_durable || first.trigger.latest() <= Duration::from_secs(4),
                    "clients work for at most `LONGEST_WARM_UP` before the outage"
                );
                assert!(!plan.faults.iter().any(|class| class == "disk-full"));
            }
        }
    }
}
