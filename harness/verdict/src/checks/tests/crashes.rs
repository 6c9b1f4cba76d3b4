//! Tests the check `crashes`.

use super::*;

#[test]
fn only_an_unexplained_exit_is_a_crash() {
    let empty = history(&[]);
    let judge = |observations: &[Observation]| crashes(&facts(&empty, &[], observations, &[]));
    assert_eq!(judge(&[]).verdict(), Verdict::Unknown, "nothing was recorded of the nodes");
    let ready = seen(0, Observed::Ready { node: NodeId(2) });
    for (cause, expected) in [
        (ExitCause::Fault, Verdict::Valid),
        (ExitCause::Stop, Verdict::Valid),
        (ExitCause::NotReady, Verdict::Invalid),
        (ExitCause::Unexplained, Verdict::Invalid),
    ] {
        let check = judge(&[ready.clone(), seen(3, exit(cause.clone()))]);
        assert_eq!(check.verdict(), expected, "{cause:?}");
    }

    // A starved machine excuses a slow start only if it was starved at about that time.
    for (at, expected) in [(10, Verdict::Unknown), (2, Verdict::Invalid)] {
        let check = judge(&[ready.clone(), seen(12, exit(ExitCause::NotReady)), starved(at)]);
        assert_eq!(check.verdict(), expected, "starved at {at} s");
    }

    let check = judge(&[ready, seen(3, exit(ExitCause::Unexplained))]);
    let said = "n2 ended by itself at 3.0 s (exit code 101): panicked at raft.rs";
    assert_eq!(check.message, said);
}

#[test]
fn only_a_related_fault_excuses_an_uncaught_error() {
    let python =
        |error| format!("Traceback (most recent call last):\n  File \"disk.py\", line 1\n{error}");
    let go = |error| format!("panic: {error}\ngoroutine 1 [running]:\nmain.main()");
    for (class, at, log, expected) in [
        // The fault lasts from 4 s to 10 s. An exit without an uncaught error is what `drain` permits.
        ("drain", 6, "asked to stop".to_owned(), Verdict::Valid),
        ("drain", 6, python("KeyError: 3"), Verdict::Unknown),
        // A disk error explains only a later error about storage, and Go's package `sync` is not storage.
        ("disk-error", 6, python("OSError: [Errno 5] Input/output error"), Verdict::Valid),
        ("disk-error", 6, python("KeyError: 3"), Verdict::Unknown),
        ("disk-error", 6, go("sync: negative counter"), Verdict::Unknown),
        ("disk-error", 2, go("input/output error"), Verdict::Unknown),
        ("membership", 6, go("failed to find the member"), Verdict::Unknown),
        // Damage explains any error while the fault lasts, and afterwards only errors about storage.
        ("bit-flip", 6, go("index out of range"), Verdict::Valid),
        ("bit-flip", 20, go("index out of range"), Verdict::Unknown),
        ("bit-flip", 20, go("wrong checksum"), Verdict::Valid),
    ] {
        let node = NodeId(2);
        let log = log.lines().map(str::to_owned).collect();
        let exit = exit_with(1, ExitCause::Permitted, log);
        let observations = [seen(0, Observed::Ready { node }), seen(at, exit)];
        let faults = [Injection {
            fault: class.to_owned(),
            began: Nanos(4 * SECOND),
            ..kill(5, Some(10), None)
        }];
        let check = crashes(&facts(&history(&[]), &faults, &observations, &[]));
        assert_eq!(check.verdict(), expected, "{class}: {}", check.message);
    }
}

#[test]
fn restart_on_is_suggested_only_after_a_plain_exit() {
    let empty = history(&[]);
    // Returns the number of hints after n2 has exited with code 1 and this log.
    let hints = |log: &str| {
        let node = NodeId(2);
        let log = log.lines().map(str::to_owned).collect();
        let ended = exit_with(1, ExitCause::Unexplained, log);
        let observations = [seen(0, Observed::Ready { node }), seen(2, ended)];
        let run = Facts { own_clients: false, ..facts(&empty, &[], &observations, &[]) };
        crashes(&run).hints.len()
    };
    let traceback =
        "Traceback (most recent call last):\n  File \"a.py\", line 1, in f\nKeyError: 1";
    assert_eq!(hints("lost the lease"), 1, "a leader that loses its lease may exit on purpose");
    assert_eq!(hints(traceback), 0, "an uncaught exception is no plain exit");
}

#[test]
fn a_run_that_stops_while_a_node_keeps_exiting_is_unknown() {
    let empty = history(&[]);
    // n2 exits at each of the seconds in `exits`, and is back at once. The run stops at the second `stop`.
    let judge = |exits: &[u64], stop| {
        let ready = |at| seen(at, Observed::Ready { node: NodeId(2) });
        let mut observations = vec![ready(0), seen(0, Observed::Phase { phase: Phase::Work })];
        for &at in exits {
            let mut ended = exit_with(3, ExitCause::Permitted, Vec::new());
            let Observed::Exit { asks_restart, .. } = &mut ended else { unreachable!() };
            *asks_restart = true;
            observations.extend([seen(at, ended), ready(at)]);
        }
        observations.push(seen(stop, Observed::Phase { phase: Phase::Stop }));
        crashes(&facts(&empty, &[], &observations, &[])).verdict()
    };

    // A node counts as steady after 5 s. Here n2 has exited twice in a row, and has been up for only 2 s since.
    assert_eq!(judge(&[2, 4], 6), Verdict::Unknown);
    // In the first two runs, n2 stays up from 4 s to 9 s, which ends the row. A single exit is no row.
    assert_eq!([judge(&[2, 4], 9), judge(&[2, 4, 9], 10), judge(&[4], 5)], [Verdict::Valid; 3]);
}
