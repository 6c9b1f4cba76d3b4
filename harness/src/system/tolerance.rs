//! Which faults can be injected into a system, and which of them it claims to survive.

use faults::disk::Promises;
use faults::{Budget, Power};
use std::time::Duration;

/// Which faults can be injected into a system, and what the system promises while they are active.
pub trait FaultTolerance {
    /// Returns the ways in which faults can act on the nodes.
    fn powers(&self) -> &[Power];

    /// Returns why `--faults all` and `--faults swarm` exclude faults that need this power, or
    /// `None` if they are included. Excluded faults can still be selected by name.
    fn only_by_name(&self, _power: Power) -> Option<&'static str> {
        None
    }

    /// Returns the faults that a cluster of `nodes` nodes claims to survive. Within this budget,
    /// the cluster breaks no promise, and it recovers within the recovery limit after the last
    /// fault. Schedules beyond the budget are refused.
    fn fault_budget(&self, nodes: u16) -> Budget;

    /// Returns why the system does not claim to survive this class of fault, or `None` if it does.
    /// Faults that it does not claim to survive are not injected.
    fn does_not_survive(&self, _class: &str) -> Option<&'static str> {
        None
    }

    /// Returns whether the system expects a partition to lose the messages between its nodes. If not, a partition may
    /// also delay them until the heal, as TCP does.
    fn loses_messages(&self) -> bool {
        false
    }

    /// Returns the guarantees of the system's simulated disks: those of POSIX alone, or those of
    /// ext4.
    fn disk_promises(&self) -> Promises {
        Promises::Posix
    }

    /// Returns the recovery limit: how long after the end of the last fault every node must serve
    /// requests again. `election` is the shortest election timeout.
    fn recovery_limit(&self, election: Duration) -> Duration;

    /// Returns whether the system claims to recover within its recovery limit. If not, a late
    /// recovery is not a violation.
    fn claims_recovery(&self) -> bool {
        true
    }
}
