//! Tests the condition of every class and claim, with a history that meets it and one that just does not.

use super::conditions::Condition;
use super::{Conditions, coverage_of, merged_spans, outages, overlaps_any, requested_classes};
use crate::evidence::RunEvidence;
use crate::evidence::facts::{Facts, Injection};
use crate::evidence::injection::injections;
use crate::{Check, CheckName, Doubt, Subject, Turn, Verdict, VerdictDocument};
use faults::Receipt;
use history::{Event, Header, History, Nanos, Order};
use records::event::Phase;
use records::plan::PlanRecord;
use records::{Observation, Observed};
use serde_json::{Value, json};

/// Returns an effective fault on so many nodes, which begins at `start` and lasts for 10 ns.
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
    let plan = serde_json::from_str(include_str!(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../testdata/runs/valid/plan.json"
    )));
    let rounds = vec![faults::Round {
        name: faults::Round::WRITTEN.to_owned(),
        schedule: Default::default(),
    }];
    PlanRecord { faults, rounds, omitted: Vec::new(), ..plan.unwrap() }
}

fn phases() -> [Observation; 4] {
    [(10, Phase::Work), (80, Phase::Settle), (90, Phase::FinalReads), (99, Phase::Stop)]
        .map(|(time, phase)| Observation { time: Nanos(time), what: Observed::Phase { phase } })
}

/// Judges a run of three nodes whose work begins at 10 ns, and whose final reads begin at 90 ns.
fn judge_plan(plan: &PlanRecord, history: &History, receipts: &[Receipt]) -> Check {
    let observations = &phases();
    let injections = &injections(receipts, &[]);
    let requested = &requested_classes(Some(plan), injections, observations);
    let facts = Facts { nodes: 3, requested, injections, observations, ..Facts::of(history) };
    let conditions = Conditions::new(&facts, receipts, Some(plan), facts.properties(), false);
    let mut check = coverage_of(&conditions, Vec::new(), false);
    outages::note_durability(&mut check, &conditions, &faults::Budget::majority(3));
    check
}

/// Like `judge_plan`, with a written schedule that asks for exactly the classes of the `receipts`.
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
            // The read at 55 succeeds during the `compact`, so no run lacks a success during some fault.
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
        let seen = [check.verdict() == Verdict::Valid, json!(check)["durability"] == "power-loss"];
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
        assert_eq!((&json!(check)["durability"], check.verdict()), (&json!(tested), verdict));
    }

    // Clients need not be served while a majority is dead.
    // A rolling crash leaves a majority up, so that run lacks a success during its fault.
    for (receipt, verdict) in [(rolling, Verdict::Unknown), (fault("kill", 2, 20), Verdict::Valid)]
    {
        assert_eq!(judge("kv", "15 write 1; 90 read 1", &[receipt]).verdict(), verdict);
    }

    let bank = judge("bank", "15 transfer {}; 90 read []", &[fault("power-loss", 3, 20)]);
    assert_eq!(
        (&json!(bank)["durability"], bank.verdict()),
        (&json!("untested"), Verdict::Valid),
        "`bank` cannot show a lost write"
    );
}

#[test]
fn writes_that_survive_a_power_loss_without_any_sync_test_nothing() {
    // The numbers are the syncs of n1, n2 and n3. Without any, the data lies elsewhere or has survived by chance.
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
        assert_eq!((&json!(check)["durability"], check.verdict()), (&json!(tested), verdict));
    }
}

