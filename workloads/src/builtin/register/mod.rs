//! `kv` and `register`: registers with read, write and compare-and-set.
//!
//! `kv` also deletes, and writes each value once. So each read shows which write it saw, and stale reads and lost writes
//! are always visible.
//!
//! `register` is Jepsen's classic workload, with five small values. With so few values, each one is written many times.
//! So a compare-and-set can succeed even if the system applies it twice, or evaluates it on a stale node. With unique
//! values, the second application would be refused and the bug would stay hidden.
//!
//! `models` judges registers that promise less than linearizability.

pub(crate) mod models;

use crate::analysis::online::PrefixJudge;
use crate::decode::register::RegisterDecoder;
use crate::evidence::{CHANGE_READ, NeededAnswer};
use crate::generator::keyed::{FunctionWeights, KeyedGenerator, Values};
use crate::generator::opening::{self, Opening};
use crate::promise::answer_and_end;
use crate::properties::{DISTINCT_VALUES, Object, PlantedViolation, Properties};
use crate::{
    DecodeError, Generator, Invocation, JudgeOptions, MISMATCH, OnlineJudge, Settings,
    TransactionVerdict, Workload, decode,
};
use checker::{CheckResult, Limits};
use history::{Header, History, Operation, Outcome};
use serde_json::{Value, json};
use std::collections::HashMap;

/// A workload of registers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Registers {
    /// Every written value is unique.
    Unique,
    /// A few values are written again and again.
    Repeated,
}

impl Workload for Registers {
    fn name(&self) -> &'static str {
        match self {
            Self::Unique => "kv",
            Self::Repeated => "register",
        }
    }

    fn about(&self) -> &'static str {
        match self {
            Self::Unique => {
                "many keys: read, write, compare-and-set and delete, every written value unique"
            }
            Self::Repeated => {
                "a few registers: read, write and compare-and-set over five small values"
            }
        }
    }

    fn functions(&self) -> &'static [&'static str] {
        match self {
            Self::Unique => &["read", "write", "cas", "delete"],
            Self::Repeated => &["read", "write", "cas"],
        }
    }

    fn properties(&self) -> Properties {
        let advice = "repeated values hide violations; `--workload kv` writes each value once";
        Properties {
            object: Object::Register,
            needed_answers: &[CHANGE_READ, CAS_REFUSED, DELETE_READ],
            own_models: models::OWN_MODELS,
            weak_violations: Some(&[PlantedViolation::InventedValue]),
            advice_if_slow: Some(DISTINCT_VALUES),
            advice_if_weak: (*self == Self::Repeated).then_some(advice),
            ..Properties::DEFAULT
        }
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        let (mix, values) = match self {
            Self::Unique => {
                (FunctionWeights { read: 40, write: 30, cas: 22, delete: 8 }, Values::Unique)
            }
            Self::Repeated => {
                (FunctionWeights { read: 44, write: 30, cas: 26, delete: 0 }, Values::Small(5))
            }
        };
        let mut generator =
            Opening::new(script, KeyedGenerator::new(settings, mix, values), settings);
        if mix.delete == 0 {
            generator.exclude("delete");
        }
        Some(Box::new(generator))
    }

    fn is_key_value(&self) -> bool {
        true
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        match self.judge_transactions(history, options) {
            Some(verdict) => Ok(verdict?.isolation.judgement),
            None => RegisterDecoder { functions: self.functions() }.judge(history, options),
        }
    }

    fn judge_transactions(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Option<Result<TransactionVerdict, DecodeError>> {
        let promise = models::weaker_promise(&history.header)?;
        Some(models::judge(
            &RegisterDecoder { functions: self.functions() },
            promise,
            history,
            options,
        ))
    }

    fn online(&self, header: &Header, limits: Limits) -> Option<Box<dyn OnlineJudge>> {
        if models::weaker_promise(header).is_some() {
            return None;
        }
        let registers = RegisterDecoder { functions: self.functions() };
        let judge = Box::new(move |history: &History, options: &JudgeOptions<'_>| {
            registers.judge(history, options)
        });
        Some(Box::new(PrefixJudge::by_key(judge, header, limits)))
    }

    fn describe(&self, operation: &Operation) -> String {
        decode::describe(&RegisterDecoder { functions: self.functions() }, operation)
    }
}

const CAS_REFUSED: NeededAnswer = NeededAnswer {
    code: "cas-refused",
    functions: &["cas"],
    lack: "no compare-and-set was refused with `mismatch`",
    defect: "ignores the condition",
    // Jepsen's clients record a refusal without an error.
    is_in: |history| {
        history.operations.iter().any(|operation| match &operation.outcome {
            Outcome::Fail { error, .. } if operation.f == "cas" => {
                error.as_deref().is_none_or(|error| error == MISMATCH)
            }
            _ => false,
        })
    },
};

const DELETE_READ: NeededAnswer = NeededAnswer {
    code: "delete-read",
    functions: &["delete", "read"],
    lack: "no read found a written key deleted",
    defect: "ignores deletes",
    is_in: shows_delete,
};

/// Returns whether a read found a key empty that had held a value before.
fn shows_delete(history: &History) -> bool {
    let mut first_write_ends = HashMap::new();
    history.operations.iter().any(|operation| {
        let Some((answer, end)) = answer_and_end(operation) else { return false };
        let key = operation.key.as_deref();
        if operation.f == "write" {
            first_write_ends.entry(key).or_insert(end);
        }
        let held_value = || {
            first_write_ends.get(&key).is_some_and(|since| *since <= operation.start)
                || !history.header.initial_of(key).is_null()
        };
        operation.f == "read" && answer.is_null() && held_value()
    })
}

/// The opening: the second compare-and-set expects the value that the first has replaced.
fn script(key: &str, answers: &[Value]) -> Option<Invocation> {
    let steps = [
        ("write", json!(1)),
        ("cas", json!([1, 2])),
        ("cas", json!([1, 3])),
        ("read", Value::Null),
        ("delete", Value::Null),
        ("read", Value::Null),
    ];
    opening::fixed(&steps, key, answers)
}
