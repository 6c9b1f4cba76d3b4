//! `counter`: clients add to counters and read them. Every counter must be linearizable.
//!
//! On a store, an add is an optimistic read-modify-write.

use crate::decode::counter::{CounterDecoder, FUNCTIONS, number};
use crate::mix::{Argument, MixGenerator};
use crate::store::{self, Store, StoreProgram};
use crate::workload::change_and_read;
use crate::{
    ClientError, DecodeError, Generator, Invocation, JudgeOptions, Settings, Workload, decode,
};
use checker::Judgement;
use checker::specs::counter::Counter;
use history::{History, NodeId, Operation};
use serde_json::{Value, json};

/// The workload `counter`.
pub(crate) struct Counters;

impl Workload for Counters {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn about(&self) -> &'static str {
        "counters: add, read"
    }

    fn check(&self) -> &'static str {
        "linearizable"
    }

    fn functions(&self) -> &'static [&'static str] {
        FUNCTIONS
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        let mix = [("add", 2, Argument::UpTo(5)), ("read", 1, Argument::None)];
        Some(Box::new(MixGenerator::new(settings, &mix, "read")))
    }

    fn recovery(&self, node: NodeId, _: u64) -> Vec<Invocation> {
        change_and_read(node, "add", 1, "read")
    }

    fn on_store(&self) -> Option<StoreProgram> {
        Some(|store, invocation| Box::pin(perform(store, invocation)))
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<Judgement, DecodeError> {
        let start = match &history.header.initial {
            Value::Null => 0,
            initial => number(initial, "the initial value of a counter")
                .map_err(|problem| DecodeError::of_initial(initial, problem))?,
        };
        decode::judge(&CounterDecoder, &Counter(start), history, options)
    }

    fn describe(&self, operation: &Operation) -> String {
        decode::describe(&CounterDecoder, operation)
    }
}

async fn perform(store: &mut dyn Store, invocation: &Invocation) -> Result<Value, ClientError> {
    let key = invocation.key_text().to_owned();
    if invocation.f == "read" {
        let entries = store::read(store, &[key]).await?;
        return Ok(store::parse(entries[0].as_ref())?.unwrap_or(json!(0)));
    }
    let amount: i64 = store::argument(&invocation.value)?;
    let add = |sum: &mut i64| {
        *sum = sum.saturating_add(amount);
        json!(amount)
    };
    store::update(store, key, add).await
}
