//! Decides a promise, although a read does not show why a row is absent.
//!
//! The promise holds if it holds with some version for each absence; the first guess usually does. It is violated if it
//! is violated without the absences. Otherwise the search takes an absence from the anomaly of the guess, and tries both
//! versions.

use super::table::Table;
use super::versions::{Absence, Access, Versions};
use crate::JudgeOptions;
use crate::builtin::transactions::promise::{Criterion, Promise};
use checker::transactions::{Anomaly, AnomalyKind, Level, Model, Proof, Reason, Undecided};
use checker::{Halt, Verdict};
use std::collections::{BTreeMap, BTreeSet};

/// How many absences a search may try. This also limits the depth of its recursion.
const BRANCH_LIMIT: u32 = 1000;

/// The anomaly that follows from some choice of versions.
pub(super) struct Case {
    pub(super) choices: Vec<(Absence, Access)>,
    pub(super) anomaly: Anomaly,
    /// The transactions of the anomaly, and those that show that these committed.
    transactions: BTreeSet<usize>,
}

/// Returns cases that cover every choice of versions, or no case if the promise holds.
fn refute(
    table: &Table<'_>,
    promise: &Promise,
    options: &JudgeOptions<'_>,
) -> Result<Vec<Case>, Halt> {
    let allows_phantoms = promise.name == Level::RepeatableRead.name();
    let versions = Versions::new(table, allows_phantoms, options)?;
    Search { versions, promise, options, chosen: BTreeMap::new(), branches: 0 }.run()
}

struct Search<'a> {
    versions: Versions<'a>,
    promise: &'a Promise,
    options: &'a JudgeOptions<'a>,
    chosen: BTreeMap<Absence, Access>,
    branches: u32,
}

/// What a check does with the absences whose version is not chosen yet.
#[derive(Clone, Copy)]
enum OpenAbsences {
    Guess,
    LeaveOut,
}

impl Search<'_> {
    /// Returns cases that cover every version of the absences that are not `chosen` yet, or no case if the promise
    /// holds with some of these versions.
    fn run(&mut self) -> Result<Vec<Case>, Halt> {
        // No branch is needed if the promise holds with the guesses, or fails without the open absences.
        let Some(guessed) = self.check(OpenAbsences::Guess)? else { return Ok(Vec::new()) };
        if let Some(certain) = self.check(OpenAbsences::LeaveOut)? {
            return Ok(vec![certain]);
        }

        // The anomaly rests on a guess, so try both versions of one absence.
        self.branches += 1;
        let (absence, guess) = self.suspect(&guessed).ok_or(Halt::Steps)?;
        if self.branches > BRANCH_LIMIT {
            return Err(Halt::Steps);
        }

        let other = if guess == Access::AlreadyDeleted {
            Access::NotYetInserted
        } else {
            Access::AlreadyDeleted
        };
        let mut all = Vec::new();
        for version in [other, guess] {
            self.chosen.insert(absence, version);
            let mut cases = self.run()?;
            self.chosen.remove(&absence);
            // A result that does not involve the reader is the same for both versions.
            if !cases.iter().any(|case| case.transactions.contains(&absence.txn)) {
                return Ok(cases);
            }
            cases.iter_mut().for_each(|case| case.choices.insert(0, (absence, version)));
            all.extend(cases);
        }
        Ok(all)
    }

    /// Looks for a forbidden anomaly. Returns `None` if the promise holds, and a `Halt` if it is undecided.
    fn check(&self, open_absences: OpenAbsences) -> Result<Option<Case>, Halt> {
        if (self.options.stop)() {
            return Err(Halt::Stopped);
        }

        let (history, witnesses) = self.versions.history(|absence, guess| {
            match (self.chosen.get(&absence), open_absences) {
                (Some(version), _) => Some(*version),
                (None, OpenAbsences::Guess) => Some(guess),
                (None, OpenAbsences::LeaveOut) => None,
            }
        });
        let (report, _) = self.promise.check(&history, &[self.promise.level], self.options);
        if report.levels[0].ruling == Verdict::Valid {
            return Ok(None);
        }

        let mut anomalies = report.anomalies.into_iter();
        let Some(anomaly) = anomalies.find(|anomaly| self.proves_violation(anomaly)) else {
            return Err(match report.levels.iter().find_map(|level| level.undecided) {
                Some(Undecided::Halted(halt)) => halt,
                _ => Halt::Steps,
            });
        };

        // A transaction of unknown outcome needs the chain of readers that proves its commit.
        let with_witnesses = |txn: &u32| {
            std::iter::successors(Some(*txn as usize), |txn| witnesses.get(txn).copied())
        };
        let transactions = anomaly.transactions.iter().flat_map(with_witnesses).collect();
        Ok(Some(Case { choices: Vec::new(), anomaly, transactions }))
    }

    /// Returns whether the promise forbids an anomaly, in whichever order each read found its rows.
    fn proves_violation(&self, anomaly: &Anomaly) -> bool {
        if !self.promise.forbids(anomaly) {
            return false;
        }
        match self.promise.criterion {
            Criterion::Model(model) if depends_on_order_of_rows(model) => {
                anomaly.kind.is_impossible_read()
                    || matches!(anomaly.kind, AnomalyKind::G1a | AnomalyKind::G1b)
            }
            _ => true,
        }
    }

    /// Returns the guess that most likely caused an anomaly.
    fn suspect(&self, case: &Case) -> Option<(Absence, Access)> {
        let guesses = case.transactions.iter().flat_map(|txn| self.versions.guesses(*txn));
        guesses.filter(|(absence, _)| !self.chosen.contains_key(absence)).max_by_key(
            |(absence, _)| {
                // Prefer an absence that the proof uses, then a row that a transaction of the case
                // deleted.
                let (_, writers) = self.versions.table.rows[absence.key];
                let is_used = reads(&case.anomaly).contains(&(absence.txn, absence.key));
                (is_used, writers.deleter.is_some_and(|txn| case.transactions.contains(&txn)))
            },
        )
    }
}

