//! Reduces one failure of a run to a small schedule that repeats it reliably, and measures its cause.
//!
//! A plan does not fix how processes are scheduled, so the faults that caused a failure may not cause it next time. A
//! shrunk schedule makes up for this in two ways. First, its faults are triggered by events and target roles. Second,
//! they are injected again whenever the cluster has recovered, so that one run has many chances.
//!
//! `episodes` extracts the faults that preceded the failure. `search` looks for a subset that reproduces the failure,
//! and then tries the smaller variants that `candidate` offers. `trial` says how many runs decide about a variant, and
//! `execution` counts them. `race` starts them, with the same command that the user gets. `steps` describes the result in prose, and
//! `publish` writes and prints it. `requests` shortens what an object of the workload `api` gets, and `settings`
//! varies what the seed chose. A failure on a `crash_state` needs no schedule.

mod candidate;
mod crash_state;
mod episodes;
mod execution;
mod publish;
mod race;
mod requests;
mod search;
mod settings;
mod steps;
mod trial;

#[cfg(test)]
mod replay_tests;
#[cfg(test)]
mod tests;

use crate::args::ShrinkArgs;
use crate::campaigns::batch::{Jobs, choose_failure, failed_code};
use candidate::Candidate;
use execution::{Ending, RealTrials};
use faults::Receipt;
use plans::Plan;
use publish::FailedRun;
use records::values::exit::{Exit, Failure};
use records::values::text::shell_path;
use records::{Observation, RunFolder};
use report::terminal::announce;
use verdict::failures::{Finding, Gravity};
use verdict::judging;

/// How many of the likeliest schedules are first tried in a coarse form.
const LIKELIEST_STARTS: usize = 4;
/// The most runs for each processor. The search discards many of the runs that it starts ahead.
const RUNS_PER_PROCESSOR: usize = 2;

/// Shrinks a failure of the run in `folder`, and writes the result there. `typed` is the value of `--failure`.
pub(crate) fn shrink(
    folder: &RunFolder,
    typed: Option<&str>,
    args: &ShrinkArgs,
) -> Result<Exit, Failure> {
    let run = read_run(folder, typed)
        .map_err(|e| e.within(&format!("cannot shrink {}", args.run.display())))?;
    let FailedRun { plan, wanted, .. } = &run;
    announce(args.output.quiet, "Shrinking", &format!("{} ({})", wanted.headline, wanted.id()));
    if plan.containers.is_some()
        && let Some(warning) = &plan.warning
    {
        announce(args.output.quiet, "Warning", warning);
    }

    if wanted.is_of_crash_state() {
        return crash_state::measure(folder, wanted, args);
    }

    let jobs = Jobs::for_repeats(args.jobs, RUNS_PER_PROCESSOR, plan);
    let code = failed_code::current_version(plan);
    let mut trials = RealTrials::new(folder, wanted, run.allowed_time(), jobs, code, args)?;
    let search = || search::shrink(&starts(&run), &mut trials);
    let shrunk = plan.system().own_classes().sync_scope(search)?;

    let ending = trials.ending();
    let Some(shrunk) = shrunk else { return Err(not_repeated(ending, args)) };
    publish::publish(&shrunk, &run, ending, args.output.json)
}

/// Returns the error of a search in which no run had the failure.
fn not_repeated(ending: Ending, args: &ShrinkArgs) -> Failure {
    let failure = ending.failure("none of the schedules that were tried failed in the same way");
    if ending != Ending::Finished {
        return failure;
    }
    let run = shell_path(&args.run.to_string_lossy());
    failure.hint(format!(
        "`harness run --replay {run} --count 10` says how often the whole plan fails"
    ))
}

/// Returns the candidates with which the search begins, the most likely first.
fn starts(FailedRun { folder, plan, wanted, .. }: &FailedRun) -> Vec<Candidate> {
    let (mut receipts, observations) = judging::read_cluster_events(folder);
    if let Some(first_sign) = wanted.time {
        receipts.retain(|receipt| receipt.injected <= first_sign);
    }
    let mut calm = Candidate::from_plan(plan);
    // With fewer keys, a lost value is soon overwritten, and the loss looks like a stale read.
    if wanted.gravity == Gravity::DataLoss {
        calm.least_keys = calm.keys;
    }
    if plan.workload == workloads::api::NAME {
        calm = requests::of_failure(&calm, folder, wanted);
    }
    ranked_starts(&calm, plan, wanted, receipts, &observations)
}

/// Returns variants of `calm` with some of the faults in `receipts`. The system claims to survive each variant.
fn ranked_starts(
    calm: &Candidate,
    plan: &Plan,
    wanted: &Finding,
    mut receipts: Vec<Receipt>,
    observations: &[Observation],
) -> Vec<Candidate> {
    receipts.sort_by_key(episodes::due);
    let schedules = episodes::schedules(plan, &receipts, &wanted.suspects, observations);
    let exact = Vec::from_iter(schedules.iter().map(|entries| calm.with_faults(entries.clone())));
    let mut coarse = exact.iter().take(LIKELIEST_STARTS).map(|start| start.coarsened(plan));
    let outages = episodes::outages(plan, &receipts, observations);
    let mut outages = outages.iter().map(|entries| calm.with_faults(entries.clone()).hurried());

    let mut ranked = Vec::new();
    // Requests alone often make replicas differ or a node crash, and a script shows that in the shortest run.
    if !calm.scripts.is_empty() && (calm.nodes > 1 || wanted.halts_faults()) {
        ranked.push(calm.clone());
    }

    // The likeliest coarse schedules and the first outage come before the run without faults.
    ranked.extend(coarse.by_ref().take(LIKELIEST_STARTS / 2));
    ranked.extend(outages.next());
    ranked.push(calm.clone());
    ranked.extend(coarse.chain(outages).chain(calm.stretch(plan)));

    // The exact schedules come last, and each start is tried only once.
    let mut starts = Vec::new();
    for mut start in ranked.into_iter().chain(exact.iter().cloned()) {
        episodes::fit_claims(&mut start.faults, plan);
        let start = start.lasting(calm.time);
        if !starts.contains(&start) {
            starts.push(start);
        }
    }
    starts
}

/// Reads a run, and chooses its failure.
fn read_run(folder: &RunFolder, typed: Option<&str>) -> Result<FailedRun, Failure> {
    let document = judging::read_verdict(folder).filter(|document| !document.provisional);
    let document = document.ok_or_else(|| {
        let run = shell_path(&folder.root().to_string_lossy());
        Failure::usage("it has no verdict").hint(format!("`harness check {run}` judges it"))
    })?;
    let mut failures = judging::read_failures(folder);
    // Failures on crash states come last, so that they are the default only if there is no other.
    failures.sort_by_key(Finding::is_of_crash_state);
    let wanted = choose_failure(&failures, typed)?.clone();
    let mut plan = Plan::from(judging::read_plan(folder)?);
    plan.base_directory = judging::original_directory(folder);
    plan.check()?;
    plan.replayed = records::moments::read(folder)?.unwrap_or_default().rounds;
    let schedule = match wanted == failures[0] {
        true => folder.shrunk_schedule(),
        false => folder.shrunk_schedule_of(&wanted.id()),
    };
    Ok(FailedRun { folder: folder.clone(), plan, document, wanted, schedule })
}
