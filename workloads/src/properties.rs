//! What the rest of the project needs to know about a workload, besides how to run and judge it.
//!
//! Every property has a default, so a workload states only those in which it differs. No code outside a workload's own
//! file has to know its name.

use crate::evidence::{CHANGE_READ, ITEM_DEQUEUED, NeededAnswer};

/// The properties of a workload; see [`Workload::properties`](crate::Workload::properties).
///
/// ```
/// let mut properties = workloads::Properties::DEFAULT;
/// properties.promise = Some("No ticket is handed out twice.");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Properties {
    /// The promise that a violation breaks, as one sentence for the report. If `None`, the report describes the check.
    pub promise: Option<&'static str>,
    /// The data type that the operations work on.
    pub object: Object,
    /// Which operation of a counterexample has the wrong answer.
    pub culprit: Culprit,
    /// Whether reads may be stale until the end of the run, so that only the final reads must show every change.
    pub is_eventual: bool,
    /// Whether the order within each process is judged, unless the history states a consistency model. A client must
    /// then stay with one node.
    pub has_sessions: bool,
    /// The consistency models that are defined only for this kind of workload, such as `at-least-once` for queues.
    pub own_models: &'static [&'static str],
    /// Whether each key of a linearizable history can be judged without the other keys.
    pub has_independent_keys: bool,
    /// Whether answers show the values that other operations wrote. The sum of a counter, for example, does not.
    pub shows_written_values: bool,
    /// Whether the loss of acknowledged writes breaks the promise. If not, the workload cannot test durability.
    pub shows_lost_writes: bool,
    /// The functions that change the state, but whose `ok` does not depend on it. A history in which nothing else
    /// succeeded could come from any system, so it is not valid.
    pub blind_writes: &'static [&'static str],
    /// The functions whose `ok` has no result. The history repeats their argument instead.
    pub without_result: &'static [&'static str],
    /// The functions that a run invokes only if the system lists them among its operations.
    pub opt_in: &'static [&'static str],
    /// The functions that read the current state and change nothing.
    pub reads: &'static [&'static str],
    /// The functions that follow past changes and change nothing. A read-only replica can serve them.
    pub subscriptions: &'static [&'static str],
    /// The functions that hand a message over. A client that invokes only these holds no message and no subscription.
    pub sends: &'static [&'static str],
    /// The changes that no state of the data makes fail. Others, such as a dequeue, may rightly be refused for ever.
    pub unconditional: &'static [&'static str],
    /// The changes that may do nothing, but have an answer for that.
    pub always_answered: &'static [&'static str],
    /// The changes that return null if they did nothing.
    pub null_if_idle: &'static [&'static str],
    /// The answers that a history must have to test the whole promise. A valid verdict names those that it lacks.
    pub needed_answers: &'static [NeededAnswer],
    /// The answers in which [`plant_violations`](crate::plant_violations) plants violations.
    pub answers: AnswerSource,
    /// The violations to plant in these answers. The promise must forbid each of them.
    pub violations: &'static [PlantedViolation],
    /// Replaces [`Self::violations`] if the history promises less than linearizability.
    pub weak_violations: Option<&'static [PlantedViolation]>,
    /// Advice for the user if the search runs out of time or memory.
    pub advice_if_slow: Option<&'static str>,
    /// Advice for the user if few planted violations are caught.
    pub advice_if_weak: Option<&'static str>,
}

impl Properties {
    /// The properties of a workload that states none. The lists of functions hold the usual names.
    pub const DEFAULT: Self = Self {
        promise: None,
        object: Object::Other,
        culprit: Culprit::Unknown,
        is_eventual: false,
        has_sessions: false,
        own_models: &[],
        has_independent_keys: true,
        shows_written_values: true,
        shows_lost_writes: true,
        blind_writes: &[
            "write",
            "delete",
            "add",
            "remove",
            "enqueue",
            "release",
            "append",
            "broadcast",
            "transfer",
        ],
        without_result: &["add", "remove", "enqueue", "transfer", "broadcast"],
        opt_in: &[],
        reads: &["read", "contains"],
        subscriptions: &[],
        sends: &[],
        unconditional: &[
            "write",
            "put",
            "append",
            "txn",
            "add",
            "enqueue",
            "send",
            "broadcast",
            "generate",
            "echo",
        ],
        always_answered: &["cas", "delete", "remove"],
        null_if_idle: &["dequeue", "acquire"],
        needed_answers: &[CHANGE_READ, ITEM_DEQUEUED],
        answers: AnswerSource::Whole("read"),
        violations: &[
            PlantedViolation::LostValue,
            PlantedViolation::StaleRead,
            PlantedViolation::SwappedAnswers,
        ],
        weak_violations: None,
        advice_if_slow: None,
        advice_if_weak: None,
    };
}

impl Default for Properties {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The advice for data types whose fast algorithm needs distinct values.
pub(crate) const DISTINCT_VALUES: &str =
    "a history is decided fastest if each value is written only once";

/// A data type for which violations have special explanations. Each implies the functions of its built-in workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Object {
    /// Registers with `read`, `write`, `cas` and `delete`.
    Register,
    /// Linearizable counters with `add` and `read`.
    Counter,
    /// Linearizable sets with `add`, `remove`, `contains` and `read`.
    Set,
    /// A set that only grows, and whose `read` may be stale.
    GrowingSet,
    /// First-in first-out queues with `enqueue`, `dequeue` and `drain`.
    Queue,
    /// Queues that return their items in any order.
    UnorderedQueue,
    /// Lists that transactions append to.
    List,
    /// Any other data type. Violations are explained by the sentences of the check alone.
    Other,
    /// Strings with `read`, `write` and `append`.
    Text,
}

/// How to find the wrong answer in a counterexample, if the checker names no operation that is blocked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Culprit {
    /// No single answer is to blame.
    Unknown,
    /// The last answer.
    Last,
    /// The last answer of this function.
    LastOf(&'static str),
}

/// Which parts of a workload's answers reveal the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AnswerSource {
    /// The whole answer of this function.
    Whole(&'static str),
    /// The non-null answers of this function.
    Items(&'static str),
    /// Each field in the answer of this function.
    Fields(&'static str),
    /// The reads that are marked as final, or else the last read.
    FinalReads,
    /// The reads within transactions.
    Transactions,
}

/// A mistake of a system that can be planted in the answers of a valid history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PlantedViolation {
    /// The reads that returned an acknowledged value return the previous value.
    LostValue,
    /// A sum and all later sums lack an acknowledged amount.
    LostAmount,
    /// A list lacks an element in its middle.
    LostElement,
    /// A read of a set and all later reads lack an acknowledged element.
    LostMember,
    /// A dequeue returns null instead of an acknowledged item.
    LostItem,
    /// A read returns an old state after an earlier read has observed the next one.
    StaleRead,
    /// Two consecutive answers are swapped.
    SwappedAnswers,
    /// Two neighbouring elements of a list are swapped.
    SwappedElements,
    /// Two items that were enqueued one after the other are dequeued in the opposite order.
    SwappedItems,
    /// An answer repeats the previous one.
    RepeatedAnswer,
    /// A sum and all later sums count an amount twice.
    DoubledAmount,
    /// A list holds an element twice.
    DoubledElement,
    /// An answer is a number that no operation wrote.
    InventedValue,
}
