//! `kv`: many keys with read, write, compare-and-set and delete, and unique written values.
//!
//! Since values are unique, each read shows which write it saw. So stale reads and lost writes are
//! always visible.

use crate::decode::register::{self, RegisterDecoder};
use crate::keyed::{FunctionWeights, KeyedGenerator, Values};
use crate::{DecodeError, Generator, JudgeOptions, OnlineJudge, Settings, Workload, decode};
use checker::{Judgement, Limits};
use history::{Header, History, Operation};

const FUNCTIONS: &[&str] = &["read", "write", "cas", "delete"];

/// The workload `kv`.
pub(crate) struct Kv;

impl Workload for Kv {
    fn name(&self) -> &'static str {
        "kv"
    }

    fn about(&self) -> &'static str {
        "many keys: read, write, compare-and-set and delete, every written value unique"
    }

    fn check(&self) -> &'static str {
        "linearizable"
    }

    fn functions(&self) -> &'static [&'static str] {
        FUNCTIONS
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        let mix = FunctionWeights { read: 40, write: 30, cas: 22, delete: 8 };
        Some(Box::new(KeyedGenerator::new(settings, mix, Values::Unique)))
    }

    fn is_key_value(&self) -> bool {
        true
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<Judgement, DecodeError> {
        let registers = RegisterDecoder { functions: FUNCTIONS };
        decode::judge(&registers, &RegisterDecoder::initial(history), history, options)
    }

    fn online(&self, header: &Header, limits: Limits) -> Option<Box<dyn OnlineJudge>> {
        // The online judge requires the same initial value for all keys. This is the case in every
        // run.
        let is_uniform = header.initial_values.is_empty();
        is_uniform.then(|| register::online(header, limits, FUNCTIONS))
    }

    fn describe(&self, operation: &Operation) -> String {
        decode::describe(&RegisterDecoder { functions: FUNCTIONS }, operation)
    }
}
