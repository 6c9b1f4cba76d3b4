//! The log that `--verbose` shows: the `tracing` events of this workspace, one line each on stderr.

use super::output;
use super::style::{Style, escaped};
use records::values::secrets::masked;
use std::fmt::{Debug, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

/// The crates whose events are shown. Libraries such as `h2` log every frame.
const CRATES: &[&str] = &[
    "harness",
    "records",
    "recording",
    "systems",
    "clients",
    "deploy",
    "plans",
    "verdict",
    "report",
    "engine",
    "history",
    "checker",
    "workloads",
    "faults",
    "mechanisms",
    "cluster",
    "reference",
    "tools",
];

static IS_VERBOSE: AtomicBool = AtomicBool::new(false);

/// Returns whether `--verbose` was given, which also adds details to the progress and the summary.
pub(super) fn is_verbose() -> bool {
    IS_VERBOSE.load(Ordering::Relaxed)
}

/// Shows the log and all details from now on. The times of the log count from this call.
pub fn show_log() {
    IS_VERBOSE.store(true, Ordering::Relaxed);
    let style = Style::stderr();
    // This fails only if a program that embeds the harness has a subscriber, which then gets the events.
    let _ = tracing::subscriber::set_global_default(Log { start: Instant::now(), style });
}

struct Log {
    start: Instant,
    style: Style,
}

impl Subscriber for Log {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let name = metadata.target().split("::").next().unwrap_or_default();
        metadata.is_event() && CRATES.contains(&name)
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _ = match field.name() {
                "message" => write!(text, " {value:?}"),
                name => write!(text, " {name}={value:?}"),
            };
        });
        let origin =
            format!("[{:8.3}s {}]", self.start.elapsed().as_secs_f64(), event.metadata().target());
        let line = self.style.dim(&origin) + &escaped(&masked(&text)) + "\n";
        output::to_stderr(&line);
    }

    // Spans are never enabled.
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_crates_of_the_program_are_logged_and_libraries_are_not() {
        let log = Log { start: Instant::now(), style: Style::default() };
        tracing::subscriber::with_default(log, || {
            assert!(tracing::event_enabled!(target: "records::folder", tracing::Level::DEBUG));
            assert!(tracing::event_enabled!(target: "clients::etcd", tracing::Level::DEBUG));
            // Without a target, the event belongs to this crate.
            assert!(tracing::event_enabled!(tracing::Level::DEBUG));
            assert!(
                !tracing::event_enabled!(target: "h2::codec", tracing::Level::DEBUG),
                "h2 is a library"
            );
        });
    }
}
