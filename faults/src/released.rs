//! Former names that released code may still use. Each inner module is re-exported at the path that it is named after.
//! Nothing else in the crate uses these names, except to read the receipts of earlier releases.

#[cfg(feature = "mechanisms")]
use crate::netns::{NamespaceHandle, Namespaces};
use crate::{Capability, Context, Round, RoundOptions, ScheduleError, Settings};
use history::NodeId;
use std::time::Duration;

pub(crate) mod root {
    pub use super::rounds;
    #[deprecated(note = "renamed to `Capability`")]
    pub use crate::Capability as Power;
    #[deprecated(note = "renamed to `Evidence`")]
    pub use crate::Evidence as Proof;
    #[cfg(feature = "mechanisms")]
    #[deprecated(note = "renamed to `Proxies`")]
    pub use crate::Proxies as Hub;
    #[deprecated(note = "renamed to `ActivePlans`")]
    pub type Wiring = crate::ActivePlans;
    #[deprecated(note = "renamed to `AcceptPolicy`")]
    pub type Accept = crate::AcceptPolicy;
    #[deprecated(note = "renamed to `AppliedPlan`")]
    pub type Applied = crate::AppliedPlan;
    #[deprecated(note = "renamed to `LinkCounters`")]
    pub type Counters = crate::LinkCounters;
    #[deprecated(note = "renamed to `LinkMode`")]
    pub type Mode = crate::LinkMode;
    #[deprecated(note = "renamed to `FlapPeriod`")]
    pub type Period = crate::FlapPeriod;
    #[deprecated(note = "renamed to `NetworkPlan`")]
    pub type Plan = crate::NetworkPlan;
    #[deprecated(note = "renamed to `PlayedSchedule`")]
    #[cfg(feature = "mechanisms")]
    pub type Played = crate::PlayedSchedule;
    #[deprecated(note = "renamed to `CpuShare`")]
    pub type Ration = crate::CpuShare;
    #[deprecated(note = "renamed to `LinkRule`")]
    pub type Rule = crate::LinkRule;
    #[deprecated(note = "renamed to `PartitionShape`")]
    pub type Shape = crate::PartitionShape;
    #[deprecated(note = "renamed to `ObservedProcess`")]
    pub type Sighting = crate::ObservedProcess;
    #[deprecated(note = "renamed to `ProcessUsage`")]
    pub type Use = crate::ProcessUsage;
    #[deprecated(note = "renamed to `UNCOUNTED_END`")]
    pub const EDGE: std::time::Duration = crate::UNCOUNTED_END;
}

#[cfg(feature = "mechanisms")]
pub(crate) mod clock {
    #[deprecated(note = "moved to `faults::Clock`")]
    pub use crate::Clock;

    use crate::clock::{ClockReading, NodeClock, Skew, process_tree};
    use std::io;
    use std::os::unix::ffi::OsStrExt;
    use std::path::Path;

    #[deprecated(note = "`NodeClock` needs no library; the dynamic linker ignores this empty one")]
    pub const SHIM: &[u8] = &[];
    /// The environment variable that gives a process the clocks of a [`ClockPage`].
    pub const PAGE_VARIABLE: &str = "HARNESS_CLOCK_PAGE";

    #[deprecated(
        note = "every program can have clocks; ask `Capability::Clock.check_prerequisites()`"
    )]
    pub fn preloadable(_: &Path) -> Result<(), String> {
        crate::clock::probe()
    }

    /// A [`NodeClock`] for the descendants of this process whose [`PAGE_VARIABLE`] names the page.
    #[derive(Debug)]
    pub struct ClockPage(NodeClock);

    impl ClockPage {
        /// Creates the page, with correct clocks.
        ///
        /// # Errors
        /// If the file exists or cannot be created.
        pub fn create(path: &Path) -> io::Result<Self> {
            std::fs::File::create_new(path)?;
            // The file stays empty. The node's processes are the descendants that have its path in
            // their environment.
            let mark = [PAGE_VARIABLE.as_bytes(), b"=", path.as_os_str().as_bytes()].concat();
            let is_marked = move |pid: &i32| {
                let variables = std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
                variables.split(|byte| *byte == 0).any(|variable| variable == mark)
            };
            let own = nix::unistd::getpid().as_raw();
            Ok(Self(NodeClock::new(move || {
                process_tree(own).into_iter().skip(1).filter(&is_marked).collect()
            })))
        }

        /// Like [`NodeClock::set`].
        pub fn set(&self, skew: Skew) -> io::Result<()> {
            self.0.set(skew)
        }

        /// Like [`NodeClock::reading`].
        pub fn reading(&self) -> io::Result<ClockReading> {
            Ok(self.0.reading())
        }
    }
}

