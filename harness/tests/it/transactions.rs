//! Tests `harness check` on transactions: its output, which promised level decides the verdict, and published
//! histories.

use crate::command::Place;
use crate::known::histories;
use crate::recorded::{RUN, killed};
use serde_json::{Value, json};

/// A write skew: two transactions that each read the key that the other then writes, and a third that reads both keys.
/// Only levels below serializable allow it.
const WRITE_SKEW: &str = r#"{"history":1,"workload":"append"}
{"index":0,"time":1000000,"process":0,"type":"invoke","f":"txn","value":[["r","x",null],["append","y",1]],"node":"n1"}
{"index":1,"time":2000000,"process":1,"type":"invoke","f":"txn","value":[["r","y",null],["append","x",2]],"node":"n2"}
{"index":2,"time":5000000,"process":0,"type":"ok","f":"txn","value":[["r","x",[]],["append","y",1]],"node":"n1"}
{"index":3,"time":6000000,"process":1,"type":"ok","f":"txn","value":[["r","y",[]],["append","x",2]],"node":"n2"}
{"index":4,"time":7000000,"process":2,"type":"invoke","f":"txn","value":[["r","x",null],["r","y",null]],"node":"n1"}
{"index":5,"time":8000000,"process":2,"type":"ok","f":"txn","value":[["r","x",[2]],["r","y",[1]]],"node":"n1"}
"#;

#[test]
fn the_levels_and_the_cycle_are_shown() {
    let place = Place::new();
    place.file("h.jsonl", WRITE_SKEW);
    let left = place.harness("check h.jsonl");
    assert_eq!(left.code, 1, "{left:?}");
    insta::with_settings!({
        snapshot_path => "../../testdata/snapshots",
        prepend_module_to_snapshot => false,
        omit_expression => true,
    }, { insta::assert_snapshot!("write-skew", left.stdout) });
}

/// Converts the transactions of a case in `anomalies.txt` to a history.
fn history_of<'a>(workload: &str, transactions: impl Iterator<Item = &'a str>) -> String {
    let mut events = Vec::new();
    for line in transactions {
        let words: Vec<&str> = line.split(' ').collect();
        let [process, start, end] = [0, 1, 2].map(|at| words[at].parse::<u64>().unwrap());
        let answered: Value = serde_json::from_str(words[4]).unwrap();
        let mut asked = answered.clone();
        let reads = asked.as_array_mut().unwrap().iter_mut().filter(|step| step[0] == "r");
        reads.for_each(|step| step[2] = Value::Null);
        events.extend([(start, process, "invoke", asked), (end, process, words[3], answered)]);
    }
    events.sort_by_key(|event| event.0);
    let lines = events.iter().enumerate().map(|(index, (ms, process, kind, value))| {
        json!({"index": index, "time": ms * 1_000_000, "process": process, "type": kind, "f": "txn", "value": value})
    });
    let header = json!({"history": 1, "workload": workload});
    [header].into_iter().chain(lines).map(|line| format!("{line}\n")).collect()
}

#[test]
fn every_kind_of_anomaly_is_explained_in_plain_words() {
    let place = Place::new();
    let mut screens = String::new();
    for case in include_str!("../../testdata/anomalies.txt").split("\n\n").skip(1) {
        let mut lines = case.lines();
        let words: Vec<&str> = lines.next().unwrap().split(' ').collect();
        place.file("h.jsonl", history_of(words[1], lines));
        let command = ["check", "h.jsonl"].iter().chain(&words[2..]).copied();
        let command = command.collect::<Vec<_>>().join(" ");

        let document = place.harness(&format!("{command} --json")).json();
        let violations = document["checks"][0]["violations"].as_array().expect(case);
        let name = format!("known as {},", words[0]);
        let number = violations
            .iter()
            .position(|violation| violation["sentences"].to_string().contains(&name));

        screens += &format!("==== {}\n", words[0]);
        match number.unwrap_or_else(|| panic!("{case}\n{violations:#?}")) {
            0 => {
                let screen = place.harness(&command).stdout;
                let parts = screen.split("\n\n");
                screens.extend(
                    parts
                        .filter(|part| !part.contains("Report "))
                        .map(|part| format!("{part}\n\n")),
                );
            }
            // This anomaly never comes without a worse one, so only the report shows it.
            number => screens += &format!("{:#}\n\n", violations[number]["explanation"]),
        }
    }

    insta::with_settings!({
        snapshot_path => "../../testdata/snapshots",
        prepend_module_to_snapshot => false,
        omit_expression => true,
    }, { insta::assert_snapshot!("anomalies", screens) });
}

