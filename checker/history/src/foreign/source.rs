//! Streams a file through a parser, in blocks and on several threads.
//!
//! A block ends with a newline if it has one, so it usually begins between two operations. Each thread parses one
//! block under that assumption. If the block before it turns out to end within an operation, or leaves the parser in
//! another state, the block is parsed again behind the rest of that one. So threads never change the result.

use super::ForeignOptions;
use super::text::{Place, SyntaxError};
use crate::encoding::BlockDecoder;
use crate::name::NameInterner;
use crate::{HistoryError, LONGEST_LINE_BYTES};
use std::io::Read;

/// The size of a block. Small enough that a parsed block fits in one core's cache.
const BLOCK_BYTES: usize = 256 << 10;
/// The size of the first block, which must hold the titles of a table.
pub(super) const FIRST_BLOCK_BYTES: usize = 1 << 20;
const LONGEST_BYTES: usize = LONGEST_LINE_BYTES as usize;

/// A part of the input.
pub(super) struct Block {
    pub(super) text: String,
    pub(super) is_last: bool,
    /// Why the bytes after the text cannot be decoded.
    defect: Option<String>,
}

impl Block {
    /// Returns the text without a last line that the next block continues.
    pub(super) fn whole_lines(&self) -> &str {
        match self.is_last {
            true => &self.text,
            false => &self.text[..self.text.rfind('\n').map_or(0, |last| last + 1)],
        }
    }
}

/// How far a parser has come in a block.
pub(super) struct Progress<S, T> {
    /// The offset at which parsing goes on. The text from there on is put before the next block.
    pub(super) at: usize,
    /// What the parser must know at that offset.
    pub(super) state: S,
    /// What was parsed, each with its offset. `None` is a line that only marks a phase of the test.
    pub(super) items: Vec<(usize, Option<T>)>,
}

type Parser<'a, S, T> =
    &'a (dyn Fn(&Block, &mut Progress<S, T>, &mut NameInterner) -> Result<(), SyntaxError> + Sync);

/// What one thread works with. The buffer of items and the names are kept from block to block.
struct Worker<S, T> {
    progress: Progress<S, T>,
    names: NameInterner,
    result: Result<(), SyntaxError>,
}

impl<S: Clone + Default, T> Worker<S, T> {
    fn new() -> Self {
        let progress = Progress { at: 0, state: S::default(), items: Vec::new() };
        Self { progress, names: NameInterner::new(), result: Ok(()) }
    }

    fn parse(&mut self, parser: Parser<'_, S, T>, block: &Block, state: &S) {
        self.progress.at = 0;
        self.progress.state.clone_from(state);
        self.progress.items.clear();
        self.result = parser(block, &mut self.progress, &mut self.names);
    }
}

/// An input that is read in blocks.
pub(super) struct Source<'a> {
    pub(super) input: &'a mut dyn Read,
    pub(super) decoder: BlockDecoder,
    pub(super) options: &'a ForeignOptions,
    /// The place of the first text that is not parsed yet.
    pub(super) place: Place,
    pub(super) remarks: &'a mut Remarks,
}

/// What the files of a history have besides operations.
#[derive(Default)]
pub(super) struct Remarks {
    /// How many lines only mark a phase.
    pub(super) marks: u64,
    /// The last lines that were read, although they have no newline and may go on.
    pub(super) open_lines: Vec<u64>,
    /// Why a last line without a newline could not be read.
    pub(super) cut_line: Option<HistoryError>,
}

