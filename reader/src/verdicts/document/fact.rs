//! The facts of checks that code reads back, each with its name in `verdict.json` and its type.
//!
//! A key that only one module uses is declared there. A fact that is only written needs no key: see [`Check::fact`].

use super::Check;
use faults::Strike;
use records::values::verdict::Verdict;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, to_value};
use std::marker::PhantomData;
use workloads::{ModelViolation, Staleness};

/// The name of a fact whose value is a `T`.
pub(crate) struct FactKey<T> {
    name: &'static str,
    value: PhantomData<T>,
}

impl<T> FactKey<T> {
    pub(crate) const fn new(name: &'static str) -> Self {
        Self { name, value: PhantomData }
    }
}

// The derived traits would require them of `T`.
impl<T> Copy for FactKey<T> {}

impl<T> Clone for FactKey<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl Check {
    /// Returns a fact. `None` if it is absent, or has another form in a stored verdict.
    pub(crate) fn get<T: DeserializeOwned>(&self, key: FactKey<T>) -> Option<T> {
        T::deserialize(self.facts.get(key.name)?).ok()
    }

    /// Like [`Self::get`], without copying the text.
    pub(crate) fn get_str(&self, key: FactKey<String>) -> Option<&str> {
        self.facts.get(key.name)?.as_str()
    }

    pub(crate) fn has<T>(&self, key: FactKey<T>) -> bool {
        self.facts.contains_key(key.name)
    }

    pub(crate) fn set<T: Serialize>(&mut self, key: FactKey<T>, value: T) {
        self.facts.insert(key.name.to_owned(), to_value(value).expect("a fact is plain data"));
    }

    pub(crate) fn with<T: Serialize>(mut self, key: FactKey<T>, value: T) -> Self {
        self.set(key, value);
        self
    }

    /// Adds an item to a fact that is a list.
    pub(crate) fn push<T: Serialize>(&mut self, key: FactKey<Vec<T>>, item: T) {
        if let Value::Array(list) = self.facts.entry(key.name).or_insert(Value::Array(Vec::new())) {
            list.push(to_value(item).expect("a fact is plain data"));
        }
    }

    /// Removes a fact, and returns whether the check had it.
    pub(crate) fn remove<T>(&mut self, key: FactKey<T>) -> bool {
        self.facts.remove(key.name).is_some()
    }
}

/// Set in `coverage` if some power loss found all data synced.
pub(crate) const ALL_SYNCED: FactKey<bool> = FactKey::new("all_synced");

