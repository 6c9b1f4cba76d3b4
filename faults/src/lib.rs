//! Fault injection: schedules of faults, and the nemesis that plays them.
//!
//! A [`Schedule`] says what goes wrong and when. It is a plain value, drawn from a seed by
//! [`schedule()`] or written by hand. The [`Nemesis`] plays a schedule against an [`Environment`],
//! which is everything that a [`Fault`] can access. It writes a [`Receipt`] for each fault: what was
//! requested, what took effect, how that is known, and when it was healed. Network faults go through
//! the proxy [`Hub`], which carries all connections between nodes, and between clients and nodes.
//! Faults of single messages are handled by [`message::Relays`] in front of the hub. A
//! [`Round`] is a short schedule that begins when the cluster has recovered from the previous one.
//!
//! Terms: a fault is *injected* and *healed*. A *class* is a kind of fault (`partition`, `kill`, `pause`, …). A
//! *target* describes which nodes are affected. A *link* is an ordered pair of nodes. A *held* link delivers no bytes
//! until it is released. A *network plan* says which links are held or slow. A *shape* is a way to partition the
//! network.
//!
//! Invariants, each covered by a test:
//! - a seed always gives the same schedule. Every class occurs early in the run, and no fault is active at the end of
//!   the run;
//! - a drawn schedule never separates more nodes from the majority than the fault budget allows;
//! - a network plan takes effect on all links at once, and nothing crosses a held link afterwards;
//! - held bytes are delivered exactly once and in order, or their connection is reset;
//! - every injected fault is healed, even if the nemesis is stopped, fails or is dropped;
//! - a fault counts only if its receipt shows that it had an effect.
//!
//! ```
//! use faults::{Settings, schedule};
//! use std::time::Duration;
//!
//! let settings = Settings::new(&["partition", "kill"], 5, Duration::from_secs(30), 7);
//! let faults = schedule(&settings)?;
//! assert_eq!(faults, schedule(&settings)?, "a seed is a schedule");
//! # Ok::<(), faults::ScheduleError>(())
//! ```

mod claims;
pub mod clock;
pub mod disk;
mod environment;
mod error;
mod fault;
mod join;
mod membership;
pub mod message;
mod milliseconds;
mod nemesis;
pub mod netns;
mod network;
mod process;
pub mod proxy;
mod random;
mod receipt;
pub mod registry;
mod schedule;
mod target;

pub use claims::{Budget, Load, Power};
pub use clock::{Clock, Clocks};
pub use disk::bit_flip::BitFlip;
pub use disk::error::DiskError;
pub use disk::full::DiskFull;
pub use disk::hang::DiskHang;
pub use disk::power_loss::PowerLoss;
pub use disk::slow::DiskSlow;
pub use environment::{AppliedPlan, Environment, Network};
pub use error::{BoxFuture, EnvironmentError};
pub use fault::{Context, Draft, Fault, Proof};
pub use membership::administration::{Administration, Handover, Member, Members, SnapshotTaken};
pub use membership::replace::Membership;
pub use membership::snapshot::Snapshot;
pub use membership::transfer::Transfer;
pub use message::{Message, Messages};
pub use nemesis::{Nemesis, PlayedSchedule};
pub use network::client_cut::ClientCut;
pub use network::flap::Flap;
pub use network::link::{
    ClientConnection, ClientCounters, ClientRule, Heal, Link, LinkCounters, LinkMode, LinkRule,
    NetworkPlan,
};
pub use network::pace::{AcceptPolicy, Distribution, FlapPeriod, Pace, SLOT};
pub use network::partition::Partition;
pub use network::plans::ActivePlans;
pub use network::shape::PartitionShape;
pub use network::slow::Slow;
pub use network::unreachable::Unreachable;
pub use process::control::{CpuShare, ObservedProcess, ProcessState, ProcessUsage, Processors};
pub use process::crash::Crash;
pub use process::kill::Kill;
pub use process::pause::Pause;
pub use process::starve::Starve;
pub use proxy::Hub;
pub use random::Random;
pub use receipt::Receipt;
pub use schedule::draw::schedule;
pub use schedule::recipes::{After, RECIPES, Recipe, Start, Step};
pub use schedule::rounds::{Round, rounds};
pub use schedule::settings::{Intensity, ScheduleError, Settings};
pub use schedule::timeline::UNCOUNTED_END;
pub use schedule::{Entry, Schedule, Trigger};
pub use target::{Resolved, Target, minority, resolve};

/// The former name of [`ActivePlans`].
#[deprecated(note = "renamed to `ActivePlans`")]
pub type Wiring = ActivePlans;

/// The former name of [`AcceptPolicy`].
#[deprecated(note = "renamed to `AcceptPolicy`")]
pub type Accept = AcceptPolicy;

/// The former name of [`AppliedPlan`].
#[deprecated(note = "renamed to `AppliedPlan`")]
pub type Applied = AppliedPlan;

/// The former name of [`LinkCounters`].
#[deprecated(note = "renamed to `LinkCounters`")]
pub type Counters = LinkCounters;

/// The former name of [`LinkMode`].
#[deprecated(note = "renamed to `LinkMode`")]
pub type Mode = LinkMode;

/// The former name of [`FlapPeriod`].
#[deprecated(note = "renamed to `FlapPeriod`")]
pub type Period = FlapPeriod;

/// The former name of [`NetworkPlan`].
#[deprecated(note = "renamed to `NetworkPlan`")]
pub type Plan = NetworkPlan;

/// The former name of [`PlayedSchedule`].
#[deprecated(note = "renamed to `PlayedSchedule`")]
pub type Played = PlayedSchedule;

/// The former name of [`CpuShare`].
#[deprecated(note = "renamed to `CpuShare`")]
pub type Ration = CpuShare;

/// The former name of [`LinkRule`].
#[deprecated(note = "renamed to `LinkRule`")]
pub type Rule = LinkRule;

/// The former name of [`PartitionShape`].
#[deprecated(note = "renamed to `PartitionShape`")]
pub type Shape = PartitionShape;

/// The former name of [`ObservedProcess`].
#[deprecated(note = "renamed to `ObservedProcess`")]
pub type Sighting = ObservedProcess;

/// The former name of [`ProcessUsage`].
#[deprecated(note = "renamed to `ProcessUsage`")]
pub type Use = ProcessUsage;

/// The former name of [`UNCOUNTED_END`].
#[deprecated(note = "renamed to `UNCOUNTED_END`")]
pub const EDGE: std::time::Duration = UNCOUNTED_END;
