//! Reads a log once: counts the shapes of its lines, and keeps a bounded number of the lines.

use crate::log_text::shape;
use history::Nanos;
use records::logs::{LogFile, LogLine, LogReader};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use verdict::explanation::Scene;

/// How many bytes of a line the page shows.
pub(super) const LINE_LIMIT_BYTES: usize = 600;
/// How many shapes are counted for each log.
const SHAPE_LIMIT: usize = 50_000;
/// How many lines each way of choosing them keeps.
const KEPT_LINES: usize = 1_000;
/// How many of the first lines of each shape are kept, in the run and in the window.
const KEPT_PER_SHAPE: u64 = 10;
/// How many lines without a stamp are kept.
const KEPT_UNSTAMPED: usize = 40;

/// How often a shape occurs.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ShapeCount {
    pub(super) in_run: u64,
    pub(super) before_window: u64,
    pub(super) in_window: u64,
}

/// A line with its shape.
#[derive(Clone, Debug)]
pub(super) struct ShapedLine {
    pub(super) line: LogLine,
    pub(super) shape: u64,
}

/// What is known about a log after it was read. Blank lines do not count.
#[derive(Debug, Default)]
pub(super) struct LogScan {
    pub(super) shapes: BTreeMap<u64, ShapeCount>,
    /// Whether the log has more shapes than were counted.
    pub(super) has_uncounted_shapes: bool,
    pub(super) stamped_lines: u64,
    pub(super) window_lines: u64,
    /// The last lines without a stamp.
    pub(super) unstamped: VecDeque<LogLine>,
    /// The first lines of each shape.
    firsts: Vec<ShapedLine>,
    /// Every line whose position is a multiple of 2 to the power of `halvings`.
    spread: Vec<ShapedLine>,
    halvings: u32,
    /// The first lines of each shape in the window.
    window_firsts: Vec<ShapedLine>,
    /// The last lines before the failure, or before the end of a stall.
    window_lasts: VecDeque<ShapedLine>,
}

impl LogScan {
    pub(super) fn read(log: &LogFile, scene: Option<&Scene>) -> io::Result<Self> {
        let mut reader = LogReader::open(log, LINE_LIMIT_BYTES as u64)?;
        let mut scan = Self::default();
        while let Some(line) = reader.next_line()? {
            match line.time {
                _ if line.bytes.trim_ascii_start().is_empty() => {}
                Some(time) => scan.add(line, time, scene),
                None => push_bounded(&mut scan.unstamped, line.clone(), KEPT_UNSTAMPED),
            }
        }
        Ok(scan)
    }

    /// Counts a line that has a stamp, and keeps it in each selection that it belongs to.
    fn add(&mut self, line: &LogLine, time: Nanos, scene: Option<&Scene>) {
        let shape = shape(&line.bytes);
        let kept = || ShapedLine { line: line.clone(), shape };

        // Beyond the limit, a new shape gets a count that is thrown away.
        let mut uncounted = ShapeCount::default();
        let count = if self.shapes.len() < SHAPE_LIMIT {
            self.shapes.entry(shape).or_default()
        } else {
            self.has_uncounted_shapes = true;
            self.shapes.get_mut(&shape).unwrap_or(&mut uncounted)
        };

        count.in_run += 1;
        if count.in_run <= KEPT_PER_SHAPE && self.firsts.len() < KEPT_LINES {
            self.firsts.push(kept());
        }

        if let Some(scene) = scene
            && time < *super::window(scene).start()
        {
            count.before_window += 1;
        }
        if let Some(scene) = scene
            && super::window(scene).contains(&time)
        {
            count.in_window += 1;
            self.window_lines += 1;
            if count.in_window <= KEPT_PER_SHAPE && self.window_firsts.len() < KEPT_LINES {
                self.window_firsts.push(kept());
            }
            if time <= scene.until {
                push_bounded(&mut self.window_lasts, kept(), KEPT_LINES);
            }
        }

        self.add_to_spread(line, shape);
        self.stamped_lines += 1;
    }

    /// Keeps one line in 2^halvings, as an even sample of the log. The length of the log is unknown, so whenever the sample
    /// is full, every second line is dropped from it.
    fn add_to_spread(&mut self, line: &LogLine, shape: u64) {
        let is_sampled = self.stamped_lines.trailing_zeros() >= self.halvings;
        if is_sampled {
            self.spread.push(ShapedLine { line: line.clone(), shape });
            if self.spread.len() == 2 * KEPT_LINES {
                self.spread = std::mem::take(&mut self.spread).into_iter().step_by(2).collect();
                self.halvings += 1;
            }
        }
    }

    /// Returns the kept lines of the window, in order.
    pub(super) fn window(&self) -> Vec<&ShapedLine> {
        in_order(self.window_firsts.iter().chain(&self.window_lasts))
    }

    /// Returns the kept lines of the whole run, in order.
    pub(super) fn sample(&self) -> Vec<&ShapedLine> {
        in_order(self.firsts.iter().chain(&self.spread).chain(&self.window_firsts))
    }
}

fn push_bounded<T>(queue: &mut VecDeque<T>, item: T, limit: usize) {
    if queue.len() == limit {
        queue.pop_front();
    }
    queue.push_back(item);
}

fn in_order<'a>(lines: impl Iterator<Item = &'a ShapedLine>) -> Vec<&'a ShapedLine> {
    let numbered: BTreeMap<u64, _> = lines.map(|shaped| (shaped.line.number, shaped)).collect();
    numbered.into_values().collect()
}
