//! Executes the runs of one shard within its time budget.
//!
//! Each start is a new attempt with a folder of its own. No attempt continues another, because no hash covers every
//! file that a node may read, and so an earlier pass may be that of another build.

use super::commit;
use super::journal::{JournalLine, JournalWriter, NightHeader, NightJournal};
use super::plan::{Combination, NightPlan, RunId};
use super::runs::{NightRuns, StartedRun};
use crate::args::{NightArgs, NightShard};
use crate::campaigns::batch::{Campaign, Jobs, RunEnd, RunOrder, Steering, drive};
use crate::exact::TestedFiles;
use engine::Signals;
use plans::TestSubject;
use records::moments::{merge_shared, usual_shared_file};
use records::values::duration;
use records::values::exit::Failure;
use records::values::secrets::masked;
use records::values::seed::Seed;
use records::values::text::counted;
use report::terminal::announce;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};
use verdict::Verdict;

/// Executes a shard until it ends or a signal arrives.
pub(crate) fn run(
    plan: NightPlan,
    shard: NightShard,
    seed: Seed,
    args: &NightArgs,
    signals: &Signals,
) -> Result<NightJournal, Failure> {
    let quiet = args.output.quiet;
    let total = plan.runs(NightShard::SINGLE).len();
    if total < shard.count {
        let message =
            format!("the plan has {} for {} shards", counted(total as u64, "run"), shard.count);
        return Err(Failure::usage(message).hint("use fewer shards or more `seeds`"));
    }

    let mut waiting = plan.runs(shard);
    announce(
        quiet,
        "Planning",
        &format!("{} of `{}` · seed {seed}", counted(waiting.len() as u64, "run"), plan.name),
    );

    let Preparation { impossible, steering, files } = prepare(&plan, seed)?;
    impossible.values().for_each(|why| announce(false, "Warning", why));
    let fails_fast =
        |combination: &Combination| combination.command.flags.contains_key("fail-fast");
    if !plan.known.is_empty() && plan.combinations.iter().any(fails_fast) {
        announce(quiet, "Ignoring", "`fail-fast`, so that no known failure ends a run early");
    }

    // Runs that are impossible here are skipped, and the journal gets their reasons as gaps.
    let header = NightHeader::new(&plan, seed);
    let header = NightHeader { shard, commit: commit::current(), files, ..header };
    let mut writer = JournalWriter::create(&args.results, header)?;
    let gaps =
        BTreeSet::from_iter(waiting.iter().filter_map(|run| impossible.get(&run.combination)));
    gaps.into_iter().try_for_each(|why| writer.append(JournalLine::Gap(why.clone())))?;
    waiting.retain(|run| !impossible.contains_key(&run.combination));
    announce(quiet, "Running", &forecast(&writer.journal, &waiting, args.jobs));

    // The night works on a copy of the moments, so that shards share no file that they write.
    let folder = writer.journal.folder.clone();
    pass_moments(&args.results, &folder);
    let mut night = Night {
        runs: NightRuns::new(plan, writer, steering, Some(usual_shared_file(&folder))),
        total: waiting.len(),
        waiting: waiting.into_iter(),
        started: 0,
        began: Instant::now(),
        is_quiet: quiet,
    };
    drive(&mut night, &mut Jobs::at_most(args.jobs.into()), signals, quiet)?;

    let mut writer = night.runs.writer;
    if !signals.any() {
        writer.append(JournalLine::End)?;
    }
    if shard == NightShard::SINGLE {
        pass_moments(&folder, &args.results);
    }
    Ok(writer.journal)
}

/// Adds the moments in one folder to those in another. No verdict depends on them, so a damaged file is only a warning.
pub(super) fn pass_moments(from: &Path, to: &Path) {
    if let Err(error) = merge_shared(&usual_shared_file(to), &usual_shared_file(from)) {
        announce(false, "Warning", &format!("what runs have learned is not passed on: {error}"));
    }
}

