//! Follows `docs/start/walkthrough.md`: the page shows the example's files, and its commands end as it says.
//!
//! The run that fails is played as the page shows it. The valid runs are shortened.

use crate::command::{Left, Place, code_blocks};
use crate::skip::{has_namespaces, has_program};

const PAGE: &str = include_str!("../../../docs/start/walkthrough.md");
const STORE: &str = include_str!("../../../examples/walkthrough/store.py");
const CLIENT: &str = include_str!("../../../examples/walkthrough/client.py");
const SYSTEM: &str = include_str!("../../../examples/walkthrough/store.toml");
const FIX: &str = include_str!("../../../examples/walkthrough/fix.patch");

/// Applies the only hunk of the fix.
fn fixed_store() -> String {
    let without = |sign: char| -> String {
        let lines = FIX.split_inclusive('\n').skip(3).filter(|line| !line.starts_with(sign));
        lines.map(|line| &line[1..]).collect()
    };
    assert!(STORE.contains(&without('+')), "the fix does not apply");
    STORE.replace(&without('+'), &without('-'))
}

/// Returns a directory with the example. If the example cannot run, prints why and returns `None`.
fn place_with(store: &str) -> Option<Place> {
    if !has_program("python3") || !has_namespaces() {
        return None;
    }
    let place = Place::new();
    for (name, text) in [("store.py", store), ("client.py", CLIENT), ("store.toml", SYSTEM)] {
        place.file(name, text);
    }
    Some(place)
}

/// A command of the page, with the output that the page shows.
struct ShownCommand {
    words: &'static str,
    shown: &'static str,
}

impl ShownCommand {
    /// Returns the page's steps: a run without faults, the run that fails, shrinking, and the run after the fix.
    fn all() -> [Self; 4] {
        let blocks: [&str; 4] = code_blocks(PAGE, "console").try_into().unwrap();
        blocks.map(|block| {
            let (words, shown) =
                block.strip_prefix("$ harness ").unwrap().split_once('\n').unwrap();
            Self { words, shown }
        })
    }

    /// Checks that both the page and the real output have each of `parts`.
    fn assert_shows(&self, left: &Left, parts: &[&str]) {
        for part in parts {
            assert!(self.shown.contains(part), "the page lacks `{part}`");
            assert!(left.stdout.contains(part) || left.stderr.contains(part), "{part}: {left:?}");
        }
    }

    fn assert_passes(&self, left: &Left) {
        let planning = "Planning kv on chain · 3 nodes";
        self.assert_shows(
            left,
            &[planning, "Passed checks: linearizable, crash-free, recovery", " VALID kv"],
        );
    }
}

#[test]
fn the_page_shows_the_files_of_the_example() {
    assert_eq!(code_blocks(PAGE, "python"), [CLIENT]);
    assert_eq!(code_blocks(PAGE, "toml")[0], SYSTEM);
    assert_eq!(code_blocks(PAGE, "diff"), [FIX]);
    assert_ne!(fixed_store(), STORE);
}

/// Shrinking takes a dozen runs, so it is followed to its end only with `NIGHT=1`.
#[test]
fn the_bug_is_found_and_shrunk() {
    let Some(place) = place_with(STORE) else { return };
    let [calm, failing, shrink, _] = ShownCommand::all();
    // On a busy machine, a node could miss the store's timeout without any fault, and so show the bug.
    place.file("store.py", STORE.replace("timeout=0.2", "timeout=60"));
    calm.assert_passes(&place.valid(&calm.words.replace("--min-time 2s", "--min-time 300ms")));

    place.file("store.py", STORE);
    let left = place.harness(failing.words);
    assert_eq!(left.code, 1, "{left:?}");
    let parts = [
        "Working with faults: partition",
        "linearizable  INVALID",
        "Counterexample: ",
        "Fault: ",
        "Shrink harness shrink",
    ];
    failing.assert_shows(&left, &parts);

    let is_night = std::env::var("NIGHT").is_ok_and(|night| night == "1");
    if is_night {
        let left = place.harness(shrink.words);
        assert_eq!(left.code, 0, "{left:?}");
        shrink.assert_shows(&left, &["Shrunk Failed in", "Repeat harness run"]);
    } else {
        // The budget ends before any trial, so the result is unknown (2).
        let (words, _) = shrink.words.split_once("--budget").unwrap();
        let left = place.harness(&format!("{words} --budget 1us"));
        assert_eq!(left.code, 2, "{left:?}");
        shrink.assert_shows(&left, &["Shrinking "]);
    }

    place.file("store.py", "import absent");
    let left = place.harness("retest results/latest --count 1");
    assert_eq!(left.code, 125, "a store that does not start is neither good nor bad: {left:?}");
    assert!(left.stderr.contains("client.py, python3, store.py, store.toml"), "{left:?}");
    if !is_night {
        // The run has no rate yet, so its old code is replayed, which the current code cannot stand in for.
        let mut old_runs = left.stderr.lines().filter(|line| line.contains("Old run"));
        assert!(old_runs.any(|line| line.contains(" failed: ")), "{left:?}");
    }
}

#[test]
fn the_fixed_store_passes() {
    let Some(place) = place_with(&fixed_store()) else { return };
    let [.., fixed] = ShownCommand::all();
    fixed.assert_passes(&place.valid(&fixed.words.replace("--time 60s", "--min-time 3s")));
}
