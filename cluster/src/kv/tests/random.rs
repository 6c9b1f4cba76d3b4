//! Random commands, compared with a simple model of the state machine.
//!
//! The model copies the whole map for each command. The changes that a watch must report are the
//! differences between the copies.

use std::collections::BTreeMap;

use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::super::*;
use super::watch;

/// Generates random commands.
pub(super) struct Generator(ChaCha8Rng);

impl Generator {
    pub(super) fn new(seed: u64) -> Generator {
        Generator(ChaCha8Rng::seed_from_u64(seed))
    }

    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.0.next_u64() % bound
    }

    fn key(&mut self) -> Bytes {
        Bytes::from(format!("key-{:02}", self.below(20)))
    }

    fn value(&mut self) -> Bytes {
        let most = if self.below(10) == 0 { 9000 } else { 10 };
        vec![self.below(3) as u8; self.below(most) as usize].into()
    }

    /// Draws an existing lease, a lease that does not exist, or 0 for no lease.
    fn lease(&mut self, store: &Store) -> u64 {
        let known: Vec<u64> = store.keys.leases.table.keys().copied().collect();
        match self.below(known.len() as u64 + 2) as usize {
            0 => 0,
            1 => u64::MAX,
            place => known[place - 2],
        }
    }

    fn condition(&mut self, store: &Store) -> Condition {
        let key = self.key();
        let stored = store.get(&key).cloned().unwrap_or_default();
        let off = self.below(4) / 3;
        let test = match self.below(4) {
            0 => Test::Value(if off == 0 { stored.value } else { self.value() }),
            1 => Test::Exists(self.below(4) > 0),
            2 => Test::Revision(stored.revision + off),
            _ => Test::Created(stored.created + off),
        };
        Condition { key, test }
    }

    fn operation(&mut self, store: &Store) -> Operation {
        let key = self.key();
        let value = self.value();
        match self.below(6) {
            0 => Operation::Read(key),
            1 => {
                let range = KeyRange { start: key, end: self.key() };
                Operation::Range(RangeRead { range, limit: self.below(5) as u32 })
            }
            2 => Operation::Delete(key),
            3 => Operation::Append { key, value },
            _ => Operation::Write { key, value, lease: self.lease(store) },
        }
    }

    fn transaction(&mut self, store: &Store) -> Action {
        let transaction = Transaction {
            conditions: (0..self.below(3)).map(|_| self.condition(store)).collect(),
            then: (0..self.below(6)).map(|_| self.operation(store)).collect(),
            otherwise: (0..self.below(3)).map(|_| self.operation(store)).collect(),
        };
        Action::Transaction { transaction: Box::new(transaction), decided: None }
    }

    pub(super) fn action(&mut self, store: &Store) -> Action {
        let key = self.key();
        let value = self.value();
        let lease = self.lease(store);
        let stored = store.get(&key).cloned().unwrap_or_default();
        match self.below(16) {
            0..3 => Action::Write { key, value },
            3 => Action::Delete { key },
            4 => Action::Cas { key, from: Some(stored.value), to: value, decided: false },
            5 => Action::Cas { key, from: None, to: value, decided: false },
            6 => Action::WriteWithLease { key, value, lease },
            7..10 => self.transaction(store),
            10 => Action::GrantLease { ttl_ms: 100 },
            11 => Action::RenewLease { lease },
            12 => Action::RevokeLease { lease },
            13 => {
                let renewed = store.keys.leases.table.get(&lease).map_or(0, |lease| lease.renewed);
                Action::EndLease { lease, renewed: renewed - renewed.min(self.below(2)) }
            }
            14 => Action::AcquireLock { name: key, value, lease },
            _ => Action::ReleaseLock { name: key, token: stored.created + self.below(2) },
        }
    }

    /// Draws a command that opens a session, uses an open session, or has no session. Sequence
    /// numbers are used in and out of order, and answers are acknowledged.
    pub(super) fn command(&mut self, store: &Store) -> Command {
        let known: Vec<u64> = store.sessions.table.keys().copied().collect();
        let session = match self.below(known.len() as u64 + 1) as usize {
            0 => 0,
            place => known[place - 1],
        };
        let open = self.below(8) == 0;
        let action = if open { Action::OpenSession } else { self.action(store) };
        let sequence = 1 + self.below(50);
        let acknowledged = self.below(3).min(1) * self.below(sequence);
        Command { session, sequence, acknowledged, action }
    }
}

#[derive(Clone, Default)]
struct Model {
    keys: BTreeMap<Bytes, StoredValue>,
    /// Each lease with its last renewal.
    leases: BTreeMap<u64, u64>,
}

impl Model {
    fn write(&mut self, index: u64, key: &Bytes, value: Bytes, lease: u64) {
        let created = self.keys.get(key).map_or(index, |old| old.created);
        self.keys.insert(key.clone(), StoredValue { value, created, revision: index, lease });
    }

    fn end_lease(&mut self, lease: u64) -> Answer {
        if self.leases.remove(&lease).is_some() {
            self.keys.retain(|_, stored| stored.lease != lease);
        }
        Answer::Done
    }

    fn holds(&self, Condition { key, test }: &Condition) -> bool {
        let stored = self.keys.get(key);
        match (test, stored) {
            (Test::Exists(exists), _) => *exists == stored.is_some(),
            (_, None) => false,
            (Test::Value(value), Some(stored)) => stored.value == *value,
            (Test::Revision(revision), Some(stored)) => stored.revision == *revision,
            (Test::Created(revision), Some(stored)) => stored.created == *revision,
        }
    }

