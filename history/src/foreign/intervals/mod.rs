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

use super::fields::Titles;
use super::ignored::IgnoredFields;
use super::scalar::{shortened, unknown_fields};
use super::source::Source;
use super::text::Place;
use super::{ForeignOptions, Format, absent, assemble, json, workload};
use crate::pairing::Pairing;
use crate::{Header, History, HistoryError, Nanos, Operation, Order, Outcome};
use answers::Refusal;
use call::{Call, Interpreter, Notes};
use clients::Clients;
use record::{Extras, Record};
use serde_json::Value;
use std::collections::HashMap;
use timing::{Interval, Scale};

pub(super) use record::are_of_record;
pub(super) use table::{is_table, some_titles};

/// The records of a history so far. The vectors have an item for each record.
pub(super) struct Records<'a> {
    options: &'a ForeignOptions,
    history: History,
    lines: Vec<u64>,
    intervals: Vec<Interval>,
    notes: Vec<Notes>,
    spellings: HashMap<usize, Box<str>>,
    clients: Clients,
    ignored: IgnoredFields,
    /// The fields of an object around the records.
    skipped: Vec<String>,
    has_table: bool,
    /// Whether an argument or an answer is neither an integer nor null. Several rules concern only such values.
    has_rich_values: bool,
    has_final_reads: bool,
    has_keyed_access: bool,
    first_keyless_access: Option<usize>,
}

impl<'a> Records<'a> {
    pub(super) fn new(options: &'a ForeignOptions) -> Self {
        Self {
            options,
            history: History::paired(Header::new(""), Order::Time, Pairing::new(Order::Time)),
            lines: Vec::new(),
            intervals: Vec::new(),
            notes: Vec::new(),
            spellings: HashMap::new(),
            clients: Clients::default(),
            ignored: IgnoredFields::default(),
            skipped: Vec::new(),
            has_table: false,
            has_rich_values: false,
            has_final_reads: false,
            has_keyed_access: false,
            first_keyless_access: None,
        }
    }

