//! `queue` and `unordered-queue`: clients enqueue unique items and dequeue them. At the end, they drain every queue.
//!
//! On a store, a queue is a list in one key, updated by an optimistic read-modify-write.
//!
//! By default, a queue is judged by a sequential specification. If a history states a delivery guarantee, `broker`
//! judges it instead: `messages` groups the operations, `counting` finds lost, repeated and unexpected messages, and
//! `order` overtaken ones. `loss` finds when a message went missing. `generate` produces its operations.

mod broker;
mod counting;
mod generate;
mod loss;
mod messages;
mod order;
#[cfg(test)]
mod tests;

use crate::PlantedViolation::{LostItem, RepeatedAnswer, SwappedItems};
use crate::client::store::{self, Store, StoreProgram};
use crate::decode::queue::{FUNCTIONS, QueueDecoder, UnorderedQueueDecoder};
use crate::generator::change_and_read;
use crate::generator::mix::{Argument, MixGenerator};
use crate::promise::{find, shortened};
use crate::properties::{AnswerSource, DISTINCT_VALUES, Object, Properties};
use crate::{
    ClientError, DecodeError, Examination, Generator, Invocation, JudgeOptions, Rule, Settings,
    TimedOperation, Workload, decode,
};
use checker::specs::{queue::Queue, unordered_queue::UnorderedQueue};
use checker::{CheckResult, Verdict, Violation};
use history::{History, NodeId, Operation};
use serde_json::Value;
use std::collections::{BTreeMap, VecDeque};

/// A workload of queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Queues {
    /// Items come out in the order in which they went in.
    Ordered,
    /// Items come out in any order.
    Unordered,
}

impl Workload for Queues {
    fn name(&self) -> &'static str {
        match self {
            Self::Ordered => "queue",
            Self::Unordered => "unordered-queue",
        }
    }

    fn about(&self) -> &'static str {
        match self {
            Self::Ordered => "first-in first-out queues: enqueue, dequeue, drain",
            Self::Unordered => "work queues without order: enqueue, dequeue, drain",
        }
    }

    fn functions(&self) -> &'static [&'static str] {
        FUNCTIONS
    }

    fn properties(&self) -> Properties {
        let is_ordered = *self == Self::Ordered;
        Properties {
            promise: Some(match self {
                Self::Ordered => {
                    "Every enqueued item stays in the queue until it is dequeued, once and in order."
                }
                Self::Unordered => "Every enqueued item comes out exactly once.",
            }),
            object: if is_ordered { Object::Queue } else { Object::UnorderedQueue },
            own_models: &broker::MODELS,
            sends: &["enqueue"],
            answers: AnswerSource::Items("dequeue"),
            violations: match self {
                Self::Ordered => &[LostItem, SwappedItems, RepeatedAnswer],
                Self::Unordered => &[LostItem, RepeatedAnswer],
            },
            advice_if_slow: is_ordered.then_some(DISTINCT_VALUES),
            ..Properties::DEFAULT
        }
    }

    fn for_model(&self, model: &str) -> Option<&'static dyn Workload> {
        Some(broker::Broker::find(*self, model)?)
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        // Enqueues slightly outnumber dequeues, so that queues hold items when a fault strikes.
        let mix = [("enqueue", 11, Argument::Unique), ("dequeue", 9, Argument::None)];
        let generator = MixGenerator::new(settings, &mix, Some("drain"));
        Some(Box::new(generator.with_stock("enqueue", "dequeue")))
    }

    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        change_and_read(node, "enqueue", attempt, "dequeue")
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
        options: &JudgeOptions<'_>,
    ) -> Result<Examination, DecodeError> {
        if let Some(broker) =
            history.header.consistency.as_deref().and_then(|model| self.for_model(model))
        {
            return broker.judge_with_evidence(history, options);
        }

        let items = decode::initial(history, decode::initial_items)?;
        match self {
            Self::Ordered => {
                let judged = QueueDecoder::judge(&Queue(items.into()), history, options)?;
                let is_unstated = history.workload_assumed && history.header.consistency.is_none();
                // If the file states no promise, prefer violations that do not rest on duplicates.
                if is_unstated
                    && judged.ruling == Verdict::Invalid
                    && let Some(certain) = broker::violations_beside_duplicates(history, options)
                {
                    return Ok(certain);
                }
                Ok(self.with_earliest_losses(judged, history, options))
            }
            Self::Unordered => {
                let decoder = UnorderedQueueDecoder::of(&history.operations);
                let judged =
                    decode::judge(&decoder, &UnorderedQueue::new(items), history, options)?;
                Ok(self.with_earliest_losses(judged, history, options))
            }
        }
    }

    fn describe(&self, operation: &Operation) -> String {
        if operation.f == "abandon"
            && let Some(item) = decode::answer(operation)
        {
            return format!("abandon → {}", shortened(item));
        }
        match self {
            Self::Ordered => decode::describe(&QueueDecoder, operation),
            Self::Unordered => decode::describe(&UnorderedQueueDecoder::default(), operation),
        }
    }
}

impl Queues {
    /// Replaces each proof of the search that needs a drain to show a loss, if an earlier answer already lacked the item.
    ///
    /// A linearizable queue also delivers exactly once, and the check of that promise finds such answers. Its other summaries
    /// are kept too, for callers that add its proofs of further rules.
    fn with_earliest_losses(
        self,
        mut searched: CheckResult,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Examination {
        let last_answer = |violation: &Violation| {
            let operations = violation.operations.iter().filter_map(|index| find(history, *index));
            operations.max_by_key(|operation| operation.end)
        };
        let ends_in_drain =
            |violation: &Violation| last_answer(violation).is_some_and(|last| last.f == "drain");
        if searched.violations.is_empty() {
            return searched.into();
        }

        let broker = self.for_model("exactly-once");
        let Some(Ok(counted)) = broker.map(|broker| broker.judge_with_evidence(history, options))
        else {
            return searched.into();
        };

        let losses = counted
            .result
            .violations
            .iter()
            .filter(|found| Rule::of(found) == Some(Rule::MessageLost));
        let losses = BTreeMap::from_iter(losses.map(|loss| (loss.key.clone(), loss)));
        for violation in searched.violations.iter_mut().filter(|violation| ends_in_drain(violation))
        {
            if let Some(&loss) = losses.get(&violation.key)
                && let Some(summary) = counted.summary(&loss.operations, &loss.sentences)
                && let Some(drain) = last_answer(violation)
                && summary.evidence.seen_wrong() < drain.invoked
            {
                *violation = loss.clone();
            }
        }

        // Sort the violations by the time at which each first showed.
        searched.violations.sort_by_cached_key(|violation| {
            match counted.summary(&violation.operations, &violation.sentences) {
                Some(summary) => Some(summary.evidence.seen_wrong()),
                None => last_answer(violation).map(|last| TimedOperation::from(last).completed),
            }
        });
        Examination { result: searched, lacks_evidence: false, ..counted }
    }
}

async fn perform(store: &mut dyn Store, invocation: &Invocation) -> Result<Value, ClientError> {
    let change = |queue: &mut VecDeque<Value>| match invocation.f {
        "enqueue" => {
            queue.push_back(invocation.value.clone());
            invocation.value.clone()
        }
        "dequeue" => queue.pop_front().unwrap_or_default(),
        _ => queue.drain(..).collect(),
    };
    store::update(store, invocation.key_text().to_owned(), change).await
}