#[test]
fn the_promise_decides_the_exit_code() {
    let place = Place::new();
    place.file("h.jsonl", WRITE_SKEW);
    for (level, code) in [
        // Snapshot isolation allows write skew, and every serializable level forbids it.
        ("snapshot-isolation", 0),
        ("strong-snapshot-isolation", 0),
        ("serializable", 1),
        ("strict-serializable", 1),
        ("update-serializable", 1),
        ("strong-serializable", 1),
    ] {
        let left = place.harness(&format!("check h.jsonl --verbose --consistency {level}"));
        assert_eq!(left.code, code, "{level}: {left:?}");
        assert!(!left.stdout.contains("Isolation level"), "a promise was stated: {left:?}");
    }

    let left = place.harness("check h.jsonl --consistency snapshot");
    assert_eq!(left.code, 254, "{left:?}");
    assert!(left.stderr.contains("no such consistency model; there are strict-"), "{left:?}");
}

/// The counterexample stays invalid without the flag that found it, and shows the same cycle.
#[test]
fn a_counterexample_holds_only_the_transactions_of_the_cycle() {
    let place = killed(WRITE_SKEW);
    let left = place.harness(&format!("check {RUN} --consistency serializable --json"));
    assert_eq!(left.code, 1, "{left:?}");
    let whole = left.json();
    let file = place.read(&format!("{RUN}/counterexample.jsonl"));
    // The header, and two lines for each transaction.
    assert_eq!(file.lines().count(), 5, "two transactions of three: {file}");

    let again = place.harness(&format!("check {RUN}/counterexample.jsonl --json"));
    assert_eq!(again.code, 1, "{again:?}");
    let whole = &whole["checks"][0];
    let again = &again.json()["checks"][0];
    assert_eq!(again["promise"], "serializable");
    for part in ["sentences", "cycle"] {
        assert_eq!(again["violations"][0][part], whole["violations"][0][part]);
    }
}

#[test]
fn sessions_without_times_are_read() {
    let place = Place::new();
    // The third session sees the second session's later write, and then misses that session's earlier write.
    let awdit = "w 1 10\n=====\nr 1 10\nw 1 11\n-----\nw 2 21\n=====\nr 2 21\n-----\nr 1 10\n";
    let isovista = "w(1,10,0,0)\nr(1,10,1,1)\nw(1,11,1,1)\nw(2,21,1,2)\nr(2,21,2,3)\nr(1,10,2,4)\n";
    for text in [awdit, isovista] {
        place.file("h.txt", text);
        let left = place.harness("check h.txt --workload causal");
        assert_eq!(left.code, 1, "{left:?}");
        assert!(!left.stdout.contains(" ms"), "there are no times: {}", left.stdout);
        let left = place.harness("check h.txt --consistency serializable");
        assert_eq!(left.code, 0, "without the order of the sessions it is legal: {left:?}");
    }

    place.file("h.txt", "w 1 10\nr 1\n");
    let left = place.harness("check h.txt");
    assert_eq!(left.code, 254, "{left:?}");
    assert!(left.stderr.contains("line 2"), "{left:?}");
}

