//! Generates the operations of lock clients.
//!
//! A client gets a lease, acquires a lock and writes a few times. Then it releases the lock, revokes the lease, or lets
//! the lease expire. Later it sometimes uses the old token again, as a paused client would.

use super::operation::is_lease_id;
use crate::generator::keys::ActiveKeys;
use crate::generator::random::WorkerStreams;
use crate::{Caller, Completion, Generator, Invocation, Settings};
use history::Random;
use serde_json::{Value, json};
use std::collections::HashMap;

/// The TTL of a lease. It is longer than an election, so that leases have to survive one.
const TTL_MS: u64 = 1500;
/// How long the final reads wait, so that they see abandoned leases expire. Each new leader restarts the timers, so no
/// lease may have expired during frequent faults.
pub(super) const EXPIRY_TIME: std::time::Duration = std::time::Duration::from_millis(TTL_MS + 500);
/// A client with an old token uses it in one of this many operations.
const OPERATIONS_PER_STALE_USE: u64 = 6;
/// One in this many operations is a read.
const OPERATIONS_PER_READ: u64 = 20;
/// One in this many holders lets its lease expire.
const HOLDERS_PER_EXPIRY: u64 = 12;

pub(super) fn grant() -> Invocation {
    Invocation { f: "grant", key: None, value: json!({"ttl_ms": TTL_MS}) }
}

pub(super) fn read(lock: &str) -> Invocation {
    Invocation::on_key("read", lock, Value::Null)
}

/// The lease and the lock that a client believes it holds.
#[derive(Debug, Default)]
struct LockClient {
    lease: Option<Value>,
    /// The lock that the client holds, with the token.
    held: Option<(String, u64)>,
    /// The lock that the client held before, with the token.
    stale: Option<(String, u64)>,
    /// Whether the client is letting its lease expire, and only writes until then.
    awaits_expiry: bool,
}

impl LockClient {
    /// Returns the next function, and the lock and token that it needs.
    fn choose(
        &self,
        random: &mut Random,
        excluded: &[String],
    ) -> (&'static str, Option<&(String, u64)>) {
        let uses_stale = self.stale.is_some() && random.below(OPERATIONS_PER_STALE_USE) == 0;
        // `stale` is the lock that the client held before, with its old token. `mix` has the weight
        // of each function.
        let (mix, lock): (&[(&str, u64)], _) = match (&self.held, &self.lease) {
            _ if uses_stale => (&[("write", 2), ("release", 1)], &self.stale),
            (_, None) => return ("grant", None),
            (None, _) => (&[("acquire", 5), ("renew", 1)], &None),
            _ if self.awaits_expiry => (&[("write", 1)], &self.held),
            _ => (&[("write", 8), ("renew", 2), ("release", 2), ("revoke", 1)], &self.held),
        };
        let weights = mix
            .iter()
            .map(|(f, weight)| if excluded.iter().any(|name| name == f) { 0 } else { *weight });
        let (f, _) = mix[random.weighted_index(weights)];
        (f, lock.as_ref())
    }

    fn lose_lock(&mut self) {
        self.stale = self.held.take().or(self.stale.take());
    }

    fn lose_lease(&mut self) {
        self.lease = None;
        self.lose_lock();
    }
}

/// The generator of the workload `lock`.
pub(super) struct LockGenerator {
    keys: ActiveKeys,
    streams: WorkerStreams,
    clients: HashMap<usize, LockClient>,
    excluded: Vec<String>,
    last_value: u64,
}

impl LockGenerator {
    pub(super) fn new(settings: &Settings) -> Self {
        let keys = ActiveKeys::new(settings);
        let streams = WorkerStreams::new(settings.seed);
        Self { keys, streams, clients: HashMap::new(), excluded: Vec::new(), last_value: 0 }
    }
}

impl Generator for LockGenerator {
    fn next(&mut self, caller: &Caller) -> Invocation {
        let random = self.streams.of(caller.worker);
        let drawn = self.keys.draw(random);
        if caller.reads_only || random.below(OPERATIONS_PER_READ) == 0 {
            return read(&drawn);
        }
        let client = self.clients.entry(caller.worker).or_default();
        let lease = json!({"lease": client.lease});
        match client.choose(random, &self.excluded) {
            ("grant", _) => grant(),
            (f @ "acquire", _) => Invocation::on_key(f, drawn, lease),
            (f @ "release", Some((lock, token))) => {
                Invocation::on_key(f, lock, json!({"token": token}))
            }
            (f @ "write", Some((lock, token))) => {
                self.keys.count_operation(lock);
                self.last_value += 1;
                Invocation::on_key(f, lock, json!({"token": token, "value": self.last_value}))
            }
            (f, _) => Invocation { f, key: None, value: lease },
        }
    }

    /// Updates the lease and the lock that the client believes it holds.
    fn complete(&mut self, caller: &Caller, invocation: &Invocation, completion: &Completion) {
        let client = self.clients.entry(caller.worker).or_default();
        let lock = invocation.key_text();
        let used_lock_and_token =
            invocation.value["token"].as_u64().map(|token| (lock.to_owned(), token));
        let used_held_token = used_lock_and_token == client.held;

        match (invocation.f, completion) {
            ("grant", Completion::Ok(lease)) => {
                client.lease = Some(lease.clone()).filter(is_lease_id)
            }
            ("acquire", Completion::Ok(token)) => {
                client.held = token.as_u64().map(|token| (lock.to_owned(), token));
                client.awaits_expiry =
                    self.streams.of(caller.worker).below(HOLDERS_PER_EXPIRY) == 0;
            }
            ("release", Completion::Ok(Value::Bool(true))) if used_held_token => client.lose_lock(),
            ("write", Completion::Info { .. }) => self.keys.count_unknown(lock),
            // After an error, the lease may still hold a lock. Abandon the lease, because renewing it would block that
            // lock for all clients.
            ("release", _) | ("write", Completion::Ok(Value::Bool(false))) if used_held_token => {
                client.lose_lease()
            }
            ("acquire" | "revoke", _) | ("renew", Completion::Ok(Value::Bool(false))) => {
                client.lose_lease()
            }
            _ => {}
        }
    }

    fn exclude(&mut self, f: &str) {
        self.excluded.push(f.to_owned());
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.keys.used().iter().map(|lock| read(lock)).collect()
    }
}
