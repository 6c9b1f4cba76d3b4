//! The kinds of histories that are measured, and the spec of each.
//!
//! - `register`: half reads, half writes of unique values. The recipe says how many keys are used.
//! - `mix`: 40 % reads, 30 % writes, 22 % compare-and-sets and 8 % deletes. All values are unique.
//!   A compare-and-set expects the value that its client last read or wrote, on the same key.
//! - `cas`: a third each of reads, writes and compare-and-sets, with the values 0 to 4.
//! - `stale`: like `cas`, but one read near the end has a wrong answer.
//! - `queue`: half enqueues of unique items, half dequeues. Some dequeues find the queue empty.
//! - `counter`: half adds of 1, half reads.
//! - `member`: a set in which each operation uses one element: a quarter adds, a quarter removes,
//!   and half `contains`. Each element is a key.
//! - `set`, `list` and `string`: each call adds a unique element, except for eight reads of all
//!   elements. So the total size of all reads is proportional to the number of operations.
//! - `lock`: clients acquire and release one lock with fencing tokens (see `locks`).
//!
//! A wrong answer is illegal only if no order explains it. The seeds for which `stale` is illegal
//! were found by checking. The operations of every violation are checked again on their own (see
//! `sample`).

use crate::clients::{
    CollectingClients, MemberClients, NumberingClients, RegisterClients, answer_wrongly, names,
};
use crate::generate::{Clients, Load, Random, history};
use crate::locks::locks;
use crate::recipe::{Family, Recipe};
use checker::specs::counter::Counter;
use checker::specs::keyed::Keyed;
use checker::specs::list::List;
use checker::specs::lock::Lock;
use checker::specs::member::Member;
use checker::specs::queue::Queue;
use checker::specs::register::Register;
use checker::specs::set::Set;
use checker::specs::string::Text;
use checker::{Call, Spec};
use std::collections::{BTreeSet, VecDeque};

/// A spec with an initial state.
pub(crate) trait InitialState: Spec {
    fn initial() -> Self;
}

impl InitialState for Register<u64> {
    fn initial() -> Self {
        Self(None)
    }
}

impl<S: InitialState> InitialState for Keyed<S> {
    fn initial() -> Self {
        Self(S::initial())
    }
}

impl InitialState for Queue<u64> {
    fn initial() -> Self {
        Self(VecDeque::new())
    }
}

impl InitialState for Counter {
    fn initial() -> Self {
        Self(0)
    }
}

impl InitialState for Member {
    fn initial() -> Self {
        Self(false)
    }
}

impl InitialState for Set<u64> {
    fn initial() -> Self {
        Self(BTreeSet::new())
    }
}

impl InitialState for List<u64> {
    fn initial() -> Self {
        Self(Vec::new())
    }
}

impl InitialState for Text {
    fn initial() -> Self {
        Self::default()
    }
}

impl InitialState for Lock {
    fn initial() -> Self {
        Self::default()
    }
}

impl Recipe {
    fn load(&self) -> Load {
        let Self { clients, operations, unknown_percent, seed, .. } = *self;
        Load { clients, operations, unknown_percent, seed }
    }

    /// Generates a history on one object.
    fn single_key<S: InitialState>(&self, clients: &mut impl Clients<S>) -> Vec<Call<S>> {
        history(self.load(), vec![S::initial()], clients)
    }

    /// Generates a history with one object for each key.
    fn many<S: InitialState>(&self, clients: &mut impl Clients<S>) -> Vec<Call<S>> {
        history(self.load(), vec![S::initial(); self.keys], clients)
    }

    pub(crate) fn register(&self) -> Vec<Call<Register<u64>>> {
        let mut calls = self.single_key(&mut RegisterClients::new(self));
        if self.family == Family::Stale {
            answer_wrongly(&mut calls, &mut Random::new(self.seed ^ u64::MAX));
        }
        calls
    }

    pub(crate) fn store(&self) -> Vec<Call<Keyed<Register<u64>>>> {
        self.many(&mut RegisterClients::new(self))
    }

    pub(crate) fn member(&self) -> Vec<Call<Keyed<Member>>> {
        self.many(&mut MemberClients(names(self.keys)))
    }

    pub(crate) fn queue(&self) -> Vec<Call<Queue<u64>>> {
        self.single_key(&mut NumberingClients(0))
    }

    pub(crate) fn counter(&self) -> Vec<Call<Counter>> {
        self.single_key(&mut NumberingClients(0))
    }

    pub(crate) fn set(&self) -> Vec<Call<Set<u64>>> {
        self.single_key(&mut CollectingClients::new(self.operations))
    }

    pub(crate) fn list(&self) -> Vec<Call<List<u64>>> {
        self.single_key(&mut CollectingClients::new(self.operations))
    }

    pub(crate) fn string(&self) -> Vec<Call<Text>> {
        self.single_key(&mut CollectingClients::new(self.operations))
    }

    pub(crate) fn lock(&self) -> Vec<Call<Lock>> {
        locks(self.load())
    }
}
