//! Workloads of your own, and the types in their methods.
//!
//! [`Linearizable`] makes a workload from a sequential specification. For another kind of promise, implement
//! [`Workload`] and a [`Generator`]. [`KvClient`] is the client that a [`System`](crate::systems::System) creates.
//!
//! For a linearizable object, implement [`SequentialSpec`] and [`Spec`]. Pass [`Linearizable::new`] the functions, each
//! with its relative frequency and its [`Argument`], and keep the result in a `static`. Then select it with
//! [`Test::own_workload`](super::Test::own_workload).
//!
//! `tests/it/testing/tickets.rs` has an example. `tests/it/testing/own.rs` has a complete [`Workload`], and a complete
//! [`System`](crate::systems::System).

pub use checker::{CheckResult, Limits, SequentialSpec, Spec, Verdict, Violation};
pub use history::{Header, History, Nanos, NodeId, Operation, Outcome};
pub use workloads::{
    Argument, BoxFuture, Caller, ClientError, Completion, DecodeError, ErrorClass, Generator,
    Invocation, JudgeOptions, KvAnswer, KvClient, KvOperation, Linearizable, Properties, Settings,
    Workload,
};
