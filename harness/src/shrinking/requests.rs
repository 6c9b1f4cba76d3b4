//! Leaves out requests of the workload `api`.
//!
//! Objects are independent, so one run tries many parts of a script side by side. Its proof names the shortest part that
//! failed, from which the next run starts.

use super::candidate::Candidate;
use reader::verdicts::failures::DistinctFailure;
use reader::verdicts::judging::CheckInput;
use records::RunFolder;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;
use workloads::api::{self, Difference, Script};

/// How many random parts a run tries, and the chances in percent with which they keep a request.
const RANDOM_PARTS: usize = 48;
const KEPT_PERCENT: [u64; 4] = [30, 50, 70, 85];
/// A script of at most this length is also tried without each single request.
const SHORT_SCRIPT: usize = 16;
/// How often a run has time to play each part. A part is wasted if a fault interrupts it.
const TURNS: u64 = 2;
/// The shortest run to begin with. The first fault waits until objects have rested and were read.
const LEAST_TIME: Duration = Duration::from_secs(12);

/// Returns the difference that proves the `wanted` failure in a run, if it is a failure of that kind.
pub(super) fn difference(run: &RunFolder, wanted: &DistinctFailure) -> Option<Difference> {
    let history = CheckInput::from_folder(run).ok()?.history;
    api::differences(&history).into_iter().find(|found| found.signature == wanted.signature.detail)
}

/// Returns a copy of `candidate` in which every object gets the requests of `difference`.
pub(super) fn repeating(candidate: &Candidate, difference: Difference) -> Candidate {
    let commands = difference.commands.into_iter().chain(difference.show).collect();
    let time = candidate.time.max(LEAST_TIME);
    // This workload ignores the keys, so there are none to shrink.
    Candidate { scripts: vec![difference.script], commands, keys: 1, time, ..candidate.clone() }
}

/// Returns a variant whose objects play parts of the candidate's script, or `None` if nothing can be left out.
pub(super) fn with_parts(candidate: &Candidate) -> Option<Candidate> {
    let script = candidate.scripts.first().filter(|script| script.steps.len() > 1)?;
    let scripts = parts(script);
    let requests: usize = scripts.iter().map(|part| part.steps.len()).sum();
    let time = Duration::from_secs(TURNS * requests as u64 / u64::from(candidate.rate.max(1)));
    let mut variant = Candidate { scripts, ..candidate.lasting(time.max(candidate.time)) };
    // The first part that fails need not be the shortest.
    variant.fixed.flags.remove("fail-fast");
    Some(variant)
}

/// Returns distinct shorter scripts. The random ones keep the first request, which usually creates the object.
fn parts(script: &Script) -> Vec<Script> {
    let length = script.steps.len();
    let mut parts = Vec::new();
    let mut add = |keeps: &dyn Fn(usize) -> bool| {
        let kept = (0..length).filter(|at| keeps(*at)).map(|at| script.steps[at].clone());
        let part = Script { kind: script.kind.clone(), steps: kept.collect() };
        if part.steps.len() < length && !parts.contains(&part) {
            parts.push(part);
        }
    };
    if length <= SHORT_SCRIPT {
        for removed in 0..length {
            add(&|at| at != removed);
        }
    }
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    for (part, percent) in (0..RANDOM_PARTS).zip(KEPT_PERCENT.iter().cycle()) {
        add(&|at| at == 0 || hasher.hash_one((length, part, at)) % 100 < *percent);
    }
    parts
}
