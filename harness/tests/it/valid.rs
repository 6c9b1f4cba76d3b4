//! What the tests expect of a run on a correct system.

use serde_json::Value;
use std::fmt::Debug;
use std::path::Path;

/// Calls `run`, which tests a correct system and returns its exit code and output. The verdict must be valid.
/// `results` is the folder in which the run is kept.
#[track_caller]
pub(crate) fn expect_valid<T: Debug>(results: &Path, run: impl FnOnce() -> (i32, T)) -> T {
    let verdict = || -> Value {
        let file = std::fs::read(results.join("latest/verdict.json")).unwrap_or_default();
        serde_json::from_slice(&file).unwrap_or_default()
    };
    let (code, output) = run();
    assert_eq!(code, 0, "a correct system is not valid: {output:?}\n{:#}", verdict());
    output
}
