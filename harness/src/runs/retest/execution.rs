//! Retests a run or a series from its first crash state to its printed answers.

use super::baseline::Evidence;
use super::player::{PlaySettings, Player};
use super::result::Doubt;
use super::run::RunRetest;
use super::series::{SeriesRetest, distinct_failures};
use super::states::try_states;
use super::{Retest, old_code, summary};
use crate::args::RetestArgs;
use crate::batch::{FailureRate, choose_failure};
use crate::nights::series::PastSeries;
use reader::output::terminal::style::Style;
use reader::output::terminal::{self, announce, status::count};
use reader::verdicts::failures::Finding;
use reader::verdicts::judging;
use records::RunFolder;
use records::values::duration;
use records::values::exit::{Exit, Failure};
use std::path::Path;

/// Replays the run in `folder` until the counts suffice for the `wanted` failure, and prints which of the run's failures
/// are fixed. `path` is the folder as it is shown.
pub(crate) fn retest_run(
    folder: &RunFolder,
    path: &Path,
    all: &[Finding],
    wanted: &Finding,
    args: &RetestArgs,
) -> Result<Exit, Failure> {
    let mut player = Player::new(PlaySettings::of(args))?;
    let mut settings = player.settings_for(folder)?;
    settings.count = args.count.map(|count| count as usize);
    let states = try_states(&mut player, &[folder], wanted, &settings.log);
    settings.states.extend(states);
    old_code::measure_run(&player, folder, all, wanted, &settings)?;

    let mut retest = RunRetest::new(folder, all, wanted, &settings);
    let measuring = || Evidence::read(folder, all, wanted).measuring_command(all.len() == 1);
    announce(false, "Looking for", &format!("{}, with {}", wanted.id(), retest.describe()));
    // A retest of unchanged files is the measurement that the warning would ask for.
    let has_same_files = retest.results()[0].doubt == Some(Doubt::SameFiles);
    if !retest.counts().can_show_fix() && !has_same_files {
        let remedy = summary::remedy(retest.counts(), &measuring());
        announce(false, "Warning", &format!("FIXED is out of reach: {remedy}"));
    }
    player.play(&mut retest, folder)?;

    let runs = player.results_of(&RunFolder::at(path));
    let text = match args.json {
        true => summary::run_json(&retest, &runs),
        false => summary::run_text(&retest, &measuring(), &runs, &Style::stdout()),
    };
    Ok(terminal::print(&text, player.exit(&retest)))
}

/// Replays the failed ones among the runs of a series or a night, and prints which of their failures are fixed.
pub(crate) fn retest_series(series: PastSeries, args: &RetestArgs) -> Result<Exit, Failure> {
    let PastSeries { runs, gaps } = series;
    let distinct = distinct_failures(&runs);
    let mut all = Vec::from_iter(distinct.iter().map(|(_, failure)| (*failure).clone()));
    all.sort_by_key(Finding::id);
    all.dedup_by_key(|failure| failure.id());
    let chosen = choose_failure(&all, args.failure.as_deref())
        .map_err(|failure| failure.within(&format!("cannot retest {}", args.run.display())))?;
    let wanted = args.failure.is_some().then_some(chosen);

    let mut player = Player::new(PlaySettings::of(args))?;
    let (mut settings, first) = player.settings_for_series(&runs)?;
    settings.count = args.count.map(|count| count as usize);
    for (system, failure) in &distinct {
        // Two systems may share a signature, and the states of one say nothing about the other.
        let is_shared =
            distinct.iter().any(|(its, other)| its != system && other.id() == failure.id());
        if !is_shared && wanted.is_none_or(|wanted| wanted.id() == failure.id()) {
            let failed =
                runs.iter().filter(|run| run.system == *system && settings.can_replay(run));
            let folders = Vec::from_iter(failed.map(|run| &run.folder));
            let Some(example) = folders.first() else { continue };
            let states = try_states(&mut player, &folders, failure, settings.log_of(example));
            settings.states.extend(states);
        }
    }

    let overtime = old_code::measure_series(&player, &runs, wanted, &settings)?;

    let amount = count(runs.len() as u64, "run");
    let mut retest = SeriesRetest::new(runs, wanted, &settings);
    retest.gaps = gaps;
    retest.extend_budget(overtime);
    let failures = count(retest.results().len() as u64, "failure");
    let budget = retest.budget().map(|budget| format!(", for at most {}", duration::short(budget)));
    let text = format!("{failures} of {amount}{}", budget.unwrap_or_default());
    announce(false, "Looking for", &text);
    for result in retest.results() {
        announce(false, "", &summary::forecast(&result));
    }
    player.play(&mut retest, &first)?;

    let took = player.elapsed();
    let text = match args.json {
        true => summary::series_json(&retest, took),
        false => summary::series_text(&retest, &args.run, took, &Style::stdout()),
    };
    Ok(terminal::print(&text, player.exit(&retest)))
}

/// Replays the run in `folder` until it is known how often `wanted` recurs, and returns the rate of all its replays.
pub(crate) fn measure_rate(
    folder: &RunFolder,
    wanted: &Finding,
    settings: PlaySettings,
) -> Result<FailureRate, Failure> {
    let mut player = Player::new(settings)?;
    let all = judging::read_failures(folder);
    let mut retest = RunRetest::of_own_plan(folder, &all, wanted, &player.settings_for(folder)?);
    announce(settings.is_quiet, "Replaying", &retest.describe());
    player.play(&mut retest, folder)?;

    if player.is_interrupted() {
        let failure = Failure::usage("interrupted before the replays had ended");
        return Err(Failure { exit: Exit::Interrupted, ..failure });
    }
    Ok(retest.counts().before + retest.counts().now())
}
