//! Simulated runs in which a server answers with an error that blames itself.

use crate::simulation::{Reply, Simulation};
use records::values::exit::Exit;
use std::sync::atomic::{AtomicU32, Ordering};

#[test]
fn one_report_of_corruption_fails_a_run_and_an_internal_error_warns() {
    for (error, exit, kinds) in [
        // PostgreSQL's `data_corrupted`, and its counterpart in gRPC.
        ("XX001: missing chunk", Exit::Invalid, &["reported-corruption"][..]),
        ("status-DATA_LOSS", Exit::Invalid, &["reported-corruption"]),
        // PostgreSQL's `internal_error` does not say that data is damaged.
        ("XX000: no such tuple", Exit::Valid, &[]),
    ] {
        let calls = AtomicU32::new(0);
        let system = Simulation::of_file("").replying(move |_| {
            let is_hit = calls.fetch_add(1, Ordering::Relaxed) == 50;
            if is_hit { Reply::Refuse(error) } else { Reply::Serve }
        });
        let run = system.run("--faults none --time 3s").expect(exit);

        let found = &run.verdict().failures;
        let found = Vec::from_iter(found.iter().map(|failure| failure.signature.kind.to_string()));
        assert_eq!(found, kinds, "{error}");

        let check = run.check("corruption");
        let told = if kinds.is_empty() { check.warnings.concat() } else { check.message.clone() };
        assert!(told.contains(error), "the user sees the error: {told}");
    }
}
