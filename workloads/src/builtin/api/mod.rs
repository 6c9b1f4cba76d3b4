//! `api`: what a server shows of an object that nobody changes must stay the same, on every node and after every fault.
//!
//! A client describes its requests in an `offer`, from which `generate` draws a script for each object. The object then
//! rests, and is only read. `paths` compares two states, and `object` decides what the reads of one object prove, by its
//! `baseline` and its `changes`. The `tracker` follows all objects through a history. During a run, the `agenda` chooses the
//! next reads from the tracker. Afterwards, `judge` turns it and its `evidence` into a verdict.
//!
//! There is no model: answers to requests are not judged, nor is a state that is equally wrong everywhere from the start.

mod agenda;
mod baseline;
mod changes;
mod evidence;
mod generate;
mod judge;
mod object;
mod offer;
mod paths;
#[cfg(test)]
mod tests;
mod tracker;

pub use agenda::Agenda;
pub use generate::generator;
pub use judge::{Difference, compared_periods, differences, listed};
pub(crate) use offer::STATE_LIMIT_BYTES;
pub use offer::{
    NOT_JSON, OFFER, Offer, READ, REQUEST, Script, Step, TOO_LARGE, ask_for_offer, rejected,
};

use crate::client::completion_of_error;
use crate::promise::{answer_and_end, find};
use crate::properties::Properties;
use crate::workload::ClientProgram;
use crate::{
    Completion, DecodeError, Examination, Generator, Invocation, JudgeOptions, KvClient,
    OnlineJudge, Settings, Workload,
};
use checker::{CheckResult, Limits};
use history::{Header, History, NodeId, Operation, value_text};
use offer::{FUNCTIONS, UNREADABLE, is_rejected};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use tracker::ObjectTracker;

/// The name of the workload.
pub const NAME: &str = "api";
/// The error of a client program whose answer cannot be parsed.
const MALFORMED: &str = "client-answer";

/// The workload `api`.
pub(crate) struct Api;

impl Workload for Api {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "any requests that the client offers; an object at rest must stay the same"
    }

    fn check(&self) -> &'static str {
        "stable"
    }

    fn functions(&self) -> &'static [&'static str] {
        FUNCTIONS
    }

    fn properties(&self) -> Properties {
        Properties {
            promise: Some(
                "An object that nobody changes stays the same, on every node and after every fault.",
            ),
            shows_written_values: false,
            blind_writes: &[OFFER, REQUEST],
            reads: &[OFFER, READ],
            needed_answers: &[],
            violations: &[],
            ..Properties::DEFAULT
        }
    }

    fn why_keys_grow(&self) -> Option<&'static str> {
        Some("it compares objects that have come to rest")
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        Some(generator(settings.seed, Vec::new()))
    }

    /// The values are null, because only the client knows its requests. [`perform`] fills them in.
    fn recovery(&self, node: NodeId, _: u64) -> Vec<Invocation> {
        [REQUEST, READ].map(|f| Invocation::on_key(f, format!("o0{node}"), Value::Null)).into()
    }

    fn on_client(&self) -> Option<ClientProgram> {
        Some(|client, invocation, deadline| Box::pin(perform(client, invocation, deadline)))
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
        judge::judge(history)
    }

    fn facts(&self, history: &History, _: &JudgeOptions<'_>) -> Vec<(&'static str, Value)> {
        judge::facts(history)
    }

    fn excerpt(&self, history: &History, operations: &BTreeSet<u64>) -> Option<History> {
        Some(judge::excerpt(history, find(history, *operations.last()?)?.key.as_ref()?))
    }

    fn online(&self, header: &Header, _: Limits) -> Option<Box<dyn OnlineJudge>> {
        Some(Box::new(ObjectTracker::new(header)))
    }

    /// A state is too long for a line, so only the sentence of a violation quotes the part that differs.
    fn describe(&self, operation: &Operation) -> String {
        let is_rejected = operation.f == REQUEST
            && answer_and_end(operation).is_some_and(|(answer, _)| is_rejected(answer));
        format!("{}{}", judge::command(operation), if is_rejected { " (rejected)" } else { "" })
    }
}

/// Performs an operation. A state that cannot be compared is recorded as an answer, because its node has served.
async fn perform(
    client: &mut dyn KvClient,
    invocation: &Invocation,
    deadline: Duration,
) -> Completion {
    let mut invocation = invocation.clone();
    // An invocation without a value gets the plainest request of the offer.
    let is_recovery = invocation.f != OFFER && invocation.value.is_null();
    if is_recovery {
        match client.request(&ask_for_offer(), deadline).await.map(|json| Offer::parse(&json)) {
            Ok(Ok(offer)) => invocation.value = offer.plainest_request(invocation.key_text()),
            Ok(Err(why)) => return Completion::Fail { error: why },
            Err(error) => return completion_of_error(error),
        }
    }

    let is_read = invocation.f == READ;
    let unreadable = |code: &str| Completion::Ok(json!({ UNREADABLE: code }));
    match client.request(&invocation, deadline).await {
        Ok(state) if is_read && value_text(&state).len() > STATE_LIMIT_BYTES => {
            unreadable(TOO_LARGE)
        }
        Ok(answer) => Completion::Ok(answer),
        Err(error) if is_read && [NOT_JSON, TOO_LARGE].contains(&error.code) => {
            unreadable(error.code)
        }
        Err(error) if is_read && error.code == MALFORMED && !is_recovery => unreadable(NOT_JSON),
        Err(error) => completion_of_error(error),
    }
}
