//! `watch`: some clients write unique values, and others follow the changes of all keys.
//!
//! A `write` returns its revision. A `watch` gives a start revision and returns the next changes. A
//! watcher resumes after the last revision it received, even across faults. Sometimes it rewinds,
//! so that nodes must deliver old changes too. `deliveries` judges the history.
//!
//! At the end, every node must deliver the last revisions. If a node has compacted some of them,
//! the final watch starts at the node's oldest revision, and the answer names that revision.

mod deliveries;

use crate::PlantedViolation::{DoubledElement, LostElement, SwappedElements};
use crate::client::store::{self, COMPACTED, Store, StoreProgram, StoreStep};
use crate::generator::random::WorkerStreams;
use crate::promise::{answer_and_end, judge_whole_or_excerpt, pluralized, shortened};
use crate::properties::{AnswerSource, Culprit, Properties};
use crate::{
    Caller, ClientError, Completion, DecodeError, Emphasis, Examination, Generator, Invocation,
    JudgeOptions, Settings, Workload,
};
use checker::CheckResult;
use history::{History, NodeId, Operation};
use serde_json::{Value, json};
use std::collections::{HashMap, HashSet};

/// The prefix of all watched keys on a store.
const PREFIX: &str = "watched/";
/// One in this many watches rewinds to an earlier revision.
const WATCHES_PER_REWIND: u64 = 25;
/// The maximum length of a rewind, in revisions.
const LONGEST_REWIND: u64 = 100;
/// How many of the last revisions every node must deliver at the end of a run.
const FINAL_REVISIONS: u64 = 5000;

/// The workload `watch`.
pub(crate) struct Watches;

impl Workload for Watches {
    fn name(&self) -> &'static str {
        "watch"
    }

    fn about(&self) -> &'static str {
        "streams of changes: in order, without gaps, resumed after faults"
    }

    fn check(&self) -> &'static str {
        "watches"
    }

    fn functions(&self) -> &'static [&'static str] {
        deliveries::FUNCTIONS
    }

    fn properties(&self) -> Properties {
        Properties {
            promise: Some("A watch delivers every change once, in order and without gaps."),
            culprit: Culprit::LastOf("watch"),
            subscriptions: &["watch"],
            answers: AnswerSource::Fields("watch"),
            violations: &[LostElement, SwappedElements, DoubledElement],
            ..Properties::DEFAULT
        }
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        Some(Box::new(WatchGenerator {
            streams: WorkerStreams::new(settings.seed),
            keys: settings.keys as u64,
            cursors: HashMap::new(),
            last_value: 0,
            last_revision: 0,
            idle: HashSet::new(),
            emphasis: Emphasis::Usual,
        }))
    }

    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        vec![Invocation::on_key("write", format!("recovery-{node}"), json!(attempt))]
    }

    fn on_store(&self) -> Option<StoreProgram> {
        Some(|store, invocation| Box::pin(perform(store, invocation)))
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        Ok(self.judge_with_evidence(history, options)?.result)
    }

    fn judge_with_evidence(
        &self,
        history: &History,
        _: &JudgeOptions<'_>,
    ) -> Result<Examination, DecodeError> {
        judge_whole_or_excerpt(history, |is_excerpt| {
            deliveries::judge(&history.operations, is_excerpt).map(Examination::from)
        })
    }

    fn describe(&self, operation: &Operation) -> String {
        let answer = answer_and_end(operation).map(|(answer, _)| answer);
        if operation.f != "watch" {
            let revision = answer.map(|revision| format!(" → revision {}", shortened(revision)));
            return format!(
                "{} {}{}",
                operation.f,
                shortened(&operation.input),
                revision.unwrap_or_default()
            );
        }
        let changes = answer.map(|answer| {
            let count = pluralized(answer["changes"].as_array().map_or(0, Vec::len), "change");
            let oldest = answer.get("from").map(|from| format!(" from {}", shortened(from)));
            let oldest = oldest.unwrap_or_default();
            let through = shortened(&answer["through"]);
            format!(" → {count}{oldest} through {through}")
        });
        format!("watch from {}{}", shortened(&operation.input["from"]), changes.unwrap_or_default())
    }
}

struct WatchGenerator {
    streams: WorkerStreams,
    keys: u64,
    /// For each worker, the last revision that its watch has covered.
    cursors: HashMap<usize, u64>,
    last_value: u64,
    /// The greatest revision of an acknowledged write.
    last_revision: u64,
    /// The workers whose last watch brought no change.
    idle: HashSet<usize>,
    emphasis: Emphasis,
}