/// Returns whether a model binds only the later reads of a transaction. One read finds its rows in an unknown order.
pub(super) fn depends_on_order_of_rows(model: Model) -> bool {
    model.weaker_level() != Some(Level::ReadAtomic)
        && !matches!(model, Model::ReadYourWrites | Model::MonotonicReads)
}

/// Returns the reads on which an anomaly rests, each as a transaction and a key.
pub(super) fn reads(anomaly: &Anomaly) -> Vec<(usize, usize)> {
    match &anomaly.proof {
        Proof::Access { txn, key, .. } | Proof::Conflict { key, second: (txn, _), .. } => {
            vec![(*txn as usize, *key as usize)]
        }
        Proof::Cycle(steps) => Vec::from_iter(steps.iter().filter_map(|step| match step.reason {
            Reason::Read { key, .. } => Some((step.to as usize, key as usize)),
            Reason::Overwrite { key, .. } => Some((step.from as usize, key as usize)),
            _ => None,
        })),
    }
}

/// A part of a history that violates a promise, with the proof.
pub(super) struct Counterexample<'a> {
    pub(super) table: Table<'a>,
    pub(super) cases: Vec<Case>,
}

impl<'a> Counterexample<'a> {
    /// Returns a counterexample, or `None` if the promise holds.
    pub(super) fn find(
        table: &Table<'a>,
        promise: &Promise,
        options: &JudgeOptions<'_>,
    ) -> Result<Option<Self>, Halt> {
        let cases = refute(table, promise, options)?;
        if cases.is_empty() {
            return Ok(None);
        }
        let mut found = Self { table: table.clone(), cases };
        // Rows that are never deleted give the simplest proofs.
        found.reduce(table.with_rows(|row| table.writers(row).deleter.is_none()), promise, options);
        Ok(Some(found))
    }

    /// Removes the transactions and rows that the proof does not need.
    pub(super) fn shrink(&mut self, promise: &Promise, options: &JudgeOptions<'_>) {
        let involved = self.involved();
        self.reduce(self.table.with_transactions(|txn| involved.contains(&txn)), promise, options);
        // Each attempt below is a whole search, so they are made only if the table is down to the proof.
        let is_small = self.table.transactions.len() == involved.len();
        let goes_on = || is_small && !(options.stop)();
        for dropped in (0..involved.len()).rev().take_while(|_| goes_on()) {
            self.reduce(self.table.with_transactions(|txn| txn != dropped), promise, options);
        }
        for (dropped, _) in self.table.rows.clone().into_iter().take_while(|_| goes_on()) {
            self.reduce(self.table.with_rows(|row| row != dropped), promise, options);
        }
    }

    /// Replaces the table with a part of it, if the part violates the promise too.
    fn reduce(&mut self, table: Table<'a>, promise: &Promise, options: &JudgeOptions<'_>) {
        let cases = refute(&table, promise, options).unwrap_or_default();
        if !cases.is_empty() {
            *self = Self { table, cases };
        }
    }

    /// Returns the transactions of all cases, and the other writers of the rows that these change.
    pub(super) fn involved(&self) -> BTreeSet<usize> {
        let core: BTreeSet<usize> =
            self.cases.iter().flat_map(|case| &case.transactions).copied().collect();
        let writers = self.table.rows.iter().map(|(_, row)| [row.inserter, row.deleter]);
        let others = writers.filter(|pair| pair.iter().flatten().any(|txn| core.contains(txn)));
        others.flatten().flatten().chain(core.iter().copied()).collect()
    }
}
