//! Tests whole runs in simulated time.

use crate::simulation::{Cluster, Reply, SimulatedRun, Simulation};
use history::NodeId;
use records::event::Event;
use records::values::exit::Exit;
use report::terminal::style::Style;
use report::terminal::summary;
use std::time::Duration;
use verdict::Verdict;
use workloads::KvOperation;

const SECOND: Duration = Duration::from_secs(1);
const N2: NodeId = NodeId(2);
/// A schedule that kills one node.
const KILL: &str = "[[entry]]\nat = '300ms'\nfault = 'kill'\ntarget = 'n2'\nfor = '100ms'\n";

fn invocations(run: &SimulatedRun, f: &str) -> usize {
    let events = run.lines("history.jsonl");
    events.iter().filter(|event| event["type"] == "invoke" && event["f"] == f).count()
}

/// Returns the summary of a run, without line breaks in sentences.
fn told(run: &SimulatedRun) -> String {
    let style = Style { columns: Some(1_000), ..Style::default() };
    summary::render(run.verdict(), &summary::SummaryContext::default(), &style)
}

#[test]
fn a_write_that_is_gone_after_an_outage_is_told_once_as_lost_and_without_advice() {
    let system = Simulation::of_file("durable = true")
        .schedule(&KILL.replace("n2", "all").replace("300ms", "2s"));
    let shown = told(&system.losing_writes().run("--time 5s").expect(Exit::Invalid));
    for part in
        [" is lost: ", "still missing after the faults had healed", "Fault: n1 n2 n3 killed, from "]
    {
        assert_eq!(shown.matches(part).count(), 1, "{part}: {shown}");
    }
    assert!(!shown.contains("--consistency") && !shown.contains("Consistency models"), "{shown}");
}

#[test]
fn a_weaker_model_is_advised_only_if_no_promise_was_stated() {
    // With this seed, every missed write is seen later. One that may be lost would rule the advice out.
    let is_advised = |system: Simulation, flags: &str| {
        let lag = |is_on| move |cluster: &Cluster| cluster.set_lagging(N2, is_on);
        let run =
            system.replying(|_| Reply::Stale).at(SECOND, lag(true)).at(SECOND * 4, lag(false));
        told(&run.run(&format!("--faults none --time 6s --seed 2 {flags}")).expect(Exit::Invalid))
            .contains("`--consistency ")
    };

    // An empty file without flags states no promise. The flag states one, and so does a built-in system.
    assert!(is_advised(Simulation::of_file(""), ""));
    assert!(!is_advised(Simulation::of_file(""), "--consistency linearizable"));
    assert!(!is_advised(Simulation::default(), ""));
}

#[test]
fn a_correct_cluster_is_valid_and_a_seed_gives_the_same_history() {
    let systems = [Simulation::default, || Simulation::of_file("")];
    for (system, faults) in systems.into_iter().zip(["all", "partition,kill,pause"]) {
        let history = |seed: u32| {
            let flags = format!("--faults {faults} --time 30s --seed {seed}");
            let run = system().restarting_in(SECOND / 5).run(&flags).expect(Exit::Valid);
            (run.lines("history.jsonl"), run)
        };

        let [first, other] = [1, 2].map(|seed| {
            let once = history(seed);
            let again = history(seed);
            assert!(once.0 == again.0, "`--faults {faults} --seed {seed}` has two histories");
            once.0
        });
        assert!(first != other, "another seed gives another history");
    }
}

#[test]
fn one_client_does_everything() {
    let run = Simulation::default().run("--faults none --nodes 1 --clients 1 --time 5s");
    assert_eq!(run.expect(Exit::Valid).check("power").verdict(), Verdict::Valid);
}

#[test]
fn stale_reads_and_lost_writes_end_a_run_that_fails_fast() {
    for (system, faults) in [
        (Simulation::default().replying(|_| Reply::Stale), "partition"),
        (Simulation::default().losing_writes(), "kill"),
    ] {
        let run = system.fail_fast().run(&format!("--faults {faults} --time 10m"));
        assert_eq!(run.check("linearizable").verdict(), Verdict::Invalid, "{faults}");
        assert!(run.took < SECOND * 60, "{:?}", run.took);
        assert_eq!(run.judge_again().verdict, Verdict::Invalid);
    }
}

#[test]
fn a_node_must_serve_within_the_limit_after_the_last_heal() {
    // Only the first outage ends within the default limit.
    for (outage, verdict) in [(SECOND * 8, Verdict::Valid), (SECOND * 40, Verdict::Invalid)] {
        let system = Simulation::default().schedule(KILL).replying(move |call| {
            let is_down = call.node == N2 && call.heals == 1 && call.since_heal < outage;
            if is_down { Reply::Refuse("down") } else { Reply::Slow(SECOND / 10) }
        });
        assert_eq!(system.run("--time 5s").check("recovery").verdict(), verdict, "{outage:?}");
    }
}

#[test]
fn the_run_waits_for_a_replica_that_lags() {
    let run = Simulation::default()
        .at(SECOND, |cluster| cluster.set_lagging(N2, true))
        .at(SECOND * 8, |cluster| cluster.set_lagging(N2, false))
        .run("--faults none --time 5s");
    assert_eq!(run.check("replicas").verdict(), Verdict::Valid);
    assert_eq!(run.took.as_secs(), 8, "the run ends when n2 catches up, 3 s after the work");
}

