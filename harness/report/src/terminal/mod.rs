//! All output to the terminal. No other module prints.
//!
//! Progress and errors go to stderr. The summary, or the verdict document with `--json`, goes to stdout. On a terminal,
//! the live line is redrawn in place at most ten times a second; while clients work, it grows into a `view` of the
//! nodes. Elsewhere, a progress line sums up the faults at intervals.
//! With `--verbose`, each phase and fault gets a line of its own. The output can be understood without colour. Pure functions ([`status`],
//! [`summary`]) create the text, so tests can check it as a value. A closed pipe is not an error, but any other failure
//! to write the result is. All text leaves through `output`, which escapes what a terminal or a CI runner would execute.

mod counterexample;
pub mod files;
mod levels;
pub mod listing;
mod log;
mod output;
pub mod program;
pub mod progress;
pub mod status;
pub mod style;
pub mod summary;
pub(crate) mod timeline;
pub mod view;
mod wrap;

#[cfg(test)]
mod tests;

use parking_lot::Mutex;
use records::event::{Event, Sink};
use records::live::LiveCluster;
use records::plan::PlanRecord;
use records::values::characters::Lookalike;
use records::values::exit::{Exit, Failure};
use records::values::secrets::Secrets;
use std::backtrace::Backtrace;
use std::io::IsTerminal;
use std::time::Duration;
use style::Style;
use view::ClusterScreen;

pub use log::show_log;
pub(crate) use output::{annotate, protect_colours, stream_to_stdout};
pub use output::{print_value, to_stderr, to_stdout};

/// The minimum interval between redraws of the live line.
const REDRAW: Duration = Duration::from_millis(100);
/// The shortest and the longest interval between progress lines when the terminal cannot redraw. Between these limits,
/// it is a quarter of the work.
const PROGRESS_INTERVALS: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(60));

/// Shows progress on stderr.
#[derive(Debug)]
pub struct Terminal {
    style: Style,
    live: bool,
    quiet: bool,
    verbose: bool,
    state: Mutex<ScreenState>,
}

#[derive(Debug, Default)]
struct ScreenState {
    /// Whether the live line is on the screen.
    drawn: bool,
    /// When progress was last shown, as a time since the start of the run.
    last_progress: Option<Duration>,
    /// How many faults have been injected.
    faults: u64,
    /// The warnings that no other line has followed yet.
    last_warnings: Vec<String>,
    view: ClusterScreen,
}

/// The times that decide whether a progress event gets a line when the terminal cannot redraw.
struct ProgressTiming {
    /// How long the event's task has run.
    elapsed: Duration,
    /// The time between two lines.
    interval: Duration,
}

impl ProgressTiming {
    /// Returns `None` if the event at time `at` reports no progress.
    fn of(event: &Event, at: Duration) -> Option<Self> {
        let (shortest, longest) = PROGRESS_INTERVALS;
        match event {
            Event::Progress(progress) => {
                let interval = (progress.total / 4).clamp(shortest, longest);
                Some(Self { elapsed: progress.elapsed, interval })
            }
            Event::Busy { elapsed, .. } => Some(Self { elapsed: *elapsed, interval: shortest }),
            Event::Simulated { .. } => Some(Self { elapsed: at, interval: shortest }),
            _ => None,
        }
    }
}

impl Terminal {
    /// Creates a terminal, detecting its capabilities from stderr and the environment.
    #[must_use]
    pub fn new(quiet: bool) -> Self {
        let style = Style::stderr();
        let live = std::io::stderr().is_terminal() && !style.dumb;
        let verbose = log::is_verbose();
        Self { style, live, quiet, verbose, state: Mutex::default() }
    }

    /// Returns whether `--verbose` was given.
    #[must_use]
    pub fn is_verbose() -> bool {
        log::is_verbose()
    }

    /// Returns the text for an event at time `at`, or `None` if it is not shown. Progress events are rate-limited.
    ///
    /// Updates `state`: the count of faults, the time of the last progress line, and whether a live line is on screen.
    fn show(&self, state: &mut ScreenState, at: Duration, event: &Event) -> Option<String> {
        if let Event::Injected { .. } = event {
            state.faults += 1;
        }

        if let Some(ProgressTiming { elapsed, interval }) = ProgressTiming::of(event, at) {
            let every = if self.live { REDRAW } else { interval };
            let is_too_soon = state.last_progress.is_some_and(|last| at < last + every);
            let is_in_first_interval = !self.live && elapsed < interval;
            if is_too_soon || is_in_first_interval {
                return None;
            }
            state.last_progress = Some(at);
        }

        if self.live
            && let Some(text) = status::live(event, at)
        {
            // The window may have been resized.
            let style = Style { columns: style::columns(&std::io::stderr()), ..self.style };
            state.drawn = true;
            return Some(style.live(&text));
        }

        let line = if self.verbose {
            status::line(event, at)?
        } else {
            status::brief(event, at, state.faults)?
        };

        match event {
            Event::Warning(text) => state.last_warnings.push(text.clone()),
            _ => state.last_warnings.clear(),
        }
        state.drawn = false;
        Some(self.style.status(&line) + "\n")
    }

    /// Says which classes of faults a plan omits.
    pub fn show_omissions(&self, plan: &PlanRecord, is_series: bool) {
        for event in status::omissions(plan, self.verbose, is_series) {
            self.emit(Duration::ZERO, event);
        }
    }

