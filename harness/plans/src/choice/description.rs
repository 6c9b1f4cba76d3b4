//! Describes the settings that the harness has chosen for a run, in the words of the flags.

use crate::request::{USUAL_ATTEMPT, USUAL_RATE};
use crate::resolve::{SEGMENT_BYTES, USUAL_NODES};
use crate::{Plan, Request};
use records::values::duration::text;

impl Plan {
    /// Describes each setting that `request` leaves open, and that differs from its default. `None` if there is none.
    pub fn chosen_settings(&self, request: &Request) -> Option<String> {
        let mut words = self.chosen_flags(request);
        if !words.is_empty() && !self.drawn_arguments.is_empty() {
            words.push("--".to_owned());
        }
        words.extend(self.drawn_arguments.iter().cloned());

        let mut parts = self.choices_without_flags();
        if !words.is_empty() {
            parts.insert(0, words.join(" "));
        }
        (!parts.is_empty()).then(|| parts.join(" · "))
    }

    /// Returns the chosen settings that have a flag, each as it would be typed.
    fn chosen_flags(&self, request: &Request) -> Vec<String> {
        let usual = &self.system().profile().nodes;
        let mut flags = Vec::new();

        if request.nodes.is_none() && self.nodes != usual.default_count.unwrap_or(USUAL_NODES) {
            flags.push(format!("--nodes {}", self.nodes));
        }
        if request.election.is_none() && self.election != usual.timing.election {
            flags.push(format!("--election {}", text(self.election)));
        }
        if request.heartbeat.is_none() && self.heartbeat != usual.timing.heartbeat {
            flags.push(format!("--heartbeat {}", text(self.heartbeat)));
        }
        if request.attempt.is_none() && self.attempt != USUAL_ATTEMPT {
            flags.push(format!("--timeout {}", text(self.attempt)));
        }
        if request.rate.is_none() && self.rate_per_second != USUAL_RATE {
            flags.push(format!("--rate {}", self.rate_per_second));
        }
        // Only shards change the number of keys. The request then holds a placeholder, which differs from the plan.
        if self.keys != request.keys && self.keys != Request::default().keys {
            // With `+`, the run may add keys.
            let plus = if self.has_bounded_keys() { "" } else { "+" };
            flags.push(format!("--keys {}{plus}", self.keys));
        }

        let optional = [
            ("--shards", request.shards, self.shards),
            ("--relays", request.relays, self.relays),
            ("--lease-drift", request.lease_drift, self.lease_drift_ppm),
        ];
        for (flag, given, planned) in optional {
            if let (None, Some(value)) = (given, planned) {
                flags.push(format!("{flag} {value}"));
            }
        }
        if request.snapshot_every.is_none()
            && self.snapshot_every != (usual.snapshot_every)(self.rate_per_second)
            && let Some(entries) = self.snapshot_every
        {
            flags.push(format!("--snapshot-every {entries}"));
        }
        flags
    }

    fn choices_without_flags(&self) -> Vec<String> {
        // Only the reference cluster, which alone has a `fastest_timing`, takes the size of its segments from the plan.
        let is_tuned = self.system().profile().nodes.fastest_timing.is_some();
        let mut choices = Vec::new();
        if self.varies_snapshots {
            choices.push("varying snapshot intervals".to_owned());
        }
        if is_tuned && self.segment_bytes != SEGMENT_BYTES {
            choices.push(format!("log segments of {} KiB", self.segment_bytes >> 10));
        }
        if self.varies_load() && !self.load.keeps_rate {
            choices.push("a higher rate in some rounds".to_owned());
        }
        if self.varies_load() && !self.load.keeps_keys {
            choices.push("other keys in some rounds".to_owned());
        }
        choices
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use records::values::seed::Seed;

    #[derive(Parser)]
    struct Words {
        #[command(flatten)]
        run: Request,
    }

    fn resolve(words: &str, seed: u64) -> (Plan, String) {
        let request = Words::parse_from(["run"].into_iter().chain(words.split_whitespace())).run;
        let plan = Plan::resolve(&request, Seed(seed)).unwrap();
        let chosen = plan.chosen_settings(&request).unwrap_or_default();
        (plan, chosen)
    }

    #[test]
    fn defaults_and_the_users_own_flags_are_not_named() {
        for words in ["", "--faults partition,kill,pause", "--nodes 3 --election 1s --rate 9"] {
            assert_eq!(resolve(words, 1).1, "", "{words}");
        }
    }

    #[test]
    fn fast_rounds_name_their_timers() {
        // A request may take 5/3 of an election timeout.
        let timers = "--election 45ms --heartbeat 15ms --timeout 75ms";
        let (_, chosen) = resolve("--faults all", 3);
        assert!(chosen.contains(timers), "{chosen}");
        assert!(chosen.contains("varying snapshot intervals"), "{chosen}");
    }

    #[test]
    fn shards_name_their_rate_and_keys() {
        assert_eq!(resolve("--shards 4", 1).1, "--rate 100 --keys 12+", "three keys a shard");
    }

    #[test]
    fn the_named_flags_give_another_seed_the_same_settings() {
        let settings = |plan: &Plan| (plan.nodes, plan.snapshot_every);
        let usual = settings(&resolve("", 0).0);
        let mut named = 0;
        for seed in 0..6 {
            let (drawn, chosen) = resolve("--faults swarm", seed);
            let flags = chosen.split(" · ").find(|part| part.starts_with("--")).unwrap_or_default();
            assert_eq!(settings(&resolve(flags, 99).0), settings(&drawn), "{chosen}");
            named += usize::from(settings(&drawn) != usual);
        }
        assert!(named >= 3, "three of six consecutive seeds draw another number of nodes");
    }
}
