//! The queue workloads under a delivery guarantee: at least once, at most once or exactly once.
//!
//! A broker is not linearizable. It may have nothing to deliver while a message is on its way, and it delivers a message
//! again that was not acknowledged. So these histories are judged message by message, without a search.

use super::Queues;
use super::counting::MessageCounts;
use super::generate::BrokerGenerator;
use super::messages::{FUNCTIONS, QueueHistory};
use super::order::{Losses, overtaking};
use crate::PlantedViolation::{InventedValue, LostItem, RepeatedAnswer, SwappedItems};
use crate::per_key::judge_keys;
use crate::promise::{ImpossibleAnswers, WorkloadVerdict, judge_whole_or_excerpt};
use crate::{
    DecodeError, Examination, Generator, Invocation, JudgeOptions, Properties, Rule, Settings,
    StoreProgram, Workload,
};
use checker::{CheckResult, Verdict};
use history::{History, NodeId, Operation};
use serde_json::Value;
use std::time::Duration;

pub(super) const MODELS: [&str; 3] = ["exactly-once", "at-least-once", "at-most-once"];

/// How often a message may be delivered and acknowledged, in the order of [`MODELS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guarantee {
    Exactly,
    AtLeast,
    AtMost,
}

/// A workload of queues with a delivery guarantee.
pub(super) struct Broker {
    queues: Queues,
    guarantee: Guarantee,
}

static BROKERS: [Broker; 6] = [
    Broker { queues: Queues::Ordered, guarantee: Guarantee::Exactly },
    Broker { queues: Queues::Ordered, guarantee: Guarantee::AtLeast },
    Broker { queues: Queues::Ordered, guarantee: Guarantee::AtMost },
    Broker { queues: Queues::Unordered, guarantee: Guarantee::Exactly },
    Broker { queues: Queues::Unordered, guarantee: Guarantee::AtLeast },
    Broker { queues: Queues::Unordered, guarantee: Guarantee::AtMost },
];

impl Broker {
    pub(super) fn find(queues: Queues, model: &str) -> Option<&'static Self> {
        BROKERS.iter().find(|broker| broker.queues == queues && broker.model() == model)
    }

    fn model(&self) -> &'static str {
        MODELS[self.guarantee as usize]
    }

    /// Judges every queue, and counts the messages of those that fit in the budget.
    ///
    /// After a loss, the order is judged again as if losses were allowed.
    fn examine(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<(Examination, MessageCounts), DecodeError> {
        let judge = |losses| {
            let mut counts = MessageCounts::default();
            let examination = judge_whole_or_excerpt(history, |is_excerpt| {
                counts = MessageCounts::default();
                judge_keys(history, options, |initial, operations| {
                    let mut impossible = ImpossibleAnswers::default();
                    let queue = QueueHistory::decode(initial, operations, &mut impossible)?;
                    Ok(impossible.and(self.judge_queue(&queue, losses, is_excerpt, &mut counts)))
                })
            });
            examination.map(|examination| (examination, counts))
        };

        let may_lose = self.guarantee == Guarantee::AtMost;
        let (mut examination, mut counts) =
            judge(if may_lose { Losses::Promised } else { Losses::None })?;
        let violations = &examination.result.violations;
        let breaks = |rule| violations.iter().any(|found| Rule::of(found) == Some(rule));
        if breaks(Rule::MessageLost) && breaks(Rule::MessageOvertaken) {
            let (again, recounted) = judge(Losses::Seen)?;
            if again.result.unknown.is_empty() {
                (examination, counts) = (again, recounted);
            }
        }

        if examination.result.ruling == Verdict::Valid {
            match counts.delivered {
                0 => examination.set_untested("nothing came out, so nothing was shown"),
                _ => self.model().clone_into(&mut examination.result.message),
            }
        }
        examination.result.message += &format!(": {}", counts.summary());
        Ok((examination, counts))
    }

    /// Judges one queue by the guarantee, and adds its messages to `counts`.
    fn judge_queue(
        &self,
        queue: &QueueHistory<'_>,
        losses: Losses,
        is_excerpt: bool,
        counts: &mut MessageCounts,
    ) -> WorkloadVerdict {
        let may_lose = self.guarantee == Guarantee::AtMost;
        let undecided_messages = |counted: &MessageCounts| {
            counted.ambiguous + if may_lose { 0 } else { counted.undrained }
        };
        // `counts` covers all queues so far, so this queue is undecided if it raises the number.
        let undecided_before = undecided_messages(counts);
        let [lost, repeated, unexpected] = counts.add(queue, self.queues == Queues::Ordered);

        let mut found = Vec::from_iter(lost.filter(|_| !may_lose));
        found.extend(repeated.filter(|_| self.guarantee != Guarantee::AtLeast));
        if self.queues == Queues::Ordered {
            found.extend(overtaking(queue, losses));
        }
        found.extend(unexpected);
        if is_excerpt {
            found.truncate(1);
        }

        match found.first() {
            Some(_) => WorkloadVerdict::Invalid(found),
            None if undecided_messages(counts) > undecided_before => {
                WorkloadVerdict::Untested(format!("{} is not shown", self.model()))
            }
            None => WorkloadVerdict::Valid(String::new()),
        }
    }
}

