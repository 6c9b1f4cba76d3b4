//! `set`: clients add and remove elements, and read whole sets. Every set must be linearizable.
//!
//! On a store, each element is a key, and a read is a range scan.

use crate::PlantedViolation::{DoubledElement, LostMember, StaleRead};
use crate::client::store::{self, Store, StoreProgram, StoreStep};
use crate::decode::set::{FUNCTIONS, SetDecoder, SetElementDecoder};
use crate::evidence::{CHANGE_READ, NeededAnswer, answers};
use crate::generator::change_and_read;
use crate::generator::mix::{Argument, MixGenerator};
use crate::generator::opening::{self, Opening};
use crate::properties::{DISTINCT_VALUES, Object, Properties};
use crate::{
    ClientError, DecodeError, Generator, Invocation, JudgeOptions, Settings, Workload, decode,
};
use checker::CheckResult;
use checker::specs::{member::Member, set::Set};
use history::{History, NodeId, Operation};
use serde_json::{Value, json};

/// The workload `set`.
pub(crate) struct Sets;

impl Workload for Sets {
    fn name(&self) -> &'static str {
        "set"
    }

    fn about(&self) -> &'static str {
        "sets: add, remove, contains, read of all"
    }

    fn functions(&self) -> &'static [&'static str] {
        FUNCTIONS
    }

    fn properties(&self) -> Properties {
        Properties {
            object: Object::Set,
            violations: &[LostMember, StaleRead, DoubledElement],
            needed_answers: &[CHANGE_READ, CONTAINS_TRUE, CONTAINS_FALSE],
            advice_if_slow: Some(DISTINCT_VALUES),
            ..Properties::DEFAULT
        }
    }

    fn why_keys_grow(&self) -> Option<&'static str> {
        Some("its sets, and so each read, would grow for ever")
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        let mix = [
            ("add", 5, Argument::Unique),
            ("remove", 2, Argument::Recent),
            ("contains", 2, Argument::Recent),
            ("read", 1, Argument::None),
        ];
        let generator = MixGenerator::new(settings, &mix, Some("read"));
        Some(Box::new(Opening::new(script, generator.with_stock("add", "remove"), settings)))
    }

    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        change_and_read(node, "add", attempt, "read")
    }

    fn on_store(&self) -> Option<StoreProgram> {
        Some(|store, invocation| Box::pin(perform(store, invocation)))
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        let items = decode::initial(history, decode::initial_items)?;
        // Without reads of a whole set, each element can be judged on its own.
        let is_empty = items.is_empty() && history.header.initial_values.is_empty();
        if is_empty && !history.operations.iter().any(|operation| operation.f == "read") {
            return decode::judge(&SetElementDecoder, &Member(false), history, options);
        }
        decode::judge(&SetDecoder, &Set(items.into_iter().collect()), history, options)
    }

    fn describe(&self, operation: &Operation) -> String {
        decode::describe(&SetDecoder, operation)
    }
}

const CONTAINS_TRUE: NeededAnswer = NeededAnswer {
    code: "contains-true",
    functions: &["contains"],
    lack: "no `contains` was true",
    defect: "never finds an element",
    is_in: |history| answers(history, "contains").any(|(_, found)| *found == true),
};

const CONTAINS_FALSE: NeededAnswer = NeededAnswer {
    code: "contains-false",
    functions: &["contains"],
    lack: "no `contains` was false",
    defect: "finds removed elements",
    is_in: |history| answers(history, "contains").any(|(_, found)| *found == false),
};

/// The opening: asks for an element before and after its removal.
fn script(key: &str, answers: &[Value]) -> Option<Invocation> {
    let steps = ["add", "contains", "read", "remove", "contains"];
    opening::fixed(&steps.map(|f| (f, json!((f != "read").then_some(1)))), key, answers)
}

async fn perform(store: &mut dyn Store, invocation: &Invocation) -> Result<Value, ClientError> {
    let prefix = format!("{}/", invocation.key_text());
    let element = &invocation.value;
    // Leading zeros make a range return the elements in numerical order.
    let key = format!("{prefix}{:0>6}", element.to_string());
    let step = match invocation.f {
        "add" => StoreStep::Write(key, element.to_string()),
        "remove" => StoreStep::Delete(key),
        "contains" => return Ok(json!(store::read(store, &[key]).await?[0].is_some())),
        // The remaining function is `read`.
        _ => {
            let entries = store.range(prefix).await?;
            return entries.iter().map(|entry| store::parse_text::<Value>(&entry.value)).collect();
        }
    };
    store::commit(store, Vec::new(), vec![step]).await?;
    Ok(element.clone())
}
