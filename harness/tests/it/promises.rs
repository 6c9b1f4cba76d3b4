//! Tests whole runs with the user's own programs and assertions. The programs are shell scripts.

use crate::command::Place;

/// Defines `state TYPE CONDITION MESSAGE`, which truncates the file of assertions as some SDKs do.
const PRELUDE: &str = r#"#!/bin/sh
state() {
  printf '{"antithesis_assert":{"assert_type":"%s","condition":%s,"message":"%s","details":{"n":7}}}\n' "$@" >"$ANTITHESIS_SDK_LOCAL_OUTPUT"
}
"#;

fn script(place: &Place, name: &str, body: &str) {
    place.script(name, &format!("{PRELUDE}{body}\n"));
}

/// Returns the name and the verdict of each check.
fn verdicts(place: &Place) -> String {
    let verdict = place.latest("verdict.json");
    let checks = verdict["checks"].as_array().unwrap().iter();
    Vec::from_iter(
        checks.map(|check| format!("{} {}", check["name"], check["verdict"]).replace('"', "")),
    )
    .join(", ")
}

#[test]
fn a_template_runs_in_the_order_of_its_names() {
    let place = Place::new();
    // The run goes on until the `sometimes` has held.
    script(&place, "t/first_a", "echo first $HARNESS_ENDPOINTS >>order; state sometimes false b");
    script(
        &place,
        "t/parallel_driver_b",
        "test -e alone && echo overlap >>order; echo driver >>order; state sometimes true b",
    );
    script(&place, "t/serial_driver_c", "touch alone; sleep 0.1; rm alone; state always true c");
    script(&place, "t/finally_d", "echo finally >>order; state sometimes true d");
    script(&place, "t/helper_e", "echo helper >>order");
    let left = place.harness("run --workload ./t --nodes 1 --faults none --min-time 2s --seed 1");
    assert_eq!(left.code, 0, "{left:?}");

    let order = place.read("order");
    let mut order: Vec<&str> = order.lines().collect();
    order.dedup();
    assert!(order[0].starts_with("first 127.0.0.1:"), "{order:?}");
    // No `overlap`, because the serial driver runs alone. No `helper`, because a helper is not started.
    assert_eq!(order[1..], ["driver", "finally"]);
    assert!(
        verdicts(&place)
            .starts_with("assertions valid, programs valid, crashes valid, coverage valid")
    );
}

#[test]
fn a_quiet_period_heals_a_fault_and_a_killed_driver_rules_out_the_finally_program() {
    let place = Place::new();
    place.file(
        "pause.toml",
        "[[entry]]\nat = '100ms'\nfault = 'pause'\ntarget = 'n1'\nfor = '60s'\n",
    );
    // The driver waits for the pause, asks for 60 quiet seconds, states whether the pause ended, and kills itself.
    let body = r#"has() { grep -q "\"phase\":\"$1\"" results/latest/history.jsonl; }
        until has start; do sleep 0.02; done
        "$ANTITHESIS_STOP_FAULTS" 60 && has end && healed=true
        ANTITHESIS_SDK_LOCAL_OUTPUT=$ANTITHESIS_OUTPUT_DIR/sdk.jsonl
        state always ${healed:-false} healed; kill -KILL $$"#;
    script(&place, "t/singleton_driver_a", body);
    // This program would fail if it ran.
    script(&place, "t/finally_b", "exit 1");

    let left = place.harness("run --workload ./t --nodes 3 --schedule pause.toml --min-time 1s");
    assert_eq!(left.code, 2, "{left:?}");
    let stated = place.read("results/latest/assertions.jsonl");
    for part in [r#""seconds":60"#, r#""holds":true"#, "it needs all drivers to run to their end"] {
        assert!(stated.contains(part), "{stated}");
    }
}

#[test]
fn a_false_always_ends_the_run_and_is_explained() {
    let place = Place::new();
    script(&place, "load", "state always false '<b>one</b> owner'; exec sleep 600");
    let left =
        place.harness("run --workload ./load --nodes 1 --faults none --time 10m --fail-fast");
    assert_eq!(left.code, 1, "{left:?}");
    assert!(left.stdout.contains("load: always “<b>one</b> owner” was false"), "{left:?}");
    assert!(left.stdout.contains(r#"Details: {"n":7}"#), "{left:?}");
    let report = place.read("results/latest/report.html");
    assert!(report.contains("&lt;b&gt;one&lt;/b&gt; owner") && !report.contains("<b>one"));
    assert_eq!(place.harness("check results/latest").code, 1);
}

#[test]
fn nodes_state_assertions_and_a_check_follows_a_built_in_workload() {
    let place = Place::new();
    let node = "node --id=1 --data=$HARNESS_DATA --listen-peer=$HARNESS_ADDRESS:7000 --listen-client=$HARNESS_ADDRESS:7001";
    let harness = env!("CARGO_BIN_EXE_harness");
    script(
        &place,
        "node",
        &format!("state sometimes false 'a leader changes'; exec {harness} {node}"),
    );
    script(&place, "check", "echo 'the sum is 97' >&2; exit 3");
    let file = format!(
        "name = 'a'\nabout = 'b'\nnodes = 1\nshared_network = true\nports.client = 7001\nstart = ['{{here}}/node']\n\
         client = ['{harness}', 'client', 'answer']\nprograms.check = ['{{here}}/check']\n"
    );
    place.file("my.toml", file);
    // With `--min-time`, the run would go on for the `sometimes` that never holds.
    let left = place.harness("run --system my.toml --faults none --time 1s --clients 2 --rate 50");
    assert_eq!(left.code, 1, "{left:?}");
    assert!(
        verdicts(&place).starts_with("linearizable valid, assertions unknown, programs invalid")
    );
    assert!(left.stdout.contains("failed (exit status: 3): the sum is 97"), "{left:?}");
}