/// Returns the lost and unexpected messages of a history that also has duplicates. If its file states no promise, a
/// duplicate must not serve as the proof.
pub(super) fn violations_beside_duplicates(
    history: &History,
    options: &JudgeOptions<'_>,
) -> Option<Examination> {
    let weakest = Broker { queues: Queues::Unordered, guarantee: Guarantee::AtLeast };
    let (found, counts) = weakest.examine(history, options).ok()?;
    (counts.repeated > 0 && found.result.ruling == Verdict::Invalid).then_some(found)
}

impl Workload for Broker {
    fn name(&self) -> &'static str {
        self.queues.name()
    }

    fn about(&self) -> &'static str {
        self.queues.about()
    }

    fn check(&self) -> &'static str {
        "delivery"
    }

    fn functions(&self) -> &'static [&'static str] {
        FUNCTIONS
    }

    fn properties(&self) -> Properties {
        let (ordered_promise, unordered_promise, violations): (_, _, &[_]) = match self.guarantee {
            Guarantee::Exactly => (
                "Every message is delivered until it is acknowledged, never afterwards, and for the first time in order.",
                "Every message is delivered until it is acknowledged, and never afterwards.",
                &[SwappedItems, LostItem, RepeatedAnswer],
            ),
            Guarantee::AtLeast => (
                "Every message is delivered until it is acknowledged, for the first time in order, and none is made up.",
                "Every message is delivered until it is acknowledged, and none is made up.",
                &[SwappedItems, LostItem, InventedValue],
            ),
            Guarantee::AtMost => (
                "Messages are delivered in order and never after their acknowledgement, and none is made up.",
                "No message is delivered after its acknowledgement, and none is made up.",
                &[SwappedItems, RepeatedAnswer, InventedValue],
            ),
        };

        let (promise, violations) = match self.queues {
            Queues::Ordered => (Some(ordered_promise), violations),
            // Each list starts with `SwappedItems`, which is legal without an order.
            Queues::Unordered => (Some(unordered_promise), &violations[1..]),
        };
        let queues = self.queues.properties();
        Properties { promise, violations, opt_in: &["abandon"], advice_if_slow: None, ..queues }
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        Some(Box::new(BrokerGenerator::new(settings)))
    }

    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        self.queues.recovery(node, attempt)
    }

    fn on_store(&self) -> Option<StoreProgram> {
        self.queues.on_store()
    }

    /// Gives the broker time to take back the messages that were not acknowledged.
    fn quiet(&self) -> Duration {
        Duration::from_secs(3)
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
        Ok(self.examine(history, options)?.0)
    }

    fn facts(&self, history: &History, options: &JudgeOptions<'_>) -> Vec<(&'static str, Value)> {
        let complete = self
            .examine(history, options)
            .ok()
            .filter(|(found, _)| found.result.unknown.is_empty());
        let counts = complete.into_iter().flat_map(|(_, counts)| counts.facts());
        let counts = counts.map(|(name, count)| (name, count.into()));
        counts.chain([("promise", self.model().into())]).collect()
    }

    fn describe(&self, operation: &Operation) -> String {
        self.queues.describe(operation)
    }
}