/// Whether an isolation level or a consistency model holds.
#[derive(Serialize, Deserialize)]
pub(crate) struct LevelResult {
    pub(crate) level: String,
    pub(crate) verdict: Verdict,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Durability {
    Untested,
    Crash,
    PowerLoss,
}

/// A sentence for people, with a stable code for programs.
#[derive(Serialize, Deserialize)]
pub(crate) struct Remark {
    pub(crate) code: String,
    pub(crate) text: String,
}

// Any check

/// Present if the first failure of the check `crashes` is the report of a sanitizer.
pub(crate) const SANITIZER: FactKey<bool> = FactKey::new("sanitizer");
/// The rule of Raft or the promise of a simulation that was broken first, as a sentence.
pub(crate) const BROKEN_RULE: FactKey<String> = FactKey::new("broken_rule");
/// Whether the other nodes were seen to serve without the leader. Absent if the system does not claim that.
pub(crate) const FAILOVER_SEEN: FactKey<bool> = FactKey::new("failover_seen");
/// Present if no write has succeeded since a crash that the system claims to survive.
pub(crate) const SILENT_AFTER_CRASH: FactKey<bool> = FactKey::new("silent_after_crash");
/// A shorter text than the message, if exhibits show the details.
pub(crate) const HEADLINE: FactKey<String> = FactKey::new("headline");
/// What the first failure was, if no reason says that.
pub(crate) const SYMPTOM: FactKey<String> = FactKey::new("symptom");
/// The codes or symptoms of the failures that differ from the first.
pub(crate) const OTHER_FAILURES: FactKey<Vec<String>> = FactKey::new("other_failures");
/// The moment at which the last fault before the failure struck.
pub(crate) const LAST_STRIKE: FactKey<Option<Strike>> = FactKey::new("last_strike");

// The workload's check

/// How many objects of the workload `api` were compared across a fault.
pub(crate) const COMPARED_OBJECTS: FactKey<u64> = FactKey::new("compared_after_fault");
/// The consistency model that was judged.
pub(crate) const PROMISE: FactKey<String> = FactKey::new("promise");
/// The algorithm that decided the only key.
pub(crate) const ALGORITHM: FactKey<String> = FactKey::new("algorithm");
/// How many keys each algorithm decided.
pub(crate) const ALGORITHMS: FactKey<String> = FactKey::new("algorithms");
/// The results of all levels, from strong to weak.
pub(crate) const LEVELS: FactKey<Vec<LevelResult>> = FactKey::new("levels");
/// The strongest level that holds.
pub(crate) const STRONGEST_LEVEL: FactKey<Option<String>> = FactKey::new("strongest_level");
/// The weaker level that the terminal advises.
pub(crate) const ADVISED_LEVEL: FactKey<String> = FactKey::new("advised_level");
/// The proof for the weakest model that is violated.
pub(crate) const WEAKEST_VIOLATED: FactKey<Option<ModelViolation>> =
    FactKey::new("weakest_violated");
/// How stale the reads were.
pub(crate) const STALENESS: FactKey<Staleness> = FactKey::new("staleness");
/// How many acknowledged writes are lost. Absent if none is.
pub(crate) const LOST_WRITES: FactKey<u64> = FactKey::new("lost_writes");
/// The first malformed answers. Absent if there is none.
pub(crate) const WRONG_ANSWERS: FactKey<Vec<String>> = FactKey::new("wrong_answers");

// `assertions`

/// The assertions that had to be seen, and were not.
pub(crate) const NEVER_HELD: FactKey<Vec<String>> = FactKey::new("never_held");
/// Why some assertions were not read.
pub(crate) const UNREAD: FactKey<Vec<String>> = FactKey::new("unread");

// `crashes`

/// The exits that no fault explains.
pub(crate) const UNEXPLAINED: FactKey<Vec<String>> = FactKey::new("unexplained");
/// The upgrade or downgrade before the first such exit.
pub(crate) const UPGRADE_STEP: FactKey<String> = FactKey::new("upgrade_step");

// `recovery`

/// How long the system may take to recover.
pub(crate) const LIMIT_SECONDS: FactKey<f64> = FactKey::new("limit_seconds");
/// The start and the end of the period in which it did not.
pub(crate) const PERIOD_SECONDS: FactKey<(f64, f64)> = FactKey::new("period_seconds");

// `coverage`

/// Which crash of all nodes has tested durability.
pub(crate) const DURABILITY: FactKey<Durability> = FactKey::new("durability");

// `power`

/// How many reads were open during a change of leader.
pub(crate) const READS_ACROSS_LEADER_CHANGE: FactKey<u64> =
    FactKey::new("reads_across_leader_change");
/// The functions that the system rejects. Absent if there is none.
pub(crate) const UNSUPPORTED: FactKey<Vec<String>> = FactKey::new("unsupported");
/// Present if the only hint is to run for longer.
pub(crate) const TOO_SHORT: FactKey<bool> = FactKey::new("too_short");

// `replicas`

/// The word for a place in the log: `index` or `revision`.
pub(crate) const POSITION: FactKey<String> = FactKey::new("position");

// `protocol`

/// How many killed processes were not read to the end.
pub(crate) const KILLED_LIVES: FactKey<u64> = FactKey::new("killed_lives");
/// How many messages were not taken in time.
pub(crate) const DROPPED: FactKey<u64> = FactKey::new("dropped");

// `revisions`

/// How many answers had a revision.
pub(crate) const ANSWERS: FactKey<u64> = FactKey::new("answers");

// `states`

/// On how many crash states a server started.
pub(crate) const STARTED: FactKey<u64> = FactKey::new("started");
/// How many of these had their data read.
pub(crate) const READ: FactKey<u64> = FactKey::new("read");
/// How many crash states proved nothing.
pub(crate) const UNDECIDED: FactKey<u64> = FactKey::new("undecided");
