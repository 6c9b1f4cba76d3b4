//! Tests of the crate's public interface: schedules over many seeds, and the nemesis against a fake environment.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking, in its helpers too")]

mod administration;
mod admission;
mod classes;
mod disk_classes;
mod entries;
mod kinds;
mod message;
mod moments;
mod nemesis;
mod own_classes;
mod processes;
mod rounds;
mod schedule;
mod shape;
mod shards;
mod upgrades;
