//! Faults of the network between nodes, and between clients and nodes.
//!
//! Each class makes a plan of rules for links (`link`), which the proxies carry out ([`crate::proxy`]).

pub(crate) mod client_cut;
pub(crate) mod flap;
pub(crate) mod link;
pub(crate) mod pace;
pub(crate) mod partition;
pub(crate) mod plans;
pub(crate) mod shape;
pub(crate) mod slow;
pub(crate) mod traffic;
pub(crate) mod unreachable;
