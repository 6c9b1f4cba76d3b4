//! Leaves out requests of the workload `api`.
//!
//! Objects are independent, so one run tries many parts of a script side by side. The proof of a difference names the
//! shortest part that failed, from which the next run starts. The whole script is played last, so its failure shows that
//! the parts had their chance.
//!
//! Any other failure, such as a crash, names no object. Its search starts with all objects, and needs a run for each
//! attempt to leave out some objects or requests.

use super::candidate::{Candidate, Variant, removals};
use faults::Random;
use history::{Nanos, Operation, Outcome};
use records::RunFolder;
use serde::Deserialize;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;
use verdict::failures::Finding;
use verdict::judging::CheckInput;
use workloads::api::{self, Difference, Script, Step};

/// The most random parts that are drawn for a run, and the chances in percent with which they keep a request.
const DRAWS: usize = 400;
const KEPT_PERCENT: [u64; 5] = [30, 50, 30, 70, 85];
/// No further part is drawn once the parts have so many requests.
const MOST_REQUESTS: usize = 1000;
/// No earlier object of the failed run is repeated once the later ones have so many requests.
const MOST_RECORDED_REQUESTS: usize = 5000;
/// A script of at most this length is also tried without each single request.
const SHORT_SCRIPT: usize = 16;
/// How often a run has time to play each part. A part is wasted if a fault interrupts it.
const TURNS: u64 = 2;
/// The shortest run to begin with. The first fault waits until objects have rested and were read.
const LEAST_TIME: Duration = Duration::from_secs(12);

/// Returns the difference that proves the `wanted` failure in a run, if it is a failure of that kind.
pub(super) fn difference(run: &RunFolder, wanted: &Finding) -> Option<Difference> {
    let history = CheckInput::from_folder(run).ok()?.history;
    api::differences(&history).into_iter().find(|found| found.signature == wanted.signature.detail)
}

/// Returns a copy of `candidate` whose objects get the requests that led to the `wanted` failure of `run`.
pub(super) fn of_failure(candidate: &Candidate, run: &RunFolder, wanted: &Finding) -> Candidate {
    // This workload ignores the keys, so there are none to shrink.
    let candidate = Candidate { keys: 1, least_keys: 1, ..candidate.clone() };
    if let Some(difference) = difference(run, wanted) {
        return repeating(&candidate, difference);
    }
    let Ok(recorded) = CheckInput::from_folder(run) else { return candidate };
    replaying(&candidate, &recorded.history.operations, wanted.time)
}

/// Returns a copy of `candidate` in which every object gets the requests of `difference`.
pub(super) fn repeating(candidate: &Candidate, difference: Difference) -> Candidate {
    let commands = vec![difference.commands.into_iter().chain(difference.show).collect()];
    let time = candidate.time.max(LEAST_TIME);
    Candidate { scripts: vec![difference.script], commands, time, ..candidate.clone() }
}

/// Returns a copy of `candidate` with a script for each object that got requests until `end`, the latest object first.
/// Requests that the server rejected are kept, because they may change its state too.
pub(super) fn replaying(
    candidate: &Candidate,
    operations: &[Operation],
    end: Option<Nanos>,
) -> Candidate {
    let mut objects = BTreeMap::<_, Vec<_>>::new();
    for operation in operations.iter().filter(|operation| operation.f == api::REQUEST) {
        let may_be_served = !matches!(operation.outcome, Outcome::Fail { .. });
        if may_be_served
            && end.is_none_or(|end| operation.invoked <= end)
            && let Some(key) = &operation.key
            && let Ok(step) = Step::deserialize(&operation.input)
        {
            objects.entry(key.as_str()).or_default().push((operation, step));
        }
    }

    let mut objects = Vec::from_iter(objects.into_values());
    objects.sort_by_key(|requests| Reverse(requests.last().map(|(request, _)| request.index)));

    let workload = workloads::by_name(api::NAME);
    let mut replay = Candidate { scripts: Vec::new(), commands: Vec::new(), ..candidate.clone() };
    for object in objects {
        if request_count(&replay.scripts) >= MOST_RECORDED_REQUESTS {
            break;
        }
        let (requests, steps): (Vec<&Operation>, Vec<Step>) = object.into_iter().unzip();
        let kind = requests[0].input["kind"].as_str().unwrap_or_default().to_owned();
        replay.scripts.push(Script { kind, steps });
        let commands = requests.iter().filter_map(|request| Some(workload?.describe(request)));
        replay.commands.push(commands.collect());
    }
    replay
}

/// Returns variants of a [replay](replaying) without some objects, or without some requests of its only object.
pub(super) fn fewer(replay: &Candidate) -> Vec<Variant> {
    let mut variants = Vec::new();
    let objects = replay.commands.len();
    for (removed, change) in removals(objects, "object") {
        // The earliest objects are the least likely, and come last.
        let removed = objects - removed.end..objects - removed.start;
        let mut variant = replay.clone();
        variant.scripts.drain(removed.clone());
        variant.commands.drain(removed);
        variants.push(variant.described(change));
    }
    if let ([script], [commands]) = (&replay.scripts[..], &replay.commands[..])
        && script.steps.len() == commands.len()
    {
        for (removed, change) in removals(commands.len(), "request") {
            let mut variant = replay.clone();
            variant.scripts[0].steps.drain(removed.clone());
            variant.commands[0].drain(removed);
            variants.push(variant.described(change));
        }
    }
    replay.distinct(variants)
}

/// Returns a variant whose objects play parts of the candidate's script, or `None` if nothing can be left out.
pub(super) fn with_parts(candidate: &Candidate) -> Option<Candidate> {
    let script = candidate.scripts.first().filter(|script| script.steps.len() > 1)?;
    let scripts = parts(script);
    let requests = TURNS * request_count(&scripts) as u64;
    let time = Duration::from_secs(requests / u64::from(candidate.rate.max(1)));
    let mut variant = Candidate { scripts, ..candidate.lasting(time.max(candidate.time)) };
    // The first part that fails need not be the shortest.
    variant.fixed.flags.remove("fail-fast");
    Some(variant)
}

/// Returns distinct shorter scripts, and then the whole one.
fn parts(script: &Script) -> Vec<Script> {
    let length = script.steps.len();
    let mut parts = Vec::new();
    if length <= SHORT_SCRIPT {
        for removed in 0..length {
            parts.push(script.clone());
            parts[removed].steps.remove(removed);
        }
    }
    // The seed depends only on the length, so the same script always gives the same parts.
    let mut random = Random::new(length as u64, 0);
    for percent in KEPT_PERCENT.into_iter().cycle().take(DRAWS) {
        let part = random_part(script, percent, &mut random);
        let is_new = part.steps.len() < length && !parts.contains(&part);
        if is_new && request_count(&parts) < MOST_REQUESTS {
            parts.push(part);
        }
    }
    parts.push(script.clone());
    parts
}

/// Keeps the first request, which usually creates the object, and each other one with a chance of `percent`.
fn random_part(script: &Script, percent: u64, random: &mut Random) -> Script {
    let mut steps = script.steps[1..].to_vec();
    steps.retain(|_| random.chance(percent));
    steps.insert(0, script.steps[0].clone());
    // Some requests are needed only because another names what they made, such as a third entry. So the run draws new
    // arguments for one request.
    if random.chance(50) {
        let position = random.below(steps.len() as u64) as usize;
        steps[position].args.clear();
    }
    Script { kind: script.kind.clone(), steps }
}

pub(super) fn request_count(scripts: &[Script]) -> usize {
    scripts.iter().map(|script| script.steps.len()).sum()
}