#[test]
fn a_restart_that_never_ends_breaks_only_a_limit_that_is_claimed() {
    let stuck = |keys: &str| Simulation::of_file(keys).schedule(KILL).restarting_in(Duration::MAX);
    let run = stuck("recovery_limit = '1s'").run("--time 2s");
    let message = &run.check("crashes").message;
    assert!(message.starts_with("n2 did not become ready after a restart"), "{message}");

    // With distant hosts, the plan has a longer limit than the file.
    let distant = stuck("recovery_limit = '1s'").editing(|plan| plan.recovery_limit = SECOND * 4);
    let run = distant.run("--time 2s");
    let message = &run.check("crashes").message;
    assert!(message.split(' ').find_map(|word| word.parse::<f64>().ok()) >= Some(4.0), "{message}");

    // `start_limit` is no claim of the system, so missing it is no violation.
    let run = stuck("start_limit = '4s'").run("--time 2s").expect(Exit::Unknown);
    assert_eq!(run.check("crashes").verdict(), Verdict::Valid);
}

#[test]
fn the_time_of_a_restart_does_not_run_while_another_fault_is_in_effect() {
    // The restart lasts from 0.4 s to 4.4 s, which exceeds the limit of 3 s. But the fault `slow` covers all of it
    // except for the last 0.2 s.
    let slow =
        "[[entry]]\nat = '200ms'\nfault = 'slow'\ntarget = 'n3'\nfor = '4s'\nhow.latency_ms = 5\n";
    let system = || Simulation::of_file("recovery_limit = '3s'").restarting_in(SECOND * 4);
    let run = system().schedule(&format!("{slow}{KILL}")).run("--time 5s");
    assert_eq!(run.check("crashes").message, "every exit was injected (1)");

    // Without the other fault, all 4 s count.
    assert_eq!(
        system().schedule(KILL).run("--time 5s").check("crashes").verdict(),
        Verdict::Invalid
    );
}

#[test]
fn a_node_that_ends_by_itself_ends_the_run_and_is_quoted() {
    let log = "Traceback (most recent call last):\n  File \"node.py\", line 7, in fail\n    raise error\n\
        ValueError: the log is damaged\n";
    let system = Simulation::of_file("").at(SECOND * 6, move |cluster| cluster.crash(N2, log));
    let run = system.fail_fast().run("--faults none --time 90s").expect(Exit::Invalid);
    assert_eq!(run.took.as_secs(), 6, "the run ends with the crash");

    let crashes = run.check("crashes");
    assert_eq!(crashes.verdict(), Verdict::Invalid);
    let quote = "(exit code 1): ValueError: the log is damaged (node.py:7)";
    assert!(crashes.message.contains(quote), "{}", crashes.message);

    let shown = told(&run);
    assert_eq!(
        shown.matches("the log is damaged").count(),
        2,
        "in the headline and in the trace: {shown}"
    );
    assert!(
        !shown.contains("durability"),
        "a failure needs no word on what was not tested: {shown}"
    );
    assert!(shown.contains("Fault: None had been injected."), "{shown}");
}

#[test]
fn a_cluster_that_never_serves_is_told_with_its_answers() {
    let system =
        Simulation::of_file("start_limit = '2s'").replying(|_| Reply::Refuse("not-formed"));
    let run = system.run("--faults none").expect(Exit::Error);
    let message = &run.result.as_ref().unwrap_err().message;
    for part in ["no write succeeded within 2 s: ", " attempts ended with `not-formed`"] {
        assert!(message.contains(part), "{message}");
    }
}

#[test]
fn a_client_may_refuse_what_its_system_does_not_support() {
    let system = Simulation::of_file("").replying(|call| match call.operation {
        KvOperation::Read { .. } | KvOperation::Write { .. } => Reply::Serve,
        _ => Reply::Refuse("unsupported"),
    });
    let run = system.run("--clients 4 --rate 100 --time 4s --faults none").expect(Exit::Valid);

    let power = run.check("power");
    assert_eq!(power.verdict(), Verdict::Valid);
    assert!(power.message.ends_with("no cas and no delete here"), "{power:?}");
    // The clients stop using an operation after its first refusal. Until then, each of the four may have invoked it
    // once.
    assert!(invocations(&run, "cas") <= 4 && invocations(&run, "delete") <= 4);
}

/// After the first signal alone, the run waits for the restart and judges.
#[test]
fn the_second_signal_leaves_at_once() {
    let system = || {
        let slow = Simulation::default().schedule(KILL).restarting_in(SECOND * 3);
        slow.at(SECOND, Cluster::interrupt)
    };

    let once = system().run("--time 60s").expect(Exit::Interrupted);
    assert!(once.events.contains(&(SECOND, Event::Stopping)));
    assert_eq!(
        (once.took.as_secs(), once.check("linearizable").verdict()),
        (3, Verdict::Valid),
        "the run waits for the restart of 3 s, and then judges"
    );
    assert!(once.check("recovery").message.starts_with("the run was stopped early"));

    let twice = system().at(SECOND * 2, Cluster::interrupt).run("--time 60s");
    assert_eq!(twice.expect(Exit::Interrupted).took, SECOND * 2);
}

#[test]
fn a_short_spell_of_refusals_in_the_final_reads_does_not_spoil_a_pass() {
    let flags = "--nodes 1 --faults none --time 3s";
    // Each call has two events.
    let calls = |run: &SimulatedRun| run.lines("history.jsonl").len() / 2;
    let last = calls(&Simulation::of_file("").run(flags).expect(Exit::Valid));

    // Refuse six calls, beginning with the last two of an undisturbed run.
    let count = std::sync::atomic::AtomicUsize::new(0);
    let refusing = Simulation::of_file("").replying(move |_| {
        let number = count.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        if (last - 2..last + 4).contains(&number) { Reply::Refuse("busy") } else { Reply::Serve }
    });
    assert_eq!(
        calls(&refusing.run(flags).expect(Exit::Valid)),
        last + 6,
        "each of the six refused reads is tried again"
    );
}
