//! Finds the lines that exhibits quote from logs and messages. A file that cannot be read gives no lines.

use super::Exhibit;
use crate::log_text::{BINARY, seconds, shape, shown, without_timestamp};
use history::{Nanos, NodeId};
use records::logs::{LogFile, LogLine, LogReader};
use records::messages::{Fate, Message, SERVICES, Weight};
use records::{LineFile, RunFolder};
use regex::Regex;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use verdict::judging::recorded_directory;

const LINE_LIMIT_BYTES: usize = 300;
/// How many shapes are counted for each log.
const SHAPE_LIMIT: usize = 10_000;
/// How many lines a short quotation has.
const FEW: usize = 3;
/// How many messages about differing keys are quoted.
const KEY_MESSAGES: usize = 4;
/// How often a line or a message must occur to count as repeated.
const REPEATED: usize = 3;
/// How much rarer a line of another node must be to displace a line of a suspected node.
const SUSPECT_WEIGHT: usize = 4;

/// The lines of one log that differ only in their numbers.
#[derive(Default)]
struct LineGroup {
    source: String,
    shape: u64,
    in_run: usize,
    earlier: usize,
    in_period: usize,
    /// The last line in the period.
    last: LogLine,
}

impl LineGroup {
    fn is_from(&self, nodes: &[NodeId]) -> bool {
        nodes.iter().any(|node| node.to_string() == self.source)
    }
}

/// What all logs have in a period.
pub(super) struct LogDigest {
    groups: Vec<LineGroup>,
    /// How often each shape occurs in all logs of the whole run.
    totals: BTreeMap<u64, usize>,
}

impl LogDigest {
    /// Groups the lines of each log by their shape, and keeps the groups that occur in `period`.
    pub(super) fn read(folder: &RunFolder, period: &RangeInclusive<Nanos>) -> Self {
        let mut digest = Self { groups: Vec::new(), totals: BTreeMap::new() };
        for log in folder.logs() {
            let mut groups: BTreeMap<u64, LineGroup> = BTreeMap::new();
            visit_lines(&log, |line, time, shape| {
                if groups.len() == SHAPE_LIMIT && !groups.contains_key(&shape) {
                    return;
                }
                let group = groups.entry(shape).or_default();
                group.in_run += 1;
                group.earlier += usize::from(time < *period.start());
                if period.contains(&time) {
                    group.in_period += 1;
                    group.last.clone_from(line);
                }
            });
            for (shape, group) in groups {
                *digest.totals.entry(shape).or_default() += group.in_run;
                digest.groups.push(LineGroup { source: log.name.clone(), shape, ..group });
            }
        }
        digest.groups.retain(|group| group.in_period > 0);
        digest
    }

    /// Leaves out the errors of clients, which only echo the faults.
    pub(super) fn without_clients(mut self) -> Self {
        self.groups.retain(|group| group.source != "clients");
        self
    }

    /// Returns the last line of each group that repeats, starting with the groups that are most frequent in the period
    /// compared with the time before it. Of equal shapes in several logs, only the first is quoted.
    pub(super) fn repeated(mut self, suspects: &[NodeId]) -> Vec<String> {
        self.groups.retain(|group| group.in_period >= REPEATED);
        self.groups.sort_by_key(|group| {
            (Reverse(group.in_period / (group.earlier + 1)), !group.is_from(suspects))
        });
        let mut seen = BTreeSet::new();
        let distinct = self.groups.iter().filter(|group| seen.insert(group.shape)).take(FEW);
        distinct
            .map(|group| {
                format!("{} times {}: {}", group.in_period, group.source, text(&group.last))
            })
            .collect()
    }

    /// Returns the last line of the `count` groups that are rarest in the run, in the order of time.
    pub(super) fn rarest(mut self, suspects: &[NodeId], count: usize) -> Vec<String> {
        self = self.without_clients();
        self.groups.sort_by_key(|group| {
            // The lines of other nodes count as more frequent, so the suspects' lines are preferred.
            let weight = if group.is_from(suspects) { 1 } else { SUSPECT_WEIGHT };
            (self.totals[&group.shape] * weight, Reverse(group.last.time))
        });
        self.groups.truncate(count);
        self.groups.sort_by_key(|group| (group.last.time, group.last.number));
        self.groups.iter().map(|group| timed(&group.source, &group.last)).collect()
    }
}

/// Calls `visit` with each line of text that has a time, and with its shape.
fn visit_lines(log: &LogFile, mut visit: impl FnMut(&LogLine, Nanos, u64)) {
    if !log.path.is_file() {
        return;
    }
    let Ok(mut reader) = LogReader::open(log, LINE_LIMIT_BYTES as u64) else { return };
    while let Ok(Some(line)) = reader.next_line() {
        let shape = shape(&line.bytes);
        if let Some(time) = line.time
            && shape != BINARY
            && !line.bytes.trim_ascii().is_empty()
        {
            visit(line, time, shape);
        }
    }
}

fn text(line: &LogLine) -> String {
    without_timestamp(&shown(line, LINE_LIMIT_BYTES))
}

fn timed(source: &str, line: &LogLine) -> String {
    format!("{} {source}: {}", seconds(line.time.unwrap_or_default()), text(line))
}

