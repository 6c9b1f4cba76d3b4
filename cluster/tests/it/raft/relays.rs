//! Simulates clusters with relays, under all faults of the simulator.

use cluster::bug::{Bugs, LayerBug};
use cluster::simulator::{Layers, Plan, Promise, SECOND, shrink_with, simulate_with};

fn relays(count: u64) -> Layers {
    let mut layers = Layers::default();
    layers.relays = count as u32;
    layers
}

fn short(seed: u64) -> Plan {
    Plan { length: 20 * SECOND, ..Plan::new(seed, 5 + 2 * (seed % 2)) }
}

#[test]
fn relays_and_the_reads_of_learners_keep_every_promise() {
    let lines = ["passed on by", " relay to ", "as a learner"];
    let mut counts = [0; 3];
    let are_enough = |[passed_on, chosen, learner_reads]: [usize; 3]| {
        passed_on > 30_000 && chosen > 300 && learner_reads > 30
    };

    for seed in 0..30 {
        // Tracing is slow, and only serves the counts.
        let trace = if are_enough(counts) { 0 } else { usize::MAX };
        let plan = Plan { leases: seed % 5 == 0, trace, ..short(seed) };
        let outcome = simulate_with(&plan, relays(1 + seed % 3));
        assert_eq!(outcome.violation, None, "seed {seed}, {:#?}", outcome.actions);
        assert_eq!((outcome.reached, outcome.triggered), (0, 0), "no bug is switched on");
        for (count, text) in counts.iter_mut().zip(lines) {
            *count += outcome.trace.iter().filter(|line| line.contains(text)).count();
        }
    }

    assert!(are_enough(counts), "{counts:?}");
}

#[test]
fn a_relay_that_acknowledges_for_others_is_found_and_shrunk() {
    let bugs = Bugs::NONE.with_layer(LayerBug::RelayAcksForOthers);
    for seed in 0..5 {
        let plan = Plan { bugs, ..short(seed) };
        let found = shrink_with(&plan, relays(seed % 3), 5, |outcome| outcome.violation.is_some());
        let (_, outcome) = found.expect("a violation");
        assert_eq!(outcome.violation.map(|found| found.promise), Some(Promise::DurableQuorum));
        assert!(outcome.triggered > 0);
    }
}