impl Generator for WatchGenerator {
    fn next(&mut self, caller: &Caller) -> Invocation {
        let random = self.streams.of(caller.worker);
        // Workers 0 and 1 also watch. They follow the leader, so their watches move between nodes.
        let only_writes = caller.worker > 1;
        if !caller.reads_only && (only_writes || random.below(2) == 0) {
            self.last_value += 1;
            let key = format!("k{}", 1 + random.below(self.keys));
            return Invocation::on_key("write", key, json!(self.last_value));
        }
        let cursor = self.cursors.entry(caller.worker).or_default();
        // A rewind opens a new stream. Some streams should instead outlast an outage of their node,
        // so there is no rewind while the data is to grow, or after a watch that brought no change.
        let stays = self.emphasis == Emphasis::Growth || self.idle.contains(&caller.worker);
        if random.below(WATCHES_PER_REWIND) == 0 && !stays {
            *cursor = cursor.saturating_sub(random.below(LONGEST_REWIND));
        }
        Invocation { f: "watch", key: None, value: json!({"from": cursor.saturating_add(1)}) }
    }

    fn complete(&mut self, caller: &Caller, invocation: &Invocation, completion: &Completion) {
        let cursor = self.cursors.entry(caller.worker).or_default();
        match (invocation.f, completion) {
            ("write", Completion::Ok(revision)) => {
                self.last_revision = self.last_revision.max(revision.as_u64().unwrap_or(0));
            }
            (_, Completion::Ok(answer)) => {
                *cursor = answer["through"].as_u64().unwrap_or(*cursor);
                self.idle.remove(&caller.worker);
                let has_no_changes = answer["changes"][0].is_null();
                if has_no_changes {
                    self.idle.insert(caller.worker);
                }
            }
            // The changes after the cursor are gone, so the watcher skips to the newest acknowledged write.
            (_, Completion::Fail { error }) if error == COMPACTED => *cursor = self.last_revision,
            _ => {}
        }
    }

    fn emphasize(&mut self, emphasis: Emphasis) {
        self.emphasis = emphasis;
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let from = self.last_revision.saturating_sub(FINAL_REVISIONS) + 1;
        vec![Invocation {
            f: "watch",
            key: None,
            value: json!({"from": from, "until": self.last_revision}),
        }]
    }
}

/// Performs a write or a watch. A watch with `until` waits for that revision. If its start was compacted, it
/// starts again at the oldest revision, and names that in the answer.
async fn perform(store: &mut dyn Store, invocation: &Invocation) -> Result<Value, ClientError> {
    if invocation.f == "write" {
        let key = format!("{PREFIX}{}", invocation.key_text());
        let write = StoreStep::Write(key, invocation.value.to_string());
        return Ok(json!(store::commit(store, Vec::new(), vec![write]).await?.revision));
    }

    let requested_from: u64 = store::argument(&invocation.value["from"])?;
    let until = invocation.value["until"].as_u64();
    let mut from = requested_from;
    // The store's deadline ends this loop.
    loop {
        // After a compaction, wait for the oldest revision even if it is beyond `until`. Otherwise a node could pass
        // without delivering anything.
        let wanted = until.unwrap_or(0);
        let last = if from == requested_from { wanted } else { wanted.max(from) };
        match changes_through(store, from, last).await {
            Ok(mut answer) => {
                if from != requested_from {
                    answer["from"] = json!(from);
                }
                return Ok(answer);
            }
            Err(error) if error.code == COMPACTED && until.is_some() => {
                from = store.oldest_revision().filter(|oldest| *oldest > from).ok_or(error)?;
            }
            Err(error) => return Err(error),
        }
    }
}

/// Watches from revision `from` until the store has covered revision `last`.
async fn changes_through(
    store: &mut dyn Store,
    mut from: u64,
    last: u64,
) -> Result<Value, ClientError> {
    let mut changes = Vec::new();
    // The store's deadline ends this loop.
    loop {
        let batch = store.watch(PREFIX.to_owned(), from).await?;
        for change in batch.changes {
            let key = change.key.trim_prefix(PREFIX);
            changes.push(json!([change.revision, key, store::parse_text::<Value>(&change.value)?]));
        }
        if batch.through >= last {
            return Ok(json!({"through": batch.through, "changes": changes}));
        }
        from = batch.through + 1;
    }
}

#[cfg(test)]
mod tests;