    /// Renders the summary of a run for stdout, without the warnings that will stand directly above it.
    #[must_use]
    pub fn summary(
        &self,
        document: &verdict::VerdictDocument,
        context: &summary::SummaryContext,
        style: &Style,
    ) -> String {
        let above = if output::has_one_destination() {
            self.state.lock().last_warnings.clone()
        } else {
            Vec::new()
        };
        summary::render_below(&above, document, context, style)
    }

    /// Removes the live line, so that further output starts on an empty line.
    pub fn finish(&self) {
        let mut state = self.state.lock();
        // The times of the next run start at zero.
        state.last_progress = None;
        state.view = ClusterScreen::default();
        if std::mem::take(&mut state.drawn) {
            output::erase_view();
        }
    }
}

impl Sink for Terminal {
    fn emit(&self, at: Duration, event: Event) {
        // The user must learn that nodes can reach real services.
        if self.quiet && !matches!(event, Event::SharedNetwork(_)) {
            return;
        }
        let mut state = self.state.lock();
        // `show` sets `drawn` if it returns a live line.
        match self.show(&mut state, at, &event) {
            Some(text) if state.drawn => output::draw_view(&[text]),
            Some(text) => to_stderr(&text),
            None => {}
        }
    }

    fn emit_with_cluster(&self, at: Duration, event: Event, cluster: &dyn Fn() -> LiveCluster) {
        if self.quiet || !self.live {
            return self.emit(at, event);
        }
        let cluster = cluster();
        let mut state = self.state.lock();
        state.drawn = true;
        state.view.draw_run(self.style, at, &event, &cluster);
    }
}

/// Prints to stdout and returns the exit code. If printing fails, reports the error and returns the worse of the two
/// exit codes.
pub fn print(text: &str, exit: Exit) -> Exit {
    match to_stdout(text) {
        Ok(()) => exit,
        Err(failure) => {
            self::failure(&failure);
            exit.worse(failure.exit)
        }
    }
}

/// Prints a status line on stderr, unless `quiet` is set.
pub fn announce(quiet: bool, word: &str, text: &str) {
    if !quiet {
        let line = format!("{word:>12} {}", records::values::text::printable(text));
        to_stderr(&(Style::stderr().unbroken_in_pipes().status(&line) + "\n"));
    }
}

/// Says that runs in child processes, whose output is not shown, will share this machine's network.
pub fn announce_shared_network(why: String) {
    Terminal::new(true).emit(Duration::ZERO, Event::SharedNetwork(why));
}

/// Prints an expected error: one sentence, its details and its hints.
pub fn failure(failure: &Failure) {
    let failure = Secrets::known().mask_failure(failure.clone());
    to_stderr(&render_failure(&failure, &Style::stderr()));
}

fn render_failure(failure: &Failure, style: &Style) -> String {
    let style = style.unbroken_in_pipes();
    let paragraph = |prefix: &str, text: &str| style.hanging(prefix, text) + "\n";
    let message = match failure.exit {
        Exit::Usage => program::in_usage_error(&failure.message),
        _ => failure.message.clone(),
    };
    let mut text = paragraph(&format!("{} ", style.bad("error:")), &message);
    for line in detail_lines(failure) {
        text.push_str(&paragraph("  ", &style.dim(&line)));
    }
    let hints = Vec::from_iter(lookalike_hint(failure).into_iter().chain(failure.hints.clone()));
    if !hints.is_empty() {
        text.push('\n');
    }
    for hint in &hints {
        text.push_str(&paragraph(&format!("  {} ", style.path("hint:")), hint));
    }
    text
}

/// Names a character that makes a wrong word in the error look right.
fn lookalike_hint(failure: &Failure) -> Option<String> {
    let mut lines = std::iter::once(&failure.message).chain(&failure.details);
    let found = Lookalike::quoted_in(&failure.message);
    let found = found.or_else(|| lines.find_map(|line| Lookalike::hidden_in(line)))?;
    let name = found.name();
    let remedy = found.remedy();
    Some(format!("the text above has {name}; if it comes from your file or command, {remedy}"))
}

/// Returns the details of an error line by line. Stack traces in logs are often indented with tabs.
fn detail_lines(failure: &Failure) -> impl Iterator<Item = String> {
    let lines = failure.details.iter().flat_map(|detail| detail.split('\n'));
    lines.map(|line| line.trim_end_matches('\r').replace('\t', "    "))
}

/// Makes panics print one sentence. With `RUST_BACKTRACE` set, a backtrace is printed too.
pub(crate) fn install_panic_hook() {
    std::panic::set_hook(Box::new(|panic| {
        let payload = panic.payload();
        let said = payload
            .downcast_ref::<&str>()
            .copied()
            .or_else(|| payload.downcast_ref::<String>().map(String::as_str))
            .unwrap_or("no message");
        let place = panic.location().map_or(String::new(), |at| format!(" at {at}"));
        to_stderr(&format!("error: internal error{place}: {said}; please report it\n"));
        if std::env::var_os("RUST_BACKTRACE").is_some_and(|value| value != "0") {
            to_stderr(&format!("stack backtrace:\n{}", Backtrace::force_capture()));
        }
    }));
}
