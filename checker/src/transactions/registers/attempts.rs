//! Chooses the order in which the levels of a history of registers are tried.
//!
//! A stronger level leaves fewer orders, so it is usually much faster to decide, and if it holds,
//! the requested level holds too. A weaker level may be the fastest way to find a violation. Any of
//! these searches can take very long, so they take turns, with more steps in each round.

use super::Registers;
use crate::transactions::cases::Finding;
use crate::transactions::level::{Isolation, Level, Order};
use crate::transactions::report::Findings;
use crate::{Budget, Halt};

/// The levels that are tried before the requested levels that they imply.
const SHORTCUTS: [Level; 4] = [
    Level::StrongSnapshotIsolation,
    Level::StrongSessionSnapshotIsolation,
    Level::StrictSerializable,
    Level::StrongSessionSerializable,
];

/// The steps that a level gets in the first round, in addition to those for each operation. A level
/// that cannot change the verdict gets no more, because the verdict should not wait for it.
const STEPS: u64 = 10_000_000;
const STEPS_PER_OPERATION: u64 = 200;
/// A level that only helps to name an anomaly gets this fraction of the steps.
const NAMING_DIVISOR: u64 = 8;
/// Each round gives a level this many times the steps of the round before.
const GROWTH: u64 = 4;

/// Checks the levels of `findings`.
pub(super) fn check(registers: &Registers<'_>, findings: &mut Findings, budget: &mut Budget<'_>) {
    let mut attempts =
        Attempts { registers, holds: Vec::new(), found: Vec::new(), halted: Vec::new() };
    let steps = STEPS + STEPS_PER_OPERATION * registers.history.ops.len() as u64;
    attempts.decide(findings, steps, budget);
    // An anomaly is named after the weakest level that it violates, so the remaining levels get a
    // short search too.
    let levels = findings.levels_to_check();
    let steps = steps / NAMING_DIVISOR;
    for level in attempts.shortcuts() {
        let is_new = attempts.halted.iter().all(|(halted, _)| *halted != level);
        if is_new && attempts.is_useful(level, &levels, findings) {
            attempts.attempt(level, steps, findings, budget);
        }
    }
    for level in levels {
        findings.check_level(level, |findings| attempts.result(level, findings, steps, budget));
    }
}

/// The results of the levels that were tried.
struct Attempts<'a> {
    registers: &'a Registers<'a>,
    holds: Vec<Level>,
    found: Vec<Finding>,
    halted: Vec<(Level, Halt)>,
}

impl Attempts<'_> {
    /// Tries levels until the requested levels are decided, or the budget is spent.
    ///
    /// `steps` is the limit for each level in the first round.
    fn decide(&mut self, findings: &Findings, mut steps: u64, budget: &mut Budget<'_>) {
        let strict = Level::StrictSerializable;
        let asked = findings.asked();
        let is_strict_asked = asked.first() == Some(&strict);
        let (strongest_isolation, _) = findings.strongest();
        let needs_search = strongest_isolation > Isolation::ReadCommitted;
        if needs_search {
            self.try_strongest(is_strict_asked, findings, budget);
        }

        let implies_asked = |level: Level| asked.iter().any(|asked| level.implies(*asked));
        let mut levels = self.levels_to_try(findings);
        loop {
            for level in &levels {
                if self.is_useful(*level, asked, findings) {
                    // A weaker level can find an anomaly, but cannot confirm a requested level.
                    let steps = if implies_asked(*level) { steps } else { steps / NAMING_DIVISOR };
                    self.attempt(*level, steps, findings, budget);
                }
            }

            // Only a level that ran out of steps gets another turn.
            levels.retain(|level| {
                self.is_useful(*level, asked, findings)
                    && self.halted.contains(&(*level, Halt::Steps))
            });
            let can_confirm_asked = levels.iter().any(|level| implies_asked(*level));
            let is_budget_spent = budget.spend(0).is_err();
            if is_strict_asked || !can_confirm_asked || is_budget_spent {
                return;
            }
            // The last level need not take turns.
            steps = if levels.len() == 1 { u64::MAX } else { steps.saturating_mul(GROWTH) };
        }
    }

    /// Returns the shortcuts that imply a requested level, followed by the other levels to check.
    fn levels_to_try(&self, findings: &Findings) -> Vec<Level> {
        let mut levels = self.shortcuts();
        levels.retain(|level| findings.asked().iter().any(|asked| level.implies(*asked)));
        let mut others = findings.levels_to_check();
        others.retain(|level| !levels.contains(level));
        levels.extend(others);
        levels
    }

    /// Tries strict serializability, which most histories satisfy, and which implies all other levels.
    /// Without times, only the guessed order is tried, unless the level `is_asked` for.
    fn try_strongest(&mut self, is_asked: bool, findings: &Findings, budget: &mut Budget<'_>) {
        let strict = Level::StrictSerializable;
        if !self.is_open(strict, findings) {
            return;
        }
        let registers = self.registers;
        if !registers.has_times && registers.is_guess_right(budget) {
            self.holds.push(strict);
        } else if is_asked || registers.has_times {
            self.attempt(strict, u64::MAX, findings, budget);
        }
    }

    /// Returns the levels of `SHORTCUTS`, without those about real time if the history has no times.
    fn shortcuts(&self) -> Vec<Level> {
        let differs = |level: &Level| self.registers.has_times || level.order() < Order::RealTime;
        SHORTCUTS.into_iter().filter(differs).collect()
    }

    fn is_known_to_hold(&self, level: Level) -> bool {
        // Without times, real time adds nothing to the order of the processes.
        let order = if self.registers.has_times {
            level.order()
        } else {
            level.order().min(Order::Process)
        };
        self.holds
            .iter()
            .any(|other| other.isolation() >= level.isolation() && other.order() >= order)
    }

    /// Returns whether a level is known neither to hold nor to be violated.
    fn is_open(&self, level: Level, findings: &Findings) -> bool {
        !self.is_known_to_hold(level)
            && !self.found.iter().any(|found| level.implies(found.anomaly.rules_out))
            && !findings.is_broken(level)
    }

    /// Returns whether a level is open and could decide one of the `wanted` levels.
    fn is_useful(&self, level: Level, wanted: &[Level], findings: &Findings) -> bool {
        let mut open = wanted.iter().filter(|wanted| self.is_open(**wanted, findings));
        self.is_open(level, findings)
            && open.any(|wanted| {
                let needs_search = wanted.isolation() > Isolation::ReadCommitted;
                wanted.implies(level) || (needs_search && level.implies(*wanted))
            })
    }

    /// Checks a level within `steps`, and records the result.
    fn attempt(&mut self, level: Level, steps: u64, findings: &Findings, budget: &mut Budget<'_>) {
        self.halted.retain(|(halted, _)| *halted != level);
        match self.registers.check(level, steps, findings, budget) {
            Ok(None) => self.holds.push(level),
            Ok(Some(found)) => self.found.push(found),
            Err(halt) => self.halted.push((level, halt)),
        }
    }

    /// Returns the anomaly that violates a level. Checks the level if that has not been tried.
    fn result(
        &mut self,
        level: Level,
        findings: &Findings,
        steps: u64,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Finding>, Halt> {
        if self.is_known_to_hold(level) {
            return Ok(None);
        }
        if let Some(place) = self.found.iter().position(|found| found.anomaly.rules_out == level) {
            return Ok(Some(self.found.swap_remove(place)));
        }
        match self.halted.iter().find(|(halted, _)| *halted == level) {
            Some((_, halt)) => Err(*halt),
            None => self.registers.check(level, steps, findings, budget),
        }
    }
}
