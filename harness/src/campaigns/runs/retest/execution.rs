//! Executes a retest, from its first crash state to its printed answers.

use super::campaign::Retest;
use super::player::{PlaySettings, Player};
use super::scope::Scope;
use super::summary::{self, Summary};
use super::{old_code, states};
use crate::args::RetestArgs;
use crate::campaigns::batch::FailureRate;
use records::RunFolder;
use records::values::exit::{Exit, Failure};
use report::terminal::style::Style;
use report::terminal::{self, announce};
use std::collections::BTreeMap;
use std::time::Duration;
use verdict::failures::Finding;

/// Replays the failed runs of the `scope`, which has at least one, and prints which of their failures are fixed.
pub(crate) fn execute(mut scope: Scope, args: &RetestArgs) -> Result<Exit, Failure> {
    let settings = PlaySettings { jobs: args.jobs, budget: Duration::MAX, is_quiet: false };
    let mut player = Player::new(settings, &mut scope)?;
    states::try_all(&player, &mut scope);
    old_code::measure(&mut player, &scope)?;

    let mut retest = Retest::new(&scope);
    for answer in &retest.answers {
        announce(false, "Looking for", &summary::forecast(answer));
    }
    player.play(&mut retest, &BTreeMap::new())?;

    let summary = Summary {
        retest: &retest,
        typed: &args.run,
        folder: player.results_of(&scope.failed[0].past.folder),
        took: player.began.elapsed(),
    };
    let text = if args.json { summary.json() } else { summary.text(&Style::stdout()) };
    let exit = if player.signals.any() { Exit::Interrupted } else { retest.exit() };
    Ok(terminal::print(&text, exit))
}

/// Replays the run in `folder` until it is known how often `wanted` recurs, and returns the rate of all its replays.
pub(crate) fn measure_rate(
    folder: &RunFolder,
    wanted: &Finding,
    settings: PlaySettings,
) -> Result<FailureRate, Failure> {
    let mut scope = Scope { wanted: Some(wanted.id()), ..Scope::of_run(folder) };
    let mut player = Player::new(settings, &mut scope)?;
    let mut retest = Retest::new(&scope);
    announce(settings.is_quiet, "Replaying", "the run, to measure how often it fails");
    player.play(&mut retest, &BTreeMap::new())?;

    if player.signals.any() {
        let failure = Failure::usage("interrupted before the replays had ended");
        return Err(Failure { exit: Exit::Interrupted, ..failure });
    }
    let counts = retest.answers[0].counts();
    Ok(counts.before + counts.now())
}
