//! Reads a history from bytes, on as many threads as the caller allows.
//!
//! Blocks of lines are parsed in parallel, but completions must be paired with invocations in
//! order. So the pairing state is passed from block to block through a chain of channels. After
//! parsing a block, a thread waits for the state, adds its events and passes the state on. Each
//! thread holds one block at a time, which bounds memory use. If several lines are invalid, the
//! earliest one is reported, regardless of thread timing. No more blocks are read after that.
//!
//! Single-threaded reading uses the same code path.

use super::blocks::{Block, InputEnd, LineBlocks};
use super::{LONGEST_LINE_BYTES, parse, scan};
use crate::header::EXAMPLE;
use crate::pairing::{BorrowedEvent, Pairing};
use crate::{Event, Header, History, HistoryError, Operation, Order, Outcome};
use std::io::{BufRead, Read};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The size of a block, in bytes. Small enough that a parsed block fits in one core's cache.
const BLOCK_BYTES: usize = 256 << 10;

/// The byte order mark that some editors put before UTF-8 text.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Reads a history whose events are ordered by time.
///
/// # Errors
/// [`HistoryError`] names the line, the column and what was expected.
pub fn read_jsonl(input: impl BufRead) -> Result<History, HistoryError> {
    let (shared, header) = read_header(input, BLOCK_BYTES)?;
    process_blocks(&shared);
    into_history(shared, header)
}

/// Like [`read_jsonl`], but uses this thread and `threads - 1` others. `input` need not be
/// buffered.
///
/// # Errors
/// [`HistoryError`] names the line, the column and what was expected.
pub fn read_jsonl_parallel(
    mut input: impl Read + Send,
    threads: usize,
) -> Result<History, HistoryError> {
    read_any(&mut input, threads)
}

/// This function is not generic, so it is compiled once, and optimized like this crate instead of like the caller's.
#[inline(never)]
fn read_any(input: &mut (dyn Read + Send), threads: usize) -> Result<History, HistoryError> {
    read_in_blocks(input, threads, BLOCK_BYTES)
}

pub(super) fn read_in_blocks(
    input: impl Read + Send,
    threads: usize,
    block_bytes: usize,
) -> Result<History, HistoryError> {
    let (shared, header) = read_header(input, block_bytes)?;
    std::thread::scope(|scope| {
        for _ in 1..threads {
            scope.spawn(|| process_blocks(&shared));
        }
        process_blocks(&shared);
    });
    into_history(shared, header)
}

/// The state shared by all threads: the unread input, and the channel that will deliver the pairing
/// state after the most recently claimed block.
struct SharedInput<R> {
    blocks: LineBlocks<R>,
    previous: Receiver<Box<PairingState>>,
}

/// The pairing state for the lines so far, passed from block to block.
struct PairingState {
    pairing: Pairing,
    /// The number of lines so far, including the header.
    lines: u64,
    events: u64,
    warnings: Vec<String>,
    left_out: bool,
    failure: Option<HistoryError>,
}

/// The header, and whether it states an initial value.
type HeaderAndFlag = (Header, bool);

/// Reads the header. Returns the rest of the input for the threads, and the header. The initial pairing state waits in
/// the channel for the thread that takes the first block.
fn read_header<R: Read>(
    input: R,
    block_size: usize,
) -> Result<(Mutex<SharedInput<R>>, HeaderAndFlag), HistoryError> {
    let mut blocks = LineBlocks::new(input, block_size);
    let (mut first, blank_lines) = first_text(&mut blocks)?;
    let mut warnings = Vec::new();
    let header = take_header(&mut first, blank_lines, &mut warnings)?;
    blocks.put_back(first);
    let pairing = Pairing::new(Order::Time);
    let lines = blank_lines + 1;
    let state =
        PairingState { pairing, lines, events: 0, warnings, left_out: false, failure: None };
    let (sender, previous) = sync_channel(1);
    // This cannot fail: the channel has room, and its receiver exists.
    let _ = sender.send(Box::new(state));
    Ok((Mutex::new(SharedInput { blocks, previous }), header))
}

/// Parses the header, and removes its line from the `first` block. `blank_lines` is the number of lines before it.
fn take_header(
    first: &mut Block,
    blank_lines: u64,
    warnings: &mut Vec<String>,
) -> Result<HeaderAndFlag, HistoryError> {
    let header = match first.lines().iter().position(|byte| *byte == b'\n') {
        Some(newline) => {
            let line = first.start..first.start + newline + 1;
            first.start = line.end;
            parse::header(&first.bytes[line])
        }
        None => {
            // The header has no newline, so it is the unterminated rest of the input.
            let line = last_line(first.end.take(), 1)?;
            let line = line.trim_prefix(BYTE_ORDER_MARK);
            if line.is_empty() && blank_lines == 0 {
                return Err(HistoryError::Empty);
            }
            let warning = "line 1 has no newline: the history was cut after its header";
            warnings.push(warning.to_owned());
            // The input still ends with this block, but its rest is consumed.
            first.end = Some(InputEnd::Input(Vec::new()));
            parse::header(line)
        }
    };
    header.map_err(|error| after_blank_lines(error, blank_lines))
}

