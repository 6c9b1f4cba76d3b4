//! Tests the condition of every class and claim, with a history that meets it and one that just does not.

use super::conditions::Condition;
use super::failover::required_classes;
use super::{Conditions, coverage_of, merged_spans, outages, overlaps_any, unreached};
use crate::verdicts::evidence::Evidence;
use crate::verdicts::evidence::facts::{Facts, Injection};
use crate::verdicts::evidence::injection::injections;
use crate::verdicts::{Check, Verdict};
use faults::Receipt;
use history::{Event, Header, History, Nanos, Order};
use records::event::Phase;
use records::plan::PlanRecord;
use records::{Observation, Observed};
use serde_json::{Value, json};

/// Returns an effective fault on so many nodes, which lasts for 10 ns.
fn fault(class: &str, nodes: usize, start: u64) -> Receipt {
    let nodes = &["n1", "n2", "n3"][..nodes];
    let receipt = json!({ "id": start, "fault": class, "target": "one", "nodes": nodes, "injected": start,
        "in_effect": start, "healed": start + 10, "evidence": null, "effective": true, "reason": "" });
    serde_json::from_value(receipt).unwrap()
}

/// Parses successful operations on one key: `TIME FUNCTION VALUE; …`.
fn history(workload: &str, operations: &str) -> History {
    let mut events = Vec::<Event>::new();
    for operation in operations.split("; ") {
        let words = Vec::from_iter(operation.split(' '));
        let [time, value] = [0, 2].map(|at| serde_json::from_str::<Value>(words[at]).unwrap());
        for kind in ["invoke", "ok"] {
            let event = json!({ "index": events.len(), "time": time, "process": 0, "type": kind,
                "f": words[1], "key": "k", "value": value });
            events.push(serde_json::from_value(event).unwrap());
        }
    }
    History::from_events(Header::new(workload), events, Order::Time).unwrap()
}

fn plan(receipts: &[Receipt]) -> PlanRecord {
    let mut faults = Vec::from_iter(receipts.iter().map(|receipt| receipt.fault.clone()));
    faults.dedup();
    let plan = serde_json::from_str(include_str!("../../../../testdata/report/valid/plan.json"));
    PlanRecord { faults, rounds: Vec::new(), omitted: Vec::new(), ..plan.unwrap() }
}

fn phases() -> [Observation; 4] {
    [(10, Phase::Work), (80, Phase::Settle), (90, Phase::FinalReads), (99, Phase::Stop)]
        .map(|(time, phase)| Observation { time: Nanos(time), what: Observed::Phase { phase } })
}

/// Judges a run of three nodes whose work begins at 10 ns, and whose final reads begin at 90 ns.
fn judge_plan(plan: &PlanRecord, history: &History, receipts: &[Receipt]) -> Check {
    let observations = &phases();
    let injections = &injections(receipts, &[]);
    let [requested, _] = &required_classes(plan, injections, observations);
    let facts = Facts { nodes: 3, requested, injections, observations, ..Facts::of(history) };
    let conditions = Conditions::new(&facts, receipts, Some(plan), facts.properties(), false);
    let mut check = coverage_of(&conditions).0;
    outages::note_durability(&mut check, &conditions, &faults::Budget::majority(3));
    check
}

fn judge(workload: &str, operations: &str, receipts: &[Receipt]) -> Check {
    judge_plan(&plan(receipts), &history(workload, operations), receipts)
}

#[test]
fn every_class_has_the_condition_that_the_manual_gives_it() {
    let manual = include_str!("../../../../../docs/test/claims.md");
    for class in faults::registry::all().iter().map(|fault| fault.name()).chain(["wipe"]) {
        let (words, expected) = match Condition::of(class) {
            Condition::Write => ("before the fault ended", [true, true, true, false]),
            Condition::Overlap => ("open during the fault", [true, true, false, false]),
            Condition::Survivor => ("still showed it", [true, false, true, false]),
        };

        let is_row = |row: &str| row.contains(&format!("`{class}`")) && row.contains(words);
        assert!(manual.lines().any(is_row), "{class}: {words}");

        // The fault begins at 20. Each history has a flag in `expected`.
        let passes = [
            // A write before the fault, and a read during it.
            "15 write 1; 25 read 1",
            // A write only during the fault.
            "25 write 1",
            // A write before the fault, and nothing during it.
            "15 write 1",
            // The first write of the work comes after the fault.
            "5 write 2; 25 read 2; 35 write 1",
        ]
        .map(|first| {
            let receipts = [fault(class, 1, 20), fault("compact", 1, 50)];
            judge("kv", &format!("{first}; 55 read 1; 90 read 1"), &receipts).verdict()
                == Verdict::Valid
        });
        assert_eq!(passes, expected, "{class}");
    }
}

