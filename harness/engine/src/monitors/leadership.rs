//! Sees that a busy machine keeps the cluster from holding a leader, so that the run can start again with slower timers.
//!
//! Only seconds without a fault count, and only if the nodes lost most of them to the machine. A cluster that deposes its
//! leaders although it has the processor is left to the checks.

use super::sampler::Sampler;
use crate::context::RunContext;
use history::Nanos;
use records::recovery::time_between;
use std::collections::VecDeque;
use std::time::Duration;

/// For so many election timeouts after a heal, a change of leader may still be due to the fault.
const ELECTIONS_AFTER_HEAL: u32 = 10;
/// The share of its time that the cluster must have lost. The check `recovery` waits four times its limit at most, so it
/// could hardly prove a stall at this share.
const LOST_SHARE: f64 = 0.75;
/// The cluster cannot keep a leader if so many of the last [`WINDOW`] intervals were unsteady.
const UNSTEADY_INTERVALS: usize = 3;
const WINDOW: usize = 10;
/// A run that has worked for longer keeps its timers, because a new start would waste what it has tested.
const WATCHED_TIME: Duration = Duration::from_secs(60);

/// Returns a hint if a busy machine explains that the cluster has no leader, and the harness sets its timers.
pub(crate) fn election_hint(run: &RunContext<'_>) -> Option<String> {
    let is_busy = run.sampler.as_ref()?.lost_share() >= LOST_SHARE;
    let takes_settings = run.plan.system().profile().nodes.takes_settings;
    let election = records::values::duration::text(run.plan.election);
    (is_busy && takes_settings)
        .then(|| format!("this busy machine may need a longer `--election` than {election}"))
}

/// The state of the cluster and the machine at one time.
#[derive(Clone, Copy)]
struct Look {
    time: Nanos,
    /// Since when the last fault has had no effect. `None` during a fault, or while a node is down for good.
    calm_since: Option<Nanos>,
    leader_changes: u64,
    has_leader: bool,
    /// The share of the latest second or so that the nodes lost to the machine.
    lost_share: f64,
}

impl Look {
    fn at(run: &RunContext<'_>, sampler: &Sampler) -> Self {
        let recorder = &run.worker_context.recorder;
        let has_fault = !run.nemesis_hooks.active().is_empty();
        let is_disturbed = has_fault || recorder.recovery().has_lost_node();
        let last_heal = recorder.recovery().last_change();
        let grace = run.plan.election * ELECTIONS_AFTER_HEAL;
        Self {
            time: recorder.now(),
            calm_since: (!is_disturbed).then_some(Nanos(last_heal.0 + grace.as_nanos() as u64)),
            leader_changes: run.view.leader_changes(),
            has_leader: run.view.leader().is_some(),
            lost_share: sampler.lost_share(),
        }
    }
}

/// Follows the leader from one look to the next.
#[derive(Default)]
pub(crate) struct LeadershipWatch {
    previous: Option<Look>,
    /// For each of the latest intervals, whether the cluster lacked or changed its leader because of the machine.
    unsteady: VecDeque<bool>,
}

impl LeadershipWatch {
    /// Asks for slower timers if the cluster needs them, and returns whether it did. The work, which has lasted for
    /// `worked`, should then end. This must be called once a second.
    pub(crate) fn asks_for_restart(&mut self, run: &RunContext<'_>, worked: Duration) -> bool {
        let Some(request) = &run.plan.subject.needs_slower_timers else { return false };
        let Some(sampler) = &run.sampler else { return false };
        if worked > WATCHED_TIME || !self.add(Look::at(run, sampler)) {
            return false;
        }
        request.get_or_init(|| worked);
        true
    }

    /// Completes once it has asked for slower timers. This is for the first election, which comes before the work.
    pub(crate) async fn await_restart(run: &RunContext<'_>) {
        if run.plan.subject.needs_slower_timers.is_none() {
            return std::future::pending().await;
        }
        let mut watch = Self::default();
        while !watch.asks_for_restart(run, Duration::ZERO) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    fn add(&mut self, look: Look) -> bool {
        let Some(previous) = self.previous else {
            self.previous = Some(look);
            return false;
        };
        // After a stall of the harness, several looks come at once.
        if time_between(previous.time, look.time) < Duration::from_millis(500) {
            return false;
        }
        self.previous = Some(look);

        let was_calm = look.calm_since.is_some_and(|since| since <= previous.time);
        let kept_leader = look.has_leader && look.leader_changes == previous.leader_changes;
        let was_busy = look.lost_share >= LOST_SHARE;
        self.unsteady.push_back(was_calm && was_busy && !kept_leader);
        if self.unsteady.len() > WINDOW {
            self.unsteady.pop_front();
        }
        self.unsteady.iter().filter(|is_unsteady| **is_unsteady).count() >= UNSTEADY_INTERVALS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A change to the look of a second.
    type Edit = fn(&mut Look, u64);

    /// Returns the second in which the watch gives up. Without `edit`, a busy cluster elects a leader in each second.
    fn gives_up_at(edit: Edit) -> Option<u64> {
        let mut watch = LeadershipWatch::default();
        (0..60).find(|&second| {
            let mut look = Look {
                time: Nanos(second * 1_000_000_000),
                calm_since: Some(Nanos(0)),
                leader_changes: second,
                has_leader: true,
                lost_share: 0.9,
            };
            edit(&mut look, second);
            watch.add(look)
        })
    }

    #[test]
    fn only_elections_without_faults_on_a_busy_machine_end_the_work() {
        let cases: [(Edit, Option<u64>, &str); 9] = [
            (|_, _| {}, Some(3), "three intervals had an election"),
            (|look, _| (look.leader_changes, look.has_leader) = (0, false), Some(3), "none ends"),
            (|look, s| look.lost_share = f64::from(s >= 20), Some(22), "the load begins later"),
            (|look, _| look.lost_share = 0.5, None, "the nodes ran, so this may be a bug"),
            (|look, _| look.leader_changes = 0, None, "the leader stays in spite of the load"),
            (|look, _| look.calm_since = None, None, "a fault is in effect"),
            (|look, _| look.calm_since = Some(look.time), None, "each interval had a fault"),
            (|look, s| look.leader_changes = s / 5, None, "ten intervals have only two elections"),
            (|look, s| look.time = Nanos(s), None, "looks at the same time are one look"),
        ];
        for (edit, expected, why) in cases {
            assert_eq!(gives_up_at(edit), expected, "{why}");
        }
    }
}