/// Returns the first block that contains text, and the number of blank lines before the text.
fn first_text<R: Read>(blocks: &mut LineBlocks<R>) -> Result<(Block, u64), HistoryError> {
    let mut blank_lines = 0;
    let mut is_start = true;
    while let Some(mut block) = blocks.next(Vec::new()) {
        if is_start && block.lines().starts_with(BYTE_ORDER_MARK) {
            block.start = BYTE_ORDER_MARK.len();
        }
        is_start = false;
        let (lines, length) = leading_blank_lines(block.lines());
        block.start += length;
        blank_lines += lines;
        if !block.lines().is_empty() || block.end.is_some() {
            return Ok((block, blank_lines));
        }
    }
    Err(HistoryError::Empty)
}

/// Adjusts the line number of a header error for leading blank lines.
fn after_blank_lines(error: HistoryError, blank_lines: u64) -> HistoryError {
    match error {
        HistoryError::Header { column, problem } if blank_lines > 0 => HistoryError::Event {
            line: blank_lines + 1,
            column,
            problem: format!("{problem}; expected a header such as {EXAMPLE}"),
        },
        other => other,
    }
}

/// Returns the number of whole blank lines at the start of `bytes`, and their length.
fn leading_blank_lines(bytes: &[u8]) -> (u64, usize) {
    let blanks = &bytes[..bytes.len() - bytes.trim_ascii_start().len()];
    let length = blanks.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
    (blanks.iter().filter(|byte| **byte == b'\n').count() as u64, length)
}

fn is_blank(line: &[u8]) -> bool {
    line.trim_ascii().is_empty()
}

/// Returns the last line if it has no newline, or the error that ended the input.
fn last_line(end: Option<InputEnd>, line: u64) -> Result<Vec<u8>, HistoryError> {
    match end {
        None => Ok(Vec::new()),
        Some(InputEnd::Input(bytes)) => Ok(bytes),
        Some(InputEnd::Failed(source)) => Err(HistoryError::Read { line, source }),
        Some(InputEnd::LongLine) => Err(HistoryError::Event {
            line,
            column: LONGEST_LINE_BYTES,
            problem: format!("the line is longer than {LONGEST_LINE_BYTES} bytes"),
        }),
    }
}

/// Reads and processes blocks until there are no more. Each thread runs this function.
fn process_blocks<R: Read>(shared: &Mutex<SharedInput<R>>) {
    let mut buffer = Vec::new();
    while let Some((mut block, before, after)) = claim_block(shared, buffer) {
        let end = block.end.take();
        let parsed = parse_lines(block.lines());
        // If another thread panicked, no state arrives. The scope propagates the panic.
        let Ok(mut state) = before.recv() else { return };
        if state.failure.is_none() {
            state.failure = state.add(parsed, end).err();
        }
        if state.failure.is_some() {
            lock(shared).blocks.stop();
        }
        // There is no receiver if reading was stopped.
        let _ = after.send(state);
        buffer = block.bytes;
    }
}

type BlockWithChannels = (Block, Receiver<Box<PairingState>>, SyncSender<Box<PairingState>>);

/// Takes the next block, with the channels on which the pairing state arrives and is passed on.
fn claim_block<R: Read>(
    shared: &Mutex<SharedInput<R>>,
    buffer: Vec<u8>,
) -> Option<BlockWithChannels> {
    let mut shared = lock(shared);
    let block = shared.blocks.next(buffer)?;
    let (sender, receiver) = sync_channel(1);
    let before = std::mem::replace(&mut shared.previous, receiver);
    Some((block, before, sender))
}

/// Locks the mutex, ignoring poisoning. A panic in any thread aborts the read anyway.
fn lock<R>(shared: &Mutex<SharedInput<R>>) -> MutexGuard<'_, SharedInput<R>> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Converts the state after the last block into a history.
fn into_history<R>(
    shared: Mutex<SharedInput<R>>,
    (header, has_initial): HeaderAndFlag,
) -> Result<History, HistoryError> {
    let shared = shared.into_inner().unwrap_or_else(PoisonError::into_inner);
    let state = shared.previous.recv().expect("every worker that did not panic hands the state on");
    if let Some(failure) = state.failure {
        return Err(failure);
    }
    let mut history = History::paired(header, Order::Time, state.pairing);
    history.initial_assumed = !has_initial;
    history.warnings = state.warnings;
    history.left_out = state.left_out;
    if has_no_clock(&history) {
        history.order = Order::Position;
    }
    Ok(history)
}

