//! What a system was late with after a fault, and for how long.

use super::functions::Function;
use super::lost_time::{LostTime, Wait};
use super::redirect::DECLINED;
use super::refusals::Refusals;
use super::replicas::Deficit;
use super::shards::ShardDuty;
use super::streak::{Access, Streak};
use super::{CalmPeriod, RecoveryMonitor};
use history::NodeId;
use std::time::Duration;

/// Under load, a lock may be released late. Refusals that last for so many times the limit are the system's own.
const LIMITS_OF_REFUSALS: u32 = 2;

impl RecoveryMonitor {
    /// Returns whether the system has missed its stated limit in any period.
    pub fn has_missed_limit(&self) -> bool {
        let earlier = self.earlier.iter().flat_map(|(_, delays)| delays);
        earlier.chain(&self.delays_so_far()).any(|delay| self.is_proven(delay))
    }

    /// Returns whether a duty has taken the limit, stated or not, and is still open.
    pub fn has_open_delay(&self) -> bool {
        self.delays_so_far().iter().any(|delay| !delay.wait.has_ended && !delay.is_doubtful())
    }

    /// Returns whether no further measurement of lost time can excuse the delay.
    pub(super) fn is_proven(&self, delay: &Delay) -> bool {
        let wait = delay.wait;
        self.claim.is_stated
            && !delay.is_doubtful()
            && self.lost.has_expired(wait.from, wait.to, self.claim.limit)
            && !delay.is_excused_by(&self.lost, self.claim.limit)
    }

    /// Returns the delays of the current period while the run goes on.
    pub(super) fn delays_so_far(&self) -> Vec<Delay> {
        let has_run_ended = false;
        self.delays(has_run_ended)
    }

    /// Returns the delays of the current period. A cause comes before its effects.
    pub fn delays(&self, has_run_ended: bool) -> Vec<Delay> {
        // A node that is down may rightly take its keys with it.
        let is_whole = self.down.is_empty();
        let mut delays = if is_whole { self.shards.delays() } else { Vec::new() };
        delays.extend(self.given_up.iter().cloned());
        delays.extend(self.services().filter_map(|(service, streak)| {
            let wait = streak.long_wait(self.claim.limit)?;
            Some(Delay { wait, ..streak.delay(Duty::Serve(service)) })
        }));
        let stuck_key = self.keys.longest_delay(self.claim.limit, has_run_ended);
        // Clients that all ask for one stuck key see a relapse too.
        if stuck_key.is_none() {
            delays.extend(self.service.relapses.delays(self.claim.limit));
        }
        if is_whole {
            delays.extend(stuck_key);
            delays.extend(self.functions.delays(&self.claim));
        }
        delays.extend(self.replicas.delays());
        delays
    }

    /// Returns the periods that have ended with delays.
    pub fn earlier_delays(&self) -> &[(CalmPeriod, Vec<Delay>)] {
        &self.earlier
    }
}

/// Something that must happen within the recovery limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Duty {
    Serve(Service),
    /// A service that has worked in this calm period must work again.
    KeepServing(Service),
    Key(Vec<String>, Access),
    Function {
        function: Function,
        is_explained: bool,
    },
    CatchUp {
        node: NodeId,
        index: u64,
        target: u64,
    },
    Rejoin(NodeId, Deficit),
    Replace(NodeId),
    Shard(ShardDuty),
}

/// A kind of operation that must succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Service {
    Through(NodeId, Access),
    /// If nodes redirect their clients, some node must really serve.
    Anywhere(Access),
    /// A replica may serve only watches and read-only transactions, so some node must accept a change.
    Change,
    /// The same, counting refusals that may be right, such as conflicts. A delay is therefore no proof.
    ConditionalChange,
}

impl Service {
    /// Returns the node that must serve, or `None` if any will do.
    pub fn node(self) -> Option<NodeId> {
        if let Self::Through(node, _) = self { Some(node) } else { None }
    }
}

/// A duty that took at least the limit by the clock. Lost time may excuse it.
#[derive(Clone, Debug)]
pub struct Delay {
    pub duty: Duty,
    pub wait: Wait,
    /// The attempts of clients, if the duty is to serve them.
    pub attempts: Option<Streak>,
}

impl Delay {
    pub fn is_doubtful(&self) -> bool {
        self.doubt().is_some()
            || matches!(self.duty, Duty::Rejoin(_, deficit) if deficit.is_doubtful())
    }

    /// Returns whether the wait might have stayed within `limit` on an idle machine.
    pub fn is_excused_by(&self, lost: &LostTime, limit: Duration) -> bool {
        let is_refused_for_good = self.refusals() == Some(Refusals::OfData)
            && !self.wait.has_ended
            && self.wait.length() >= limit.saturating_mul(LIMITS_OF_REFUSALS);
        !is_refused_for_good && lost.explains(self.wait, limit)
    }

    /// Returns why the nodes refused the attempts, if they did little else.
    pub fn refusals(&self) -> Option<Refusals> {
        Refusals::of(&self.attempts.as_ref()?.errors)
    }

    /// Returns why the attempts do not prove the delay, as the end of a sentence.
    pub fn doubt(&self) -> Option<&'static str> {
        let streak = self.attempts.as_ref()?;
        let is_explained = matches!(self.duty, Duty::Function { is_explained: true, .. });
        // A wait other than the streak's own is the span of failures with pauses between them.
        let is_scattered = streak.wait() != self.wait;
        if is_explained || streak.errors.contains_key(DECLINED) {
            Some("; but a healthy system may answer so")
        } else if streak.errors.keys().any(|error| workloads::wrong_answer(error).is_some()) {
            Some("; but the client did not understand the answers")
        } else if self.duty == Duty::Serve(Service::ConditionalChange) || is_scattered {
            Some("; but too few attempts had to succeed; try a higher `--rate`")
        } else if streak.may_be_dead_connection() {
            Some("; but the first retry succeeded, so only a connection may have hung")
        } else {
            None
        }
    }
}
