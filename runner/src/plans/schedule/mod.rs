//! Decides when the faults of a plan strike, and checks that a schedule is a fair test.
//!
//! | module | does |
//! |---|---|
//! | `rounds`, `kinds` | draws the rounds, for each kind of node |
//! | `outage`, `upgrade` | adds a crash of all nodes, and the steps of an upgrade |
//! | `lossy` | makes partitions lose messages |
//! | `pacing`, `moments` | says how the nemesis plays the rounds, and what it may add |
//! | `entries`, `budget` | checks entries by themselves, and against the claims of the system |

pub(super) mod budget;
pub(super) mod entries;
pub(super) mod kinds;
mod lossy;
mod moments;
mod outage;
pub(super) mod pacing;
pub(super) mod rounds;
pub(super) mod upgrade;