/// Returns what a node had logged before the line `error`, with which it ended at `end`.
pub(super) fn lines_before(
    folder: &RunFolder,
    node: NodeId,
    error: &str,
    end: Nanos,
) -> Vec<String> {
    let log = LogFile { name: node.to_string(), path: folder.node_log(node) };
    let error_shape = shape(&error.as_bytes()[..error.len().min(LINE_LIMIT_BYTES)]);
    let mut recent = VecDeque::new();
    let mut before_error = None;
    visit_lines(&log, |line, time, shape| {
        // Use the last occurrence up to the exit. Failing that, use the first after it, because a line may be stamped late.
        if shape == error_shape && (time <= end || before_error.is_none()) {
            before_error = Some(recent.clone());
        }
        recent.push_back(line.clone());
        if recent.len() > FEW {
            recent.pop_front();
        }
    });
    before_error.iter().flatten().map(|line| timed(&log.name, line)).collect()
}

fn messages(folder: &RunFolder) -> Vec<Message> {
    let read = LineFile::of_run(folder.messages(), "messages").read();
    read.present().map(|(messages, _)| messages).unwrap_or_default()
}

fn message_text(Message { from, to, content, fate, .. }: &Message) -> String {
    let name =
        |node: u16| if node == SERVICES { "a service".to_owned() } else { format!("n{node}") };
    let fate = if matches!(fate, Fate::Dropped | Fate::Missing) { " (not delivered)" } else { "" };
    format!("{} → {}: {} {}{fate}", name(*from), name(*to), content.kind, content.text)
}

/// Returns the last message of the kinds that repeat on the links of the suspects. The file has only some of the
/// messages, so the counts are lower bounds.
pub(super) fn repeated_messages(
    folder: &RunFolder,
    period: &RangeInclusive<Nanos>,
    suspects: &[NodeId],
) -> Vec<String> {
    let messages = messages(folder);
    let is_suspect = |node: u16| suspects.is_empty() || suspects.contains(&NodeId(node));
    let mut groups = BTreeMap::new();
    for message in messages.iter().filter(|message| period.contains(&message.sent)) {
        if is_suspect(message.from) || is_suspect(message.to) {
            let group = groups.entry((message.from, message.to, &message.content.kind));
            let (count, last) = group.or_insert((0, message));
            *count += 1;
            *last = message;
        }
    }

    let mut groups = Vec::from_iter(groups.into_values().filter(|(count, _)| *count >= REPEATED));
    // Routine messages come last, and otherwise the most frequent come first.
    groups.sort_by_key(|(count, last)| (last.content.weight == Weight::Routine, Reverse(*count)));
    groups
        .iter()
        .take(FEW)
        .map(|(count, last)| format!("{count}+ times {}", message_text(last)))
        .collect()
}

/// Returns the last messages up to `end` that concern a key, preferring those to a suspect. A message whose text was
/// shortened is recognised by one of the `values`.
pub(super) fn about_keys(
    folder: &RunFolder,
    keys: &[&str],
    values: &[&String],
    suspects: &[NodeId],
    end: Nanos,
) -> Vec<String> {
    let mut messages = messages(folder);
    messages.retain(|Message { content, sent, .. }| {
        let has_key = content.text.split([' ', ';']).any(|word| keys.contains(&word));
        let has_value = values.iter().any(|value| content.values.contains(value));
        let is_shortened = content.text.contains('…');
        *sent <= end && (has_key || (is_shortened && has_value))
    });

    // Sort the most telling first: those that reached a suspect, and among them the latest.
    messages.sort_by_key(|message| {
        let reached_suspect =
            suspects.contains(&NodeId(message.to)) && message.fate == Fate::Delivered;
        Reverse((reached_suspect, message.sent))
    });
    let mut seen = BTreeSet::new();
    messages.retain(|message| seen.insert(message.content.text.clone()));
    messages.truncate(KEY_MESSAGES);

    // The chosen messages are shown in the order of time.
    messages.sort_by_key(|message| message.sent);
    messages
        .iter()
        .map(|message| format!("{} {}", seconds(message.sent), message_text(message)))
        .collect()
}

pub(super) fn shorten_paths(exhibits: &mut [Exhibit], folder: &RunFolder) {
    shorten_paths_in(exhibits.iter_mut().flat_map(|exhibit| &mut exhibit.lines), folder);
}

/// Makes paths relative to the run folder, which may have been moved, or to the directory in which the run began.
/// Of other long paths, such as those of libraries, the last three parts are kept.
pub(super) fn shorten_paths_in<'a>(
    lines: impl IntoIterator<Item = &'a mut String>,
    folder: &RunFolder,
) {
    let mut bases = vec![format!("/[^ \"]*/{}", regex::escape(&folder.name()))];
    let directories = [folder.root().to_owned()].into_iter().chain(recorded_directory(folder));
    bases.extend(directories.map(|path| regex::escape(&path.to_string_lossy())));
    // In both patterns, group 1 is the delimiter before the path. Group 2 of `long` is the last three parts.
    let Ok(under_base) = Regex::new(&format!("(^|[ \"'`(=])(?:{})/", bases.join("|"))) else {
        return;
    };
    let Ok(long) = Regex::new(r#"(^|[ "(])(?:/[^ "/]+){3,}((?:/[^ "/]+){3})"#) else { return };
    for line in lines {
        *line = long.replace_all(&under_base.replace_all(line, "$1"), "${1}…$2").into_owned();
    }
}