#[test]
fn isovista_files_have_a_start_value_a_setup_and_aborted_transactions() {
    let place = Place::new();
    // Each step is `r(KEY,VALUE,SESSION,TRANSACTION)`, or the same with `w`.
    for (text, flags, code, words) in [
        // A key begins with 0, unless `--initial` says otherwise.
        ("r(1,0,0,1) w(1,7,0,1)", "", 0, ""),
        ("r(1,0,0,1) w(1,7,0,1)", "--initial 5", 1, "unwritten-value"),
        // The transaction -1 has aborted, so its write must not be read.
        ("w(1,7,0,-1) w(1,8,0,1) r(1,8,1,2)", "", 0, ""),
        ("w(1,7,4,-1) r(1,9,4,-1) w(1,8,4,1) r(1,7,1,2)", "--consistency read-committed", 1, "G1a"),
        // A session must see its own write. Another session need not.
        ("w(1,0,0,0) w(1,7,1,1) r(1,0,1,2)", "--consistency causal", 1, "not causal"),
        ("w(1,0,0,0) w(1,7,1,1) r(1,0,2,2)", "--consistency causal", 0, ""),
        // A first transaction that writes one value everywhere counts as the setup.
        ("w(1,5,0,0) w(2,5,0,0) w(1,7,1,1) r(1,5,1,2)", "", 1, "counts as the setup"),
        // It does not count if the value is 1, if the values differ, or if a later step has the value 0.
        ("w(1,1,0,1) w(2,1,0,1) w(1,2,1,2) r(1,1,1,3)", "", 0, ""),
        ("w(1,5,0,0) w(2,2,0,0) w(1,7,1,1) r(1,5,1,2)", "", 0, ""),
        ("w(1,5,0,0) w(2,5,0,0) r(1,0,1,1) r(1,5,1,2)", "", 0, ""),
        // No transaction has a number below -1.
        ("w(1,7,0,-2)", "--format isovista", 254, ""),
    ] {
        place.file("h.txt", text.replace(' ', "\n") + "\n");
        let left = place.harness(format!("check h.txt --verbose {flags}").trim_end());
        assert!(left.code == code && left.stdout.contains(words), "{text} {flags}: {left:?}");
    }
}

