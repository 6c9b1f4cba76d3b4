//! Pairs recorded events into a [`History`], as they stream in.
//!
//! The formats leave some details unspecified. This module applies the same rules to all of them:
//!
//! - **Order.** Clocks are unreliable, so events are ordered by line. An event keeps its `:index` if that is greater
//!   than the one before it. Otherwise it gets the next number.
//! - **Processes.** An operation that ended as info may still be in progress, so Jepsen retires its
//!   process number. If a history reuses the number, the operation stays open forever and the later
//!   operations get a new process number. Some transaction histories have no processes. If each
//!   completion directly follows its invocation, every transaction gets its own process.
//! - **Functions.** If no event has a function and every value is a list of micro-operations, the function is `txn`.
//! - **Final reads.** Jepsen marks the reads at the end of a run with `:final? true`. Some
//!   workloads make guarantees only about these reads. In histories of such workloads, the argument
//!   of a marked read becomes `"final"`, as in files of this project.
//! - **Nemesis.** All events of the nemesis become info, whatever type was recorded.

use super::fields::is_named;
use super::ignored::IgnoredFields;
use super::raw::{self, Cell, EventFields, RawEvent, RecordedProcess};
use super::source::Source;
use super::status::is_lookup;
use super::text::Place;
use super::{
    ForeignOptions, Format, absent, completions, jepsen, json, log, sessions, times, txt, workload,
};
use crate::pairing::{BorrowedEvent, Pairing};
use crate::{Header, History, HistoryError, Kind, Name, Operation, Order, Outcome, Process};
use serde_json::Value;
use std::collections::{HashMap, HashSet};

/// The argument that marks a final read, which must observe every acknowledged change.
pub(super) const FINAL: &str = "final";

/// The functions that take no argument. If one is invoked with `[x nil]`, then x is a key.
const WITHOUT_ARGUMENT: [&str; 6] = ["read", "dequeue", "drain", "delete", "acquire", "release"];

/// The process under which operations without one are paired. No recorded number is as large.
const UNNAMED: u64 = u64::MAX;

/// The events of a history so far.
#[derive(Default)]
pub(super) struct Events {
    pub(super) format: Format,
    /// The events that cannot be paired yet, because they may have to be sorted.
    waiting: Vec<RawEvent>,
    has_invocations: bool,
    /// The first session of the next file of AWDIT.
    next_session: u64,
    /// Whether the times of the events may order them, so that all must wait.
    may_sort: bool,
    ignored: IgnoredFields,
    /// The first ok read that leaves out its answer.
    first_omission: Option<Place>,
    /// The indexes of the completions that have a flag for their success.
    flagged: HashSet<u64>,
    /// Whether that flag is always true, for each function that has it.
    is_always_true: HashMap<Name, bool>,
    warnings: Vec<String>,
    pairing: Pairing,
    /// How many events are paired, and the index of the last one.
    paired: u64,
    last_index: Option<u64>,
    /// The line of each operation.
    lines: Vec<u64>,
    /// The positions of the operations that are marked as final.
    final_reads: Vec<usize>,
    /// Whether the events name their functions. `None` before the first event of a client.
    has_functions: Option<bool>,
    needs_new_numbers: bool,
}

impl Events {
    pub(super) fn new(format: Format, options: &ForeignOptions) -> Self {
        // In these two formats, all events have the same time.
        let has_sessions = matches!(format, Format::Awdit | Format::IsoVista);
        let pairing = Pairing::new(if has_sessions { Order::Time } else { Order::Position });
        let has_times = options.is_joined || is_named(&options.fields, "time");
        Self { format, may_sort: has_times || format == Format::Elle, pairing, ..Self::default() }
    }

    /// Adds the events of a file.
    pub(super) fn read(&mut self, source: &mut Source<'_>) -> Result<(), HistoryError> {
        let (format, options) = (self.format, source.options);
        let convert = |fields: &mut EventFields<'_>, names: &mut _| {
            fields.event(names, &options.fields)?.normalized(format, options, names)
        };
        let mut next_session = self.next_session;
        let mut add = |place: Place, event| self.add(RawEvent { line: place.line, ..event });

