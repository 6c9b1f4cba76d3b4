//! `register`: a few registers with read, write and compare-and-set on five small values.
//!
//! This is Jepsen's classic workload. With so few values, each one is written many times. So a
//! compare-and-set can succeed even if the system applies it twice, or evaluates it on a stale
//! node. With unique values, the second application would be refused and the bug would stay hidden.

use crate::decode::register::{self, RegisterDecoder};
use crate::keyed::{FunctionWeights, KeyedGenerator, Values};
use crate::{DecodeError, Generator, JudgeOptions, OnlineJudge, Settings, Workload, decode};
use checker::{Judgement, Limits};
use history::{Header, History, Operation};

const FUNCTIONS: &[&str] = &["read", "write", "cas"];

/// The workload `register`.
pub(crate) struct Register;

impl Workload for Register {
    fn name(&self) -> &'static str {
        "register"
    }

    fn about(&self) -> &'static str {
        "a few registers: read, write and compare-and-set over five small values"
    }

    fn check(&self) -> &'static str {
        "linearizable"
    }

    fn functions(&self) -> &'static [&'static str] {
        FUNCTIONS
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        let mix = FunctionWeights { read: 44, write: 30, cas: 26, delete: 0 };
        Some(Box::new(KeyedGenerator::new(settings, mix, Values::Small(5))))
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