pub(crate) mod disk {
    #[deprecated(note = "renamed to `DiskReply`")]
    pub type Answer = crate::disk::DiskReply;
    #[deprecated(note = "renamed to `DiskCounters`")]
    pub type Figures = crate::disk::DiskCounters;
    #[deprecated(note = "renamed to `FlippedBit`")]
    pub type Flipped = crate::disk::FlippedBit;
    #[deprecated(note = "renamed to `LostData`")]
    pub type Lost = crate::disk::LostData;
    #[deprecated(note = "renamed to `DiskCommand`")]
    pub type Order = crate::disk::DiskCommand;
}

pub(crate) mod message {
    #[deprecated(note = "moved to `faults::Message`")]
    pub use crate::Message;
}

#[cfg(feature = "mechanisms")]
pub(crate) mod namespace {
    #[deprecated(note = "renamed to `IdMaps`")]
    pub type Entry = crate::disk::namespace::IdMaps;
}

#[cfg(feature = "mechanisms")]
pub(crate) mod netns {
    #[deprecated(note = "renamed to `NamespaceHandle`")]
    pub type Door = crate::netns::NamespaceHandle;
}

#[cfg(feature = "mechanisms")]
pub(crate) mod proxy {
    #[deprecated(note = "renamed to `Proxies`")]
    pub use crate::proxy::Proxies as Hub;
    #[deprecated(note = "renamed to `ProxyError`")]
    pub use crate::proxy::ProxyError as HubError;
    #[deprecated(note = "renamed to `AddressBlock`")]
    pub type Block = crate::proxy::AddressBlock;
    #[deprecated(note = "renamed to `AcceptedConnection`")]
    pub type Call = crate::proxy::AcceptedConnection;
}

pub(crate) mod registry {
    #[deprecated(note = "use `needs(class, Capability::Disk)`")]
    #[must_use]
    pub fn is_of_disk(class: &str) -> bool {
        crate::registry::needs(class, crate::Capability::Disk)
    }
}

/// Like [`Round::draw`], for a long run on nodes with this election timeout.
///
/// # Errors
/// If a class is unknown or cannot have an effect on this cluster.
pub fn rounds(settings: &Settings, election: Duration) -> Result<Vec<Round>, ScheduleError> {
    Round::draw(settings, &long_run(election))
}

fn long_run(election: Duration) -> RoundOptions {
    RoundOptions { election: Some(election), skips_opening: true, ..RoundOptions::default() }
}

impl Round {
    /// Like [`Self::draw`], with the default options.
    ///
    /// # Errors
    /// If a class is unknown or cannot have an effect on this cluster.
    pub fn paced(settings: &Settings) -> Result<Vec<Self>, ScheduleError> {
        Self::draw(settings, &RoundOptions::default())
    }

    /// Like [`rounds`], for a system with shards.
    ///
    /// # Errors
    /// If a class is unknown or cannot have an effect on this cluster.
    pub fn with_shards(
        settings: &Settings,
        election: Duration,
    ) -> Result<Vec<Self>, ScheduleError> {
        Self::draw(settings, &RoundOptions { has_shards: true, ..long_run(election) })
    }
}

impl Capability {
    #[deprecated(note = "renamed to `check_prerequisites`")]
    pub fn machine(self) -> Result<(), String> {
        self.check_prerequisites()
    }
}

impl Context<'_> {
    #[deprecated(note = "renamed to `sleep`")]
    pub async fn rest(&self, time: Duration) -> bool {
        self.sleep(time).await
    }
}

#[cfg(feature = "mechanisms")]
impl Namespaces {
    #[deprecated(note = "renamed to `handle`")]
    #[must_use]
    pub fn door(&self, node: NodeId) -> Option<NamespaceHandle> {
        self.handle(node)
    }
}

// These types were released as unwind safe, which a lock without poisoning is not by itself.
#[cfg(feature = "mechanisms")]
mod unwinding {
    use super::{Namespaces, clock};

    impl std::panic::RefUnwindSafe for clock::ClockPage {}
    impl std::panic::UnwindSafe for clock::ClockPage {}
    impl std::panic::RefUnwindSafe for Namespaces {}
    impl std::panic::UnwindSafe for Namespaces {}
}

impl crate::Cause {
    /// Reads the cause of a receipt that has only a sentence. The phrases are those of earlier releases, and never change.
    #[must_use]
    pub fn from_released_reason(reason: &str) -> Self {
        let phrases = [
            ("nothing tried to cross a held link", Self::NoTraffic),
            ("no connection attempt was observed", Self::NoTraffic),
            ("no packet was sent over these links", Self::NoTraffic),
            ("the members did not change", Self::MembersUnchanged),
        ];
        let found = phrases.into_iter().find(|(phrase, _)| reason.contains(phrase));
        found.map_or(Self::Other, |(_, cause)| cause)
    }
}

impl crate::Receipt {
    /// Returns whether `reason` is that of a network fault that found no traffic to act on. Prefer [`Self::cause`].
    #[must_use]
    pub fn is_lack_of_traffic(reason: &str) -> bool {
        crate::Cause::from_released_reason(reason) == crate::Cause::NoTraffic
    }
}