        match format {
            Format::Txt | Format::Log => {
                let parse = if format == Format::Txt { txt::parse } else { log::parse };
                source
                    .parse(&|block, progress, names| parse(block, progress, names, options), add)?;
            }
            Format::Awdit | Format::IsoVista => {
                for event in sessions::read(source, format, &mut next_session)? {
                    add(Place { line: event.line, column: 1 }, event)?;
                }
            }
            Format::Elle => {
                let parse = |block: &_, progress: &mut _, names: &mut _| {
                    json::parse(block, progress, &options.fields, |object| {
                        let mut fields = EventFields::default();
                        for (name, text) in object.0 {
                            fields.set(&options.fields, &name, Cell::of_json(text)?)?;
                        }
                        convert(&mut fields, names)
                    })
                };
                source.parse(&parse, add)?;
            }
            _ => {
                let parse = |block: &_, progress: &mut _, names: &mut _| {
                    let marks_sets = options.has_model();
                    jepsen::parse(block, progress, &options.fields, marks_sets, |fields| {
                        convert(fields, names)
                    })
                };
                source.parse(&parse, add)?;
            }
        }
        self.next_session = next_session;
        Ok(())
    }

    #[inline(always)]
    fn add(&mut self, event: RawEvent) -> Result<(), HistoryError> {
        if event.process != RecordedProcess::Nemesis {
            self.note(&event)?;
        }
        if !self.has_invocations || self.may_sort {
            self.waiting.push(event);
            return Ok(());
        }
        if !self.waiting.is_empty() {
            self.pair_waiting()?;
        }
        self.pair(event)
    }

    /// Notes what the event of a client says about its file.
    #[inline(always)]
    fn note(&mut self, event: &RawEvent) -> Result<(), HistoryError> {
        let f = event.f.as_deref().unwrap_or_default();
        let place = Place { line: event.line, column: 1 };
        // Only writers of JSON leave out what is empty.
        if event.omits_value && self.format != Format::Elle {
            return Err(
                place.refuse("an ok read needs the :value it returned (nil if there was none)")
            );
        }
        self.first_omission = self.first_omission.or(event.omits_value.then_some(place));
        if event.time.is_none() && event.other_time.is_none() {
            self.ignored.add_untimed_event(&event.ignored);
        }
        if event.kind == Kind::Ok {
            self.ignored.add_success(&event.ignored);
        }
        if event.kind != Kind::Invoke {
            return Ok(());
        }

        self.has_invocations = true;
        self.ignored.add_request(&event.ignored, event.f.as_deref().unwrap_or("txn"));
        match event.value.as_array().map(Vec::as_slice) {
            Some([key, Value::Null]) if !key.is_null() && WITHOUT_ARGUMENT.contains(&f) => {
                Err(HistoryError::Pair { line: event.line, function: f.to_owned() })
            }
            _ => Ok(()),
        }
    }

    /// Pairs the waiting events. Their memory is given back as the operations grow.
    fn pair_waiting(&mut self) -> Result<(), HistoryError> {
        self.waiting.reverse();
        while let Some(event) = self.waiting.pop() {
            self.pair(event)?;
            if self.waiting.len().is_multiple_of(1 << 16) {
                self.waiting.shrink_to_fit();
            }
        }
        Ok(())
    }

    #[inline(always)]
    fn pair(&mut self, event: RawEvent) -> Result<(), HistoryError> {
        let place = Place { line: event.line, column: 1 };
        let index = self.index(&event);
        let (process, kind, f) = match event.process {
            RecordedProcess::Nemesis => {
                (Process::Nemesis, Kind::Info, event.f.as_deref().unwrap_or("nemesis"))
            }
            _ => {
                let process = self.client(&event).map_err(|problem| place.refuse(problem))?;
                (Process::Client(process), event.kind, event.f.as_deref().unwrap_or("txn"))
            }
        };

        if let Some(success) = event.success {
            self.flagged.insert(index);
            *self.is_always_true.entry(f.into()).or_insert(true) &= success;
        }

        // A completion need not repeat the key.
        let mut key = event.key;
        if key.is_none()
            && let Some(open) = self.pairing.open_operation(process)
        {
            key = open.key.as_deref().map(Into::into);
        }
        if kind == Kind::Invoke {
            self.final_reads.extend(event.is_final.then_some(self.lines.len()));
            self.lines.push(event.line);
        }

        let borrowed = BorrowedEvent {
            index,
            time: event.time.unwrap_or_default(),
            process,
            kind,
            f,
            key: key.as_deref(),
            value: event.value,
            node: None,
            error: event.error.as_deref(),
        };
        self.paired += 1;
        self.pairing.push(self.paired - 1, borrowed).map_err(|problem| {
            HistoryError::Contradiction { line: Some(place.line), position: self.paired, problem }
        })
    }

    fn index(&mut self, event: &RawEvent) -> u64 {
        let next = self.last_index.map_or(0, |last| last.saturating_add(1));
        let index = event.index.map_or(next, |recorded| recorded.max(next));
        if event.index.is_some_and(|recorded| recorded < next) && self.warnings.is_empty() {
            let problem = ":index does not increase, so the order of the lines decides";
            self.warnings.push(format!("line {}: {problem}", event.line));
        }
        self.last_index = Some(index);
        index
    }

    /// Returns the process under which the event of a client is paired.
    fn client(&mut self, event: &RawEvent) -> Result<u64, &'static str> {
        let is_invocation = event.kind == Kind::Invoke;
        let process = match event.process {
            RecordedProcess::Client(number) => number,
            _ if is_invocation
                == self.pairing.open_operation(Process::Client(UNNAMED)).is_some() =>
            {
                return Err(
                    "an operation needs :process, unless its completion directly follows it",
                );
            }
            _ => UNNAMED,
        };
        self.needs_new_numbers |=
            is_invocation && self.pairing.revive(process) || process == UNNAMED;

        // A fail or info may hold an error instead of the transaction.
        let holds_error = !event.value.is_array() && matches!(event.kind, Kind::Fail | Kind::Info);
        let has_functions = *self.has_functions.get_or_insert(event.f.is_some());
        match event.f {
            Some(_) if has_functions => Ok(process),
            None if !has_functions && (holds_error || raw::is_transaction(&event.value)) => {
                Ok(process)
            }
            _ => Err("an operation needs :f"),
        }
    }

    /// Sorts the events that still wait, and chooses the order of the history.
    fn sort(&mut self, options: &ForeignOptions) -> Result<(), HistoryError> {
        let events = &mut self.waiting;
        let has_clients = || events.iter().any(|event| event.process != RecordedProcess::Nemesis);
        let order = if !self.has_invocations && has_clients() {
            completions::add_invocations(events)?;
            self.warnings.push(completions::WARNING.to_owned());
            Order::Time
        } else if options.is_joined {
            times::merge(events)?
        } else if self.may_sort {
            if is_named(&options.fields, "time") {
                times::fill(events, &mut self.warnings)?;
            }
            times::order(events, &mut self.warnings)
        } else {
            return Ok(());
        };
        self.pairing = Pairing::new(order);
        Ok(())
    }

    /// Returns the history, and the line of each operation.
    pub(super) fn finish(
        mut self,
        last_line: u64,
        options: &ForeignOptions,
    ) -> Result<(History, Vec<u64>), HistoryError> {
        let format = self.format;
        self.sort(options)?;
        self.pair_waiting()?;
        if self.paired == 0 {
            let problem = format!("there is no operation in this history of format {format}");
            return Err(Place { line: last_line, column: 1 }.refuse(problem));
        }

        let mut history = History::paired(Header::new(""), self.pairing.order(), self.pairing);
        history.warnings = self.warnings;
        let operations = &mut history.operations;
        let has_named_key = is_named(&options.fields, "key");
        if has_named_key && operations.iter().all(|it| it.key.is_none()) {
            return Err(Place::START.refuse("no operation has the field that `--field key` names"));
        }
        // For a model, an operation without a key may concern all keys.
        if has_named_key || format == Format::Elle && !options.has_model() {
            absent::fill_keys(operations);
        }
        for operation in operations.iter_mut() {
            if self.is_always_true.get(&operation.f) == Some(&true) {
                deny_unflagged(operation, &self.flagged, options);
                self.needs_new_numbers |= operation.end.is_none();
            }
        }
        let name = workload::name(operations, &self.lines, !self.final_reads.is_empty(), options)?;

        let reused = if self.needs_new_numbers { renumber(operations) } else { 0 };
        if reused > 0 && name == "lock" {
            return Err(Place::START.refuse(
                "a process continues after an operation of unknown outcome, so the lock holder \
                 cannot be determined",
            ));
        } else if reused > 0 {
            history.warnings.push(format!(
                "{reused} operations were invoked by a process whose last one ended as info: that \
                 operation stays open forever, and the process continues under a new number"
            ));
        }

        if options.needs_final_reads || workload::EVENTUAL.contains(&&*name) {
            for position in self.final_reads {
                let read = &mut operations[position];
                if read.f == "read" && read.input.is_null() {
                    read.input = FINAL.into();
                }
            }
        }

        options.set_header(&mut history, name, format == Format::Porcupine);
        if let Some(place) = self.first_omission {
            absent::check_omission(&history, true, options).map_err(|why| place.refuse(why))?;
        }
        self.ignored.report(&[], &mut history);
        match format {
            Format::Edn | Format::Txt | Format::Elle if options.absent.is_empty() => {
                doubt_null_reads(&mut history);
            }
            Format::IsoVista => sessions::state_initial_value(&mut history, &mut self.lines),
            _ => {}
        }
        Ok((history, self.lines))
    }
}

