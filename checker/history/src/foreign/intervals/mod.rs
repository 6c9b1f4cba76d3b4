//! Reads one record for each operation, with a start and an end, as Porcupine's users and spreadsheets have them.
//!
//! ```text
//! client,op,key,value,result,start,end
//! 0,write,a,3,,10,20
//! 1,read,a,,3,15,30
//! ```
//!
//! `record` sorts the fields of JSON, or of a `table`, by their meanings. `call` turns each record into an operation,
//! with the help of `timing`. The rest needs all operations: `answers` settles what the answers mean, and
//! `clients` gives each operation a sequential process.

mod answers;
mod call;
mod clients;
mod record;
mod table;
mod timing;

use super::fields::is_named;
use super::ignored::IgnoredFields;
use super::scalar::unknown_fields;
use super::source::Source;
use super::text::Place;
use super::{ForeignOptions, Format, absent, assemble, json, workload};
use crate::pairing::Pairing;
use crate::{Header, History, HistoryError, Nanos, Operation, Order, Outcome};
use answers::Refusal;
use call::{Call, Interpreter, Notes};
use clients::Clients;
use record::{Extras, Record, Titles};
use std::collections::HashMap;
use timing::{Interval, Scale};

pub(super) use record::are_of_record;
pub(super) use table::{is_table, some_titles};

/// The records of a history so far. The vectors have an item for each record.
#[derive(Default)]
pub(super) struct Records {
    /// Until the events are numbered, the index of an operation is its line.
    operations: Vec<Operation>,
    intervals: Vec<Interval>,
    notes: Vec<Notes>,
    spellings: HashMap<usize, Box<str>>,
    clients: Clients,
    ignored: IgnoredFields,
    /// The fields of an object around the records.
    skipped: Vec<String>,
    has_table: bool,
}

impl Records {
    /// Adds the records of a file.
    pub(super) fn read(
        &mut self,
        source: &mut Source<'_>,
        format: Format,
    ) -> Result<(), HistoryError> {
        let options = source.options;
        self.has_table |= format == Format::Csv;
        let add = |place: Place, call| {
            self.add(place.line, call);
            Ok(())
        };
        if format == Format::Csv {
            return source
                .parse(&|block, progress, names| table::parse(block, progress, names, options), add)
                .map(drop);
        }

        let parse = |block: &_, progress: &mut _, names: &mut _| {
            let mut interpreter = Interpreter::new(options, names);
            let mut record = Record::default();
            json::parse(block, progress, &options.fields, |object| {
                record.fill_from_json(object, &mut interpreter.titles)?;
                // A mark is refused here, and must leave nothing to the next record.
                interpreter.call(&mut record).inspect_err(|_| record = Record::default())
            })
        };
        let end = source.parse(&parse, add)?;
        self.skipped.extend(end.skipped);
        Ok(())
    }

    #[inline(always)]
    fn add(&mut self, line: u64, call: Call) {
        let Call { mut operation, client, interval, notes, extras } = call;
        operation.index = line;
        operation.process = self.clients.process(client);

        let Extras { unknown, spelling } = extras.map(|extras| *extras).unwrap_or_default();
        self.spellings.extend(spelling.map(|spelling| (self.operations.len(), spelling)));
        self.ignored.add_request(&unknown, &operation.f);
        if operation.answer().is_some() {
            self.ignored.add_success(&unknown);
        }
        self.operations.push(operation);
        self.intervals.push(interval);
        self.notes.push(notes);
    }

    /// Returns the history, and the line of each operation.
    pub(super) fn finish(
        mut self,
        last_line: u64,
        options: &ForeignOptions,
    ) -> Result<(History, Vec<u64>), HistoryError> {
        if self.operations.is_empty() {
            return Err(Place { line: last_line, column: 1 }.refuse("there is no operation"));
        }
        let mut history = History::paired(Header::new(""), Order::Time, Pairing::default());
        history.operations = std::mem::take(&mut self.operations);
        let mut lines = Vec::from_iter(history.operations.iter().map(|it| it.index));
        self.check_fields(&mut history.operations, options).map_err(|it| refuse(&lines, it))?;
        self.settle_records(&mut history, options).map_err(|it| refuse(&lines, it))?;

        let operations = &mut history.operations;
        let has_final_reads =
            workload::arguments(operations, "read").any(|it| it == assemble::FINAL);
        let name = workload::name(operations, &lines, has_final_reads, options)?;
        let is_porcupine = name == "porcupine-kv";
        options.set_header(&mut history, name, is_porcupine);
        if !options.has_model() {
            self.settle_answers(&mut history, options).map_err(|it| refuse(&lines, it))?;
        }

        self.clients.sort(&mut history.operations);
        lines = history.operations.iter().map(|it| it.index).collect();
        self.clients
            .assign(&mut history, options.needs_sessions)
            .map_err(|it| refuse(&lines, it))?;
        clients::number_events(&mut history.operations);
        self.ignored.report(&self.skipped, &mut history);
        Ok((history, lines))
    }

