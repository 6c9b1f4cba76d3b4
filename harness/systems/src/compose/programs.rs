//! Finds and runs the programs `docker` and Compose.

use super::Compose;
use crate::call::{self, CallOutput};
use crate::process::end_with_thread;
use records::values::exit::Failure;
use std::io;
use std::process::Command;
use std::time::Duration;

/// The timeout of a call that only reads.
const READ_LIMIT: Duration = Duration::from_secs(60);
/// The timeout for pulling or building images.
const FETCH_LIMIT: Duration = Duration::from_secs(3600);
/// How many of the last lines on standard error an error quotes.
const QUOTED_LINES: usize = 8;

/// The programs to call, each as words.
#[derive(Clone, Debug)]
pub struct ComposePrograms {
    pub docker: Vec<String>,
    /// The Compose that is used if `docker` has none.
    pub standalone: Vec<String>,
}

impl Default for ComposePrograms {
    fn default() -> Self {
        Self { docker: vec!["docker".to_owned()], standalone: vec!["docker-compose".to_owned()] }
    }
}

impl ComposePrograms {
    /// Runs `docker` and returns its output.
    pub(super) fn ask_docker(&self, args: &[&str]) -> Result<String, CallError> {
        let mut command = Command::new(&self.docker[0]);
        output(command.args(&self.docker[1..]).args(args))
    }

    /// Returns the Compose program, with the user's `arguments`.
    pub(super) fn find_compose(&self, arguments: Vec<String>) -> Compose {
        let program = match self.ask_docker(&["compose", "version"]) {
            Ok(_) => [&self.docker[..], &["compose".to_owned()]].concat(),
            Err(_) => self.standalone.clone(),
        };
        Compose { program, arguments, ..Compose::default() }
    }
}

/// Why a program gave no answer.
#[derive(Debug)]
pub(super) enum CallError {
    NotInstalled,
    /// The end of its standard error, or how it ended.
    Failed(Vec<String>),
}

impl CallError {
    /// Returns the lines that explain the error.
    pub(super) fn lines(self) -> Vec<String> {
        match self {
            Self::NotInstalled => vec!["the program is not on the PATH".to_owned()],
            Self::Failed(lines) => lines,
        }
    }
}

impl From<io::Error> for CallError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::NotFound => Self::NotInstalled,
            _ => Self::Failed(vec![error.to_string()]),
        }
    }
}

/// Returns the resolved file and the version of Compose. Compose 1 is slow to start, so both calls run at once.
pub(super) fn resolve(compose: &Compose) -> Result<(String, String), Failure> {
    let (resolved, version) = std::thread::scope(|scope| {
        let version = scope.spawn(|| output(compose.command().args(["version", "--short"])));
        (output(compose.command().arg("config")), version.join().ok().and_then(Result::ok))
    });
    let resolved = resolved.map_err(|error| match error {
        CallError::NotInstalled => Failure::usage(
            "neither `docker compose` nor `docker-compose` is installed",
        )
        .hint("install Docker with Compose; on Debian: `apt-get install docker.io docker-compose`")
        .hint(WITHOUT_CONTAINERS),
        CallError::Failed(lines) => {
            Failure::usage(format!("`{} config` refuses the file", compose.program.join(" ")))
                .details(lines)
        }
    })?;
    Ok((resolved, version.map_or("unknown".to_owned(), |text| text.trim().to_owned())))
}

/// What works on a machine that cannot run containers.
pub(super) const WITHOUT_CONTAINERS: &str = "a system file starts the nodes as processes and needs no containers: `harness help system-file`";

/// Runs a command whose progress the user sees on standard error.
pub(super) fn run_visibly(command: &mut Command) -> Result<(), CallError> {
    success(call::run(end_with_thread(command).stdout(io::stderr()), FETCH_LIMIT)?).map(drop)
}

fn output(command: &mut Command) -> Result<String, CallError> {
    success(call::capture(end_with_thread(command), READ_LIMIT)?)
}

/// Returns the standard output of a call that has succeeded.
fn success(CallOutput { status, stdout, stderr }: CallOutput) -> Result<String, CallError> {
    let lines = stderr.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned);
    let mut lines: Vec<String> = lines.collect();
    lines.drain(..lines.len().saturating_sub(QUOTED_LINES));
    if lines.is_empty() {
        lines.push(format!("it failed ({status})"));
    }
    if status.success() { Ok(stdout) } else { Err(CallError::Failed(lines)) }
}