/// Returns a run folder of three nodes whose final reads lack the append of 5. `fault` is a line of its history.
/// `nodes` are the nodes that answer a final read.
fn forgetful_run(nodes: &[u64], fault: &str) -> Place {
    let mut steps = vec![
        (1, r#"["append",10,5]"#, r#"["append",10,5]"#),
        (1, r#"["append",10,6]"#, r#"["append",10,6]"#),
        (1, r#"["append",1,1]"#, r#"["append",1,1]"#),
        (1, r#"["r",1,null]"#, r#"["r",1,[1]]"#),
    ];
    steps.extend(nodes.iter().map(|node| (*node, r#"["r",10,null]"#, r#"["r",10,[6]]"#)));

    let mut text = format!(
        "{{\"history\":2,\"workload\":\"append\",\"consistency\":\"serializable\"}}\n{fault}"
    );
    for (process, (node, asked, answered)) in (1..).zip(steps) {
        for (index, kind, value) in
            [(2 * process, "invoke", asked), (2 * process + 1, "ok", answered)]
        {
            text += &format!(
                "{{\"index\":{index},\"time\":{index},\"process\":{process},\"type\":\"{kind}\",\"f\":\"txn\",\
                 \"value\":[{value}],\"node\":\"n{node}\"}}\n"
            );
        }
    }

    let place = killed(&text);
    let plan = format!("{RUN}/plan.json");
    place.file(&plan, place.read(&plan).replace("\"register\"", "\"append\""));
    let phase = "{\"cluster\":1}\n{\"time\":10,\"type\":\"phase\",\"phase\":\"final-reads\"}\n";
    place.file(&format!("{RUN}/cluster.jsonl"), phase);
    place
}

#[test]
fn a_lost_commit_is_a_violation_in_a_run_and_a_warning_in_a_file() {
    let place = forgetful_run(&[1, 2, 3], "");
    for path in [RUN.to_owned(), format!("{RUN}/counterexample.jsonl")] {
        let left = place.harness(&format!("check {path}"));
        assert_eq!(left.code, 1, "{left:?}");
        assert!(left.stdout.contains("The acknowledged append of 5 to key 10 is lost"), "{left:?}");
    }

    // The file alone does not say which reads are final, and serializability lets other reads miss a commit.
    let left = place.harness(&format!("check {RUN}/history.jsonl --json"));
    assert_eq!(left.code, 0, "{left:?}");
    assert!(left.json()["checks"][0]["warnings"].to_string().contains("seems lost"), "{left:?}");
}

#[test]
fn a_run_whose_final_reads_prove_nothing_neither_accuses_nor_passes() {
    let unhealed = r#"{"index":0,"time":0,"process":"nemesis","type":"info","f":"partition","value":{"id":1,"phase":"start"}}"#;
    // One node was not asked, or a partition was never healed.
    for place in [forgetful_run(&[1, 2], ""), forgetful_run(&[1, 2, 3], &format!("{unhealed}\n"))] {
        let check = &place.harness(&format!("check {RUN} --json")).json()["checks"][0];
        assert_eq!(check["verdict"], "unknown", "{check}");
    }
}

#[test]
fn writers_of_postgres_with_replicas_are_judged_at_the_level_of_the_primary() {
    let history =
        WRITE_SKEW.replace("\"history\":1", "\"history\":2,\"consistency\":\"read-atomic\"");
    for (isolation, flags, verdict) in [
        // The primary promises more than the replicas, unless a flag names the model.
        ("serializable", "", "invalid"),
        ("serializable", " --consistency read-atomic", "valid"),
        // Repeatable read allows write skew.
        ("repeatable-read", "", "valid"),
    ] {
        let place = killed(&history);
        let path = format!("{RUN}/plan.json");
        let mut plan: Value = serde_json::from_str(&place.read(&path)).unwrap();
        for (field, value) in [
            ("system", "postgres"),
            ("workload", "append"),
            ("isolation", isolation),
            ("consistency", "read-atomic"),
        ] {
            plan[field] = value.into();
        }
        place.file(&path, plan.to_string());

        let check = &place.harness(&format!("check {RUN} --json{flags}")).json()["checks"][0];
        assert_eq!(check["verdict"], verdict, "{isolation}{flags}: {check}");
    }
}

#[test]
fn a_bank_shows_the_read_that_is_wrong() {
    let place = Place::new();
    let event = |process: u64, kind: &str, f: &str, value: &str| {
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
    };

    let text = |read: &str| {
        let transfer = "{:from 0, :to 1, :amount 5}";
        [
            event(0, "invoke", "read", "nil"),
            event(0, "ok", "read", "{0 10, 1 10}"),
            event(0, "invoke", "transfer", transfer),
            event(0, "ok", "transfer", transfer),
            event(1, "invoke", "read", "nil"),
            event(1, "ok", "read", read),
        ]
        .concat()
    };

    for (read, code, shown) in [
        ("{0 5, 1 15}", 0, "2 reads"),
        // The total is not 20, an account is missing, or a balance is negative.
        ("{0 5, 1 10}", 1, "c1 saw 15"),
        ("{0 20}", 1, "c1 saw 0"),
        ("{0 -5, 1 25}", 1, "c1 saw -5 in account 0"),
    ] {
        place.file("h.edn", text(read));
        let left = place.harness("check h.edn");
        assert_eq!(left.code, code, "{read}: {left:?}");
        assert!(left.stdout.contains(shown), "{shown}: {}", left.stdout);
    }
    assert_eq!(
        place.harness("check h.edn --workload bank-overdraft").code,
        0,
        "the last history is wrong only by its negative balance"
    );
}

/// If all reads of unwritten values return the same value, that may be the registers' initial value.
#[test]
fn the_first_value_of_registers_may_be_open() {
    let place = Place::new();
    let text = "{:process 0, :type :invoke, :f :txn, :value [[:r :x nil] [:w :y 1]]}
{:process 0, :type :ok, :f :txn, :value [[:r :x 0] [:w :y 1]]}
";
    place.file("h.edn", text);
    let left = place.harness("check h.edn");
    assert_eq!(left.code, 2, "{left:?}");
    assert!(left.stdout.contains("`--initial 0` if every key held 0 at first"), "{left:?}");
    assert_eq!(place.harness("check h.edn --initial 0").code, 0, "the read saw the initial value");
    assert_eq!(place.harness("check h.edn --initial null").code, 1, "no transaction wrote 0");
}

#[test]
fn each_register_may_have_had_its_own_first_value() {
    let place = Place::new();
    let read = |x: u64| {
        format!(
            "{{:process 0, :type :invoke, :f :txn, :value [[:r :x nil] [:r :y nil] [:w :z {x}]]}}
{{:process 0, :type :ok, :f :txn, :value [[:r :x {x}] [:r :y 20] [:w :z {x}]]}}
"
        )
    };

    // No transaction writes x or y, so 10 and 20 can only be their initial values.
    place.file("h.edn", read(10));
    let left = place.harness("check h.edn");
    assert_eq!(left.code, 2, "{left:?}");
    assert!(left.stdout.contains(r#""initial_values":{"x":10,"y":20}"#), "{left:?}");
    place.file("h.edn", read(10) + &read(11));
    assert_eq!(place.harness("check h.edn").code, 1, "a key has only one first value");
}

/// Splits a line of a CSV file. Quotes are not nested.
fn fields(row: &str) -> Vec<String> {
    let mut fields = vec![String::new()];
    for (number, part) in row.split('"').enumerate() {
        for (place, field) in part.split(if number % 2 == 0 { ',' } else { '\0' }).enumerate() {
            if place > 0 {
                fields.push(String::new());
            }
            fields.last_mut().unwrap().push_str(field);
        }
    }
    fields
}

/// Histories of Elle, elle-cli, AWDIT and IsoVista, with the verdicts that those projects publish.
#[test]
fn published_histories_get_their_verdicts() {
    let Some(folder) = histories().map(|folder| folder.join("transactions")) else { return };
    let rows = std::fs::read_to_string(folder.join("expected.csv")).unwrap();
    let place = Place::new();
    for row in rows.lines().skip(1).map(fields) {
        let file = folder.join(&row[0]);
        let left = place.harness(&format!("check {} --json", file.display()));
        let check = &left.json()["checks"][0];
        let levels = check["levels"].as_array().unwrap_or_else(|| panic!("{}: {check}", row[0]));
        let verdict = |level: &str| {
            let found = levels.iter().find(|found| found["level"] == level).unwrap();
            found["verdict"].as_str().unwrap().to_owned()
        };

        // Columns 5 to 9 say `yes` or `no` for these levels, or are empty.
        let oracle = [
            "serializable",
            "strict-serializable",
            "snapshot-isolation",
            "strong-session-snapshot-isolation",
            "strong-snapshot-isolation",
        ];
        for (expected, level) in row[5..10].iter().zip(oracle).filter(|(text, _)| !text.is_empty())
        {
            let expected = if expected == "yes" { "valid" } else { "invalid" };
            assert_eq!(verdict(level), expected, "{}: {level}", row[0]);
        }

        // Column 4 lists the weakest levels that the source's anomalies rule out. Not all of them are judged here.
        for level in row[4].split_whitespace() {
            let is_known = levels.iter().any(|found| found["level"] == level);
            assert!(!is_known || verdict(level) == "invalid", "{}: {level}", row[0]);
        }

        // Column 13 is a note, which may begin with a verdict.
        for (note, level) in [
            ("snapshot isolation violated", "snapshot-isolation"),
            ("serializable violated", "serializable"),
            ("causal consistency violated", "causal"),
        ] {
            assert!(!row[13].starts_with(note) || verdict(level) == "invalid", "{}", row[0]);
        }
        if row[0].starts_with("awdit") {
            // The note abbreviates read committed, read atomic and causal consistency.
            let is_causal = row[13].starts_with("RC RA CC hold");
            assert_eq!(verdict("causal") == "valid", is_causal, "{}", row[0]);
        }
    }
}