    /// Fills in omitted keys. Fails if the ends are missing, if a table lacks a key, or if an ignored field may be an
    /// argument that a model needs.
    fn check_fields(
        &self,
        operations: &mut [Operation],
        options: &ForeignOptions,
    ) -> Result<(), Refusal> {
        if self.intervals.iter().all(|interval| interval.end.is_none()) {
            let problem = "no operation has an end; name the field with that time, which cannot be a \
                           duration, with `--field end=NAME`";
            return Err((0, problem.to_owned() + &unknown_fields(&self.ignored.names())));
        }

        // For a model, an operation without a key may concern all keys.
        let needs_keys =
            (self.has_table || options.has_model()) && !is_named(&options.fields, "key");
        if let Some(at) = absent::fill_keys(operations).filter(|_| needs_keys) {
            return Err((at, "this operation has no key, and others have one; fill it in".into()));
        }

        if let Some(name) = self.ignored.find_argument().filter(|_| options.has_model()) {
            let problem = format!(
                "the field `{name}` is not understood, and may hold an argument; pass `--field \
                 value={name}`, another meaning, or `--field ignore={name}`"
            );
            return Err((0, problem));
        }
        Ok(())
    }

    /// Gives each operation its outcome and its times.
    fn settle_records(
        &mut self,
        history: &mut History,
        options: &ForeignOptions,
    ) -> Result<(), Refusal> {
        let History { operations, warnings, .. } = history;
        answers::settle_omitted_flags(operations, &self.notes, self.has_table)?;
        let given = Vec::from_iter(options.initial.iter().chain(&options.absent));
        let words = answers::settle_words(operations, &self.notes, &given);
        if words > 0 {
            warnings.push(format!(
                "{words} of the answers look like `timeout` or `pending`, and count as unknown \
                 outcomes; give the `status` ok to those that are real answers"
            ));
        }

        let intervals = std::mem::take(&mut self.intervals);
        let scale = Scale::of(&intervals, self.has_table).map_err(|(at, why)| (at, why.into()))?;
        if !scale.has_unit
            && let Some(at) = operations.iter().position(|it| it.f == "grant")
        {
            let problem =
                "a lease needs the unit of the times; name it, as in `start_ms` and `end_ms`";
            return Err((at, problem.into()));
        }
        for (operation, interval) in operations.iter_mut().zip(intervals) {
            let (start, end) = scale.nanos(&interval);
            operation.start = start;
            operation.invoked = Nanos(start);
            match &mut operation.outcome {
                Outcome::Ok { time, .. } | Outcome::Fail { time, .. } => {
                    *time = Nanos(end.unwrap_or(start));
                    operation.end = end;
                }
                Outcome::Info { time, .. } => *time = end.map(Nanos),
            }
        }
        Ok(())
    }

    /// Gives the answers the form that the workload expects.
    fn settle_answers(
        &self,
        history: &mut History,
        options: &ForeignOptions,
    ) -> Result<(), Refusal> {
        history.absent_assumed = options.absent.is_empty();
        // Where a flag says that a value was found, a read without the flag has found nothing.
        if let Some(at) = self.notes.iter().position(|notes| notes.omits_value)
            && self.notes.iter().all(|notes| notes.flags[0] != Some(true))
        {
            let is_bare = self.notes[at].lacks_answer;
            absent::check_omission(history, is_bare, options).map_err(|why| (at, why))?;
        }

        let History { operations, header, .. } = history;
        answers::refuse_surplus_successes(operations, header)?;
        answers::settle_updates(operations, &self.notes, &header.workload)?;
        if header.workload != "lock" {
            answers::refuse_unclear_objects(
                operations,
                &self.notes,
                &mut Titles::new(&options.fields),
            )?;
        }
        if self.has_table && !header.workload.ends_with("counter") {
            answers::refuse_merged_values(operations, &self.spellings)?;
            answers::refuse_reformatted_values(operations)?;
        }
        answers::unify_absent_values(operations, &header.initial, self.has_table);
        Ok(())
    }
}

fn refuse(lines: &[u64], (position, mut problem): Refusal) -> HistoryError {
    let line = lines[position];
    // Most programs write an array of JSON on one line.
    let on_line = |lines: &[u64]| lines.iter().filter(|other| **other == line).count();
    if on_line(lines) > 1 {
        problem = format!("record {}: {problem}", on_line(&lines[..=position]));
    }
    Place { line, column: 1 }.refuse(problem)
}
