//! The live line of commands that have no phases, such as `check` and `simulate`.
//!
//! A separate thread repeats the last event, so that the elapsed time on the line advances. When the [`Progress`] is
//! dropped, the thread ends and the line is removed. The terminal decides how often the line is really redrawn.

use super::Terminal;
use records::event::{Event, Sink};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How often to re-emit the last event.
const REPEAT: Duration = Duration::from_millis(100);

/// Shows the progress of a command until it is dropped, or nothing with `--quiet`. An [`Event::Busy`] is shown with
/// the time since the start.
#[derive(Debug)]
pub struct Progress {
    events: Option<Sender<Event>>,
    thread: Option<JoinHandle<()>>,
}

impl Progress {
    /// Starts the thread and shows the first event immediately.
    #[must_use]
    pub fn start(quiet: bool, first: Event) -> Self {
        if quiet {
            return Self { events: None, thread: None };
        }

        let (sender, events) = channel();
        let start = Instant::now();
        let terminal = Terminal::new(quiet);
        terminal.emit(Duration::ZERO, first.clone());

        // Repeat the latest event, so that its elapsed time keeps running.
        let repeat = move || {
            let mut event = first;
            loop {
                match events.recv_timeout(REPEAT) {
                    Ok(next) => event = next,
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => break,
                }
                let at = start.elapsed();
                if let Event::Busy { elapsed, .. } = &mut event {
                    *elapsed = at;
                }
                terminal.emit(at, event.clone());
            }
            terminal.finish();
        };

        // If the thread cannot be started, the command continues without a progress line.
        let thread = std::thread::Builder::new().spawn(repeat).ok();
        Self { events: Some(sender), thread }
    }

    /// Replaces the event that is shown.
    pub fn show(&self, event: Event) {
        if let Some(events) = &self.events {
            let _ = events.send(event);
        }
    }
}

/// Creates the event for a step of the command.
#[must_use]
pub fn busy(word: &'static str, with: impl Into<String>) -> Event {
    Event::Busy { word, with: with.into(), elapsed: Duration::ZERO }
}

impl Drop for Progress {
    /// Waits for the thread, which ends immediately, so that further output starts on an empty line.
    fn drop(&mut self) {
        self.events = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
