//! Tests that a run blames no server for what may be the fault of the machine.

use crate::simulation::{Reply, Simulation};
use records::event::Event;
use records::values::exit::Exit;
use std::time::Duration;
use verdict::Verdict;

#[test]
fn a_crash_is_an_error_if_no_node_has_ever_served() {
    const LINE: &str = "cannot allocate memory";
    // A system from a file crashes in its first write. A built-in one gets as far as the work.
    for system in [Simulation::of_file(""), Simulation::default()] {
        let system = system.replying(|_| Reply::Crash(format!("{LINE}\n")));
        let run = system.run("--faults none --time 2s").expect(Exit::Error);
        assert_eq!(run.result.as_ref().unwrap_err().details, [LINE]);
        assert_eq!(run.judge_again().verdict, Verdict::Error, "`harness check` agrees");
    }

    let later = Simulation::default().replying(|call| match call.since_heal {
        time if time < Duration::from_secs(1) => Reply::Serve,
        _ => Reply::Crash(format!("{LINE}\n")),
    });
    later.run("--faults none --time 2s").expect(Exit::Invalid);
}

#[test]
fn a_slow_audit_leaves_the_history_to_be_judged() {
    for (slow_audits, faults, exit, why) in [
        (1, "partition", Exit::Valid, "later audits have found no bypass"),
        (u32::MAX, "partition", Exit::Unknown, "nothing shows that the partitions held"),
        (u32::MAX, "none", Exit::Valid, "a bypass would not matter"),
    ] {
        let system = Simulation::default().with_slow_audits(slow_audits);
        let run = system.run(&format!("--faults {faults} --time 10s")).expect(exit);
        assert_eq!(run.check("linearizable").verdict(), Verdict::Valid, "{why}");
        assert!(run.events.iter().any(|(_, event)| matches!(event, Event::Warning(_))), "{why}");
    }
}