    /// Adds the records of a file.
    pub(super) fn read(
        &mut self,
        source: &mut Source<'_>,
        format: Format,
    ) -> Result<(), HistoryError> {
        let options = self.options;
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
                interpreter.call(&mut record)
            })
        };
        let end = source.parse(&parse, add)?;
        self.skipped.extend(end.skipped);
        Ok(())
    }

    #[inline(always)]
    fn add(&mut self, line: u64, call: Call) {
        let Call { mut operation, client, interval, notes, extras } = call;
        operation.process = self.clients.process(client);
        let is_rich = |value: &Value| !value.is_i64() && !value.is_null();
        self.has_rich_values |=
            is_rich(&operation.input) || operation.answer_mut().is_some_and(|it| is_rich(it));
        self.has_final_reads |= operation.input == assemble::FINAL && operation.f == "read";
        if matches!(operation.f.as_str(), "read" | "write" | "cas" | "delete") {
            match operation.key {
                Some(_) => self.has_keyed_access = true,
                None => _ = self.first_keyless_access.get_or_insert(self.lines.len()),
            }
        }

        let Extras { unknown, spelling } = extras.map(|extras| *extras).unwrap_or_default();
        self.spellings.extend(spelling.map(|spelling| (self.lines.len(), spelling)));
        self.ignored.add_request(&unknown, !call::is_query(&operation.f));
        if operation.answer().is_some() {
            self.ignored.add_success(&unknown);
        }
        self.history.operations.push(operation);
        self.lines.push(line);
        self.intervals.push(interval);
        self.notes.push(notes);
    }

    /// Returns the history, and the line of each operation.
    pub(super) fn finish(mut self, last_line: u64) -> Result<(History, Vec<u64>), HistoryError> {
        if self.lines.is_empty() {
            return Err(Place { line: last_line, column: 1 }.refuse("there is no operation"));
        }
        self.settle_records().map_err(|refusal| self.refuse(refusal))?;

        let operations = &mut self.history.operations;
        let name = workload::name(operations, &self.lines, self.has_final_reads, self.options)?;
        let is_porcupine = name == "porcupine-kv";
        self.options.set_header(&mut self.history, name, is_porcupine);
        if !self.options.has_model() {
            self.settle_answers().map_err(|refusal| self.refuse(refusal))?;
        }

        self.clients.sort(&mut self.history.operations, &mut self.lines);
        let assigned = self.clients.assign(&mut self.history, self.options.needs_sessions);
        assigned.map_err(|refusal| self.refuse(refusal))?;
        clients::number_events(&mut self.history.operations);
        self.ignored.report(&self.skipped, &mut self.history);
        Ok((self.history, self.lines))
    }

    fn refuse(&self, (position, mut problem): Refusal) -> HistoryError {
        let line = self.lines[position];
        // Most programs write an array of JSON on one line.
        let on_line = |lines: &[u64]| lines.iter().filter(|other| **other == line).count();
        if on_line(&self.lines) > 1 {
            problem = format!("record {}: {problem}", on_line(&self.lines[..=position]));
        }
        Place { line, column: 1 }.refuse(problem)
    }

    /// Gives each operation its outcome and its times. Fails if the file lacks something that every workload needs.
    fn settle_records(&mut self) -> Result<(), Refusal> {
        let History { operations, warnings, .. } = &mut self.history;
        let unknown = unknown_fields(&self.ignored.names());
        let has_answer = |(it, notes): (&Operation, &Notes)| {
            call::is_query(&it.f) && it.answer().is_some() && !notes.lacks_answer
        };
        if self.intervals.iter().all(|interval| interval.end.is_none()) {
            let problem = "no operation has an end; name the field with that time, which cannot be a \
                           duration, with `--field end=NAME`";
            return Err((0, format!("{problem}{unknown}")));
        }
        if let Some(position) = self.notes.iter().position(|notes| notes.lacks_answer)
            && !operations.iter().zip(&self.notes).any(has_answer)
        {
            let problem = "this operation needs its answer, in a field `result` or in one that `--field result=NAME` names";
            return Err((position, format!("{problem}{unknown}")));
        }
        answers::settle_omitted_flags(operations, &self.notes, self.has_table)?;

        let given = Vec::from_iter(self.options.initial.iter().chain(&self.options.absent));
        let words = answers::settle_words(operations, &self.notes, &given);
        if words > 0 {
            warnings.push(format!(
                "{words} of the answers look like `timeout` or `pending`, and count as unknown \
                 outcomes; give the `status` ok to those that are real answers"
            ));
        }
        let errors = self.notes.iter().filter(|notes| notes.has_unclear_error).count();
        if errors > 0 {
            warnings.push(format!(
                "{errors} of the operations ended with an error, and may have taken effect; give \
                 the outcome `fail` to those that certainly did not"
            ));
        }

        self.check_fields()?;
        self.set_times()
    }

    /// Fails if a key is missing, or if an ignored field may be an argument that a model needs.
    fn check_fields(&self) -> Result<(), Refusal> {
        if let Some(position) = self.first_keyless_access.filter(|_| self.has_keyed_access) {
            return Err((
                position,
                "this operation has no key, and others have one; fill it in".into(),
            ));
        }
        match self.ignored.find_argument().filter(|_| self.options.has_model()).map(shortened) {
            Some(name) => Err((
                0,
                format!(
                    "the field `{name}` is not understood, and may hold an argument; pass `--field \
                 value={name}`, another meaning, or `--field ignore={name}`"
                ),
            )),
            None => Ok(()),
        }
    }

    fn set_times(&mut self) -> Result<(), Refusal> {
        let intervals = std::mem::take(&mut self.intervals);
        let scale =
            Scale::of(&intervals, self.has_table).map_err(|(at, problem)| (at, problem.into()))?;
        for (position, (operation, interval)) in
            self.history.operations.iter_mut().zip(intervals).enumerate()
        {
            if operation.f == "grant" && !scale.has_unit {
                let problem =
                    "a lease needs the unit of the times; name it, as in `start_ms` and `end_ms`";
                return Err((position, problem.into()));
            }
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
    fn settle_answers(&mut self) -> Result<(), Refusal> {
        self.history.absent_assumed = self.options.absent.is_empty();
        // Where a flag says that a value was found, a read without the flag has found nothing.
        if let Some(position) = self.notes.iter().position(|notes| notes.omits_value)
            && self.history.absent_assumed
            && self.notes.iter().all(|notes| notes.flags[0] != Some(true))
        {
            absent::refuse_omitted_zeros(&self.history).map_err(|problem| (position, problem))?;
        }

        let History { operations, header, .. } = &mut self.history;
        answers::refuse_surplus_successes(operations, header)?;
        answers::settle_updates(operations, &self.notes, &header.workload)?;
        let compares_cells = self.has_table && !header.workload.ends_with("counter");
        if compares_cells {
            answers::refuse_merged_values(operations, &self.spellings)?;
        }
        if !self.has_rich_values && header.initial != "" {
            return Ok(());
        }

        if header.workload != "lock" {
            let titles = &mut Titles::new(&self.options.fields);
            answers::refuse_unclear_objects(operations, &self.notes, titles)?;
        }
        if compares_cells {
            answers::refuse_reformatted_values(operations)?;
        }
        answers::unify_absent_values(operations, &header.initial, self.has_table);
        Ok(())
    }
}
