//! Tests the state machine through the check. By default, a run has one node, a limit of 10 s, and a fault that ends at 9 s.

mod absences;
mod after_crash;
mod conflicts;
mod redirects;

use super::{claim, recovery_of, replay::replay};
use crate::causes::advice::drop_useless_time;
use crate::checks::coverage::coverage;
use crate::checks::power::power;
use crate::evidence::facts::{Facts, Injection};
use crate::{Check, Verdict};
use history::{Event, Header, History, Nanos, NodeId, Order};
use records::event::Phase;
use records::recovery::{Loss, RecoveryState, WaitRecord};
use records::shards::samples::split;
use records::shards::{ReplicaReport, ShardEvent, ShardRecord};
use records::{ExitCause, Observation, Observed};
use serde_json::json;
use std::ops::Range;
use std::time::Duration;
use workloads::{ModelEffects, Properties};

fn at(second: u64) -> Nanos {
    Nanos(second * 1_000_000_000)
}

/// Returns a fault from `start` to `end`, in seconds. Without an `end`, it was never healed.
fn fault(class: &str, start: u64, end: Option<u64>) -> Injection {
    let fault = class.to_owned();
    let detail = "n1".to_owned();
    Injection {
        id: start,
        fault,
        detail,
        began: at(start),
        start: at(start),
        end: end.map(at),
        ..Injection::default()
    }
}

/// Returns an observation that the machine was overloaded.
fn late_timers() -> Observed {
    let stall_p99_ms = 900.0;
    let stall_max_ms = 900.0;
    let cpu_idle = None;
    let cpu_steal = None;
    Observed::Harness { stall_p99_ms, stall_max_ms, cpu_idle, cpu_steal, starved: true }
}

struct Run {
    /// Each operation with its second, as `function key type detail`. The detail is an error, or the answer of an `ok`.
    /// A fifth word names another node than n1, or is `-` if the client has named none.
    operations: Vec<(u64, &'static str)>,
    injections: Vec<Injection>,
    observations: Vec<Observation>,
    shards: Vec<ShardRecord>,
    /// Whether the system claims the limit. Only then is a delay a violation.
    is_claimed: bool,
    waits: Option<Vec<WaitRecord>>,
    effects: Option<ModelEffects>,
}

impl Run {
    /// Returns a run in which key `a` is served before the fault, and key `b` after it.
    fn new() -> Self {
        Self {
            operations: vec![(1, "write a ok"), (9, "write b ok"), (9, "read b ok")],
            injections: vec![fault("kill", 5, Some(9))],
            observations: Vec::new(),
            shards: Vec::new(),
            is_claimed: true,
            waits: None,
            effects: None,
        }
    }

    /// Adds an operation in each of the seconds.
    fn with(mut self, seconds: Range<u64>, operation: &'static str) -> Self {
        self.operations.extend(seconds.map(|second| (second, operation)));
        self
    }

    fn seen(mut self, second: u64, what: Observed) -> Self {
        self.observations.push(Observation { time: at(second), what });
        self
    }

    /// Adds a line of `shards.jsonl`.
    fn line(mut self, second: u64, what: ShardEvent) -> Self {
        self.shards.push(ShardRecord { time: at(second), what });
        self
    }

