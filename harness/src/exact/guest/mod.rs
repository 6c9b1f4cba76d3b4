//! The hidden command `harness guest`: the code that runs in the emulated machine.
//!
//! The kernel starts the harness as its first process (`init`), which starts it again for the run (`execute_job`). At
//! the end, the first process hands the run folder to the host (`handover`), after `--stop-at` with core files
//! (`core_file`). During the run, `instructions` watches for what the emulated processor cannot execute.

mod core_file;
mod handover;
mod init;
mod instructions;

use super::channel::{self, Channel, GuestOutcome, Job, Word};
use super::screen::console_line;
use engine::Signals;
use records::RunFolder;
use records::event::{Event, Sink};
use records::limits::{Limit, LimitNote};
use records::values::exit::{Exit, Failure};
use report::terminal;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Acts as the first process of the machine, or as the run in it.
pub(crate) fn execute() -> Result<Exit, Failure> {
    // The first process signals all others and mounts over /dev, which must never happen on a real machine.
    if std::env::args_os().next().is_none_or(|program| program != channel::INIT) {
        return Err(Failure::usage(
            "`harness guest` runs only in the machine of `harness run --exact`",
        ));
    }
    let ended = if std::process::id() == 1 { init::execute() } else { run() };
    ended
        .map(|()| Exit::Valid)
        .map_err(|error| Failure::environment(format!("in the machine: {error}")))
}

fn run() -> std::io::Result<()> {
    let channel = Channel::open()?;
    let note = LimitNote::of_run(Limit::Emulated, "the run took place in an emulated machine");
    note.append_to(&RunFolder::at(Path::new(channel::RUN)).limits())?;
    let outcome = match execute_job(channel.receive()?, &channel) {
        Ok(exit) => GuestOutcome::Finished { code: exit.code() },
        Err(failure) => failure.into(),
    };
    channel.send(&outcome)
}

fn execute_job(Job { mut plan, setup, .. }: Job, channel: &Channel) -> Result<Exit, Failure> {
    plan.check()?;
    let options = engine::RunOptions {
        fail_fast: setup.options.fail_fast,
        prove: setup.options.prove,
        capture: setup.options.capture,
        ..engine::RunOptions::default()
    };
    let folder = RunFolder::at(Path::new(channel::RUN));
    let signals = Signals::listen()?;
    // The clock of the run starts a moment later, so a stop is never late.
    let origin_ns = wall_clock_ns();
    channel.set(Word::Origin, origin_ns);
    let hints = instructions::watch(&folder, origin_ns)
        .map_err(|error| Failure::environment(format!("cannot read the kernel's log: {error}")))?;

    let ended = engine::execute(&plan, &folder, &options, Arc::new(ConsoleSink), &signals);
    ended.map(|result| result.exit).map_err(|failure| hints.try_iter().fold(failure, Failure::hint))
}

/// Nothing sets the wall clock of the machine, so it is as steady as the clock of the run.
fn wall_clock_ns() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as u64
}

struct ConsoleSink;

impl Sink for ConsoleSink {
    fn emit(&self, at: Duration, event: Event) {
        if let Some(line) = console_line(&event, at) {
            terminal::to_stderr(&(line + "\n"));
        }
    }
}
