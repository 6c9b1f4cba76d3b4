//! The network as plain values: the rules of links (`link`), their speed (`pace`), and the ways to partition them
//! (`shape`). Fault classes build plans from these values, and a [`Network`](crate::Network) enforces the plans.

pub(crate) mod link;
pub(crate) mod pace;
pub(crate) mod shape;
