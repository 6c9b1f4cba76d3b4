//! Faults of the network between nodes, and between clients and nodes.
//!
//! Each class builds a plan of link rules (`link`), which the proxies enforce ([`crate::proxy`]).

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