    fn judge<T>(&self, judge: impl Fn(&Facts<'_>) -> T) -> T {
        let mut events: Vec<Event> = Vec::new();
        for (process, (second, operation)) in self.operations.iter().enumerate() {
            // The words are the function, the keys, the outcome, the answer or error, and the node.
            let words: Vec<&str> = operation.split(' ').collect();
            let steps = words[1].split(',').map(|key| json!(["r", key, null]));
            let input = json!((words[0] == "txn").then(|| Vec::from_iter(steps)));
            for (late, kind, detail) in [(0, "invoke", None), (1000, words[2], words.get(3))] {
                let (value, error) = match detail {
                    Some(answer) if kind == "ok" => (json!(answer), None),
                    error => (input.clone(), error),
                };
                let node = words.get(4).map_or(Some("n1"), |node| (*node != "-").then_some(*node));
                let event = json!({"index": 0, "time": at(*second).0 + late, "process": process, "type": kind,
                    "f": words[0], "key": words[1], "value": value, "node": node, "error": error});
                events.push(serde_json::from_value(event).unwrap());
            }
        }
        events.sort_by_key(|event| event.time);
        events.iter_mut().zip(0..).for_each(|(event, index)| event.index = index);

        judge(&Facts {
            has_revisions: false,
            requested: &["kill".to_owned(), "pause".to_owned()],
            nodes: 1,
            own_clients: true,
            recovery_limit: Duration::from_secs(10),
            recovery_claimed: self.is_claimed,
            functions: &["read", "write"],
            history: &History::from_events(Header::new("kv"), events, Order::Time).unwrap(),
            injections: &self.injections,
            observations: &self.observations,
            waits: self.waits.as_deref(),
            timeouts: &[],
            effects: self.effects.as_ref(),
        })
    }

    fn check(&self) -> Check {
        self.judge(|facts| recovery_of(facts, &Properties::DEFAULT, &self.shards, &[]))
    }

    fn state(&self) -> RecoveryState {
        self.judge(|facts| replay(facts, claim(facts, &Properties::DEFAULT, &[]), &[]).state())
    }

    /// Returns the verdict and the reason.
    /// A check without a reason has `-` in its place.
    fn result(&self) -> String {
        let check = self.check();
        format!("{} {}", check.verdict(), check.code().unwrap_or("-"))
    }
}

#[test]
fn a_key_that_fails_for_the_whole_limit_is_stuck() {
    // The 11 reads from 10 s to 20 s span exactly the limit.
    let stuck = || Run::new().with(10..21, "read a info timeout");
    assert_eq!(stuck().result(), "invalid stuck-key");
    assert_eq!(stuck().check().message, "no read of key a succeeded for 10.0 s");
    assert!(stuck().check().violations[0].sentences[1].starts_with("11 of 11 attempts"));

    // A key is stuck even if only its writes fail.
    let writes = Run::new().with(10..21, "write a fail locked").with(10..21, "read a ok");
    assert_eq!(writes.result(), "invalid stuck-key");
    // Of two delays, the message names the longer one: the reads fail from 22 s to 39 s.
    let longer = writes.with(22..40, "read a info timeout").check().message;
    assert_eq!(longer, "no read of key a succeeded for 17.0 s");

    assert_eq!(Run { is_claimed: false, ..stuck() }.result(), "unknown stuck-key");
    assert_eq!(Run { injections: Vec::new(), ..stuck() }.result(), "invalid stuck-key");
    assert_eq!(stuck().state(), RecoveryState::Overdue);
    assert_eq!(
        Run { injections: Vec::new(), ..stuck() }.state(),
        RecoveryState::Healthy,
        "the final reads may succeed"
    );

    // An overloaded machine may explain the delay.
    assert_eq!(stuck().seen(20, late_timers()).result(), "unknown stuck-key");

    // A node that is down may take its keys with it.
    let node = NodeId(1);
    let status = records::RecordedStatus::Code(1);
    let cause = ExitCause::Permitted;
    let exit = Observed::Exit { node, status, cause, asks_restart: false, log: Vec::new() };
    assert_eq!(stuck().seen(9, exit).result(), "unknown -");
}

#[test]
fn a_run_without_faults_passes_only_if_its_work_began() {
    let run = Run { injections: Vec::new(), ..Run::new() };
    let deployed = run.seen(0, Observed::Phase { phase: Phase::Deploy });
    assert_eq!(deployed.result(), "unknown -");
    assert_eq!(deployed.seen(1, Observed::Phase { phase: Phase::Work }).result(), "valid -");
}

#[test]
fn other_failures_of_a_key_accuse_nobody() {
    let failing = |seconds| Run::new().with(seconds, "read a info timeout");
    let operations = vec![(1, "delete a ok"), (9, "write b ok"), (9, "read b ok 1")];
    let deleted = Run { operations, ..Run::new() };
    let conflicting = || Run::new().with(10..30, "txn a,b fail conflict");

    // For contrast, this run is stuck: `a` is read alone, but `b` is never read while the transactions conflict.
    assert_eq!(conflicting().with(15..16, "txn a ok").result(), "invalid stuck-key");
    let message = conflicting().with(15..16, "txn a ok").check().message;
    assert_eq!(message, "no joint read of the keys a, b succeeded for 19.0 s", "a itself was read");

    for (run, why) in [
        (failing(6..18), "the limit counts from the heal"),
        (failing(10..30).with(9..10, "read a ok").with(25..26, "read a ok"), "the relapse ended"),
        (failing(10..12).with(20..22, "read a info timeout"), "nobody asked in between"),
        (Run::new().with(10..30, "read c fail absent"), "it was never served"),
        (deleted.with(10..30, "read a fail no-key-a"), "it was deleted"),
        (conflicting().with(15..16, "txn a ok").with(16..17, "txn b ok"), "each key was read"),
        (Run::new().with(10..30, "read a fail not-leader"), "the wrong node was asked"),
        (Run::new().with(10..30, "cas a fail mismatch"), "that is an answer"),
    ] {
        assert_eq!(run.result(), "valid -", "{why}");
    }
}

#[test]
fn open_transactions_are_stuck_only_if_they_outlast_the_clients() {
    // At `second`, n1 reports that it has had open transactions without a break from `since` on.
    let busy = |run: Run, since, second| {
        let busy_since = Some(at(since));
        let replica = ReplicaReport { group: 2, prepared: 1, busy_since, ..Default::default() };
        run.line(second, ShardEvent::Replica { node: NodeId(1), replica }).result()
    };

    // The limit counts from the heal at 9 s, or from `since` if that is later. These waits are 10 s, 9 s and 9 s.
    assert_eq!(busy(Run::new(), 6, 19), "invalid stuck-transaction");
    assert_eq!([busy(Run::new(), 6, 18), busy(Run::new(), 12, 21)], ["valid -"; 2]);
    // While clients keep working, a healthy shard may always have some open transaction.
    assert_eq!(busy(Run::new().with(10..40, "write b ok"), 6, 40), "valid -");
}

#[test]
fn a_split_must_end_within_the_limit_after_all_other_faults() {
    // A split begins at 4 s, and its keys are still in transit at `last_seen`. A kill ends at `kill_end`.
    let result = |kill_end, last_seen| {
        let whole = split().remove(0);
        let in_transit = split().remove(3);
        let run = Run::new().line(0, whole).line(4, in_transit.clone()).line(last_seen, in_transit);
        let injections = vec![fault("split", 4, None), fault("kill", 5, kill_end)];
        Run { injections, ..run }.result()
    };

    // The split has had the limit of 10 s to itself in the first run, 9 s in the second, and no time in the third.
    assert_eq!(result(Some(9), 19), "invalid stuck-handover");
    assert_eq!([result(Some(9), 18), result(None, 30)], ["unknown -"; 2]);
}

#[test]
fn shards_that_never_rest_are_stuck_only_if_all_nodes_answered() {
    // `is_stuck` says that all nodes answered every poll for the whole limit.
    let result = |is_stuck| {
        let unfinished = Some("group 1 had no leader".to_owned());
        Run::new().line(30, ShardEvent::End { unfinished, is_stuck }).result()
    };
    assert_eq!([result(true), result(false)], ["invalid stuck-shard", "valid -"]);
}

#[test]
fn a_run_ends_only_when_a_node_has_had_its_whole_limit() {
    let state = |seconds| {
        let run = Run { operations: Vec::new(), ..Run::new() }.with(seconds, "write a fail busy");
        (run.result(), run.state())
    };

    // The limit counts from the first attempt. Writes fail for 10 s in the first run, and for only 1 s in the second.
    assert_eq!(state(10..21), ("invalid not-served".to_owned(), RecoveryState::Overdue));
    assert_eq!(state(19..21), ("unknown -".to_owned(), RecoveryState::Recovering));
    assert_eq!(Run::new().state(), RecoveryState::Healthy);
    assert_eq!(
        Run { injections: vec![fault("kill", 5, None)], ..Run::new() }.state(),
        RecoveryState::Disturbed
    );
}

/// Returns a run that is calm from 9 s to 50 s, and serves at once after its second fault.
fn two_faults() -> Run {
    let operations = vec![(1, "write a ok"), (52, "write a ok"), (52, "read a ok")];
    let injections = vec![fault("kill", 5, Some(9)), fault("pause", 50, Some(51))];
    let [work, settle] = [Phase::Work, Phase::Settle].map(|phase| Observed::Phase { phase });
    Run { operations, injections, ..Run::new() }.seen(0, work).seen(52, settle)
}

#[test]
fn the_first_delay_hides_no_later_one() {
    // Writes fail between the two faults, and the shards are stuck after the second.
    let end = ShardEvent::End { unfinished: Some("no leader".to_owned()), is_stuck: true };
    let check = two_faults().with(10..50, "write a fail busy").line(70, end).check();
    assert_eq!(check.code(), Some("not-served"));
    assert_eq!(json!(check)["other_failures"], json!(["stuck-shard"]));
}

#[test]
fn a_later_fault_does_not_undo_a_missed_limit() {
    let late = two_faults().with(10..25, "write b fail loading").with(25..26, "write b ok").check();
    assert_eq!(
        late.message,
        "no write through n1 (the first took 15.0 s) within 10.0 s of the heal at 9.0 s"
    );

    let proof = late.violations[0].sentences.join(" ");
    for part in ["from 9.0 s, after kill n1, to 50.0 s", "15 of 15 attempts", "`loading` (15)"] {
        assert!(proof.contains(part), "{proof}");
    }

    assert_eq!(two_faults().with(10..50, "read b info timeout").result(), "invalid not-served");
    assert_eq!(two_faults().with(10..50, "write b fail not-leader").result(), "invalid not-served");

    // A key that was stuck for the limit stays a violation, even if it is served at last.
    let key = || two_faults().with(9..10, "read b ok").with(10..25, "read a fail locked");
    assert_eq!(
        [key().result(), key().with(25..26, "read a ok").result()],
        ["invalid stuck-key"; 2]
    );
}

#[test]
fn the_work_proves_a_delay_only_by_steady_attempts_that_had_to_succeed() {
    // A dequeue may rightly fail for ever. Without any successful change, that is a doubt but no proof.
    let empty = || two_faults().with(10..40, "dequeue b fail empty");
    assert_eq!(empty().result(), "unknown not-served");

    let failing = |seconds| two_faults().with(seconds, "write b info timeout");
    for (run, why) in [
        (failing(10..19).with(19..20, "write b ok"), "it was in time"),
        (failing(10..19).with(21..22, "write b ok"), "it may have been in time"),
        (failing(10..12).with(30..32, "write b info timeout"), "no client asked in between"),
        (failing(42..51), "the next fault came first"),
        (empty().with(12..13, "enqueue b ok"), "a queue may be empty"),
        (two_faults().with(10..40, "txn b fail conflict"), "a conflict is an answer"),
    ] {
        assert_eq!(run.result(), "valid -", "{why}");
    }
}

#[test]
fn only_the_time_that_the_nodes_lost_is_forgiven() {
    for (lost_ms, until, verdict, state) in [
        // The nodes lose `lost_ms` of each second. Without a loss, 11 s exceed the limit.
        (0, 21, "invalid", RecoveryState::Overdue),
        // At half speed, 11 s are within the limit and 22 s are not.
        (500, 21, "unknown", RecoveryState::Recovering),
        (500, 32, "invalid", RecoveryState::Overdue),
        // Nodes that never ran cannot be late.
        (1000, 59, "unknown", RecoveryState::Recovering),
    ] {
        let lost = Nanos(lost_ms * 1_000_000);
        let loss =
            |second| WaitRecord::Machine(Loss { from: at(second), to: at(second + 1), lost });
        let run = Run {
            operations: Vec::new(),
            waits: Some((0..until).map(loss).collect()),
            ..Run::new()
        };
        let run = run.with(10..until, "write a info timeout").seen(20, late_timers());
        assert_eq!(
            (run.result(), run.state()),
            (format!("{verdict} not-served"), state),
            "{lost_ms} {until}"
        );
    }
}

#[test]
fn a_busy_machine_does_not_explain_lasting_refusals() {
    // The nodes lose every second to the machine, which would excuse any timeout.
    let starved = |run: Run| {
        let loss = |second| {
            WaitRecord::Machine(Loss { from: at(second), to: at(second + 1), lost: at(1) })
        };
        Run { waits: Some((0..60).map(loss).collect()), ..run }.check()
    };
    let locked = |seconds| Run::new().with(seconds, "read a fail conflict");

    // Even so, it is a violation if nearly all attempts are refused because of the data, for twice the limit and
    // without a later success.
    for (run, verdict, is_machine_blamed, why) in [
        (locked(10..50), Verdict::Invalid, false, "the nodes answered"),
        (locked(10..50).with(20..21, "read a info timeout"), Verdict::Invalid, false, "one stray"),
        (
            locked(10..50).with(50..51, "read a ok"),
            Verdict::Unknown,
            false,
            "the lock was released",
        ),
        (locked(10..25).with(10..25, "read a fail conflict"), Verdict::Unknown, false, "too brief"),
        (
            Run::new().with(10..50, "read a fail loading"),
            Verdict::Unknown,
            false,
            "load slows that",
        ),
        (
            locked(10..50).with(10..50, "read a info timeout"),
            Verdict::Unknown,
            true,
            "half are late",
        ),
    ] {
        let check = starved(run);
        assert_eq!(check.verdict(), verdict, "{why}");
        assert_eq!(
            check.message.contains("overloaded"),
            is_machine_blamed,
            "{why}: {}",
            check.message
        );
    }
}

#[test]
fn a_service_that_has_worked_must_go_on_working() {
    let working = || {
        let run = Run { operations: vec![(0, "write a ok")], injections: Vec::new(), ..Run::new() };
        run.seen(1, Observed::Phase { phase: Phase::Work })
    };
    let stalled =
        |seconds, operation| working().with(seconds, operation).with(30..31, "write b ok");
    let timeouts = || stalled(2..14, "write b info timeout");

    // The first write that fails is at 2 s, and the last one at 13 s.
    assert_eq!(
        timeouts().check().message,
        "no write succeeded for 11.0 s, without any fault in effect"
    );

    for (run, result, why) in [
        (timeouts(), "invalid not-served", "the first write preceded the work"),
        (Run { is_claimed: false, ..timeouts() }, "unknown not-served", "no limit is claimed"),
        (timeouts().with(8..9, "write c ok"), "valid -", "a write succeeded in between"),
        (timeouts().seen(15, Observed::Overloaded), "valid -", "the load was the cause"),
        (
            stalled(2..3, "write b info timeout").with(13..15, "write b info timeout"),
            "valid -",
            "a pause",
        ),
        (stalled(2..14, "write b fail conflict"), "valid -", "a conflict is an answer"),
        (stalled(2..14, "dequeue b fail empty"), "valid -", "a queue may be empty"),
        (stalled(2..14, "read b fail absent"), "valid -", "no read has ever worked"),
    ] {
        assert_eq!(run.result(), result, "{why}");
    }
}

#[test]
fn more_time_is_not_advised_for_a_system_that_does_not_recover() {
    // Counts the advice to raise `--time`. `coverage` gives it because the requested pause was never injected.
    let hints = |run: Run| {
        run.judge(|facts| {
            let mut checks = [run.check(), coverage(facts).0];
            drop_useless_time(&mut checks, facts);
            checks[1].remedies().iter().filter(|remedy| remedy.contains("`--time`")).count()
        })
    };

    let stuck = Run { is_claimed: false, ..Run::new().with(10..21, "read a info timeout") };
    let unhealed = Run { injections: vec![fault("kill", 5, None)], ..Run::new() };
    assert_eq!(
        [hints(Run::new()), hints(stuck), hints(unhealed)],
        [1, 0, 0],
        "a longer run helps only if the system has recovered"
    );
}

#[test]
fn more_time_is_not_advised_for_a_system_that_does_not_start() {
    // The run was deployed, and never reached its work.
    Run::new().seen(0, Observed::Phase { phase: Phase::Deploy }).judge(|facts| {
        let mut checks = [power(facts, &["read"], 0, false)];
        assert!(format!("{checks:?}").contains("--time"), "{checks:?}");
        drop_useless_time(&mut checks, facts);
        assert!(!format!("{checks:?}").contains("--time"), "{checks:?}");
    });
}

#[test]
fn failures_with_pauses_between_them_are_no_pass() {
    let failing = || two_faults().with(10..14, "write b fail loading");
    let paused = || failing().with(19..23, "write b fail loading");
    // The failures span 12 s, but no client asked between 13 s and 19 s, so the system may have served then.
    assert_eq!(paused().result(), "unknown not-served");
    // Other changes that fail with the same error fill the pause.
    assert_eq!(paused().with(14..19, "cas b fail loading").result(), "invalid not-served");

    // Failures from 10 s to 18 s are within the limit. The pass mentions them, because they took more than half of it.
    let close = failing().with(14..19, "write b fail loading").check().message;
    assert!(close.ends_with("8.0 s after an earlier one"), "{close}");
}

/// Returns a run in which `worked` came before the fault, and `fails` in each of `seconds`.
fn function(worked: &'static str, seconds: Range<u64>, fails: &'static str) -> Run {
    Run::new().with(2..3, worked).with(seconds, fails)
}

#[test]
fn a_function_that_worked_must_work_again() {
    let cas = |seconds| function("cas a ok", seconds, "cas a fail no-script");
    let dequeue = |seconds| function("dequeue a ok 1", seconds, "dequeue a fail broken");

    assert!(cas(10..21).check().message.starts_with("no cas succeeded within 10.0 s"));

    // Fewer than 5 failures in a row are taken for chance. If a healthy system may give the error, or a mismatch has
    // ended the row, it takes 20.
    for (run, result, why) in [
        (cas(10..21).with(10..21, "cas a fail mismatch"), "invalid not-served", "no change"),
        (cas(10..21).with(21..22, "cas a ok"), "invalid not-served", "too late"),
        (cas(10..18).with(18..19, "cas a ok"), "valid -", "in time"),
        (cas(10..18), "unknown -", "the run ended first"),
        (cas(10..18).with(18..19, "cas a fail mismatch"), "valid -", "the refusals ended"),
        (cas(10..12).with(30..32, "cas a fail no-script"), "valid -", "chance"),
        (cas(10..21).with(3..4, "cas a fail no-script"), "valid -", "a usual error"),
        (function("read a ok", 10..40, "cas a fail no-script"), "valid -", "it never worked"),
        (function("cas a ok", 10..40, "cas a fail mismatch"), "valid -", "an answer"),
        (function("cas a ok", 10..21, "cas a fail conflict"), "valid -", "contention"),
        (
            cas(10..18)
                .with(10..18, "cas b fail no-script")
                .with(10..18, "cas c fail no-script")
                .with(18..19, "cas a fail mismatch"),
            "unknown -",
            "too many refusals",
        ),
        (dequeue(10..21), "valid -", "the queue may be empty"),
        (dequeue(10..40).with(10..40, "dequeue b ok"), "unknown not-served", "no item came"),
    ] {
        assert_eq!(run.result(), result, "{why}");
    }
}

#[test]
fn a_model_says_what_may_wait_and_what_is_a_write() {
    let result =
        |run: Run, effects: &ModelEffects| Run { effects: Some(effects.clone()), ..run }.result();
    let mut effects = ModelEffects::default();
    let take = || function("take a ok", 10..21, "take a info timeout");
    assert_eq!(result(take(), &effects), "invalid not-served");

    // If the model says that a function may block, its timeouts prove nothing.
    effects.waiting.extend(["take", "read"]);
    assert_eq!(result(take().with(10..40, "read a info timeout"), &effects), "valid -");

    // Every write but the first, which has the index 0, answers `ok` and declines a change that the model allows.
    // That is no service, but a healthy system may answer so.
    effects.unchanged.extend(2..100);
    effects.declined.extend(2..100);
    let busy = Run { operations: vec![(1, "write a ok")], ..Run::new() };
    assert_eq!(result(busy.with(10..21, "write a ok busy"), &effects), "unknown not-served");
}

#[test]
fn a_queue_whose_drains_keep_failing_has_not_recovered() {
    let run = Run::new().seen(10, Observed::Phase { phase: Phase::FinalReads });
    let run = run.with(10..11, "drain b ok").with(11..14, "drain a info timeout");
    assert_eq!(run.check().message, "every final drain of 1 key failed");
    // One drain that succeeds is enough for its key.
    assert_eq!(run.with(14..15, "drain a ok").result(), "valid -");
}

#[test]
fn functions_that_do_little_without_a_fault_get_a_warning() {
    let hanging = |seconds| Run::new().with(seconds, "write a info timeout");
    // An acquire that answers null has not got the lock.
    let refused = |seconds| function("acquire a ok 1", seconds, "acquire a ok");
    for (run, warning, is_expected) in [
        // The sixth call is the write at 1 s from `Run::new`.
        (hanging(0..5), "5 of 6 calls of write timed out", true),
        // Too few of these timeouts precede the fault.
        (hanging(1..9), "timed out", false),
        (Run::new().with(0..5, "write a info reset"), "errors such as `reset`", true),
        // A system that has stopped serving altogether is left to the check `recovery`.
        (Run::new().with(10..40, "write a fail down"), "later calls", false),
        // The five calls from 5 s to 9 s meet the fault, and do not count.
        (refused(5..30), "but in none of 20 later calls", true),
        // 19 later calls are one too few.
        (refused(5..29), "later calls", false),
    ] {
        let warnings = run.judge(|facts| power(facts, &["read"], 0, false)).warnings.join("\n");
        assert_eq!(warnings.contains(warning), is_expected, "{warnings}");
    }
}

#[test]
fn changes_before_the_work_do_not_make_up_for_refusals_in_it() {
    let mut effects = ModelEffects::default();
    effects.reads = &["read"];
    // Only the first write, which has the index 0, changes the state. It is at 1 s, and the work begins at 2 s.
    effects.unchanged.extend(2..100);
    let run = Run { effects: Some(effects), injections: Vec::new(), ..Run::new() };
    let check = run
        .seen(2, Observed::Phase { phase: Phase::Work })
        .judge(|facts| power(facts, &["read"], 0, false));
    assert_eq!(check.message, "no operation changed the state while clients worked");
}

/// Returns the verdict and the title of each failure.
fn stalls(run: &Run) -> Vec<String> {
    let check = run.check();
    let failures = check.failures();
    failures.iter().map(|failure| format!("{}: {}", failure.verdict, failure.title)).collect()
}

/// Returns a run in which no write succeeds for 20 s after the fault.
fn without_writes() -> Run {
    Run { operations: Vec::new(), ..Run::new() }.with(9..30, "write a info timeout")
}

#[test]
fn a_stall_is_told_by_what_still_works() {
    assert_eq!(stalls(&without_writes()), ["invalid: the cluster stopped serving"]);

    // Without writes, it is the same failure whether or not reads work.
    let readable = without_writes().with(9..30, "read a ok");
    assert_eq!(stalls(&readable), stalls(&without_writes()));

    let unreadable = Run { operations: vec![(9, "write a ok")], ..Run::new() }
        .with(10..30, "read a info timeout");
    assert_eq!(stalls(&unreadable), ["invalid: reads stopped working, but writes did not"]);
}

#[test]
fn without_a_claim_only_a_stall_that_never_ends_is_a_failure() {
    let run = Run { is_claimed: false, ..without_writes() };
    assert_eq!(stalls(&run), ["unknown: the cluster stopped serving"]);
    assert!(run.check().remedies()[0].contains("`recovery_limit`"));
    assert!(stalls(&run.with(30..31, "write a ok")).is_empty());
}

#[test]
fn a_stall_while_a_crashed_node_is_down_is_no_further_failure() {
    let node = NodeId(2);
    let crashed_at =
        |second| without_writes().seen(second, Observed::SurvivedPanic { node, log: Vec::new() });
    assert!(stalls(&crashed_at(3)).is_empty(), "n2 was down throughout the stall");
    assert_eq!(
        stalls(&crashed_at(3).seen(8, Observed::Ready { node })).len(),
        1,
        "n2 was back before the stall"
    );
    assert_eq!(stalls(&crashed_at(25)).len(), 1, "the stall preceded the crash");
    let panic = Observed::SurvivedPanic { node: NodeId(1), log: Vec::new() };
    assert_eq!(
        stalls(&without_writes().seen(3, panic).with(4..5, "write a ok")).len(),
        1,
        "n1 served after its panic"
    );
}