impl Source<'_> {
    /// Parses the whole input, and passes each item to `consume` in order. Returns the parser's last state.
    pub(super) fn parse<S: Clone + Default + PartialEq + Send + Sync, T: Send>(
        &mut self,
        parser: Parser<'_, S, T>,
        mut consume: impl FnMut(Place, T) -> Result<(), HistoryError>,
    ) -> Result<S, HistoryError> {
        let first_line = self.place.line;
        let mut workers = Vec::new();
        let mut state = S::default();
        let mut undecoded = Vec::new();
        let mut rest = String::new();
        let mut blocks = self.read_blocks(1, FIRST_BLOCK_BYTES, &mut undecoded)?;
        loop {
            blocks[0].text.insert_str(0, &std::mem::take(&mut rest));
            let assumed = state.clone();
            workers.resize_with(workers.len().max(blocks.len()), Worker::new);
            std::thread::scope(|scope| {
                let (own, others) = workers.split_at_mut(1);
                for (worker, block) in others.iter_mut().zip(&blocks[1..]) {
                    scope.spawn(|| worker.parse(parser, block, &assumed));
                }
                own[0].parse(parser, &blocks[0], &assumed);
            });

            for (mut block, worker) in blocks.into_iter().zip(&mut workers) {
                if !rest.is_empty() || state != assumed {
                    block.text.insert_str(0, &rest);
                    worker.parse(parser, &block, &state);
                }
                let Worker { progress, result, .. } = worker;
                if let Some(problem) = &block.defect {
                    return Err(self.place.after(block.text.as_bytes()).refuse(problem));
                }

                let start = self.place;
                let bytes = block.text.as_bytes();
                let mut counted = 0;
                for (at, item) in progress.items.drain(..) {
                    self.place = self.place.after(&bytes[counted..at]);
                    counted = at;
                    match item {
                        Some(item) => consume(self.place, item)?,
                        None => self.remarks.marks += 1,
                    }
                }
                self.place = self.place.after(&bytes[counted..progress.at]);
                state.clone_from(&progress.state);
                block.text[progress.at..].clone_into(&mut rest);

                // Without a newline, the block may end within a word, which can cause any error.
                let may_go_on = |error: &SyntaxError| error.is_cut || !block.text.ends_with('\n');
                let is_last_line = block.is_last && !rest.is_empty() && !rest.contains('\n');
                match std::mem::replace(result, Ok(())) {
                    Err(error) if error.is_cut && is_last_line && self.place.line > first_line => {
                        self.remarks.cut_line = Some(start.locate(&block.text, error));
                        return Ok(state);
                    }
                    Err(error) if block.is_last || !may_go_on(&error) => {
                        return Err(start.locate(&block.text, error));
                    }
                    _ if block.is_last => {
                        let open_line = is_open(&block.text).then_some(self.place.line);
                        self.remarks.open_lines.extend(open_line);
                        return Ok(state);
                    }
                    _ if rest.len() < LONGEST_BYTES => {}
                    Err(error) if !error.is_cut => return Err(start.locate(&block.text, error)),
                    _ => return Err(self.too_long()),
                }
            }

            // A long operation doubles the size, so that it is parsed only a few times.
            let size = rest.len().min(LONGEST_BYTES - rest.len()).max(BLOCK_BYTES);
            let count = if rest.is_empty() { self.options.threads } else { 1 };
            blocks = self.read_blocks(count.max(1), size, &mut undecoded)?;
        }
    }

    /// Reads up to `count` blocks. `undecoded` holds the bytes after the end of the latest block.
    fn read_blocks(
        &mut self,
        count: usize,
        size: usize,
        undecoded: &mut Vec<u8>,
    ) -> Result<Vec<Block>, HistoryError> {
        let mut blocks: Vec<Block> = Vec::new();
        while blocks.len() < count && blocks.last().is_none_or(|block| !block.is_last) {
            let mut bytes = Vec::with_capacity(undecoded.len() + size);
            bytes.append(undecoded);
            let read = self.input.take(size as u64).read_to_end(&mut bytes);
            let read =
                read.map_err(|source| HistoryError::Read { line: self.place.line, source })?;

            let is_last = read < size;
            if !is_last {
                undecoded.extend(bytes.drain(end_of_block(&bytes)..));
            }
            let (text, defect) = self.decoder.decode(bytes);
            blocks.push(Block { text, is_last, defect });
        }
        Ok(blocks)
    }

    fn too_long(&self) -> HistoryError {
        let problem = format!("the line or operation is longer than {LONGEST_LINE_BYTES} bytes");
        Place { column: LONGEST_LINE_BYTES, ..self.place }.refuse(problem)
    }
}

/// Returns whether the last value of a text may go on, as `12` may be the start of `123`.
fn is_open(text: &str) -> bool {
    let text = text.trim_end_matches(' ');
    let is_closed = text.ends_with(['\n', '\r', '}', ']', ')', '"']) || text.ends_with("nil");
    !text.is_empty() && !is_closed
}

/// Returns the offset after the last newline, or else the offset of the last character, which may be incomplete.
fn end_of_block(bytes: &[u8]) -> usize {
    let begins_character = |byte: &u8| !(0x80..0xc0).contains(byte);
    let unfinished = || bytes.iter().rev().take(4).position(begins_character).unwrap_or(0);
    memchr::memrchr(b'\n', bytes).map_or_else(|| bytes.len() - 1 - unfinished(), |at| at + 1)
}
