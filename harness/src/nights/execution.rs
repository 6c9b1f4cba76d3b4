//! Executes the runs of one shard within its time budget.

use super::commit;
use super::journal::{FORMAT, JournalLine, JournalWriter, NightHeader, NightJournal, RUNS};
use super::plan::{Combination, NightPlan, RunId};
use super::record::RunRecord;
use crate::args::{NightArgs, Shard};
use crate::batch::{Jobs, Played, RunCommand, RunPool, Steering, Throttle};
use crate::engine::Signals;
use crate::exact::TestedFiles;
use reader::output::terminal::{announce, status::count};
use reader::verdicts::Verdict;
use records::moments;
use records::values::duration;
use records::values::exit::Failure;
use records::values::secrets::masked;
use runner::plans::Subject;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

/// The age limit for resuming a night. After this long, the system under test may have changed.
const RESUME_LIMIT: Duration = Duration::from_secs(12 * 3600);

/// Executes a shard until it ends or a signal arrives. Resumes the plan's latest night if it is unfinished.
pub(crate) fn run(
    plan: NightPlan,
    shard: Shard,
    args: &NightArgs,
    signals: &Signals,
) -> Result<NightJournal, Failure> {
    let quiet = args.output.quiet;
    let total = plan.runs(Shard::SINGLE).len();
    if total < shard.count {
        let message =
            format!("the plan has {} for {} shards", count(total as u64, "run"), shard.count);
        return Err(Failure::usage(message).hint("use fewer shards or more `seeds`"));
    }

    let mut waiting = plan.runs(shard);
    announce(
        quiet,
        "Planning",
        &format!("{} of `{}`", count(waiting.len() as u64, "run"), plan.name),
    );

    let Preparation { impossible, mut steering, files } = prepare(&plan, args)?;
    impossible.values().for_each(|why| announce(false, "Warning", why));
    let fails_fast =
        |combination: &Combination| combination.command.flags.contains_key("fail-fast");
    if !plan.known.is_empty() && plan.combinations.iter().any(fails_fast) {
        announce(quiet, "Ignoring", "`fail-fast`, so that no known failure ends a run early");
    }

    let mut writer = open(new_header(&plan, shard, files, args), args)?;
    recall(&mut steering, &writer.journal, &args.results);
    let done: BTreeSet<RunId> = writer.journal.runs.iter().map(|run| run.id).collect();
    waiting.retain(|run| !done.contains(run));
    // Runs that are impossible here are skipped, and the journal gets their reasons as gaps.
    let gaps: BTreeSet<&String> =
        waiting.iter().filter_map(|run| impossible.get(&run.combination)).collect();
    waiting.retain(|run| !impossible.contains_key(&run.combination));

    announce(quiet, "Running", &forecast(&writer.journal, &waiting, args.jobs));
    execute(&plan, &mut writer, waiting, steering, args, signals)?;

    // An interrupted night gets no end, so that it can be resumed.
    if !signals.any() {
        gaps.into_iter().try_for_each(|why| writer.append(JournalLine::Gap(why.clone())))?;
        writer.append(JournalLine::End)?;
    }
    Ok(writer.journal)
}

