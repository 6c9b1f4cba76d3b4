//! A complete workload, made from a sequential specification and a table of functions.

use crate::decode::{self, Decode, Response, answer, response_without_answer, unknown_function};
use crate::generator::mix::{Argument, MixGenerator, MixRow};
use crate::promise::shortened;
use crate::{
    DecodeError, Generator, Invocation, JudgeOptions, Properties, Settings, StoreProgram, Workload,
};
use checker::{CheckResult, Spec};
use history::{History, NodeId, Operation};
use serde_json::Value;
use std::sync::OnceLock;

/// A workload in which each key holds one object of the specification `S`. Every object must be linearizable.
///
/// Clients draw a key and a row of a table for each operation. At the end of a run, the last function without an
/// argument is invoked on every key. An operation that fails did not happen and observed nothing, so an answer such as
/// "the comparison failed" must be the value of an `ok`.
///
/// ```
/// use workloads::{Argument, Linearizable, SequentialSpec, Spec, Workload};
///
/// /// A ticket machine hands out each number once, in order.
/// #[derive(Clone, Debug, PartialEq, Eq, Hash)]
/// struct Tickets(u64);
///
/// impl SequentialSpec for Tickets {
///     type Op = ();
///     type Ret = u64;
///     fn invoke(&mut self, (): &()) -> u64 {
///         self.0 += 1;
///         self.0
///     }
/// }
///
/// impl Spec for Tickets {
///     fn describe((): &(), ticket: Option<&u64>) -> String {
///         ticket.map_or("draw".to_owned(), |ticket| format!("draw → {ticket}"))
///     }
///     fn describe_state(&self) -> String {
///         format!("{} drawn", self.0)
///     }
/// }
///
/// static TICKETS: Linearizable<Tickets> = Linearizable::new(
///     "tickets",
///     &[("draw", 1, Argument::None)],
///     || Tickets(0),
///     |_function, _argument| Some(()),
///     |_op, answer| answer.as_u64(),
/// );
/// let workload: &'static dyn Workload = &TICKETS;
/// ```
pub struct Linearizable<S: Spec> {
    name: &'static str,
    mix: &'static [MixRow],
    initial: fn() -> S,
    op: fn(&str, &Value) -> Option<S::Op>,
    ret: fn(&S::Op, &Value) -> Option<S::Ret>,
    about: &'static str,
    properties: Properties,
    on_store: Option<StoreProgram>,
    /// The distinct functions of `mix`.
    functions: OnceLock<&'static [&'static str]>,
}

impl<S: Spec> Linearizable<S> {
    /// Creates a workload.
    ///
    /// - `mix` has at least one row: a function, its relative frequency, and its argument.
    /// - `initial` returns the state of each key at the start.
    /// - `op` converts a function and its argument. It returns `None` if they do not belong to the workload.
    /// - `ret` converts the value of an `ok`. It returns `None` for an answer of the wrong form, which is a violation.
    ///
    /// # Panics
    /// If `mix` is empty. In a `static`, this is a compile error.
    #[must_use]
    pub const fn new(
        name: &'static str,
        mix: &'static [(&'static str, u64, Argument)],
        initial: fn() -> S,
        op: fn(&str, &Value) -> Option<S::Op>,
        ret: fn(&S::Op, &Value) -> Option<S::Ret>,
    ) -> Self {
        assert!(!mix.is_empty(), "a workload needs at least one function");
        // Nothing is known about the meaning of the functions: an `add` may return the new sum.
        let properties =
            Properties { shows_written_values: false, without_result: &[], ..Properties::DEFAULT };
        let about = "linearizable objects";
        let functions = OnceLock::new();
        Self { name, mix, initial, op, ret, about, properties, on_store: None, functions }
    }

    /// Sets the description in one line; see [`Workload::about`].
    #[must_use]
    pub const fn with_about(mut self, about: &'static str) -> Self {
        self.about = about;
        self
    }

    /// Replaces the properties; see [`Workload::properties`].
    #[must_use]
    pub const fn with_properties(mut self, properties: Properties) -> Self {
        self.properties = properties;
        self
    }

    /// Lets the workload run on every [`Store`](crate::Store); see [`Workload::on_store`].
    #[must_use]
    pub const fn with_store_program(mut self, program: StoreProgram) -> Self {
        self.on_store = Some(program);
        self
    }
}

impl<S: Spec + 'static> Workload for Linearizable<S> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.about
    }

    fn functions(&self) -> &'static [&'static str] {
        self.functions.get_or_init(|| {
            let mut functions = Vec::new();
            for (f, ..) in self.mix {
                if !functions.contains(f) {
                    functions.push(*f);
                }
            }
            functions.leak()
        })
    }

    fn properties(&self) -> Properties {
        self.properties
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        let last = self.mix.iter().rfind(|(.., argument)| matches!(argument, Argument::None));
        Some(Box::new(MixGenerator::new(settings, self.mix, last.map(|(f, ..)| *f))))
    }

    /// Invokes each row of the table once, on the node's own key.
    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        let invocation = |(f, _, argument): &MixRow| {
            Invocation::on_key(f, format!("recovery-{node}"), argument.example(attempt))
        };
        self.mix.iter().map(invocation).collect()
    }

    fn on_store(&self) -> Option<StoreProgram> {
        self.on_store
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        decode::refuse_initial_value(history)?;
        decode::judge(self, &(self.initial)(), history, options)
    }

    fn describe(&self, operation: &Operation) -> String {
        decode::describe(self, operation)
    }
}

impl<S: Spec + 'static> Decode for Linearizable<S> {
    type Spec = S;

    fn op(&self, operation: &Operation) -> Result<S::Op, String> {
        let Operation { f, input, .. } = operation;
        if !self.functions().contains(&f.as_str()) {
            return Err(unknown_function(operation, self.functions()));
        }
        (self.op)(f, input)
            .ok_or_else(|| format!("`{f}` does not take the argument {}", shortened(input)))
    }

    fn response(&self, operation: &Operation, op: &S::Op) -> Result<Response<S::Ret>, String> {
        Ok(match answer(operation).map(|value| (self.ret)(op, value)) {
            None => response_without_answer(operation),
            Some(Some(ret)) => Response::Answer(ret),
            Some(None) => Response::Impossible("is not an answer of this function".to_owned()),
        })
    }
}
