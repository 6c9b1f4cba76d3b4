//! The calls of one key, in the form that the algorithms work on.
//!
//! This folder separates generic code from the rest. Code that is generic over a [`Spec`] is
//! compiled again for each spec, in the crate that uses the spec. So the few steps that need the
//! types of a spec are methods of two trait objects: `calls::DynCalls` for the calls, and
//! `states::StateSpace` for running operations. The search, the shrinker and the explanations see
//! only these traits and numbered states, and are compiled once.
//!
//! Read `history` first, then `calls` and `states`. `coarse` and `repair` handle histories in which
//! a process ends one call and starts the next at the same timestamp.
//!
//! [`Spec`]: crate::Spec

mod calls;
pub(crate) mod coarse;
mod history;
mod repair;
mod states;

pub(crate) use calls::{DynCalls, erase};
pub(crate) use history::KeyHistory;
pub(crate) use states::{Effect, StateId, StateSpace};
