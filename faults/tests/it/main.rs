//! Tests of the crate's public interface: the proxy over real sockets, schedules over many seeds, and
//! the nemesis against a fake environment.
#![allow(clippy::disallowed_methods, reason = "tests own their folders")]
#![expect(clippy::unwrap_used, reason = "a test fails by panicking, in its helpers too")]

mod accept;
mod administration;
mod admission;
mod atomic;
mod calls;
mod classes;
mod clock;
mod detours;
mod disk;
mod disk_classes;
mod disk_limitations;
mod echo;
mod entries;
mod fake_environment;
mod fake_machines;
mod holding;
mod kinds;
mod lab;
mod leak;
mod message;
mod moments;
mod mounted_disk;
mod nemesis;
mod netns;
mod network;
mod one_way;
mod order;
mod own_classes;
mod pace;
mod processes;
mod proof;
mod real_ext4;
mod rounds;
mod schedule;
mod shape;
mod shards;
mod shared;
#[path = "../../../cluster/tests/it/simulated_time.rs"]
mod simulated_time;
mod small_disk_faults;
mod transparency;
mod upgrades;
