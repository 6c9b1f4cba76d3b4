//! Tests of the Raft core, without processes, sockets or clocks.
//!
//! * `golden`: scripts in `testdata/raft` that show every message, each named after a behaviour.
//! * `paper`: tests named after the sections and figures of the Raft paper.
//! * `membership`: membership changes and leadership transfers, from the paper and the thesis, with
//!   the deliberate bugs that concern them.
//! * `simulation`: whole clusters simulated from seeds (`cluster::simulator`), with checks that the
//!   faults occurred.
//! * `relays`: the same with the relay layer around the core.
//! * `compaction`: small clusters that compact their logs constantly.
//! * `churn`: random membership changes under faults.
//! * `scenarios`: the shortest scenario for each bug that random faults do not find reliably.
//! * `regressions`: bugs of other Raft implementations, by issue number.
//! * `bugs`: every deliberate bug, and what detects it.

mod bugs;
mod churn;
mod compaction;
mod golden;
mod membership;
mod network;
mod paper;
mod regressions;
mod relays;
mod scenarios;
mod script;
mod simulation;
