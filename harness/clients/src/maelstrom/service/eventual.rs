//! `lww-kv`: two replicas that resolve conflicts by last write wins, with logical clocks.
//!
//! Before each request, a random replica sends its state to a random replica, which may be itself.
//! Then a random replica executes the request alone. Of two values for a key, the one with the
//! higher clock wins; if the clocks are equal, the received value wins. An acknowledged write can
//! therefore be lost, and a compare-and-set guarantees nothing. As in Maelstrom,
//! `create_if_not_exists` is ignored.

use super::request::{RandomBelow, Request, Store, StoreSize, entry_bytes, full_error};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Maelstrom's code uses two replicas, although its documentation says five.
const REPLICAS: u64 = 2;

#[derive(Debug, Default)]
pub(super) struct Eventual {
    replicas: [Replica; REPLICAS as usize],
    /// Keys that may differ between the replicas. Only these need to be sent.
    differ: BTreeSet<String>,
}

#[derive(Debug, Default)]
struct Replica {
    clock: u64,
    values: BTreeMap<String, (u64, Value)>,
}

impl Eventual {
    /// Merges the state of the replica `from` into the replica `to`. Only the keys in which they differ are sent.
    fn replicate(&mut self, from: usize, to: usize, size: &mut StoreSize) {
        if from == to {
            return;
        }
        for key in std::mem::take(&mut self.differ) {
            let sent = self.replicas[from].values.get(&key).cloned();
            let receiver = &mut self.replicas[to].values;
            if let Some((sent_clock, value)) = sent
                && receiver.get(&key).is_none_or(|(own_clock, _)| *own_clock <= sent_clock)
            {
                let old_bytes = receiver.get(&key).map_or(0, |(_, old)| entry_bytes(&key, old));
                size.replace_unlimited(old_bytes, entry_bytes(&key, &value));
                receiver.insert(key, (sent_clock, value));
            } else {
                // The receiver's value is newer, so the replicas still differ in this key.
                self.differ.insert(key);
            }
        }
        self.replicas[to].clock = self.replicas[to].clock.max(self.replicas[from].clock);
    }
}

impl Store for Eventual {
    /// Replicates between two random replicas, executes the request on a random one, and returns the answer.
    fn perform(
        &mut self,
        _: &str,
        request: &Request,
        draw: RandomBelow<'_>,
        size: &mut StoreSize,
    ) -> Value {
        let mut draw = || usize::try_from(draw(REPLICAS)).unwrap_or(0);
        let (from, to) = (draw(), draw());
        self.replicate(from, to, size);

        let replica = &mut self.replicas[draw()];
        let current = replica.values.get(request.key()).map(|(_, value)| value);
        // As in Maelstrom, a `cas` never creates a key here.
        let effect = match request {
            Request::Cas { key, from, to, .. } => {
                let key = key.clone();
                let from = from.clone();
                let to = to.clone();
                Request::Cas { key, from, to, create: false }.effect(current)
            }
            other => other.effect(current),
        };

        if let Some(value) = effect.put {
            let old_bytes = current.map_or(0, |current| entry_bytes(request.key(), current));
            if !size.replace(old_bytes, entry_bytes(request.key(), &value)) {
                return full_error();
            }
            replica.values.insert(request.key().to_owned(), (replica.clock, value));
            replica.clock += 1;
            self.differ.insert(request.key().to_owned());
        }

        effect.answer
    }
}
