//! Decides when the faults of a plan strike, and checks that a schedule is a fair test.
//!
//! | module | does |
//! |---|---|
//! | `rounds`, `kinds` | prepares the rounds, for each kind of node |
//! | `upgrade` | adds the steps of an upgrade |
//! | `lossy` | makes partitions lose messages |
//! | `pacing`, `moments` | says what the nemesis may draw, and how it plays the rounds |
//! | `entries`, `budget` | checks entries by themselves, and against the claims of the system |

pub(super) mod budget;
pub(super) mod entries;
pub(super) mod kinds;
mod lossy;
mod moments;
pub(super) mod pacing;
pub(super) mod rounds;
pub(super) mod upgrade;
