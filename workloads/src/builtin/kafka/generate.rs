//! Generates the operations of producers and consumers.

use crate::generator::keys::ActiveKeys;
use crate::generator::random::WorkerStreams;
use crate::{Caller, Completion, Generator, Invocation, Settings};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, HashMap};

/// How many logs a final poll covers.
const LOGS_PER_FINAL_POLL: usize = 8;

/// The generator of the workload `kafka`.
pub(super) struct LogGenerator {
    keys: ActiveKeys,
    streams: WorkerStreams,
    /// The offset of the next poll, by worker and log.
    cursors: HashMap<usize, HashMap<String, i64>>,
    /// The known offsets of each log, and whether a poll has returned them.
    offsets: BTreeMap<String, BTreeMap<i64, bool>>,
    last_message: u64,
}

impl LogGenerator {
    pub(super) fn new(settings: &Settings) -> Self {
        let keys = ActiveKeys::new(settings);
        let streams = WorkerStreams::new(settings.seed);
        Self { keys, streams, cursors: HashMap::new(), offsets: BTreeMap::new(), last_message: 0 }
    }

    fn note_offset(&mut self, send: &Invocation, offset: &Value) {
        let log = self.offsets.entry(send.key_text().to_owned()).or_default();
        // A poll may have returned this offset before the send was acknowledged.
        log.entry(offset.as_i64().unwrap_or(0)).or_insert(false);
    }
}

impl Generator for LogGenerator {
    fn next(&mut self, caller: &Caller) -> Invocation {
        let random = self.streams.of(caller.worker);
        let keys = [self.keys.draw(random), self.keys.draw(random)];
        self.keys.count_operation(&keys[0]);
        // Maelstrom names logs with numerals, and some nodes rely on that.
        let [log, other] = keys.each_ref().map(|key| key.trim_start_matches('k'));
        let cursors = self.cursors.entry(caller.worker).or_default();
        let cursor = |log: &str| cursors.get(log).copied().unwrap_or(0);
        // Of 20 operations, 9 are sends, 3 commits and 1 a listing. The rest are polls, as is a draw that does not
        // apply.
        let (f, value) = match random.below(20) {
            0..9 if !caller.reads_only => {
                self.last_message += 1;
                return Invocation::on_key("send", log, json!(self.last_message));
            }
            9..12 if !caller.reads_only && cursor(log) > 0 => {
                ("commit_offsets", json!({log: cursor(log) - 1}))
            }
            12 => ("list_committed_offsets", json!([log])),
            _ => ("poll", json!({log: cursor(log), other: cursor(other)})),
        };
        Invocation { f, key: None, value }
    }

    /// Records each offset, with whether a poll has returned it. Moves the caller's cursor past a polled message,
    /// or to a listed committed offset.
    fn complete(&mut self, caller: &Caller, invocation: &Invocation, completion: &Completion) {
        let Completion::Ok(answer) = completion else { return };
        let cursors = self.cursors.entry(caller.worker).or_default();
        match (invocation.f, answer) {
            ("send", offset) => self.note_offset(invocation, offset),
            ("poll", Value::Object(logs)) => {
                for (log, pairs) in logs {
                    for offset in
                        pairs.as_array().into_iter().flatten().filter_map(|pair| pair[0].as_i64())
                    {
                        self.offsets.entry(log.clone()).or_default().insert(offset, true);
                        cursors.insert(log.clone(), offset.saturating_add(1));
                    }
                }
            }
            ("list_committed_offsets", committed) => {
                let log = invocation.value[0].as_str().unwrap_or_default();
                cursors.insert(log.to_owned(), committed[log].as_i64().unwrap_or(0).max(0));
            }
            _ => {}
        }
    }

    fn complete_late(&mut self, send: &Invocation, completion: &Completion) {
        if let Completion::Ok(offset) = completion {
            self.note_offset(send, offset);
        }
    }

    /// Polls every log from its start, and from each offset that no poll has returned yet. One poll is not
    /// enough, because it may return just one message.
    fn final_reads(&self) -> Vec<Invocation> {
        // A poll has one offset for each log, so the offsets of a log go into successive rounds.
        let mut rounds: BTreeMap<usize, Vec<(String, Value)>> = BTreeMap::new();
        for (log, offsets) in &self.offsets {
            let unseen = offsets.iter().filter(|(_, polled)| !**polled).map(|(offset, _)| *offset);
            for (round, from) in std::iter::once(0).chain(unseen).enumerate() {
                rounds.entry(round).or_default().push((log.clone(), json!(from)));
            }
        }
        let polls = rounds.values().flat_map(|round| round.chunks(LOGS_PER_FINAL_POLL));
        polls
            .map(|logs| Invocation {
                f: "poll",
                key: None,
                value: Map::from_iter(logs.to_vec()).into(),
            })
            .collect()
    }
}