#[test]
fn a_power_loss_that_found_everything_synced_suffices_for_the_claim_durable() {
    let evidence = json!({ "all_synced": true });
    let losses = [Receipt { effective: false, evidence, ..fault("power-loss", 3, 20) }];
    let durable = json!([{ "key": "durable", "classes": ["power-loss"] }]);

    // Without the claim, the user has named the class, and wants to see data dropped.
    for (claims, verdict) in [(durable, Verdict::Valid), (json!([]), Verdict::Unknown)] {
        let plan = PlanRecord { claims: serde_json::from_value(claims).unwrap(), ..plan(&losses) };
        let check = judge_plan(&plan, &history("kv", "15 write 1; 90 read 1"), &losses);
        assert_eq!(check.verdict(), verdict);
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

    // Without the last receipt, the only `compact` has failed.
    let check = judge_plan(&plan, &history, &receipts[..2]);
    assert!(check.verdict() == Verdict::Unknown && check.message.contains(failure), "{check:?}");
    assert!(!check.remedies().concat().contains("--time"), "{check:?}");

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

    // Neither run has a fault. The first asked for none, but the second asked for `kill` and had to leave it out.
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
    // 1 to 6 and 5 to 9 share some time. 10 to 12 shares none with them, so it stays apart.
    let spans = merged_spans(all.iter());
    let ends = [(1, 9), (10, 12), (30, u64::MAX)].map(|(a, b)| (Nanos(a), Nanos(b)));
    assert_eq!(spans, ends);

    // Both ends of a span belong to it. The search in the merged spans must agree with asking each fault.
    for (from, to, met) in
        [(0, 0, false), (0, 1, true), (9, 9, true), (13, 29, false), (12, 20, true), (99, 99, true)]
    {
        assert_eq!(overlaps_any(&spans, Nanos(from), Nanos(to)), met, "{from} {to}");
        let simple = all.iter().any(|fault| fault.overlaps(Nanos(from), Nanos(to)));
        assert_eq!(simple, met, "{from} {to}");
    }
}

#[test]
fn a_small_form_counts_in_its_class_as_in_the_report() {
    // An orderly stop is a small form of a kill. Of the three operations, only the read at 25 meets a fault.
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
    let history = history("kv", "15 write 1");
    let evidence = RunEvidence { plan: Some(&plan), ..RunEvidence::of(Facts::of(&history)) };
    // `reached` counts how often the code of the bug ran, and `triggered` how often it changed what a node did.
    for (reached, triggered, why) in [(0, 0, "not seen"), (5, 0, "never changed"), (5, 1, "harm")] {
        let mut pass = VerdictDocument::of("run", vec![Check::passed(CheckName::Coverage, "")]);
        pass.coverage.marks.insert("fig8".to_owned(), super::Mark { reached, triggered });
        crate::annotations::add(&mut pass, &evidence);
        assert!(pass.checks[0].warnings[0].contains(why), "{pass:?}");
    }
}

/// Returns plans with these faults: as the user writes them, and as `--faults all` chooses them.
fn named_and_chosen(faults: &[&str]) -> [PlanRecord; 2] {
    let faults = Vec::from_iter(faults.iter().map(ToString::to_string));
    let named = PlanRecord { faults, ..plan(&[]) };
    let mut chosen = PlanRecord { rounds: Vec::new(), ..named.clone() };
    chosen.pacing.may_omit = true;
    [named, chosen]
}

/// Returns the whole check `coverage` of a run whose workload's check is `search`.
fn assemble(plan: &PlanRecord, operations: &str, receipts: &[Receipt], search: &Check) -> Check {
    let history = history("kv", operations);
    let injections = &injections(receipts, &[]);
    let observations = &phases();
    let requested = &requested_classes(Some(plan), injections, observations);
    let facts = Facts { nodes: 3, requested, injections, observations, ..Facts::of(&history) };
    let evidence =
        RunEvidence { plan: Some(plan), receipts, search: Some(search), ..RunEvidence::of(facts) };
    super::check(&evidence).unwrap()
}

#[test]
fn a_class_that_was_named_or_chosen_and_not_tested_is_a_doubt_even_beside_a_finding() {
    let vain = |start| Receipt { effective: false, ..fault("flap", 1, start) };
    let flap = Subject::Fault("flap".to_owned());
    // Each run has a pause, which is tested. `flaps` are its further faults, and a vain one had no effect.
    for (flaps, text, needs_more_time) in [
        (vec![], "no flap was injected", true),
        (vec![vain(40)], "no flap had an effect", true),
        (vec![vain(40), vain(60)], "no flap had an effect", true),
        // Further attempts are unlikely to differ.
        ([40, 50, 60, 70].map(vain).to_vec(), "no flap had an effect", false),
        // This flap had an effect, but no operation lies between 40 and 50.
        (vec![fault("flap", 1, 40)], "no operation was tried during the last flap", false),
    ] {
        let receipts = [vec![fault("pause", 1, 20)], flaps].concat();
        for plan in named_and_chosen(&["pause", "flap"]) {
            for (found, verdict) in
                [(Verdict::Valid, Verdict::Unknown), (Verdict::Invalid, Verdict::Invalid)]
            {
                let search = Check::of(CheckName::Linearizable, found, "");
                let check = assemble(&plan, "15 write 1; 25 read 1; 90 read 1", &receipts, &search);
                let document = VerdictDocument::of("run", vec![search, check]);
                assert_eq!(document.verdict, verdict, "{text}");

                let doubts = Vec::from_iter(document.doubts());
                let [doubt] = doubts[..] else { panic!("{text}: {doubts:?}") };
                assert_eq!((doubt.id.as_str(), doubt.subject()), ("untested-flap", Some(&flap)));
                assert!(doubt.text.starts_with(text), "{doubt:?}");
                assert_eq!(doubt.remedy.lines().count(), 1, "{doubt:?}");
                assert_eq!(doubt.remedy == Doubt::MORE_TIME, needs_more_time, "{doubt:?}");
                assert_eq!(doubt.turn, Some(Turn::Round(Some("flap".to_owned()))));

                let tested = document.tested();
                assert!(tested.contains(&Subject::Fault("pause".to_owned())), "{text}: {tested:?}");
                assert!(!tested.contains(&flap), "{text}");
                assert_eq!(json!(document)["doubts"][0]["id"], "untested-flap");
            }
        }
    }
}

#[test]
fn a_run_without_an_answered_final_read_is_suspicious() {
    let receipts = [fault("pause", 1, 20)];
    let search = Check::passed(CheckName::Linearizable, "");
    // The final reads begin at 90, so a last read at 70 is not one of them.
    for (time, verdict) in [(90, Verdict::Valid), (70, Verdict::Unknown)] {
        let operations = format!("15 write 1; 25 read 1; {time} read 1");
        let check = assemble(&plan(&receipts), &operations, &receipts, &search);
        let document = VerdictDocument::of("run", vec![check]);
        assert_eq!(document.verdict, verdict);
        // The missing answers are suspicious, so no other run makes up for them.
        assert!(document.doubts().all(|doubt| doubt.subject().is_none()), "{document:?}");
    }
}
