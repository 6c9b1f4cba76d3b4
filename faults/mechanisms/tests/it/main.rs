//! Tests of the mechanisms, over real sockets, mounts and processes.
#![allow(clippy::disallowed_methods, reason = "tests own their folders")]
#![expect(clippy::unwrap_used, reason = "a test fails by panicking, in its helpers too")]

mod accept;
mod atomic;
mod calls;
mod clock;
mod detours;
mod disk;
mod disk_limitations;
mod echo;
mod holding;
mod lab;
mod leak;
mod message;
mod mounted_disk;
mod netns;
mod network;
mod one_way;
mod order;
mod pace;
mod proof;
mod real_ext4;
mod shared;
#[path = "../../../../cluster/tests/it/simulated_time.rs"]
mod simulated_time;
mod small_disk_faults;
mod transparency;
