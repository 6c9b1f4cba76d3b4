//! A generator for workloads that draw each operation independently from a table of functions.

use crate::generator::keys::ActiveKeys;
use crate::generator::random::WorkerStreams;
use crate::generator::stock::Stock;
use crate::{Caller, Completion, Emphasis, Generator, Invocation, Settings};
use serde_json::{Value, json};
use std::collections::HashMap;

/// How many of a key's latest values [`Argument::Recent`] chooses from.
const RECENT: u64 = 8;

/// A function, its relative frequency, and its argument.
pub(crate) type MixRow = (&'static str, u64, Argument);

/// How the argument of a function is drawn.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Argument {
    /// Null.
    None,
    /// A number that was not used on this key before.
    Unique,
    /// One of the latest unique numbers of this key.
    Recent,
    /// A number from 1 to this bound.
    UpTo(u64),
    /// The value that this function makes from a number that was not used on this key before.
    With(fn(u64) -> Value),
}

impl Argument {
    /// Returns an argument for an operation outside the generator. `unique` counts from 1.
    pub(crate) fn example(self, unique: u64) -> Value {
        match self {
            Self::None => Value::Null,
            Self::Unique | Self::Recent => json!(unique),
            Self::UpTo(_) => json!(1),
            Self::With(make) => make(unique),
        }
    }
}

/// A generator that picks a random key and table row for each operation. Read-only clients always
/// invoke `read`, if the table has it.
pub(crate) struct MixGenerator {
    rows: Vec<MixRow>,
    final_read: Option<&'static str>,
    final_argument: Value,
    keys: ActiveKeys,
    streams: WorkerStreams,
    /// The latest unique number of each key.
    latest: HashMap<String, u64>,
    stock: Option<Stock>,
}

impl MixGenerator {
    /// Creates a generator. At the end of a run, the function `final_read` is invoked on every key.
    pub(crate) fn new(
        settings: &Settings,
        rows: &[MixRow],
        final_read: Option<&'static str>,
    ) -> Self {
        let keys = ActiveKeys::new(settings);
        let streams = WorkerStreams::new(settings.seed);
        let rows = rows.to_vec();
        let latest = HashMap::new();
        Self { rows, final_read, final_argument: Value::Null, keys, streams, latest, stock: None }
    }

    /// Names the functions that add and remove items. Under [`Emphasis::Drain`], removals take the place of additions.
    pub(crate) fn with_stock(self, add: &'static str, remove: &'static str) -> Self {
        let is_named =
            |(f, _, argument): &MixRow| *f == remove && !matches!(argument, Argument::None);
        let names_item = self.rows.iter().any(is_named);
        Self { stock: Some(Stock::new(add, remove, names_item)), ..self }
    }

    pub(crate) fn update_stock(&mut self, invocation: &Invocation, completion: &Completion) {
        if let Some(stock) = &mut self.stock {
            stock.complete(invocation, completion);
        }
    }

    /// Sets the argument of the final reads.
    pub(crate) fn with_final_argument(self, final_argument: Value) -> Self {
        Self { final_argument, ..self }
    }
}

impl Generator for MixGenerator {
    fn next(&mut self, caller: &Caller) -> Invocation {
        let random = self.streams.of(caller.worker);
        let key = self.keys.draw(random);
        self.keys.count_operation(&key);

        let drawn =
            &self.rows[random.weighted_index(self.rows.iter().map(|(_, weight, _)| *weight))];
        let read = self.rows.iter().find(|(f, ..)| caller.reads_only && *f == "read");
        let (f, _, argument) = *read.unwrap_or(drawn);
        if self.keys.emphasis == Emphasis::Drain
            && let Some(stock) = self.stock.as_ref().filter(|stock| stock.add == f)
            && let Some(step) = stock.next_step(&key)
        {
            return step;
        }

        let latest = self.latest.entry(key.clone()).or_default();
        let value = match argument {
            Argument::None => Value::Null,
            Argument::Unique | Argument::With(_) => {
                *latest += 1;
                argument.example(*latest)
            }
            Argument::Recent => json!(latest.saturating_sub(random.below(RECENT))),
            Argument::UpTo(most) => json!(1 + random.below(most)),
        };
        Invocation::on_key(f, key, value)
    }

    fn complete(&mut self, _: &Caller, invocation: &Invocation, completion: &Completion) {
        self.update_stock(invocation, completion);
        if matches!(completion, Completion::Info { .. }) && invocation.f != "read" {
            self.keys.count_unknown(invocation.key_text());
        }
    }

    fn exclude(&mut self, excluded: &str) {
        if self.rows.len() > 1 {
            self.rows.retain(|(f, ..)| *f != excluded);
        }
        self.stock.take_if(|stock| stock.remove == excluded);
    }

    fn retire(&mut self, key: &str) {
        self.keys.retire(key);
    }

    /// Ignores the emphases that come with a higher rate on few or new keys. The former makes these objects too hard to
    /// check, and the latter has a broker create thousands of queues.
    fn emphasize(&mut self, emphasis: Emphasis) {
        let is_ignored = matches!(emphasis, Emphasis::Contention | Emphasis::Growth);
        self.keys.emphasis = if is_ignored { Emphasis::Usual } else { emphasis };
        if emphasis != Emphasis::Drain
            && let Some(stock) = &mut self.stock
        {
            stock.read.clear();
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let read =
            |key| Some(Invocation::on_key(self.final_read?, key, self.final_argument.clone()));
        self.keys.used().iter().filter_map(read).collect()
    }
}
