//! Which faults can be injected into a system, and which of them it claims to survive.

use super::TryBackup;
use faults::disk::Promises;
use faults::message::calls::RaftLayout;
use faults::{Capability, Fault};
use std::time::Duration;

/// Which faults can be injected into a system, and what the system promises while they are active.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FaultProfile {
    /// The ways in which faults can act on the nodes. By default, they can cut links, kill and pause.
    pub capabilities: Vec<Capability>,
    /// The capabilities that `--faults all` and `--faults swarm` do not use, each with the reason. Their faults can
    /// still be selected by name.
    pub only_by_name: Vec<(Capability, &'static str)>,
    /// The classes of faults that the system does not claim to survive, each with the reason. They are not injected.
    pub not_survived: Vec<(String, &'static str)>,
    /// The classes of faults that cannot be injected into these nodes, each with the reason.
    pub impossible: Vec<(&'static str, &'static str)>,
    /// Whether the system expects a partition to lose the messages between its nodes. If not, a partition may also
    /// delay them until the heal, as TCP does.
    pub loses_messages: bool,
    /// The guarantees of the system's simulated disks: those of POSIX alone, or those of ext4.
    pub disk_promises: Promises,
    /// How soon the nodes serve requests again after a fault.
    pub recovery: Recovery,
    /// The keys of the system's file that claim more than the default faults test, each with the classes that test it.
    pub stated_claims: Vec<(&'static str, Vec<&'static str>)>,
    /// Whether drawn faults begin with a crash of all nodes.
    pub opens_with_outage: bool,
    /// Whether the system survives damage to any byte of its files, also where it looks like a torn write. A node then
    /// counts as damaged for the rest of the run, because the harness cannot see when its peers have repaired it.
    pub survives_damage_anywhere: bool,
    /// Whether an upgraded node may return to the version that it ran before.
    pub survives_downgrade: bool,
    /// Whether the system's file says that its nodes call each other by gRPC without TLS.
    pub has_grpc_peers: bool,
    /// Where their messages hold the fields of Raft, if the file claims that they speak it.
    pub raft: Option<RaftLayout>,
    /// Whether the messages of such nodes may be repeated, and lost or reordered within a stream.
    pub survives_replays: bool,
    /// How far the wall clock of a node may be from the true time, if the system claims a bound.
    pub max_clock_skew: Option<Duration>,
    /// If a node writes to two logs at once, the prefix of the names of the second one's files.
    pub second_log: Option<&'static str>,
    /// Whether all that the nodes wrote before the work is made durable, as on a machine that was set up long ago.
    pub is_set_up_durable: bool,
    /// Backs the system up and restores it. A system with [`Capability::Backups`] needs this.
    pub try_backup: Option<TryBackup>,
}

impl Default for FaultProfile {
    fn default() -> Self {
        Self {
            capabilities: vec![Capability::Cut, Capability::Kill, Capability::Pause],
            only_by_name: Vec::new(),
            not_survived: Vec::new(),
            impossible: Vec::new(),
            loses_messages: false,
            disk_promises: Promises::Posix,
            recovery: Recovery::unclaimed(Duration::from_secs(60)),
            stated_claims: Vec::new(),
            opens_with_outage: false,
            survives_damage_anywhere: false,
            survives_downgrade: false,
            has_grpc_peers: false,
            raft: None,
            survives_replays: false,
            max_clock_skew: None,
            second_log: None,
            is_set_up_durable: false,
            try_backup: None,
        }
    }
}

impl FaultProfile {
    /// Returns whether a `message` fault may repeat a client's request that a node forwards. The reference cluster
    /// forwards only for pinned clients, but the nodes of a file may forward any request.
    pub fn may_repeat_forwarded(&self, is_pinned: bool) -> bool {
        if self.has_grpc_peers { self.survives_replays } else { is_pinned }
    }

    /// Takes a capability away, and notes the reason for each class of faults that needs it.
    pub(crate) fn rule_out(&mut self, capability: Capability, why: &'static str) {
        self.capabilities.retain(|listed| *listed != capability);
        let classes =
            faults::registry::all().iter().filter(|fault| fault.class().power == capability);
        self.impossible.extend(classes.map(|fault| (fault.name(), why)));
    }

    /// Returns why a class of faults cannot be injected into the nodes of `system`, or `None` if it can.
    pub fn why_impossible(&self, fault: &dyn Fault, system: &str) -> Option<String> {
        if fault.class().is_own {
            return None;
        }
        // The last reason counts, because no claim in a file removes an obstacle that was found later.
        if let Some((_, why)) = self.impossible.iter().rfind(|(class, _)| *class == fault.name()) {
            return Some((*why).to_owned());
        }
        let capability = fault.class().power;
        if self.capabilities.contains(&capability) {
            return None;
        }
        Some(format!("{} (system `{system}`)", capability.lacking()))
    }

    /// Returns why faults that need this capability must be selected by name, or `None` if they need not be.
    pub fn why_only_by_name(&self, capability: Capability) -> Option<&'static str> {
        self.only_by_name.iter().find(|(listed, _)| *listed == capability).map(|(_, why)| *why)
    }

    /// Returns why the system does not claim to survive this class of fault, or `None` if it does.
    pub fn why_not_survived(&self, class: &str) -> Option<&'static str> {
        let listed = self.not_survived.iter().find(|(name, _)| name == class).map(|(_, why)| *why);
        // A cut file always looks like a torn write.
        let is_unclaimed = class == faults::class_name::TRUNCATE && !self.survives_damage_anywhere;
        listed
            .or(is_unclaimed
                .then_some("the system does not claim to survive the loss of synced bytes"))
    }
}

/// The recovery limit: how long after the end of the last fault every node must serve requests again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recovery {
    least: Duration,
    elections: u32,
    /// Whether a late recovery is a violation.
    pub is_claimed: bool,
}

impl Recovery {
    /// The system claims to recover within `limit`, or within so many election timeouts if that is longer.
    #[must_use]
    pub const fn claimed(limit: Duration, elections: u32) -> Self {
        Self { least: limit, elections, is_claimed: true }
    }

    /// The harness waits for `limit`, but a late recovery is no violation.
    #[must_use]
    pub const fn unclaimed(limit: Duration) -> Self {
        Self { least: limit, elections: 0, is_claimed: false }
    }

    /// Returns the limit of a run in which `election` is the shortest election timeout.
    pub fn limit(self, election: Duration) -> Duration {
        (election * self.elections).max(self.least)
    }
}
