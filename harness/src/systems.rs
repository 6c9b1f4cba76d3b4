//! A system under test whose nodes are started by Rust code: the trait [`System`], and the types in its methods.
//!
//! Pass the system to [`Test::new`](crate::testing::Test::new). With [`Test::client`](crate::testing::Test::client), the
//! method [`System::client`] is never called.

pub use faults::netns::NamespaceHandle;
pub use faults::{Budget, Capability};
pub use history::NodeId;
pub use records::values::exit::Failure;
pub use runner::systems::{
    Addressing, ClientObservers, ClientSettings, Installation, NodeAddresses, NodeCommand,
    NodeSpec, NodeStatus, Probe, Profile, Recovery, Role, Route, Setting, Side, System,
};