/// Treats a success without the flag of its function as if the flag were false, which Go's `omitempty` leaves out.
fn deny_unflagged(operation: &mut Operation, flagged: &HashSet<u64>, options: &ForeignOptions) {
    let Outcome::Ok { index, time, .. } = operation.outcome else { return };
    if flagged.contains(&index) || is_lookup(&operation.f) && options.means_absent("false") {
        return;
    }
    let error = Some("false".into());
    if operation.f == "cas" {
        operation.outcome = Outcome::Fail { index, time, error };
    } else {
        operation.outcome = Outcome::Info { index: Some(index), time: Some(time), error };
        operation.end = None;
    }
}

/// Gives a new number to each operation without a process, and to each process that goes on after an info. Returns how
/// often a process went on.
fn renumber(operations: &mut [Operation]) -> u64 {
    let number = |operation: &Operation| match operation.process {
        Process::Client(number) if number != UNNAMED => Some(number),
        _ => None,
    };
    let mut unused = operations.iter().filter_map(number).max().unwrap_or(0) + 1..;
    let mut reused = 0;
    // The current number of each recorded process, or `None` after an info.
    let mut current: HashMap<u64, Option<u64>> = HashMap::new();

    for operation in operations {
        let recorded = number(operation);
        let kept =
            recorded.and_then(|recorded| current.get(&recorded).copied().unwrap_or(Some(recorded)));
        reused += u64::from(recorded.is_some() && kept.is_none());
        let process = kept.or_else(|| unused.next());
        operation.process = Process::Client(process.unwrap_or_default());
        if let Some(recorded) = recorded {
            current.insert(recorded, process.filter(|_| operation.end.is_some()));
        }
    }
    reused
}

/// Treats null reads as unanswered if no key can ever hold null, that is, if the initial value is
/// not null and no operation writes null or deletes a key. Such a read cannot have observed the
/// value. Some Knossos histories contain these reads, and Knossos treats their answers as unknown
/// too. Adds a warning to the history.
fn doubt_null_reads(history: &mut History) {
    let stores_null = |it: &Operation| it.f == "delete" || it.f == "write" && it.input.is_null();
    if history.header.initial.is_null() || history.operations.iter().any(stores_null) {
        return;
    }

    let count = workload::answers(&history.operations, "read").filter(|it| it.is_null()).count();
    if count > 0 {
        history.null_reads_are_unknown = true;
        history.warnings.push(format!(
            "{count} of the reads returned null, which no key ever holds: their results are treated as unknown"
        ));
    }
}
