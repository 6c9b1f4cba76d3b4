//! Checks which isolation levels a history of transactions satisfies, and proves each violation.
//!
//! A [`History`] has transactions that read and write several keys. A key holds either a list, to
//! which writes append, or a register, whose value writes replace. Each value is written to a key
//! at most once, so a read shows which write it returned. [`check`] decides for each [`Level`]
//! whether a system with that level could have produced the history.
//!
//! ```
//! use checker::transactions::{DataType, History, Level, Outcome, check};
//! use checker::{Limits, Verdict};
//!
//! let (x, y) = (0, 1);
//! let mut history = History::new(DataType::List);
//! let (first, second) = (history.invoke(0), history.invoke(1));
//! history.complete(first, Outcome::Ok).read_list(x, &[]).write(y, 1);
//! history.complete(second, Outcome::Ok).read_list(y, &[]).write(x, 1);
//!
//! let levels = [Level::SnapshotIsolation, Level::Serializable];
//! let report = check(&history, &levels, Limits::default(), &|| false);
//! assert_eq!(report.levels[0].ruling, Verdict::Valid);
//! assert_eq!(report.levels[1].ruling, Verdict::Invalid);
//! assert_eq!(report.anomalies[0].name(), "G2-item"); // write skew
//! ```
//!
//! # Dependencies
//!
//! The order of a key's versions determines which transactions must have come before others:
//!
//! | name | T1 came before T2 because |
//! |---|---|
//! | `ww` | T2 wrote the next version after T1's |
//! | `wr` | T2 read the version that T1 wrote |
//! | `rw` | T1 read a version, and T2 wrote the next |
//! | process | both belong to one process, and T1 came first |
//! | real time | T1 had ended before T2 began |
//!
//! A cycle of such dependencies is a contradiction. Which level it violates depends on the kinds of
//! its edges (Adya, 1999):
//!
//! | level | violated by |
//! |---|---|
//! | read uncommitted | a cycle of `ww`; a read of a value that no transaction wrote |
//! | read committed | a cycle of `ww` and `wr`; a read of a failed or an intermediate write |
//! | read atomic | also a transaction that read one write of T1 and missed another |
//! | causal | also a missed write that precedes the reader by `wr` and process order |
//! | snapshot isolation | any cycle without two `rw` edges in a row |
//! | repeatable read, serializable | any cycle; these levels differ only in predicate reads |
//!
//! The strong variants add edges for process order or real-time order. [`check_model`] decides the
//! models between these levels, such as monotonic atomic view, and the session guarantees.
//!
//! # Lists
//!
//! For each key, the longest list that was read shows the order of the versions. So the
//! dependencies are known, and checking a level means looking for a cycle. `versions` numbers the
//! versions, `dependencies` computes the edges from these numbers without storing any, and
//! `components` finds the transactions on cycles in one pass. If there are no cycles, no level
//! needs further checks. Otherwise `lists` stores the edges between these few transactions in a
//! `graph` and checks the levels from weak to strong. Then `graph::cycle` and `lists::shortcuts`
//! find a short proof.
//!
//! Appends that no read shows come after all others, in an unknown order. Only snapshot isolation
//! depends on that order, and `solver` searches for it.
//!
//! # Registers
//!
//! A read shows which transaction wrote its value, but not which value came before. `solver` looks
//! for an order of the versions that explains all reads. The search begins with the order that
//! `registers::execution` guesses, which is usually right. The solver makes an assumption only if it
//! cannot deduce a dependency. If the guess is far off, as in a history without times,
//! `registers::deduction` first orders most versions by the order of the processes.
//! `registers::attempts` chooses which level to try next.
//!
//! A cycle that needs a certain order of the versions is only one case of a proof. `cases` finds the
//! cycles for the other orders, and names the anomaly after the mildest.
//!
//! # Unknown outcomes
//!
//! A transaction of unknown outcome committed if a committed transaction read one of its writes.
//! Otherwise the check ignores the transaction, because a legal execution stays legal without it.
//! Reads of a transaction of unknown outcome are never used, because it is unknown whether the
//! client received them from a transaction that committed.

mod accesses;
mod anomaly;
mod cases;
mod certain;
mod components;
mod dependencies;
mod explain;
mod graph;
mod history;
mod level;
mod lists;
mod models;
mod registers;
mod report;
mod solver;
mod versions;

pub use anomaly::{Access, Anomaly, AnomalyKind, Names, Proof, Reason, Step};
pub use cases::Cases;
pub use history::{DataType, History, KeyId, Operations, Outcome, StoredAccess, TxnId, ValueId};
pub use level::Level;
pub use models::{Model, ModelReport, check_model};
pub use report::{LevelRuling, Report, Undecided};

use crate::{Budget, Limits};
use report::Findings;

/// Checks which of `levels` a history satisfies. Checking fewer levels is faster.
///
/// Put the level that the system promises first. If that level is strict serializability and a
/// history of registers violates it, the other levels get a limited search and may stay unknown.
///
/// The check calls `stop` regularly. Once `stop` returns true, the check ends, and the levels that
/// are still undecided are reported as unknown.
pub fn check(
    history: &History,
    levels: &[Level],
    limits: Limits,
    stop: &(dyn Fn() -> bool + Sync),
) -> Report {
    check_with_cases(history, levels, limits, stop).0
}

/// Checks a history like [`check`], and also returns what [`Cases::explain`] needs to give the
/// reason for each order of writes that a proof uses.
pub fn check_with_cases(
    history: &History,
    levels: &[Level],
    limits: Limits,
    stop: &(dyn Fn() -> bool + Sync),
) -> (Report, Cases) {
    check_within(history, levels, &mut Budget::new(limits, stop))
}

fn check_within(history: &History, levels: &[Level], budget: &mut Budget<'_>) -> (Report, Cases) {
    let mut findings = Findings::new(levels);
    let done = budget.reserve(bytes(history)).and_then(|()| match history.data_type {
        DataType::List => lists::check(history, &mut findings, budget),
        DataType::Register => registers::check(history, &mut findings, budget),
    });
    if let Err(halt) = done {
        for level in levels {
            findings.halted(*level, halt);
        }
    }
    findings.report()
}

/// Estimates how many bytes the check of a valid history needs, without the history itself.
fn bytes(history: &History) -> u64 {
    let transactions = history.len() as u64;
    let operations = history.ops.len() as u64;
    match history.data_type {
        DataType::List => 10 * transactions + 14 * operations,
        DataType::Register => 120 * transactions + 60 * operations,
    }
}
