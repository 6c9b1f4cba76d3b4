//! Judges files and runs by models below linearizability.

use crate::command::Place;
use crate::described::place_to_run;
use serde_json::{Value, json};

/// A write of 5, and a later read by another client that misses it.
const STALE: &str = "\
{:process 0 :type :invoke :f :write :value 5}\n{:process 0 :type :ok :f :write :value 5}
{:process 1 :type :invoke :f :read :value nil}\n{:process 1 :type :ok :f :read :value nil}\n";

#[test]
fn a_stale_read_is_measured_and_judged_by_the_promise() {
    let place = Place::new();
    place.file("h.edn", STALE);
    let strict: Value = serde_json::from_str(&place.harness("check h.edn --json").stdout).unwrap();
    let check = &strict["checks"][0];
    // This level allows stale reads. The invocations of the write and the read have the indices 0 and 2.
    assert_eq!(check["strongest_level"], "ordered-sequential", "{check}");
    assert_eq!(check["weakest_violated"]["operations"], json!([0, 2]), "{check}");

    let said = |flags: &str| place.harness(&format!("check h.edn {flags}")).stdout;
    assert!(
        said("").contains("`--consistency ordered-sequential`")
            && !said("").contains("Consistency models")
    );
    assert!(said("--consistency linearizable").contains("level that holds: ordered-sequential"));
    assert!(said("--verbose").contains("Consistency models"));

    let weak = place.harness("check h.edn --consistency causal --certificate order.jsonl");
    assert_eq!(weak.code, 0, "{weak:?}");
    assert!(weak.stdout.contains("consistency   valid"), "{weak:?}");
    assert!(weak.stdout.contains("stale reads: 1 of 1"), "{weak:?}");
    assert!(
        !place.directory.path().join("order.jsonl").exists(),
        "a weaker model has no order to certify"
    );

    place.file("h.edn", STALE.replace(":read", ":read :final? true"));
    assert_eq!(
        place.harness("check h.edn --consistency eventual").code,
        1,
        "a final read must not be stale"
    );
}

#[test]
fn a_model_of_other_workloads_is_refused() {
    // `regular` is another name of `read-after-write`.
    let left = Place::new().harness("run --workload append --consistency regular");
    assert_eq!(left.code, 254, "{left:?}");
    assert!(
        left.stderr.contains("`read-after-write` is a promise of the workloads `kv`"),
        "{left:?}"
    );
}

#[test]
fn a_run_of_a_causal_store_is_valid_and_ends_with_final_reads() {
    let Some(place) = place_to_run() else { return };
    let file = include_str!("../../../examples/models/store.toml").replace("../systems/", "");
    place.file("store.toml", file);
    place.file("replica.py", include_str!("../../../examples/models/replica.py"));
    place.valid(
        "run --system store.toml --faults none --min-time 1s --clients 6 --keys 2+ --fail-fast",
    );
    assert!(place.read("results/latest/history.jsonl").contains(r#""value":"final""#));
    assert_eq!(
        place.harness("check results/latest --consistency eventual").code,
        0,
        "a causal store converges"
    );
    assert_eq!(
        place.harness("check results/latest --consistency linearizable").code,
        1,
        "its replicas answer with stale values"
    );
}
