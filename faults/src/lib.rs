//! Fault injection: schedules of faults, and the nemesis that plays them.
//!
//! A [`Schedule`] says what goes wrong and when. It is a plain value, written by hand or drawn during the run as
//! [`Round`]s. The [`Nemesis`] plays a schedule against an [`Environment`],
//! which is everything that a [`Fault`] can access. It writes a [`Receipt`] for each fault: what was
//! requested, what took effect, how that is known, and when it was healed. A
//! [`Round`] is a short schedule that begins when the cluster has recovered from the previous one.
//!
//! Terms: a fault is *injected* and *healed*. A *class* is a kind of fault (`partition`, `kill`, `pause`, …). A
//! *target* describes which nodes are affected. A *link* is an ordered pair of nodes. A *held* link delivers no bytes
//! until it is released. A *network plan* says which links are held or slow. A *shape* is a way to partition the
//! network.
//!
//! | module | what it holds |
//! |---|---|
//! | `fault` | the trait [`Fault`], and what a system allows and survives |
//! | `classes` | the fault classes, and their list |
//! | `schedule`, `entry`, `target` | what goes wrong and when |
//! | `moments` | disk operations, log lines and connections at which a fault can strike |
//! | `nemesis` | the player of schedules and rounds, and the generator of rounds |
//! | `environment` | the interface to the system under test |
//! | [`migrate`] | the conversion of data that earlier releases stored |
//! | `network`, [`message`], [`disk`], [`clock`] | the commands for networks, disks and clocks, and their replies |
//!
//! The code that breaks a real network, disk or clock needs Linux, and is in the crate `mechanisms`.
//!
//! Invariants, each covered by a test:
//! - a run tests every class that it has time for, and records its rounds;
//! - a drawn schedule never asks for more than the system claims to survive;
//! - every injected fault is healed, even if the nemesis is stopped, fails or is dropped;
//! - a fault counts only if its receipt shows that it had an effect.

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod class_name;
mod classes;
pub mod clock;
pub mod disk;
mod entry;
mod environment;
mod error;
mod fault;
mod join;
pub mod message;
pub mod migrate;
pub mod moments;
mod nemesis;
mod network;
mod random;
#[cfg(feature = "samples")]
pub mod samples;
mod schedule;
mod target;

pub use classes::*;
pub use clock::Clocks;
pub use entry::{Entry, LoadChange, LoadLimits, LoadMix, LoadWeights, Trigger};
pub use environment::{
    Administration, AppliedPlan, BackupMode, Backups, Cause, CommandCall, CommandStep, Commands,
    CpuShare, Disturbance, Environment, Handover, Leaders, Member, Members, Network,
    ObservedProcess, ObservedShutdown, ObservedVersion, PacketCounts, Packets, PowerEffect,
    PowerStep, ProcessState, ProcessUsage, Processes, Processors, Receipt, RestoreOutcome, Run,
    Shard, ShardMap, Shards, SnapshotTaken, Strike, Upgrades,
};
pub use error::{BoxFuture, EnvironmentError, TryFuture};
pub use fault::{
    Budget, Capability, Claim, Class, Fault, FaultContext, FaultEvidence, Load, NodeKind,
};
pub use message::Messages;
pub use moments::names::{matches, path_kind};
pub use moments::{Aim, CatalogGrowth, Moment, MomentCatalog, MomentLog};
pub use nemesis::{Nemesis, Playback, PlayedSchedule};
pub use network::link::{
    ClientConnection, ClientCounters, ClientRule, Heal, Link, LinkCounters, LinkMode, LinkRule,
    NetworkPlan,
};
pub use network::pace::{AcceptPolicy, FlapPeriod, Pace, SLOT};
pub use network::shape::PartitionShape;
pub use random::Random;
pub use schedule::budget::{Counting, UNCOUNTED_END};
pub use schedule::settings::{Intensity, ScheduleError, ScheduleSettings};
pub use schedule::{Round, Schedule};
pub use target::{Target, minority, resolve};
