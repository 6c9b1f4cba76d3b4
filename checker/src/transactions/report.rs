//! The result of a check.

use super::anomaly::{Anomaly, Proof};
use super::cases::{Cases, Finding};
use super::history::{History, KeyId, TxnId, ValueId};
use super::level::{Isolation, Level, Order};
use crate::{Halt, Verdict};

/// The result of a check: a verdict for each level, and the anomalies that were found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// A verdict for each requested level, in the order requested.
    pub levels: Vec<LevelRuling>,
    /// One anomaly of each kind that was found, the worst first.
    pub anomalies: Vec<Anomaly>,
}

/// Whether a history satisfies a level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LevelRuling {
    /// The level.
    pub level: Level,
    /// Valid if some choice of the unknown outcomes satisfies the level.
    pub ruling: Verdict,
    /// For an invalid level, the index in [`Report::anomalies`] of an anomaly that violates it.
    pub anomaly: Option<usize>,
    /// For an unknown level, the reason.
    pub undecided: Option<Undecided>,
}

/// Why a level could not be decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Undecided {
    /// A value was written to a key twice, so it is unknown which write was read. This is a mistake
    /// in the history, not in the system. Other keys may still show that the level is violated.
    WrittenTwice {
        /// The key.
        key: KeyId,
        /// The value.
        value: ValueId,
        /// Two transactions that wrote the value, or the same transaction twice.
        writers: [TxnId; 2],
    },
    /// A limit was reached.
    Halted(Halt),
}

/// What a check has found so far.
pub(super) struct Findings {
    asked: Vec<Level>,
    pub(super) anomalies: Vec<Anomaly>,
    cases: Cases,
    /// A value that was written twice.
    ambiguous: Option<Undecided>,
    undecided: Vec<(Level, Halt)>,
}

impl Findings {
    pub(super) fn new(levels: &[Level]) -> Self {
        let asked = levels.to_vec();
        Self {
            asked,
            anomalies: Vec::new(),
            cases: Cases::default(),
            ambiguous: None,
            undecided: Vec::new(),
        }
    }

    /// Returns the requested levels, in the order in which the caller named them.
    pub(super) fn asked(&self) -> &[Level] {
        &self.asked
    }

    /// Returns an isolation and an order that together imply all requested levels.
    pub(super) fn strongest(&self) -> (Isolation, Order) {
        let isolation = self.asked.iter().map(|level| level.isolation()).max();
        let order = self.asked.iter().map(|level| level.order()).max();
        (isolation.unwrap_or(Isolation::ReadUncommitted), order.unwrap_or(Order::Any))
    }

    /// Returns the requested levels and the levels that they imply, from weak to strong. The weaker
    /// levels are needed to name anomalies. `Serializable` is left out, because it is the same as
    /// `RepeatableRead` here.
    pub(super) fn levels_to_check(&self) -> Vec<Level> {
        Level::ALL
            .into_iter()
            .filter(|level| *level != Level::Serializable)
            .filter(|level| self.asked.iter().any(|asked| asked.implies(*level)))
            .collect()
    }

    /// Returns whether an anomaly violates a level.
    pub(super) fn is_broken(&self, level: Level) -> bool {
        self.anomalies.iter().any(|anomaly| level.implies(anomaly.rules_out))
    }

    /// Runs `check` and records its result, unless a known cycle already violates the level.
    pub(super) fn check_level(
        &mut self,
        level: Level,
        check: impl FnOnce(&Self) -> Result<Option<Finding>, Halt>,
    ) {
        if !self.has_cycle(level) {
            match check(self) {
                Ok(None) => {}
                Ok(Some(finding)) => {
                    self.anomalies.push(finding.anomaly.clone());
                    self.cases.push(finding);
                }
                Err(halt) => self.halted(level, halt),
            }
        }
    }

    /// Returns whether a cycle violates a level.
    fn has_cycle(&self, level: Level) -> bool {
        self.anomalies.iter().any(|anomaly| {
            level.implies(anomaly.rules_out) && matches!(anomaly.proof, Proof::Cycle(_))
        })
    }

    /// Records that a value was written to a key twice.
    pub(super) fn written_twice(&mut self, history: &History, (key, value): (KeyId, ValueId)) {
        let writers = history.written_twice(key, value);
        self.ambiguous = writers.map(|writers| Undecided::WrittenTwice { key, value, writers });
    }

    /// Records that a limit was reached before a level was decided.
    pub(super) fn halted(&mut self, level: Level, halt: Halt) {
        self.undecided.push((level, halt));
    }

    /// Turns the findings into a verdict for each level.
    pub(super) fn report(mut self) -> (Report, Cases) {
        self.anomalies.sort_by_key(|anomaly| {
            let weakest = anomaly.rules_out;
            (weakest.order(), weakest.isolation(), anomaly.transactions.len())
        });
        let levels = self.asked.iter().map(|level| self.verdict(*level)).collect();
        (Report { levels, anomalies: self.anomalies }, self.cases)
    }

    fn verdict(&self, level: Level) -> LevelRuling {
        let anomaly = self.anomalies.iter().position(|anomaly| level.implies(anomaly.rules_out));
        let undecided = self.ambiguous.or(self.halt(level).map(Undecided::Halted));
        let (verdict, undecided) = match (anomaly, undecided) {
            (Some(_), _) => (Verdict::Invalid, None),
            (None, Some(undecided)) => (Verdict::Unknown, Some(undecided)),
            (None, None) => (Verdict::Valid, None),
        };
        LevelRuling { level, ruling: verdict, anomaly, undecided }
    }

    /// Returns the limit that left a level undecided, unless a stronger level holds.
    fn halt(&self, level: Level) -> Option<Halt> {
        let halt_of = |level: Level| {
            let is_same = |other: Level| level.implies(other) && other.implies(level);
            self.undecided.iter().find(|(undecided, _)| is_same(*undecided)).map(|(_, halt)| *halt)
        };
        let is_implied = self.asked.iter().any(|stronger| {
            stronger.implies(level) && halt_of(*stronger).is_none() && !self.is_broken(*stronger)
        });
        if is_implied { None } else { halt_of(level) }
    }
}