#[test]
fn an_outage_needs_a_write_of_the_work_that_is_read_after_it() {
    for (workload, operations, is_tested) in [
        // The power fails at 20. A compare-and-set also reads the value that it expects.
        ("kv", "15 write 1; 90 read 1", true),
        ("kv", "15 write 1; 40 cas [1,2]; 90 read 2", true),
        // The write precedes the work.
        ("kv", "5 write 1; 15 read 1; 90 read 1", false),
        // The value is overwritten before a later read shows it.
        ("kv", "15 write 1; 16 read 1; 40 write 2; 90 read 2", false),
        // A store that lost everything would give the same answer.
        ("kv", "15 write 1; 16 delete null; 90 read null", false),
        // The value may come from the second write.
        ("register", "15 write 1; 40 write 1; 90 read 1", false),
        ("queue", "15 enqueue 1; 90 drain [1]", true),
        // The queue was empty when the power failed.
        ("queue", "15 enqueue 1; 16 dequeue 1; 40 enqueue 2; 90 drain [2]", false),
        // The sum includes the earlier add.
        ("counter", "15 add 1; 40 add 1; 90 read 2", true),
        // Nothing was written before the fault.
        ("g-set", "15 read []; 40 add 1; 90 read [1]", false),
        ("kafka", "15 poll {}; 40 send 1; 90 poll {}", false),
        // A node that forgot its state could repeat an id.
        ("unique-ids", "15 generate 1; 90 generate 2", true),
        ("append", r#"15 txn [["append",1,1]]; 90 txn [["r",1,[1]]]"#, true),
        // The only write follows the fault.
        ("append", r#"15 txn [["r",1,[]]]; 90 txn [["append",1,1],["r",1,[1]]]"#, false),
        ("rw-register", r#"15 txn [["w",1,1]]; 90 txn [["r",1,1]]"#, true),
        // The transaction reads its own write.
        ("rw-register", r#"15 txn [["w",1,1]]; 90 txn [["w",1,2],["r",1,2]]"#, false),
    ] {
        let check = judge(workload, operations, &[fault("power-loss", 3, 20)]);
        let seen = [check.verdict() == Verdict::Valid, check.facts["durability"] == "power-loss"];
        assert_eq!(seen, [is_tested; 2], "{workload}: {operations}: {}", check.message);
    }
}

#[test]
fn a_run_in_progress_counts_on_its_final_reads_only_for_what_cannot_be_overwritten() {
    let receipts = [fault("power-loss", 3, 20)];
    let injections = &injections(&receipts, &[]);
    let what = Observed::Phase { phase: Phase::Work };
    let observations = &[Observation { time: Nanos(10), what }];
    for (workload, operations, is_tested) in [
        // A register may be overwritten before the final reads.
        ("kv", "15 write 1", false),
        ("kv", "15 write 1; 40 read 1", true),
        // The final drain will show the item, unless it has left the queue.
        ("queue", "15 enqueue 1", true),
        ("queue", "15 enqueue 1; 16 dequeue 1", false),
        ("g-set", "15 add 1", true),
    ] {
        let history = history(workload, operations);
        let facts = Facts { nodes: 3, injections, observations, ..Facts::of(&history) };
        let conditions = Conditions::new(&facts, &receipts, None, facts.properties(), false);
        assert_eq!(conditions.tests_durability(&injections[0]), is_tested, "{operations}");
    }
}

#[test]
fn only_a_crash_of_all_nodes_at_once_tests_durability() {
    let rolling = Receipt { how: json!({ "kind": "rolling" }), ..fault("crash", 3, 20) };
    for (receipts, tested, verdict) in [
        (vec![fault("kill", 3, 20)], "crash", Verdict::Valid),
        // The other nodes keep the data.
        (vec![fault("power-loss", 1, 20)], "untested", Verdict::Valid),
        // No process ends.
        (vec![fault("slow", 3, 20)], "untested", Verdict::Valid),
        // The nodes are never down together.
        (vec![rolling.clone()], "untested", Verdict::Valid),
        // No write preceded the kill of all nodes.
        (vec![fault("kill", 3, 1), fault("kill", 1, 20)], "untested", Verdict::Unknown),
    ] {
        let check = judge("kv", "15 write 1; 25 read 1; 90 read 1", &receipts);
        assert_eq!((&check.facts["durability"], check.verdict()), (&json!(tested), verdict));
    }
    // Clients need not be served while a majority is dead.
    for (receipt, verdict) in [(rolling, Verdict::Unknown), (fault("kill", 2, 20), Verdict::Valid)]
    {
        assert_eq!(judge("kv", "15 write 1; 90 read 1", &[receipt]).verdict(), verdict);
    }

    let bank = judge("bank", "15 transfer {}; 90 read []", &[fault("power-loss", 3, 20)]);
    assert_eq!(
        (&bank.facts["durability"], bank.verdict()),
        (&json!("untested"), Verdict::Valid),
        "`bank` cannot show a lost write"
    );
}

#[test]
fn writes_that_survive_a_power_loss_without_any_sync_test_nothing() {
    for (syncs, tested, verdict) in
        [([0, 0, 0], "untested", Verdict::Unknown), ([0, 1, 0], "power-loss", Verdict::Valid)]
    {
        let disks = ["n1", "n2", "n3"].into_iter().zip(syncs).map(|(node, syncs)| {
            let mut answer = faults::disk::DiskReply::default();
            answer.figures.syncs = syncs;
            json!({ "node": node, "answer": answer })
        });
        let evidence = json!({ "lost": Vec::from_iter(disks) });
        let loss = Receipt { evidence, ..fault("power-loss", 3, 20) };
        let check = judge("kv", "15 write 1; 90 read 1", &[loss]);
        assert_eq!((&check.facts["durability"], check.verdict()), (&json!(tested), verdict));
    }
}

#[test]
fn a_downgrade_needs_a_write_of_the_new_variant() {
    let back = Receipt { how: json!({ "back": true }), ..fault("upgrade", 1, 50) };
    let receipts = [fault("upgrade", 1, 20), back];
    // The node has the new variant only between the faults at 20 and at 50.
    for (time, verdict) in [(40, Verdict::Valid), (70, Verdict::Unknown)] {
        let operations = format!("15 write 1; 25 read 1; {time} write 2; 90 read 2");
        assert_eq!(judge("kv", &operations, &receipts).verdict(), verdict);
    }
}

#[test]
fn a_command_that_failed_is_quoted_and_is_no_lack_of_time() {
    let failure = "`evidence` for n1 failed: no such table";
    let evidence = json!({ "commands": [{ "node": "n1", "failure": failure }] });
    let failed = Receipt { effective: false, evidence, ..fault("compact", 1, 40) };
    let receipts = [fault("pause", 1, 20), failed, fault("compact", 1, 60)];
    let mut plan = plan(&receipts);
    let history = history("kv", "15 write 1; 25 read 1; 90 read 1");
    plan.pacing.may_omit = true;

    let check = judge_plan(&plan, &history, &receipts[..2]);
    assert!(check.verdict() == Verdict::Unknown && check.message.contains(failure), "{check:?}");
    assert!(!check.hints.concat().contains("--time"), "{check:?}");

    let check = judge_plan(&plan, &history, &receipts);
    // The second `compact` worked, so the failure is only a warning.
    assert!(check.verdict() == Verdict::Valid && check.warnings.concat().contains(failure));

    // A kill of the same node explains the failed command.
    let interrupted = [receipts[1].clone(), fault("kill", 1, 45)];
    assert_eq!(injections(&interrupted, &[])[0].command_failure, None);
}

#[test]
fn a_run_that_left_out_every_class_is_not_valid() {
    let omitted = serde_json::from_value(json!([{ "fault": "kill", "reason": "" }])).unwrap();
    let none = plan(&[]);
    let history = history("kv", "15 write 1; 90 read 1");
    assert_eq!(judge_plan(&none, &history, &[]).verdict(), Verdict::Valid);
    assert_eq!(
        judge_plan(&PlanRecord { omitted, ..none }, &history, &[]).verdict(),
        Verdict::Unknown
    );
}

#[test]
fn spans_that_touch_are_one_and_an_open_one_has_no_end() {
    let span = |start: u64, end: Option<u64>| Injection {
        id: start,
        fault: "kill".to_owned(),
        detail: String::new(),
        start: Nanos(start),
        end: end.map(Nanos),
        ..Injection::default()
    };
    let all = [span(30, None), span(5, Some(9)), span(1, Some(6)), span(10, Some(12))];
    let spans = merged_spans(all.iter());
    let ends = [(1, 9), (10, 12), (30, u64::MAX)].map(|(a, b)| (Nanos(a), Nanos(b)));
    assert_eq!(spans, ends);
    for (from, to, met) in
        [(0, 0, false), (0, 1, true), (9, 9, true), (13, 29, false), (12, 20, true), (99, 99, true)]
    {
        assert_eq!(overlaps_any(&spans, Nanos(from), Nanos(to)), met, "{from} {to}");
        let simple = all.iter().any(|fault| fault.overlaps(Nanos(from), Nanos(to)));
        assert_eq!(simple, met, "{from} {to}");
    }
}

#[test]
fn a_state_is_named_in_one_line_until_it_is_reached() {
    let plan = PlanRecord { system: "my.toml".to_owned(), snapshot_every: Some(99), ..plan(&[]) };
    let mut coverage = super::Coverage::default();
    let mut log = faults::MomentLog::default();
    let codes = |coverage: &super::Coverage, log: &faults::MomentLog| {
        let (codes, lines): (Vec<_>, Vec<_>) =
            unreached::find(&plan, coverage, log).into_iter().unzip();
        assert!(lines.iter().all(|line| line.len() <= 66), "{lines:?}");
        codes.join(" ")
    };

    log.catalog = serde_json::from_value(json!({ "before sync wal": { "seen": 1 } })).unwrap();
    assert_eq!(codes(&coverage, &log), "rotation membership moments");

    for class in ["partition", "wipe"] {
        coverage.faults.entry(class.to_owned()).or_default().effective = 1;
    }
    let struck = json!({ "before remove wal": { "seen": 1, "states": 1 } });
    log.catalog = serde_json::from_value(struck).unwrap();
    // Only a count of zero proves that no snapshot was installed.
    for (installed, expected) in [(None, ""), (Some(0), "catch-up"), (Some(14), "")] {
        coverage.snapshots_installed = installed;
        assert_eq!(codes(&coverage, &log), expected);
    }
}

#[test]
fn a_small_form_counts_in_its_class_as_in_the_report() {
    let orderly = Receipt { how: json!({ "orderly": true }), ..fault("kill", 1, 40) };
    let vain = Receipt { effective: false, ..fault("kill", 1, 60) };
    let check =
        judge("kv", "15 write 1; 25 read 1; 90 read 1", &[fault("kill", 1, 20), orderly, vain]);
    let faults = "2 kills (including 1 orderly stop), 1 more fault that had no visible effect";
    assert_eq!(check.message, format!("{faults} · 1 operation succeeded during faults"));
}

#[test]
fn a_pass_says_how_close_it_came_to_its_seeded_bug() {
    let plan = PlanRecord { bug: Some("fig8".to_owned()), ..plan(&[]) };
    for (reached, triggered, why) in [(0, 0, "not seen"), (5, 0, "never changed"), (5, 1, "harm")] {
        let mut pass = crate::verdicts::VerdictDocument::of("run", vec![super::parts::summary("")]);
        pass.coverage.marks.insert("fig8".to_owned(), super::Mark { reached, triggered });
        unreached::note(&mut pass, &plan, None);
        assert!(pass.checks[0].warnings[0].contains(why), "{pass:?}");
    }
}

#[test]
fn vain_attempts_after_the_planned_time_leave_a_pass_valid() {
    let vain = |start| Receipt { effective: false, ..fault("slow", 1, start) };
    let receipts = [fault("pause", 1, 20), vain(40), vain(60)];
    let history = history("kv", "15 write 1; 25 read 1; 90 read 1");
    let mut plan = plan(&receipts);
    plan.rounds = vec![faults::Round { name: "slow".to_owned(), schedule: Default::default() }];
    plan.pacing.may_omit = true;
    // The attempts at 40 and 60 count against the class only within the planned time.
    for (nanos, verdict) in [(40, Verdict::Valid), (70, Verdict::Unknown)] {
        plan.time = std::time::Duration::from_nanos(nanos);
        plan.pacing.min_time = Some(plan.time);
        assert_eq!(judge_plan(&plan, &history, &receipts).verdict(), verdict);
    }
}

#[test]
fn an_untested_class_is_missing_only_if_it_was_named_and_nothing_else_is_lacking() {
    let receipts = &[fault("pause", 1, 20), fault("flap", 1, 40)];
    let mut plan = plan(receipts);
    let missing = |history: &History| {
        let injections = &injections(receipts, &[]);
        let observations = &phases();
        let facts = Facts {
            nodes: 3,
            requested: &plan.faults,
            injections,
            observations,
            ..Facts::of(history)
        };
        let check = super::check(&Evidence { plan: Some(&plan), receipts, ..Evidence::of(facts) });
        Some(check?.get(super::classes::CLASS_TESTS)?.missing)
    };

    let complete = history("kv", "15 write 1; 25 read 1; 90 read 1");
    assert_eq!(missing(&complete).unwrap(), ["flap"]);
    assert_eq!(missing(&history("kv", "15 write 1; 25 read 1; 70 read 1")), None, "no final read");

    // The fast rounds of `--faults all` have no pacing.
    plan.rounds = vec![faults::Round { name: "flap".to_owned(), schedule: Default::default() }];
    let check = judge_plan(&plan, &complete, receipts);
    assert!(
        check.verdict() == Verdict::Valid && check.warnings.concat().contains("flap"),
        "{check:?}"
    );
}
