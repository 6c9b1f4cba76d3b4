//! A system under test whose nodes are started by Rust code: the trait [`System`], and the types in its methods.
//!
//! Pass the system to [`Test::new`](crate::testing::Test::new). With [`Test::client`](crate::testing::Test::client), the
//! method [`System::client`] is never called.
//!
//! [`System::profile`] returns a description of the system. If your nodes listen on fixed ports, set its field
//! `nodes.addressing` to [`Addressing::OneAddress`], which lists the ports. The harness then gives each node an IP address
//! of its own. `tests/it/testing/own.rs` has an example.

pub use faults::{Budget, Capability};
pub use history::NodeId;
pub use mechanisms::netns::NamespaceHandle;
pub use records::values::exit::Failure;
pub use systems::{
    Addressing, ClientObservers, ClientSettings, Installation, NodeAddresses, NodeCommand,
    NodeSpec, NodeStatus, Probe, Profile, Recovery, Role, Route, Setting, Side, System,
};
