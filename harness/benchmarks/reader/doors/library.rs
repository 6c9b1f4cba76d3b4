//! Times `checker::check`, and the printing of its report.

use crate::processor_time;
use crate::store::{Access, Sample};
use checker::specs::keyed::Keyed;
use checker::specs::register::{Op, Register, Ret};
use checker::{Operation, StateMachine, Verdict, check};
use nix::sys::resource::UsageWho;
use std::error::Error;
use std::time::Duration;

/// The value of one key, as a user would write its spec.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Entry(Option<u64>);

impl StateMachine for Entry {
    /// The key, and the value to write.
    type Op = (u64, Option<u64>);
    type Ret = Option<u64>;

    fn step(&mut self, (_, written): &Self::Op) -> Option<u64> {
        self.0 = written.or(self.0);
        self.0
    }

    fn key((key, _): &Self::Op) -> Option<String> {
        Some(key.to_string())
    }
}

pub(crate) fn time_step_function(sample: &Sample) -> Result<Duration, Box<dyn Error>> {
    time_check(&Entry(None), sample, |access| {
        let written = if access.is_write { access.value } else { None };
        ((access.key, written), access.value)
    })
}

pub(crate) fn time_built_in_spec(sample: &Sample) -> Result<Duration, Box<dyn Error>> {
    time_check(&Keyed(Register(None)), sample, |access| {
        let key = access.key.to_string().into();
        match access.value {
            Some(value) if access.is_write => ((key, Op::Write(value)), Ret::Done),
            value => ((key, Op::Read), Ret::Value(value)),
        }
    })
}

fn time_check<S: StateMachine>(
    spec: &S,
    sample: &Sample,
    convert: impl Fn(&Access) -> (S::Op, S::Ret),
) -> Result<Duration, Box<dyn Error>> {
    let operation = |access: &Access| {
        let (op, ret) = convert(access);
        Operation::completed(access.client, access.start, access.end, op, ret)
    };
    let history: Vec<_> = sample.accesses.iter().map(operation).collect();

    let before = processor_time(UsageWho::RUSAGE_SELF)?;
    let report = check(spec, history);
    let text = report.to_string();
    let took = processor_time(UsageWho::RUSAGE_SELF)?.saturating_sub(before);

    let expected = if sample.is_valid { Verdict::Valid } else { Verdict::Invalid };
    if report.verdict() == expected { Ok(took) } else { Err(text.into()) }
}
