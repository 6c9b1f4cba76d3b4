//! Tests how the checks treat redirects, busy machines, and runs in which little succeeded.

use super::advice;
use crate::checks::power::power;
use crate::checks::recovery::recovery;
use crate::evidence::facts::{Facts, Injection};
use crate::{Check, Verdict};
use history::{Event, Header, History, Nanos, Order};
use records::event::Phase;
use records::{Observation, Observed};
use serde_json::json;
use std::time::Duration;

const SECOND: u64 = 1_000_000_000;

/// A run on two nodes of a system from a file. The work lasts from 2 s to 10 s, with a partition from 5 s to 9 s.
struct Run {
    history: History,
    injections: Vec<Injection>,
    observations: Vec<Observation>,
    requested: Vec<String>,
}

impl Run {
    /// Each operation is written as `second function asked answered type error`, and takes half a second.
    fn new(operations: &[&str]) -> Self {
        let mut events: Vec<Event> = Vec::new();
        for (process, operation) in operations.iter().enumerate() {
            let words: Vec<&str> = operation.split(' ').collect();
            let time = words[0].parse::<u64>().unwrap() * SECOND;
            let ends = (time + SECOND / 2, words[4], words[3], words.get(5));
            for (time, kind, node, error) in [(time, "invoke", words[2], None), ends] {
                let event = json!({"index": 0, "time": time, "process": process, "type": kind,
                    "f": words[1], "key": "k", "value": null, "node": node, "error": error});
                events.push(serde_json::from_value(event).unwrap());
            }
        }
        events.sort_by_key(|event| event.time);
        events.iter_mut().zip(0..).for_each(|(event, index)| event.index = index);

        let phases = [(2, Phase::Work), (10, Phase::Heal), (10, Phase::Settle), (70, Phase::Stop)];
        let partition = Injection {
            id: 1,
            fault: "partition".to_owned(),
            detail: String::new(),
            start: Nanos(5 * SECOND),
            end: Some(Nanos(9 * SECOND)),
            ..Injection::default()
        };

        Self {
            history: History::from_events(Header::new("kv"), events, Order::Time).unwrap(),
            injections: vec![partition],
            observations: phases.map(|(at, phase)| seen(at, Observed::Phase { phase })).to_vec(),
            requested: vec!["partition".to_owned()],
        }
    }

    /// Returns a run in which n1 serves during the work and after it.
    fn with_n1(others: &[&str]) -> Self {
        let n1 = ["3 write n1 n1 ok", "6 read n1 n1 ok", "10 write n1 n1 ok", "11 read n1 n1 ok"];
        Self::new(&[&n1, others].concat())
    }

    fn facts(&self) -> Facts<'_> {
        Facts {
            has_revisions: false,
            requested: &self.requested,
            nodes: 2,
            own_clients: false,
            recovery_limit: Duration::from_secs(30),
            recovery_claimed: true,
            functions: &["read", "write"],
            history: &self.history,
            injections: &self.injections,
            observations: &self.observations,
            waits: None,
            timeouts: &[],
            effects: None,
        }
    }

    fn power(&self) -> Check {
        power(&self.facts(), &["read"], 0, false)
    }
}

fn seen(at: u64, what: Observed) -> Observation {
    Observation { time: Nanos(at * SECOND), what }
}