/// Returns whether the time of every event equals its index. This is how counterexamples are
/// written if the history has no clock.
fn has_no_clock(history: &History) -> bool {
    let is_numbered = |operation: &Operation| {
        let completion = match operation.outcome {
            Outcome::Ok { index, time, .. } | Outcome::Fail { index, time, .. } => index == time.0,
            Outcome::Info { index, time, .. } => index == time.map(|time| time.0),
        };
        completion && operation.index == operation.invoked.0
    };
    !history.operations.is_empty()
        && history.operations.iter().all(is_numbered)
        && history.nemesis.iter().all(|event| event.index == event.time.0)
}

/// A line that was parsed by `scan` or by serde.
enum Parsed<'a> {
    /// This many blank lines in a row.
    Blank(u64),
    Borrowed(BorrowedEvent<'a>),
    Event(Box<Event>),
}

/// The events before the first invalid line, and the error of that line as `(column, reason)`.
type ParsedLines<'a> = (Vec<Parsed<'a>>, Option<(u64, String)>);

/// Parses the lines of a block up to the first invalid one. Serde gets only the lines that `scan` declines.
fn parse_lines(bytes: &[u8]) -> ParsedLines<'_> {
    // An event takes about a hundred bytes.
    let mut lines = Vec::with_capacity(bytes.len() / 100);
    let text = utf8(bytes);
    let mut rest = bytes;
    while !rest.is_empty() {
        let offset = bytes.len() - rest.len();
        // `text` ends at the first invalid UTF-8, so `scan` declines all lines from there on.
        let unread = text.get(offset..).unwrap_or_default();
        if let Some((line, length)) = scan::line(unread) {
            lines.push(Parsed::Borrowed(line));
            rest = &rest[length..];
            continue;
        }

        let (blank_lines, length) = leading_blank_lines(rest);
        if blank_lines > 0 {
            lines.push(Parsed::Blank(blank_lines));
            rest = &rest[length..];
            continue;
        }

        // Serde reads an unusual line, or says what is wrong with it.
        let newline = rest.iter().position(|byte| *byte == b'\n');
        let (line, after) = rest.split_at(newline.map_or(rest.len(), |at| at + 1));
        match parse::event(line) {
            Ok(event) => lines.push(Parsed::Event(Box::new(event))),
            Err(problem) => return (lines, Some(problem)),
        }
        rest = after;
    }
    (lines, None)
}

/// Returns the longest prefix that is valid UTF-8. The rest is left to serde, which reports the
/// error.
pub(super) fn utf8(bytes: &[u8]) -> &str {
    let valid = match std::str::from_utf8(bytes) {
        Ok(text) => return text,
        Err(error) => &bytes[..error.valid_up_to()],
    };
    std::str::from_utf8(valid).unwrap_or_default()
}

impl PairingState {
    /// Adds the lines of the next block. `end` is set for the last block, and may hold a line without a newline. That
    /// line is added if it parses, and is otherwise left out with a warning.
    fn add(&mut self, lines: ParsedLines<'_>, end: Option<InputEnd>) -> Result<(), HistoryError> {
        let (parsed, malformed) = lines;
        for line in parsed {
            self.push(line)?;
        }

        let line = self.lines + 1;
        if let Some((column, problem)) = malformed {
            return Err(HistoryError::Event { line, column, problem });
        }

        let last = last_line(end, line)?;
        if is_blank(&last) {
            return Ok(());
        }

        // A complete JSON object is never a prefix of a longer one, so a line that parses lacks
        // only its newline.
        match parse::event(&last) {
            // Recurse into `add`, so that `push` has a single call site and is inlined into the
            // loop.
            Ok(event) => self.add((vec![Parsed::Event(Box::new(event))], None), None),
            Err(_) => {
                self.warnings.push(format!(
                    "line {line} has no newline: it may have been cut while being written, and is left out"
                ));
                self.left_out = true;
                Ok(())
            }
        }
    }

    #[inline]
    fn push(&mut self, line: Parsed<'_>) -> Result<(), HistoryError> {
        // Positions count events from 0.
        let position = self.events;
        let pushed = match line {
            Parsed::Blank(count) => {
                self.lines += count;
                return Ok(());
            }
            Parsed::Borrowed(line) => self.pairing.push(position, line),
            Parsed::Event(mut event) => self.pairing.push(position, BorrowedEvent::of(&mut event)),
        };
        self.lines += 1;
        self.events += 1;
        pushed.map_err(|problem| HistoryError::Contradiction {
            line: Some(self.lines),
            position: self.events,
            problem,
        })
    }
}
