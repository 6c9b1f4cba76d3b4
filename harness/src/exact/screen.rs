//! Shows the progress of the machine. The run inside writes marked lines to its console, and the host turns them back
//! into status lines.

use history::NodeId;
use records::event::{Event, Sink, WorkProgress};
use report::terminal::progress::busy;
use report::terminal::{self, Terminal, status};
use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

/// Begins a permanent line.
const STATUS: &str = "| ";
/// Begins the progress of the work, as JSON.
const PROGRESS: &str = "~ ";
/// The width of the word that begins a status line.
const WORD_WIDTH: usize = 12;
const BAR_WIDTH: u64 = 12;

type ProgressFields =
    (Duration, Duration, u64, f64, Option<Duration>, Option<NodeId>, u64, Vec<String>);

/// Returns the line of the console for an event of the run.
pub(super) fn console_line(event: &Event, at: Duration) -> Option<String> {
    match event {
        Event::Progress(progress) => {
            let WorkProgress { elapsed, total, operations, p99, leader, term, .. } = *progress;
            let fields: ProgressFields = (
                elapsed,
                total,
                operations,
                progress.rate_per_second,
                p99,
                leader,
                term,
                progress.faults.clone(),
            );
            Some(format!("{PROGRESS}{}", serde_json::to_string(&fields).ok()?))
        }
        Event::Busy { .. } => None,
        _ => Some(format!("{STATUS}{}", status::line(event, at)?)),
    }
}

fn parse_progress(line: &str) -> Option<WorkProgress> {
    let fields: ProgressFields = serde_json::from_str(line.strip_prefix(PROGRESS)?).ok()?;
    let (elapsed, total, operations, rate_per_second, p99, leader, term, faults) = fields;
    Some(WorkProgress { elapsed, total, operations, rate_per_second, p99, leader, term, faults })
}

/// The terminal of the host during an exact run.
pub(crate) struct Screen<'a> {
    terminal: &'a Terminal,
    is_quiet: bool,
    start: Instant,
    /// The last progress of the work, until another line arrives.
    work: RefCell<Option<WorkProgress>>,
    has_booted: Cell<bool>,
}

impl<'a> Screen<'a> {
    pub(crate) fn new(terminal: &'a Terminal, is_quiet: bool) -> Self {
        let (work, has_booted) = Default::default();
        Self { terminal, is_quiet, start: Instant::now(), work, has_booted }
    }

    pub(super) fn busy(&self, word: &'static str, with: impl Into<String>) {
        let mut event = busy(word, with);
        if let Event::Busy { elapsed, .. } = &mut event {
            *elapsed = self.start.elapsed();
        }
        self.terminal.emit(self.start.elapsed(), event);
    }

    pub(super) fn say(&self, word: &str, text: &str) {
        self.terminal.finish();
        terminal::announce(self.is_quiet, word, text);
    }

    pub(super) fn warn(&self, text: &str) {
        self.terminal.finish();
        terminal::announce(false, "Warning", text);
    }

    /// Shows how many bytes of the image are written.
    pub(super) fn packed(&self, done: u64, total: u64) {
        let filled = done * BAR_WIDTH / total.max(1);
        let bar: String = (0..BAR_WIDTH).map(|at| if at < filled { '█' } else { '░' }).collect();
        self.busy("Packing", format!("{bar} {} of {} MiB", done >> 20, total >> 20));
    }

    /// Shows a line of the console. Returns whether the line is worth keeping.
    pub(super) fn relay(&self, line: &str) -> bool {
        if let Some(progress) = parse_progress(line) {
            self.work.replace(Some(progress));
            return false;
        }
        let status = line.strip_prefix(STATUS).and_then(|rest| rest.split_at_checked(WORD_WIDTH));
        if let Some((word, text)) = status {
            self.work.take();
            self.say(word.trim(), text.trim_start());
        }
        true
    }

    /// Redraws the live line. `clock` is the time since the first process of the machine has started.
    pub(super) fn refresh(&self, clock: Duration) {
        if !clock.is_zero() && !self.has_booted.replace(true) {
            self.say("Booted", &format!("after {:.1} s", self.start.elapsed().as_secs_f64()));
        }
        match self.work.borrow().clone() {
            Some(progress) => self.terminal.emit(self.start.elapsed(), Event::Progress(progress)),
            None if clock.is_zero() => self.busy("Booting", "the machine"),
            None => self.busy("Emulating", format!("{:.1} s in the machine", clock.as_secs_f64())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_progress_of_the_work_crosses_the_console_and_is_not_kept() {
        let faults = vec!["kill".to_owned()];
        let progress = WorkProgress { operations: 7, term: 2, faults, ..WorkProgress::default() };
        let line = console_line(&Event::Progress(progress.clone()), Duration::ZERO).unwrap();
        let terminal = Terminal::new(true);
        let screen = Screen::new(&terminal, true);

        assert!(!screen.relay(&line), "a line of progress is not kept in the console's file");
        assert_eq!(*screen.work.borrow(), Some(progress));
        // Any other line is kept.
        assert!(screen.relay("Kernel panic") && screen.relay("| short"));
    }
}