#[test]
fn a_node_that_redirects_serves_and_one_that_is_stuck_does_not() {
    use Verdict::{Invalid, Unknown, Valid};
    // Each row has n2's write and read, and the verdicts of `recovery` and `power`.
    for (write, read, expected) in [
        // A redirect, or an error that names another leader, is a service.
        ("n1 ok", "n1 ok", (Valid, Valid)),
        ("n2 fail NotWritablePrimary", "n2 ok", (Valid, Valid)),
        ("n2 fail MOVED", "n1 fail busy", (Valid, Valid)),
        // n2 refuses everything, or never answers a write.
        ("n2 fail starting", "n2 fail starting", (Invalid, Valid)),
        ("n2 info timeout", "n2 ok", (Invalid, Unknown)),
        // The client was not ready, so n2 was never asked.
        ("n2 fail client-not-ready", "n2 ok", (Unknown, Unknown)),
    ] {
        let run = Run::with_n1(&[&format!("10 write n2 {write}"), &format!("11 read n2 {read}")]);
        assert_eq!((recovery(&run.facts()).verdict(), run.power().verdict()), expected, "{write}");
        // Only a client program may be redirected, so with built-in clients n2 has not served.
        let built_in = Facts { own_clients: true, ..run.facts() };
        assert_ne!(recovery(&built_in).verdict(), Valid, "{write}");
    }
}

#[test]
fn redirects_are_no_recovery_if_no_node_serves() {
    let reads = ["11 read n1 n1 ok", "11 read n2 n2 ok"];
    let writes = ["10 write n1 n1 fail not-leader", "10 write n2 n2 fail not-leader"];
    let check = recovery(&Run::new(&[reads, writes].concat()).facts());
    assert_eq!(check.verdict(), Verdict::Invalid);
    assert!(check.message.starts_with("no write through any node"), "{check:?}");
    assert!(check.violations[0].sentences[1].ends_with("often `not-leader` (2)."), "{check:?}");
}

#[test]
fn the_start_of_a_client_is_not_the_nodes_delay() {
    // Only an attempt that fails after the limit of 30 s, which begins at 10 s, proves that n2 was late.
    for (failed, expected) in [(38, Verdict::Unknown), (41, Verdict::Invalid)] {
        let failed = format!("{failed} write n2 n2 info timeout");
        let n2 = ["10 write n2 n2 info timeout", &failed, "44 write n2 n2 ok", "45 read n2 n2 ok"];
        assert_eq!(recovery(&Run::with_n1(&n2).facts()).verdict(), expected, "{failed}");
    }
}

#[test]
fn a_busy_machine_excuses_only_the_time_that_it_took() {
    use Verdict::{Invalid, Unknown};
    // n2 is first asked to write at 10 s. The machine is starved from 12 s on.
    for (last_write, until, stall_p99_ms, steal, expected) in [
        // Short stalls take too little from 50 s without service.
        ("60 write n2 n2 info timeout", 14, 19.0, 0.3, Invalid),
        ("60 write n2 n2 info timeout", 60, 19.0, 0.25, Invalid),
        // Long stalls throughout may explain all of it.
        ("60 write n2 n2 info timeout", 60, 400.0, 0.0, Unknown),
        ("60 write n2 n2 info timeout", 60, 60.0, 0.0, Unknown),
        // Near the limit, it depends on how much time the stalls took.
        ("40 write n2 n2 info timeout", 16, 60.0, 0.0, Invalid),
        ("40 write n2 n2 info timeout", 14, 19.0, 0.3, Invalid),
        ("40 write n2 n2 info timeout", 20, 400.0, 0.0, Unknown),
        // The same stalls excuse a success that is 1 s late, but not one that is 5 s late.
        ("41 write n2 n2 ok", 14, 400.0, 0.0, Unknown),
        ("45 write n2 n2 ok", 14, 400.0, 0.0, Invalid),
    ] {
        let second: u64 = last_write[..2].parse().unwrap();
        let before = format!("{} write n2 n2 info timeout", second - 1);
        let n2 = ["10 write n2 n2 info timeout", "11 read n2 n2 ok", &before, last_write];
        let mut run = Run::with_n1(&n2);

        let sample = |starved| Observed::Harness {
            stall_p99_ms,
            stall_max_ms: stall_p99_ms,
            cpu_idle: None,
            cpu_steal: Some(steal),
            starved,
        };
        run.observations.splice(3..3, (12..=until).step_by(2).map(|at| seen(at, sample(at > 12))));
        assert_eq!(
            recovery(&run.facts()).verdict(),
            expected,
            "{last_write} {until} {stall_p99_ms}"
        );
    }
}

