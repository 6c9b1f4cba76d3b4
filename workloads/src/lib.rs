//! Workloads: what clients do, and which histories are correct.
//!
//! A [`Workload`] consists of a set of functions, a [`Generator`] that chooses each client's
//! operations, and a specification that every history must satisfy. This crate also defines the
//! client interface ([`KvClient`]) and its error classes ([`ErrorClass`]), so workloads do not
//! depend on the system under test.
//!
//! A new workload needs one file and one line in the registry ([`all`]). This crate does no I/O and reads no clock,
//! and all its random choices follow from the seed.

mod alternatives;
mod bank;
mod client;
mod counter;
mod coverage;
mod datum;
mod decode;
mod echo;
mod error;
mod eventual_counter;
mod generator;
mod growing_set;
mod judge;
mod kafka;
mod keyed;
mod keys;
mod kv;
mod lock;
mod mistakes;
mod mix;
mod notation;
mod observations;
mod online;
mod planting;
mod porcupine_kv;
mod prefix_judge;
mod promise;
mod queue;
mod random;
mod register;
mod registry;
mod set;
mod settings;
mod store;
mod transactions;
mod unique_ids;
mod watch;
mod workload;

pub use alternatives::{Alternatives, alternatives};
pub use client::{
    KvAnswer, KvClient, KvOperation, OPTIONAL_FUNCTIONS, execute, perform, wrong_answer,
};
pub use coverage::{CasCounts, Concurrency, FunctionCounts, WorkloadCoverage, workload_coverage};
pub use datum::Datum;
pub use decode::DecodeError;
pub use error::{BoxFuture, ClientError, ErrorClass, WRONG_ANSWER};
pub use generator::{Caller, Completion, Generator, Invocation};
pub use judge::{counterexample_header, judge};
pub use mistakes::explain;
pub use notation::{Notation, misspelled_mismatches, notation};
pub use observations::{UnsuccessfulFunction, unsuccessful_functions, why_nothing_observed};
pub use online::{OnlineError, OnlineJudge};
pub use planting::{PlantedCounts, plant_violations};
pub use prefix_judge::online_judge;
pub use registry::{all, by_name};
pub use settings::Settings;
pub use store::{
    COMPACTED, CONFLICT, Committed, Guard, Store, StoreEntry, StoreFuture, StoreProgram, StoreStep,
    WatchBatch,
};
pub use transactions::{
    Dependency, IsolationJudgement, LevelFinding, StreamedTransactions, TransactionProof,
    TransactionVerdict,
};
pub use workload::{JudgeOptions, Workload};

/// The error code of a compare-and-set that found another value. This is an observation, unlike any other `fail`.
pub const MISMATCH: &str = "mismatch";

/// The former name of [`FunctionCounts`].
#[deprecated(note = "renamed to `FunctionCounts`")]
pub type Tally = FunctionCounts;

/// The former name of [`WorkloadCoverage`].
#[deprecated(note = "renamed to `WorkloadCoverage`")]
pub type Power = WorkloadCoverage;

/// The former name of [`CasCounts`].
#[deprecated(note = "renamed to `CasCounts`")]
pub type CasPower = CasCounts;

/// The former name of [`workload_coverage`].
#[deprecated(note = "renamed to `workload_coverage`")]
#[must_use]
pub fn power(history: &history::History, functions: &[&str]) -> WorkloadCoverage {
    workload_coverage(history, functions)
}
