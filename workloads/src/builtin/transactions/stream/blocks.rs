//! Reads an input in blocks of whole lines. One thread reads and parses a block while another handles the previous one.

use super::events::{self, EventLine};
use super::text::find;
use history::{Format, LineBlocks};
use std::io::Read;
use std::ops::Range;
use std::thread;

/// How many bytes are read at a time.
const BLOCK_BYTES: usize = 4 << 20;
/// How many leading bytes to inspect when detecting the workload.
const BEGINNING_BYTES: usize = 1 << 16;

/// The blocks of an input.
pub(super) struct Blocks<R> {
    input: LineBlocks<R>,
    format: Format,
}

/// Some whole lines with their events.
#[derive(Default)]
struct Block {
    text: String,
    events: Vec<Parsed>,
}

/// An event, with the positions of its texts in the block.
struct Parsed {
    /// The event without its value.
    event: EventLine<'static>,
    value: Range<usize>,
    line: Range<usize>,
}

impl<R: Read + Send> Blocks<R> {
    pub(super) fn new(input: R, format: Format) -> Self {
        Self { input: LineBlocks::new(input, BLOCK_BYTES), format }
    }

    /// Returns the first line with its newline.
    pub(super) fn first_line(&mut self) -> Option<String> {
        let (mut text, _) = self.input.next_text(String::new())?;
        let end = text.find('\n')? + 1;
        self.input.unread(&text[end..]);
        text.truncate(end);
        Some(text)
    }

    /// Returns whether the first write of the input is a write of a register, such as `[:w x 1]`.
    pub(super) fn begins_with_registers(&mut self) -> Option<bool> {
        let (text, _) = self.input.next_text(String::new())?;
        self.input.unread(&text);
        let text = &text.as_bytes()[..text.len().min(BEGINNING_BYTES)];
        let find = |name: &[u8]| text.windows(name.len()).position(|part| part == name);
        let append = find(b":append ").unwrap_or(text.len());
        Some(find(b":w ").is_some_and(|write| write < append))
    }

    /// Passes the remaining events and their lines to `handle`, in groups of concurrent events.
    pub(super) fn for_each_group(
        mut self,
        mut handle: impl FnMut(&[(EventLine<'_>, &str)]) -> Option<()>,
    ) -> Option<()> {
        let format = self.format;
        let mut current = Block::default();
        let mut next = Block::default();
        self.read(&mut current)?;
        while !current.events.is_empty() {
            thread::scope(|scope| {
                let read = scope.spawn(|| self.read(&mut next));
                let handled = current.for_each_group(format, &mut handle);
                handled.and(read.join().ok()?)
            })?;
            std::mem::swap(&mut current, &mut next);
        }
        Some(())
    }

    /// Fills a block with the next lines. The block stays empty at the end of the input. Fails if a group of concurrent
    /// events is longer than [`history::LONGEST_LINE_BYTES`].
    fn read(&mut self, block: &mut Block) -> Option<()> {
        loop {
            let is_end;
            (block.text, is_end) = self.input.next_text(std::mem::take(&mut block.text))?;
            // A last line without a newline is complete if it can be parsed.
            if is_end {
                block.text.push('\n');
            }
            block.parse(self.format)?;
            if !is_end {
                // The last group may continue in the next block, so it is read again with that
                // block.
                self.input.unread(block.remove_last_group(self.format));
            }
            if is_end || !block.events.is_empty() {
                return Some(());
            }
        }
    }
}

/// Returns whether two consecutive events are concurrent. Foreign histories are ordered by line, so
/// their events never are.
fn is_same_moment(format: Format, previous: &EventLine<'_>, next: &EventLine<'_>) -> bool {
    format == Format::Jsonl && previous.time == next.time
}

impl Block {
    /// Parses each line of the block into `self.events`, skipping blank ones. Returns `None` if a line is not
    /// supported.
    fn parse(&mut self, format: Format) -> Option<()> {
        let parse = if format == Format::Jsonl { events::jsonl } else { events::edn };
        self.events.clear();
        let mut start = 0;
        while let Some(length) = find(&self.text[start..], b'\n') {
            let line = &self.text[start..=start + length];
            let content = line.trim_ascii_end();
            if content.is_empty() {
                start += line.len();
                continue;
            }
            let event = parse(line)?;
            // A block cannot borrow from its own text, so it keeps the offset of the value.
            let value = event.value.as_ptr() as usize - self.text.as_ptr() as usize;
            self.events.push(Parsed {
                value: value..value + event.value.len(),
                line: start..start + content.len(),
                event: EventLine { value: "", ..event },
            });
            start += line.len();
        }
        Some(())
    }

    /// Removes the last group, which may continue in the next block, and returns its text.
    fn remove_last_group(&mut self, format: Format) -> &str {
        let is_start = |pair: &[Parsed]| !is_same_moment(format, &pair[0].event, &pair[1].event);
        let first = self.events.windows(2).rposition(is_start).map_or(0, |place| place + 1);
        let start = self.events.get(first).map_or(0, |parsed| parsed.line.start);
        self.events.truncate(first);
        &self.text[start..]
    }

    fn for_each_group(
        &self,
        format: Format,
        handle: &mut impl FnMut(&[(EventLine<'_>, &str)]) -> Option<()>,
    ) -> Option<()> {
        let mut group: Vec<(EventLine<'_>, &str)> = Vec::new();
        for parsed in &self.events {
            let event = EventLine { value: &self.text[parsed.value.clone()], ..parsed.event };
            if let Some((previous, _)) = group.last()
                && !is_same_moment(format, previous, &event)
            {
                handle(&group)?;
                group.clear();
            }
            group.push((event, &self.text[parsed.line.clone()]));
        }
        if group.is_empty() { Some(()) } else { handle(&group) }
    }
}