#[test]
fn only_successes_of_the_work_count_and_its_errors_are_shown() {
    // The work lasts from 2 s to 10 s, so these successes do not count.
    let outside = ["0 write n1 n1 ok", "1 read n1 n1 ok", "10 write n1 n1 ok", "11 read n1 n1 ok"];
    let judge = |work: &[&str]| Run::new(&[&outside, work].concat()).power();

    let check = judge(&["3 read n1 n1 fail a", "4 write n1 n1 info b", "5 read n1 n1 fail b"]);
    assert_eq!(check.message, "no operation succeeded while clients worked");
    let errors = "3 of 3 operations of the work ended with an error, most often `b` (2), `a` (1)";
    assert_eq!(
        (check.verdict(), &check.warnings[..]),
        (Verdict::Unknown, &[errors.to_owned()][..])
    );
    assert_eq!(json!(check)["errors"][0], json!({"error": "b", "count": 2}));

    let check = judge(&["3 read n1 n1 ok", "4 write n1 n1 fail a"]);
    assert_eq!(check.message, "no write succeeded while clients worked");
    assert!(check.remedies()[0].contains("`--time`"), "one attempt says little");

    let check = judge(&[&["3 read n1 n1 ok"][..], &["4 write n1 n1 fail a"; 40]].concat());
    // After 40 failed writes, a longer run would not help.
    assert!(!check.remedies()[0].contains("`--time`"), "{check:?}");

    let check = judge(&["3 read n1 n1 ok", "4 write n1 n1 ok", "5 write n1 n1 fail a"]);
    assert_eq!(
        (check.verdict(), check.warnings.len()),
        (Verdict::Valid, 0),
        "one success of each function is enough"
    );

    let few = [&["3 read n1 n1 ok", "4 write n1 n1 ok"][..], &["5 write n1 n1 fail a"; 7]].concat();
    assert_eq!(
        (judge(&few).verdict(), judge(&few).warnings.len()),
        (Verdict::Valid, 1),
        "seven errors in nine operations deserve a warning"
    );
}

#[test]
fn more_time_is_advised_only_where_it_helps() {
    // Returns the advice after `count` partitions without an effect.
    let hints = |count: usize, cause| {
        let mut run = Run::with_n1(&[]);
        run.injections[0].ineffective = Some(String::new());
        run.injections[0].cause = cause;
        run.injections = vec![run.injections[0].clone(); count];
        advice::for_class(&run.facts(), "partition")
    };

    // A longer run may help after fewer than four attempts, but not after nine.
    assert!(hints(0, None).contains("`--time`") && hints(1, None).contains("`--time`"));
    assert!(!hints(9, None).contains("`--time`"));

    // If the nodes sent nothing, only another class of faults helps.
    let idle = hints(1, Some(faults::Cause::NoTraffic));
    assert!(idle.contains("`--faults pause`") && !idle.contains("`--time`"), "{idle}");
}

#[test]
fn an_idle_link_is_excused_only_if_the_nodes_never_talked() {
    let mut run = Run::with_n1(&[]);
    run.injections[0].cause = Some(faults::Cause::NoTraffic);
    let is_moot =
        |run: &Run, class| advice::cannot_matter(class, &run.injections, &run.observations);

    // The nodes may only have been silent during the partition.
    assert!(!is_moot(&run, "partition"));

    // Now they were silent for the whole run. That excuses only a class that was injected, which `flap` was not.
    run.observations.push(seen(70, Observed::NoPeerTraffic));
    assert!(is_moot(&run, "partition") && !is_moot(&run, "flap"));

    // The partition itself must also have found no traffic.
    run.injections[0].cause = None;
    assert!(!is_moot(&run, "partition"));
}