/// Returns the header of a night that starts now.
fn new_header(plan: &NightPlan, shard: Shard, files: String, args: &NightArgs) -> NightHeader {
    let started = format!("{:.3}", jiff::Timestamp::now());
    NightHeader {
        night: FORMAT,
        started,
        seed: args.seed,
        shard,
        programs: programs(plan),
        commit: commit::current(),
        files,
        plan: plan.without_secrets(),
        causes: Vec::new(),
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
fn prepare(plan: &NightPlan, args: &NightArgs) -> Result<Preparation, Failure> {
    let mut reasons = BTreeMap::new();
    let mut steering = BTreeMap::new();
    let mut files = TestedFiles::new();
    let mut known = Subject::default();
    let mut shared_network = None;

    for (position, Combination { command, time, .. }) in plan.combinations.iter().enumerate() {
        let failure = match command.clone().with("seed", args.seed).resolve(&mut known) {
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
        reader::output::terminal::announce_shared_network(shared_network);
    }
    Ok(Preparation { impossible: reasons, steering, files: files.hash_with(&commit::changes()) })
}

/// Tells the steering of the runs that a resumed night has had. A plan that lists failures expects them again, so it
/// also learns from the previous night.
fn recall(steering: &mut BTreeMap<usize, Steering>, journal: &NightJournal, results: &Path) {
    let plan = &journal.header.plan;
    let previous =
        if plan.known.is_empty() { None } else { journal.earlier_nights(results).next() };
    for night in previous.iter().chain([journal]) {
        for run in &night.runs {
            let mut commands = plan.combinations.iter().map(|planned| &planned.command);
            let position = commands.position(|command| command == night.command(run));
            if let Some(steering) = position.and_then(|position| steering.get_mut(&position)) {
                steering.add(&night.run_folder(run), &run.distinct_failures());
            }
        }
    }
}

/// Returns the size and the modification time of the harness and of each file that the plan names.
fn programs(plan: &NightPlan) -> Vec<(u64, i64)> {
    let named = plan.combinations.iter().flat_map(|combination| {
        ["system", "bin", "schedule"].map(|flag| combination.command.value(flag))
    });
    let paths: BTreeSet<&str> = named.flatten().chain(["/proc/self/exe"]).collect();
    let files = paths.into_iter().flat_map(std::fs::metadata).filter(std::fs::Metadata::is_file);
    files.map(|file| (file.len(), file.mtime())).collect()
}

/// Resumes the latest night with the same runs, if it is recent and has the same files and commit. A finished
/// night is resumed only if it is one of several shards. Otherwise starts a new night.
fn open(header: NightHeader, args: &NightArgs) -> Result<JournalWriter, Failure> {
    let newest = NightJournal::similar(&args.results, &header)
        .find(|night| night.header.has_same_runs(&header));
    let recent = newest.filter(|night| {
        night.header.programs == header.programs
            && night.header.files == header.files
            && night.header.commit == header.commit
            && night.idle_time() < RESUME_LIMIT
    });
    // Do not restart a finished shard, so that it is safe to rerun the commands of all shards after a reboot.
    let Some(night) = recent.filter(|night| !night.has_ended || header.shard != Shard::SINGLE)
    else {
        return JournalWriter::create(&args.results, header);
    };
    let writer = JournalWriter::resume(&night.folder)?;
    announce(
        args.output.quiet,
        "Resuming",
        &format!("after {}", count(night.runs.len() as u64, "run")),
    );
    Ok(writer)
}

/// Estimates how long the remaining runs will take, and whether they fit in the budget.
fn forecast(journal: &NightJournal, waiting: &[RunId], jobs: u16) -> String {
    let plan = &journal.header.plan;
    let work: Duration = waiting.iter().map(|run| plan.combinations[run.combination].time).sum();
    let work = Duration::from_secs(work.as_secs().div_ceil(jobs.into()));
    let short = plan.budget.filter(|budget| journal.spent + work > *budget);
    let short = short.map(|budget| {
        format!("; the budget of {} may leave out the last seeds", duration::text(budget))
    });
    format!(
        "{}, {jobs} at a time, up to {} of work, in {}{}",
        count(waiting.len() as u64, "run"),
        duration::text(work),
        journal.folder.display(),
        short.unwrap_or_default()
    )
}

/// Executes the `waiting` runs that fit into the budget, and appends each to the journal. A signal ends it early.
fn execute(
    plan: &NightPlan,
    writer: &mut JournalWriter,
    waiting: Vec<RunId>,
    mut steering: BTreeMap<usize, Steering>,
    args: &NightArgs,
    signals: &Signals,
) -> Result<(), Failure> {
    let runs_folder = writer.journal.folder.join(RUNS);
    let start = Instant::now();
    let spent_before = writer.journal.spent;
    let total = writer.journal.runs.len() + waiting.len();
    let duration_of = |run: RunId| plan.combinations[run.combination].time;
    let fits_budget = |run: &RunId| {
        plan.budget
            .is_none_or(|budget| spent_before + start.elapsed() + duration_of(*run) <= budget)
    };
    let mut waiting = waiting.into_iter().filter(fits_budget);

    let mut pool = RunPool::new(&runs_folder, signals)?;
    let mut jobs = Jobs::at_most(args.jobs.into());
    while !signals.any() {
        while pool.running() < jobs.limit()
            && let Some(run) = waiting.next()
        {
            let faults = steering.entry(run.combination).or_default().next_run().faults;
            let mut command = command_of(plan, run, faults.as_deref(), args);
            // Runs share the moments that they learn, except with a seeded bug: those measure how fast one run finds it.
            if command.value("moments").is_none() && command.value("bug").is_none() {
                command =
                    command.with("moments", moments::usual_shared_file(&args.results).display());
            }
            pool.add((run, faults), command, duration_of(run));
        }

        if pool.running() == 0 {
            break;
        }
        jobs.adjust(pool.running(), args.output.quiet);
        let Some(((run, faults), document)) = pool.wait_within(Throttle::INTERVAL) else {
            continue;
        };

        let shown = command_of(plan, run, faults.as_deref(), args).without_secrets();
        let mut record =
            RunRecord { faults, ..RunRecord::new(run, &shown, &document, &runs_folder) };
        let folder = writer.journal.run_folder(&record);
        let played = Played::of_run(&folder, &document);
        record.lowered_rates = played.lowered_rates;
        record.has_slower_timers = played.has_slower_timers;
        record.search_logs(&plan.known, &folder);
        steering.entry(run.combination).or_default().add(&folder, &record.distinct_failures());

        let line = result_line(&record, &shown);
        writer.append(JournalLine::Run(Box::new(record)))?;
        writer.append(JournalLine::Spent(spent_before + start.elapsed()))?;
        announce(args.output.quiet, &format!("{}/{total}", writer.journal.runs.len()), &line);
    }
    Ok(())
}

/// Returns the command of a run: that of its combination, with the seed of its repetition and the steered `faults`.
fn command_of(plan: &NightPlan, run: RunId, faults: Option<&str>, args: &NightArgs) -> RunCommand {
    let mut command = plan.combinations[run.combination].command.clone();
    if let Some(faults) = faults {
        command = command.with("faults", faults);
    }
    if !plan.known.is_empty() {
        // A known failure must not end a run early.
        command = command.with_switch("fail-fast", false);
    }
    command.with("seed", args.seed.nth(run.repetition))
}

/// Returns the line that announces a finished run: its verdict, its arguments, and what failed.
fn result_line(record: &RunRecord, command: &RunCommand) -> String {
    let arguments = command.words()[1..].join(" ");
    let mut line = format!("{:<7} {arguments}", record.verdict.to_string());
    if record.verdict != Verdict::Valid {
        line += &format!(": {}", record.headline);
    }
    line
}
