//! Workloads: what clients do, and which histories are correct.
//!
//! A [`Workload`] consists of a set of functions, a [`Generator`] that chooses each client's
//! operations, and a specification that every history must satisfy. This crate also defines the
//! client interface ([`KvClient`]) and its error classes ([`ErrorClass`]), so workloads do not
//! depend on the system under test.
//!
//! [`all`] lists the built-in workloads. A workload of your own needs no registration: make it from a sequential
//! specification with [`Linearizable`], or implement [`Workload`]. This crate opens no files and reads no clock, and all
//! its random choices follow from the seed. The only exception is the process of an external model.
//!
//! Read the modules in this order:
//!
//! | module | question |
//! |---|---|
//! | `workload`, `properties`, `options` | what is a workload? |
//! | `invocation`, `generator` | which operations do clients invoke? |
//! | `evidence` | which answers must a history have, to test the whole promise? |
//! | `client` | how does an operation reach the system? |
//! | `decode`, `linearizable` | how is a history judged by a sequential specification? |
//! | `external` | how does a program in any language serve as that specification? |
//! | `promise`, `per_key`, `rule`, `isolation` | how is a history judged by invariants, or by isolation levels? |
//! | `failure_evidence` | which answer of a violation was the last right one, and which the first wrong one? |
//! | `builtin` | which workloads are there? |
//! | `builtin::register::models` | how are registers judged if they promise less than linearizability? |
//! | `analysis` | what else does a history show? |

mod analysis;
mod builtin;
mod client;
mod decode;
mod evidence;
mod external;
mod failure_evidence;
mod generator;
mod invocation;
mod isolation;
mod linearizable;
mod options;
mod per_key;
mod promise;
mod properties;
mod rule;
mod workload;

pub use analysis::alternatives::{Alternatives, alternatives};
pub use analysis::coverage::{WorkloadCoverage, workload_coverage};
pub use analysis::judge::{counterexample_header, judge, judge_with_evidence};
pub use analysis::mistakes::{explain, explain_mistakes};
pub use analysis::notation::{client_notation, misspelled_mismatches, notation};
pub use analysis::observations::{unsuccessful_functions, why_nothing_observed};
pub use analysis::online::{OnlineJudge, online_judge};
pub use analysis::planting::{PlantedCounts, plant_violations};
pub use builtin::register::models::comparison::{ModelViolation, RegisterHistory, Staleness};
pub use builtin::register::models::{register_model, weaker_register_promise};
pub use builtin::transactions::{StreamedTransactions, anomaly_in_words};
pub use builtin::{all, api, by_name, why_model_does_not_fit};
pub use checker::{SequentialSpec, Spec};
pub(crate) use client::OPTIONAL_FUNCTIONS;
pub use client::error::{BoxFuture, ClientError, ErrorClass, WRONG_ANSWER, is_redirect};
pub use client::server_fault::ServerFault;
pub(crate) use client::store::StoreProgram;
pub use client::store::{
    COMPACTED, CONFLICT, Committed, Guard, Store, StoreEntry, StoreFuture, StoreStep, WatchBatch,
};
pub use client::{KvAnswer, KvClient, KvOperation, execute, wrong_answer};
pub use decode::DecodeError;
pub(crate) use decode::datum::Datum;
pub use evidence::NeededAnswer;
#[cfg(unix)]
pub use external::ModelOutput;
pub use external::{ExternalModel, ModelEffects};
pub use failure_evidence::{Examination, FailureEvidence, TimedOperation};
pub use generator::mix::Argument;
pub use generator::settings::Settings;
pub use generator::{Caller, Emphasis, Generator, WeightFactors};
pub use invocation::{Completion, Invocation};
pub(crate) use isolation::TransactionProof;
pub use isolation::{
    AnomalySummary, Dependency, IsolationResult, LevelVerdict, TransactionVerdict,
};
pub use linearizable::Linearizable;
pub use options::JudgeOptions;
pub use properties::{AnswerSource, Culprit, Object, PlantedViolation, Properties};
pub use rule::Rule;
pub use workload::{Workload, perform, under_model};

/// The error code of a compare-and-set that found another value. This is an observation, unlike any other `fail`.
pub const MISMATCH: &str = "mismatch";
