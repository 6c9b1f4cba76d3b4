//! Executes the runs of one command line, and shows them in the terminal.
//!
//! `planning` makes the plan. `single` gives one run its folder and hands it to the engine or the emulator. `series`
//! repeats that with further seeds, as a night of one command.
//! `retest` replays failed runs until it can say whether their failures are fixed.

mod planning;
pub(crate) mod retest;
mod series;
mod single;
#[cfg(test)]
mod tests;

pub(crate) use planning::{first_plan, given_or_drawn_seed};
pub(crate) use series::run_series;
pub(crate) use single::run_single;
