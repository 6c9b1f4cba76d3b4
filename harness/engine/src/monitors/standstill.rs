//! Ends the work when nothing more can be learned from the cluster.
//!
//! That takes two things: the run stands still, and it can no longer be valid, because a node is lost or the recovery
//! limit has passed. So a system that is only slow keeps its verdict. The phases after the work follow as usual.

use crate::context::RunContext;
use crate::nemesis::Activity;
use history::Nanos;
use plans::Plan;
use records::recovery::time_between;
use std::time::Duration;

/// The least time of [`grace`].
const LEAST_GRACE: Duration = Duration::from_secs(5);

/// Returns how long the run waits for the remaining nodes of a cluster that has failed.
pub(crate) fn grace(plan: &Plan) -> Duration {
    LEAST_GRACE.max(plan.pacing.failover.unwrap_or_default() * 2)
}

/// Follows whether a run moves on: by further faults or, after the end of a written schedule, by writes.
#[derive(Default)]
pub(crate) struct DeadClusterWatch {
    last_progress: Nanos,
    ok_writes: u64,
}

impl DeadClusterWatch {
    /// Returns why the work should end, if it should.
    pub(crate) fn check(&mut self, run: &RunContext<'_>) -> Option<&'static str> {
        let recorder = &run.worker_context.recorder;
        let standstill = self.standstill(run);
        let has_lost_node =
            recorder.recovery().has_lost_node() && !run.deployment.has_unsteady_node();
        if standstill >= grace(run.plan) && has_lost_node {
            return Some("a node stays down");
        }
        // A late cluster may still return, so it gets its limit twice. Without a claim, the next phase is the second time.
        let limit = run.plan.recovery_limit;
        let patience = if run.plan.recovery_unclaimed { limit } else { limit.saturating_mul(2) };
        let is_stalled = recorder.has_expired(standstill, patience.max(LEAST_GRACE))
            && recorder.recovery().has_open_delay();
        let fails_fast = run.options.fail_fast && run.nemesis_hooks.is_late(limit);
        (is_stalled || fails_fast).then_some("the cluster was not seen to recover")
    }

    /// Returns for how long the run has not moved on.
    fn standstill(&mut self, run: &RunContext<'_>) -> Duration {
        let hooks = &run.nemesis_hooks;
        let now = hooks.recorder.now();
        let ok_writes = hooks.recorder.service().ok_writes;
        let has_faults_left = *hooks.activity.borrow() != Activity::Ended;
        // Only the clients of the harness count their writes.
        let may_have_written = ok_writes > self.ok_writes || !run.load.has_history();
        if has_faults_left || !run.plan.has_rounds() && may_have_written {
            self.last_progress = now;
        }
        self.ok_writes = ok_writes;
        time_between(hooks.waiting_since().unwrap_or(self.last_progress), now)
    }
}