    fn operation(&mut self, index: u64, operation: &Operation) -> Option<OperationResult> {
        match operation {
            Operation::Read(key) => {
                return Some(OperationResult::Value(self.keys.get(key).cloned()));
            }
            Operation::Range(RangeRead { range, limit }) => {
                let all = self.keys.iter().filter(|(key, _)| range.contains(key));
                let mut entries: Vec<_> = all.map(|(key, s)| (key.clone(), s.clone())).collect();
                let most = if *limit == 0 { usize::MAX } else { *limit as usize };
                let more = entries.len() > most;
                entries.truncate(most);
                return Some(OperationResult::Range(RangeResult { entries, more }));
            }
            Operation::Write { key, value, lease } => {
                if *lease != 0 && !self.leases.contains_key(lease) {
                    return None;
                }
                self.write(index, key, value.clone(), *lease);
            }
            Operation::Append { key, value } => {
                let old = self.keys.get(key).cloned().unwrap_or_default();
                self.write(index, key, [old.value, value.clone()].concat().into(), old.lease);
            }
            Operation::Delete(key) => drop(self.keys.remove(key)),
        }

        Some(OperationResult::Done)
    }

    fn transaction(&mut self, index: u64, transaction: &Transaction) -> Answer {
        let succeeded = transaction.conditions.iter().all(|condition| self.holds(condition));
        let operations = if succeeded { &transaction.then } else { &transaction.otherwise };
        let mut after = self.clone();
        let results =
            operations.iter().map(|operation| after.operation(index, operation)).collect();
        let Some(results) = results else { return Answer::LeaseNotFound };
        *self = after;
        Answer::Transaction(Arc::new(TransactionResult { revision: index, succeeded, results }))
    }

    fn apply(&mut self, index: u64, action: &Action) -> Answer {
        let held = |model: &Model, key| model.keys.get(key).map_or(0, |stored| stored.created);
        match action {
            Action::Write { key, value } => self.write(index, key, value.clone(), 0),
            Action::Delete { key } => drop(self.keys.remove(key)),
            Action::Cas { key, from, to, .. } => {
                if self.keys.get(key).map(|stored| &stored.value) != from.as_ref() {
                    return Answer::Mismatch;
                }
                self.write(index, key, to.clone(), 0);
                return Answer::Swapped;
            }
            Action::Transaction { transaction, .. } => return self.transaction(index, transaction),
            Action::GrantLease { ttl_ms } => {
                self.leases.insert(index, index);
                return Answer::Leased { lease: index, ttl_ms: *ttl_ms };
            }
            Action::RevokeLease { lease } => return self.end_lease(*lease),
            Action::EndLease { lease, renewed } => {
                if self.leases.get(lease) == Some(renewed) {
                    self.end_lease(*lease);
                }
            }
            Action::ReleaseLock { name, token } => {
                if held(self, name) != *token || !self.keys.contains_key(name) {
                    return Answer::Held(held(self, name));
                }
                self.keys.remove(name);
                return Answer::Released;
            }
            Action::WriteWithLease { lease: 0, key, value } => {
                self.write(index, key, value.clone(), 0);
            }
            Action::RenewLease { lease }
            | Action::WriteWithLease { lease, .. }
            | Action::AcquireLock { lease, .. }
                if !self.leases.contains_key(lease) =>
            {
                return Answer::LeaseNotFound;
            }
            Action::RenewLease { lease } => {
                self.leases.insert(*lease, index);
                return Answer::Leased { lease: *lease, ttl_ms: 100 };
            }
            Action::WriteWithLease { lease, key, value } => {
                self.write(index, key, value.clone(), *lease);
            }
            Action::AcquireLock { name, .. } if self.keys.contains_key(name) => {
                return Answer::Held(held(self, name));
            }
            Action::AcquireLock { name, value, lease } => {
                self.write(index, name, value.clone(), *lease);
                return Answer::Acquired(index);
            }
            Action::OpenSession => unreachable!("the generator draws no such action"),
        }

        Answer::Done
    }
}

/// Returns the changes that a command made to the keys.
fn differences(revision: u64, before: &Model, after: &Model) -> Vec<Change> {
    let deleted = before.keys.keys().filter(|key| !after.keys.contains_key(*key));
    let written = after.keys.iter().filter(|(key, stored)| before.keys.get(*key) != Some(stored));
    let written = written.map(|(key, stored)| (key.clone(), Some(stored.clone())));
    let all: BTreeMap<_, _> = deleted.map(|key| (key.clone(), None)).chain(written).collect();
    all.into_iter().map(|(key, value)| Change { revision, key, value }).collect()
}

#[test]
fn every_command_does_what_a_simple_model_does() {
    for seed in 0..30 {
        let mut generator = Generator::new(seed);
        let mut store = Store::new(Bugs::NONE);
        let mut model = Model::default();
        let mut changes = Vec::new();

        for index in 1..=400 {
            let action = generator.action(&store);
            let before = model.clone();
            let expected = model.apply(index, &action);
            changes.extend(differences(index, &before, &model));

            let command = Command { session: 0, sequence: 0, acknowledged: 0, action };
            let bytes = command.encode();
            assert_eq!(Command::decode(&bytes).as_ref(), Some(&command));
            let answer = store.apply(index, &bytes).answer;
            assert_eq!(answer, expected, "seed {seed}, {command:?}");
            assert!(store.keys.map.iter().eq(model.keys.iter()), "seed {seed}, {command:?}");

            let range = KeyRange { start: generator.key(), end: generator.key() };
            let from = 1 + generator.below(index);
            let is_watched =
                |change: &&Change| change.revision >= from && range.contains(&change.key);
            let watched = watch(&mut store, from, &range);
            assert!(
                watched.iter().eq(changes.iter().filter(is_watched)),
                "seed {seed}, {command:?}"
            );
        }
    }
}
