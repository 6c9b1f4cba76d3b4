//! Tests the `harness` command from the outside: exit codes, output and files.
//!
//! The exit codes are 0 for valid, 1 for invalid, 2 for unknown, 254 for bad arguments or unreadable input, 255 for a
//! failure of the harness or its environment, and 130 for an interrupted run.
#![allow(clippy::disallowed_methods, reason = "tests own their folders")]
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod administration;
mod backups;
mod bad_input;
mod certificate;
mod check;
mod check_formats;
mod check_readings;
mod client;
mod command;
mod containers;
mod corpus;
mod crash_states;
mod deployment;
mod described;
mod disk;
mod etcd;
mod files;
mod folder;
mod help;
mod hosts;
mod init;
mod known;
mod lifecycle;
mod limits;
mod logs;
mod machine;
mod maelstrom;
mod models;
mod moments;
mod namespaces;
mod nightly;
mod node_errors;
mod operations;
mod own_faults;
mod own_model;
mod packets;
mod plan;
mod playground;
mod postgres;
mod promises;
mod raft_rules;
mod recorded;
mod report;
mod runs;
mod secrets;
mod shards;
mod simulate;
mod skip;
mod supervisor;
mod testing;
mod text;
mod transactions;
mod upgrades;
mod valid;
mod wait;
mod walkthrough;
