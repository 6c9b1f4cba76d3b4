//! The loop over runs. A campaign proposes each run and learns how it ended, and the loop executes it.

use super::Jobs;
use super::pool::{RunEnd, RunOrder, RunPool};
use engine::Signals;
use records::values::exit::Failure;
use records::values::text::counted;
use report::terminal::announce;
use report::terminal::progress::{Progress, busy};
use std::io::IsTerminal;
use std::time::Duration;

/// How often the loop checks for a signal, and asks the campaign for its demand.
const POLL: Duration = Duration::from_millis(100);

/// Decides which runs are played.
pub(crate) trait Campaign {
    /// What the campaign must remember about a run until it ends.
    type Tag: Send + 'static;

    /// Returns a run to play beside those in progress, or `None` if no further run is needed now.
    fn next(&mut self) -> Result<Option<RunOrder<Self::Tag>>, Failure>;

    /// Takes the result of a run.
    fn add(&mut self, tag: Self::Tag, end: RunEnd) -> Result<(), Failure>;

    fn demand(&self) -> Demand {
        Demand::Runs
    }
}

/// What a campaign wants from the loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Demand {
    Runs,
    /// The runs in progress heal, stop and judge what they have. The first signal has the same effect.
    Stop,
    /// The runs in progress are killed, and never reach the campaign. The second signal has the same effect.
    Kill,
}

/// Executes the runs of a campaign, until none is in progress and it proposes no other.
pub(crate) fn drive(
    campaign: &mut impl Campaign,
    jobs: &mut Jobs,
    signals: &Signals,
    is_quiet: bool,
) -> Result<(), Failure> {
    let mut pool = RunPool::new(signals)?;
    let demand_of = |campaign: &_| match Campaign::demand(campaign) {
        Demand::Runs if signals.any() => Demand::Stop,
        demand => demand,
    };

    loop {
        let demand = demand_of(campaign);
        let limit = jobs.limit();
        while demand == Demand::Runs
            && pool.running() < limit
            && let Some(order) = campaign.next()?
        {
            pool.add(order);
        }
        if demand == Demand::Kill || pool.running() == 0 {
            return Ok(());
        }

        let runs = counted(pool.running() as u64, "run");
        if demand == Demand::Stop && pool.stop() {
            announce(is_quiet, "Stopping", &runs);
        }

        // A log gets a line for each run, and needs no other sign of life.
        let is_silent = is_quiet || !std::io::stderr().is_terminal();
        let progress = Progress::start(is_silent, busy("Running", runs));
        let mut ended = None;
        while ended.is_none()
            && pool.running() > 0
            && jobs.limit() <= limit
            && demand_of(campaign) == demand
        {
            jobs.adjust(pool.running(), is_quiet);
            ended = pool.wait_for(POLL);
        }
        drop(progress);

        if let Some((tag, end)) = ended {
            campaign.add(tag, end)?;
        }
    }
}