/// What this machine makes of the combinations of a plan, which are keyed by index.
struct Preparation {
    /// The reason for each combination that cannot run.
    impossible: BTreeMap<usize, String>,
    steering: BTreeMap<usize, Steering>,
    /// A hash of the files that the runs test.
    files: String,
}

/// Resolves each combination. Fails if a name is misspelled or nothing can run.
fn prepare(plan: &NightPlan, seed: Seed) -> Result<Preparation, Failure> {
    let mut reasons = BTreeMap::new();
    let mut steering = BTreeMap::new();
    let mut files = TestedFiles::new();
    let mut known = TestSubject::default();
    let mut shared_network = None;

    for (position, Combination { command, time, .. }) in plan.combinations.iter().enumerate() {
        let failure = match command.clone().with("seed", seed).resolve(&mut known) {
            Err(failure) => failure,
            Ok(_) if plan.budget.is_some_and(|budget| budget <= *time) => {
                Failure::usage("it takes longer than the `budget`")
            }
            Ok(run_plan) => {
                let request = command.parse()?.completed()?.request;
                steering.insert(position, Steering::new(&request, &run_plan));
                files.add(&run_plan);
                shared_network = shared_network.or(run_plan.record.shared_network);
                continue;
            }
        };

        let is_misspelled = failure.is_unknown_name();
        let failure = failure.within(&format!("`{command}` cannot run"));
        let can_nothing_run = reasons.len() + 1 == plan.combinations.len();
        if is_misspelled || can_nothing_run {
            return Err(failure.details(reasons.into_values()));
        }
        reasons.insert(position, masked(&failure.message));
    }

    if let Some(shared_network) = shared_network {
        report::terminal::announce_shared_network(shared_network);
    }
    let files = files.hash_of_contents(&commit::changes());
    Ok(Preparation { impossible: reasons, steering, files })
}

/// Estimates how long the runs will take, and whether they fit in the budget.
fn forecast(journal: &NightJournal, waiting: &[RunId], jobs: u16) -> String {
    let plan = &journal.header.plan;
    let work: Duration = waiting.iter().map(|run| plan.combinations[run.combination].time).sum();
    let work = Duration::from_secs(work.as_secs().div_ceil(jobs.into()));
    let short = plan.budget.filter(|budget| work > *budget);
    let short = short.map(|budget| {
        format!("; the budget of {} may leave out the last seeds", duration::text(budget))
    });
    format!(
        "{}, {jobs} at a time, up to {} of work, in {}{}",
        counted(waiting.len() as u64, "run"),
        duration::text(work),
        journal.folder.display(),
        short.unwrap_or_default()
    )
}

/// The campaign of a shard.
struct Night {
    runs: NightRuns,
    waiting: std::vec::IntoIter<RunId>,
    total: usize,
    started: usize,
    began: Instant,
    is_quiet: bool,
}

impl Campaign for Night {
    type Tag = StartedRun;

    fn next(&mut self) -> Result<Option<RunOrder<StartedRun>>, Failure> {
        let plan = &self.runs.journal().header.plan;
        let left = plan.budget.map(|budget| budget.saturating_sub(self.began.elapsed()));
        let fits_budget =
            |run: &RunId| left.is_none_or(|left| plan.combinations[run.combination].time <= left);
        let Some(run) = self.waiting.find(fits_budget) else { return Ok(None) };

        self.started += 1;
        let label = format!("{}/{}", self.started, self.total);
        Ok(Some(self.runs.order(run, &label, self.is_quiet)))
    }

    fn add(&mut self, run: StartedRun, end: RunEnd) -> Result<(), Failure> {
        if end.is_void() {
            return Ok(());
        }
        let record = self.runs.add(&run, &end.document)?;

        let arguments = run.command.words()[1..].join(" ");
        let mut line = format!("{:<7} {arguments}", record.verdict.to_string());
        if record.verdict != Verdict::Valid {
            line += &format!(": {}", record.headline);
        }
        let ended = self.runs.journal().runs.len();
        announce(self.is_quiet, &format!("{ended}/{}", self.total), &line);
        Ok(())
    }
}
