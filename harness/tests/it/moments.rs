//! Tests strikes on the store of `examples/crash-points`.

use crate::command::{Place, code_blocks};
use crate::skip::{has_disks, has_program};
use serde_json::Value;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");
const STORE: &str = "crash-points/store.toml";

pub(crate) fn place() -> Option<Place> {
    (has_program("python3") && has_disks()).then(Place::new)
}

#[test]
fn a_torn_record_is_found_remembered_and_replayed() {
    let Some(place) = place() else { return };
    // Each record fills a page, so any write can tear, however few writes the node makes between two restarts.
    for name in
        [STORE, "crash-points/server.py", "crash-points/log_store.py", "systems/tiny_client.py"]
    {
        let text = std::fs::read_to_string(format!("{EXAMPLES}/{name}")).unwrap();
        place.file(name, text.replace("dumps([key, value])", "dumps([key, value]).rjust(4095)"));
    }

    // In a longer run, a crash state could fail before any strike.
    let walk = format!("run --system {STORE} --faults power-loss --clients 2 --seed 3 --time 29s");
    let find = |words: &str| {
        let left = place.harness(words);
        let verdict = place.read("results/latest/verdict.json");
        assert!(left.code == 1 && verdict.contains("JSONDecodeError"), "{left:?}");
    };

    find(&format!("{walk} --fail-fast --until-failure -- mistake=torn-record-is-fatal"));
    let found = place.latest("moments.json");
    let has_struck = place.read("results/latest/faults.jsonl").contains(r#""strike":{"#);

    find("run --replay results/latest --fail-fast");

    let shared = place.json("results/moments.json");
    let catalog = shared["systems"].as_object().unwrap().values().next().unwrap();
    assert!(catalog["during write log"]["seen"].as_u64() > Some(0), "{shared}");
    let is_remembered = catalog
        .as_object()
        .unwrap()
        .values()
        .any(|moment| moment["struck"] != serde_json::json!({}));

    let count = |rounds: &Value| rounds.as_array().map_or(0, Vec::len);
    // A power loss may tear a record before any strike, or while a recorded strike waits for its moment.
    assert!(!has_struck || (is_remembered && count(&found["rounds"]) > 0), "{found}\n{shared}");
    assert_eq!(count(&place.latest("plan.json")["replayed"]), count(&found["rounds"]), "{found}");
}

#[test]
fn a_named_moment_is_struck_or_the_run_is_unknown() {
    let Some(place) = place() else { return };
    let schedule = code_blocks(include_str!("../../../docs/reference/disks.md"), "toml")[0];
    let run =
        format!("run --system {EXAMPLES}/{STORE} --clients 2 --schedule moment.toml --fail-fast");
    place.file("moment.toml", schedule);
    let left = place.harness(&format!("{run} --seed 1 --time 60s -- mistake=rename-before-sync"));
    let sentence = "n1 lost power after the rename of `snap/state.tmp`, before the sync of `snap/`";
    assert!(
        left.code == 1 && place.read("results/latest/verdict.json").contains(sentence),
        "{left:?}"
    );

    // The store has no folder `other`, so this moment never comes.
    place.file("moment.toml", schedule.replace("snap/", "other/") + "within = '100ms'");
    let left = place.harness(&format!("{run} --time 1500ms"));
    assert!(left.code == 2 && left.stdout.contains("no node reached the moment"), "{left:?}");
}

#[test]
fn entries_that_cannot_wait_as_written_are_refused() {
    let place = Place::new();
    let entry = |keys: &str| format!("[[entry]]\nfault = 'pause'\nfor = '1s'\n{keys}\n");
    let first = entry("at = '1s'\nmoment = 'accept'");
    for (schedule, why) in [
        (first.clone() + &entry("at = '2s'\nmoment = 'connect'"), "overlap"),
        (first.clone() + &entry("at = '2s'\nsame_as = 1"), "`same_as"),
        (first + "in_restart = true", "`in_restart`"),
    ] {
        place.file("moment.toml", schedule);
        let left = place.harness("run --schedule moment.toml --time 9s");
        assert!(left.code == 254 && left.stderr.contains(why), "{left:?}");
    }
}
