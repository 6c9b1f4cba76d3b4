//! Workloads of your own, and the types in their methods.
//!
//! [`Linearizable`] makes a workload from a sequential specification. For another kind of promise, implement
//! [`Workload`] and a [`Generator`]. [`KvClient`] is the client that a [`System`](crate::systems::System) creates.

pub use checker::{CheckResult, Limits, SequentialSpec, Spec, Verdict, Violation};
pub use history::{Header, History, Nanos, NodeId, Operation, Outcome};
pub use workloads::{
    Argument, BoxFuture, Caller, ClientError, Completion, DecodeError, ErrorClass, Generator,
    Invocation, JudgeOptions, KvAnswer, KvClient, KvOperation, Linearizable, Properties, Settings,
    Workload,
};
