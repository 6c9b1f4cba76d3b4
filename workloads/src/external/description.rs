//! The first line of a model: its initial state and its operations. The generator needs nothing else, so the work never
//! waits for the model, and a seed fixes its operations.

use super::program::quoted;
use crate::generator::keys::ActiveKeys;
use crate::generator::random::WorkerStreams;
use crate::{Caller, Completion, Generator, Invocation, Settings};
use history::Random;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// In an argument, stands for a number that was not used on the key before.
const UNIQUE: &str = "$unique";
/// In an argument, stands for one of the latest unique numbers of the key.
const RECENT: &str = "$recent";
/// How many numbers [`RECENT`] chooses from.
const RECENT_NUMBERS: u64 = 8;
/// The maximum number of final reads of one key.
const MAX_FINAL_READS: usize = 8;
/// How many arguments of a function the survey tries.
const MAX_EXAMPLES: usize = 100;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `initial` and `operations`")]
struct FirstLine {
    initial: Value,
    #[serde(default)]
    operations: BTreeMap<String, Option<Vec<Value>>>,
    #[serde(default)]
    reads: Vec<String>,
}

/// What a model says about itself.
pub(super) struct Description {
    pub(super) initial: Value,
    /// Empty if the model only judges histories. It then gets every function.
    pub(super) functions: &'static [&'static str],
    /// The functions that never change the state.
    pub(super) reads: &'static [&'static str],
    rows: Arc<[Row]>,
}

/// A function with the arguments to choose from.
struct Row {
    f: &'static str,
    is_read: bool,
    /// Never empty.
    arguments: Vec<Value>,
}

impl Description {
    /// Parses the first line. The error continues the sentence "the model …".
    pub(super) fn parse(line: &str) -> Result<Self, String> {
        let refuse = |why: String| format!("began with {}, which {why}", quoted(line));
        let value = history::parse_value(line).map_err(|_| refuse("is not JSON".to_owned()))?;
        let FirstLine { initial, operations, reads } = serde_json::from_value(value)
            .map_err(|error| refuse(format!("does not describe a model: {error}")))?;
        let is_unlisted = |f: &&String| !operations.is_empty() && !operations.contains_key(*f);
        if let Some(f) = reads.iter().find(is_unlisted) {
            return Err(format!("lists `{f}` under `reads`, but not under `operations`"));
        }
        let row = |(f, arguments): (String, Option<Vec<Value>>)| Row {
            is_read: reads.contains(&f),
            f: f.leak(),
            arguments: arguments.filter(|all| !all.is_empty()).unwrap_or(vec![Value::Null]),
        };
        let rows: Arc<[Row]> = operations.into_iter().map(row).collect();
        // A workload names its functions for the life of the process.
        let functions = Vec::from_iter(rows.iter().map(|row| row.f)).leak();
        let reads = Vec::from_iter(reads.into_iter().map(|f| &*f.leak())).leak();
        Ok(Self { initial, functions, reads, rows })
    }

    /// Returns functions with arguments for a key whose last unique number is `latest`.
    pub(super) fn examples(&self, latest: u64) -> Vec<(&'static str, Value)> {
        // `$unique` becomes the next unused number, and `$recent` becomes `latest`.
        let mut number = |placeholder: &str| latest + u64::from(placeholder == UNIQUE);
        let mut examples = Vec::new();
        for row in self.rows.iter() {
            for argument in row.arguments.iter().take(MAX_EXAMPLES) {
                examples.push((row.f, filled(argument, &mut number)));
            }
        }
        examples
    }
}

/// Returns an argument in which each placeholder is replaced by its `number`.
fn filled(argument: &Value, number: &mut dyn FnMut(&str) -> u64) -> Value {
    match argument {
        Value::String(text) if text == UNIQUE || text == RECENT => number(text).into(),
        Value::Array(items) => items.iter().map(|item| filled(item, number)).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (name.clone(), filled(value, number))).collect()
        }
        _ => argument.clone(),
    }
}

/// Draws a key, a function and one of its arguments for each operation.
pub(super) struct ModelGenerator {
    rows: Arc<[Row]>,
    keys: ActiveKeys,
    streams: WorkerStreams,
    /// The latest unique number of each key.
    latest: HashMap<String, u64>,
}

impl ModelGenerator {
    /// Returns `None` if the model has no operations.
    pub(super) fn new(description: &Description, settings: &Settings) -> Option<Self> {
        (!description.rows.is_empty()).then(|| Self {
            rows: Arc::clone(&description.rows),
            keys: ActiveKeys::new(settings),
            streams: WorkerStreams::new(settings.seed),
            latest: HashMap::new(),
        })
    }
}

fn draw<'a, T>(items: &'a [T], random: &mut Random) -> &'a T {
    &items[random.below(items.len() as u64) as usize]
}

impl Generator for ModelGenerator {
    fn next(&mut self, caller: &Caller) -> Invocation {
        let random = self.streams.of(caller.worker);
        let key = self.keys.draw(random);
        self.keys.count_operation(&key);
        // A client that only reads draws from all operations if the model has no reads.
        let reads = Vec::from_iter(self.rows.iter().filter(|row| caller.reads_only && row.is_read));
        let row = if reads.is_empty() { draw(&self.rows, random) } else { *draw(&reads, random) };
        let latest = self.latest.entry(key.clone()).or_default();
        let value = filled(draw(&row.arguments, random), &mut |placeholder| {
            if placeholder == RECENT {
                return *latest - random.below(RECENT_NUMBERS.min(*latest));
            }
            *latest += 1;
            *latest
        });
        Invocation::on_key(row.f, key, value)
    }

    fn complete(&mut self, _: &Caller, invocation: &Invocation, completion: &Completion) {
        let may_change = |row: &Row| row.f == invocation.f && !row.is_read;
        if matches!(completion, Completion::Info { .. }) && self.rows.iter().any(may_change) {
            self.keys.count_unknown(invocation.key_text());
        }
    }

    /// Returns the model's reads for every used key. Each placeholder becomes the key's last unique
    /// number.
    fn final_reads(&self) -> Vec<Invocation> {
        let mut reads = Vec::new();
        for key in self.keys.used() {
            let latest = self.latest.get(key).copied().unwrap_or(0);
            let rows = self.rows.iter().filter(|row| row.is_read);
            let all = rows.flat_map(|row| row.arguments.iter().map(|argument| (row.f, argument)));
            let read =
                |(f, argument)| Invocation::on_key(f, key, filled(argument, &mut |_| latest));
            reads.extend(all.take(MAX_FINAL_READS).map(read));
        }
        reads
    }
}
