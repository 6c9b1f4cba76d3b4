//! Reads a node's role from the output of a command.
//!
//! The command prints a JSON object such as `{"role":"leader","term":3}`. The role is `leader`,
//! `follower`, `candidate` or `unknown`. A missing term counts as 0. With `"applied":812,"digest":"9f3c"`
//! the object also describes the node's state after it applied the entry 812.
//!
//! A command may print one object and end, and then runs again after [`PERIOD`]. Or it keeps running,
//! and each line replaces the answer at once. A command that falls silent is ended and started again. So is one
//! that keeps printing `unknown` or `candidate`, because its connection may be at fault.
//!
//! The observer creates a new probe after each error. The process and its last answer therefore
//! belong to [`Answers`], and the process ends when no probe has asked for [`IDLE_LIMIT`].
//!
//! An answer is never older than [`MAX_AGE`]. Faults use the role to find their targets, and `recovery`
//! judges it. Digests are compared only at the same index, so their age does not matter.

use super::client::child::{Process, Reply};
use super::client::protocol::quoted;
use crate::process::Program;
use crate::{ClientNotes, NoNotes, NodeCommand, NodeStatus, Probe, ReplicaState, Role};
use nix::sys::stat::fstat;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use workloads::BoxFuture;

/// The minimum interval between two starts of the command for one node.
const PERIOD: Duration = Duration::from_secs(1);
/// How long the command may be silent.
const SILENCE_LIMIT: Duration = Duration::from_secs(2);
/// How long the command may take for its first line, until it is known how long it needs to start.
const START_LIMIT: Duration = Duration::from_secs(10);
/// How long an answer holds.
const MAX_AGE: Duration = Duration::from_secs(3);
/// How long the command keeps running after the last request.
const IDLE_LIMIT: Duration = Duration::from_secs(1);
/// How often to check the limits. The first line of a process also waits for this long, because it does not count if
/// the command then fails.
const TICK: Duration = Duration::from_millis(100);
/// The maximum output of a command before its first valid line, in bytes.
const OUTPUT_LIMIT_BYTES: usize = 64 * 1024;

type SharedAnswer = Arc<Mutex<LastAnswer>>;

/// The last answer of each probe command. A command names its node and its run, at least in its environment.
#[derive(Debug, Default)]
pub(super) struct Answers(Mutex<Vec<(NodeCommand, SharedAnswer)>>);

impl Answers {
    /// Returns the last answer of `command`, which all its probes share.
    fn of(&self, command: &NodeCommand) -> SharedAnswer {
        let mut answers = self.0.lock();
        // Remove answers that no probe uses any more, such as those of an earlier run.
        answers.retain(|(_, last)| Arc::strong_count(last) > 1 || last.lock().is_wanted());
        if let Some((_, last)) = answers.iter().find(|(known, _)| known == command) {
            return Arc::clone(last);
        }
        let last = SharedAnswer::default();
        answers.push((command.clone(), Arc::clone(&last)));
        last
    }
}

#[derive(Debug, Default)]
struct LastAnswer {
    /// When a probe last asked.
    asked: Option<Instant>,
    /// When the command was last started.
    started: Option<Instant>,
    is_running: bool,
    /// How long the command took for its first answer.
    start_time: Option<Duration>,
    /// The answer, and when it arrived.
    answer: Option<(Result<ProbeOutput, String>, Instant)>,
}

impl LastAnswer {
    fn is_wanted(&self) -> bool {
        self.asked.is_some_and(|asked| asked.elapsed() < IDLE_LIMIT)
    }

    fn set(&mut self, answer: Result<ProbeOutput, String>) {
        if answer.is_ok() && self.start_time.is_none() {
            self.start_time = self.started.map(|started| started.elapsed());
        }
        self.answer = Some((answer, Instant::now()));
    }

    fn get(&self) -> Result<ProbeOutput, String> {
        match &self.answer {
            None => Err("the probe has not answered yet".to_owned()),
            Some((Ok(_), at)) if at.elapsed() > MAX_AGE => {
                Err(format!("the probe has printed nothing for {} s", MAX_AGE.as_secs()))
            }
            Some((answer, _)) => answer.clone(),
        }
    }
}

/// Reads the role of one node.
pub(super) struct CommandProbe {
    program: Program,
    last: SharedAnswer,
    /// Whether the node must keep its vote under all faults.
    pub(super) keeps_votes: bool,
    has_voted: Option<bool>,
}

impl CommandProbe {
    pub(super) fn new(program: Program, answers: &Answers) -> Self {
        Self { last: answers.of(&program.command), program, keeps_votes: false, has_voted: None }
    }

    /// Returns the last answer. Starts the command unless it is running or was started less than [`PERIOD`] ago.
    fn last_answer(&self) -> Result<ProbeOutput, String> {
        let mut last = self.last.lock();
        last.asked = Some(Instant::now());
        let is_due = !last.is_running && last.started.is_none_or(|at| at.elapsed() >= PERIOD);
        if is_due {
            last.started = Some(Instant::now());
            last.is_running = true;
        }
        let answer = last.get();
        drop(last);
        if is_due {
            let run = ProbeRun::new(Arc::clone(&self.last));
            let program = self.program.clone();
            tokio::spawn(async move { run.follow(&program).await });
        }
        answer
    }
}

impl Probe for CommandProbe {
    fn status<'a>(&'a mut self, _: Duration) -> BoxFuture<'a, Result<NodeStatus, String>> {
        Box::pin(async {
            let printed = self.last_answer()?;
            self.has_voted = printed.has_voted;
            Ok(printed.status())
        })
    }

    fn has_voted(&self) -> Option<bool> {
        if self.keeps_votes { self.has_voted } else { None }
    }

    fn state<'a>(&'a mut self, _: Duration) -> BoxFuture<'a, Result<Option<ReplicaState>, String>> {
        Box::pin(async { self.last_answer().map(|printed| printed.state()) })
    }
}

/// One run of the command.
struct ProbeRun {
    last: SharedAnswer,
    /// How many lines were JSON objects.
    objects: u64,
    /// The output up to the second such line. A command that ends may spread its one object over several lines.
    output: String,
}

impl ProbeRun {
    fn new(last: SharedAnswer) -> Self {
        Self { last, objects: 0, output: String::new() }
    }

    /// Runs the command, and records its answers and its failure.
    async fn follow(mut self, program: &Program) {
        let notes: Arc<dyn ClientNotes> = Arc::new(NoNotes);
        let failure = match Process::start(program, None, &notes) {
            Ok(mut process) => match self.read(&mut process, program).await {
                Ok(()) => return,
                Err(why) => with_stderr(why, &process.last_stderr_lines(TICK).await),
            },
            Err(error) => format!("the probe cannot be started: {error}"),
        };
        self.last.lock().set(Err(failure));
    }

    /// Records the answers of a process until it ends, falls silent, or is no longer wanted.
    async fn read(&mut self, process: &mut Process, program: &Program) -> Result<(), String> {
        let usual_start_duration = self.last.lock().start_time;
        let mut silence_limit =
            usual_start_duration.map_or(START_LIMIT, |time| SILENCE_LIMIT + 2 * time);
        let mut last_heard = Instant::now();

        // The first answer is held back for a tick, because it does not count if the command then fails.
        let mut held_answer = None;
        // A power loss leaves the command behind in the old network of its node.
        let first_network = network_inode(program);

        while self.last.lock().is_wanted() && network_inode(program) == first_network {
            match timeout(TICK, process.next_line()).await {
                Ok(Reply::Line(line)) if line.trim().is_empty() => {}
                Ok(Reply::Line(line)) => {
                    if let Some(answer) = self.add(&line)? {
                        let is_first_answer = self.objects == 1;
                        let has_role = answer.as_ref().is_ok_and(|new| new.role != Role::Candidate);
                        // Further lines without a settled role count as silence, so that the command is restarted.
                        if has_role || is_first_answer {
                            last_heard = Instant::now();
                        }
                        silence_limit = SILENCE_LIMIT;
                        if is_first_answer {
                            held_answer = Some(answer);
                        } else {
                            held_answer = None;
                            self.last.lock().set(answer);
                        }
                    }
                }
                Ok(Reply::TooLong(_)) => return Err(too_much_output()),
                Ok(Reply::End(rest)) => {
                    return self.end(process, &rest, last_heard + silence_limit).await;
                }
                Err(_tick_elapsed) => {
                    if let Some(answer) = held_answer.take() {
                        self.last.lock().set(answer);
                    }
                }
            }

            if last_heard.elapsed() >= silence_limit {
                return self.check_silent_command(silence_limit);
            }
        }
        Ok(())
    }

    /// Decides whether a command that has been silent for `silence_limit` has failed.
    fn check_silent_command(&self, silence_limit: Duration) -> Result<(), String> {
        // A command may print only when the role changes. Its last line holds until the next process answers.
        if self.objects > 0 {
            return Ok(());
        }
        match self.output.trim() {
            "" => Err(format!("the probe printed nothing in {} s", silence_limit.as_secs())),
            output => parse(output).map(drop),
        }
    }

    /// Takes a line, and returns its answer or why it is unusable. Returns `None` until a line has
    /// been a whole JSON object, because earlier lines may be parts of an object. The outer error
    /// means too much output.
    fn add(&mut self, line: &str) -> Result<Option<Result<ProbeOutput, String>>, String> {
        let is_object = serde_json::from_str::<Value>(line).is_ok_and(|value| value.is_object());
        self.objects += u64::from(is_object);
        // A command that prints one object is parsed as a whole when it ends.
        if self.objects < 2 {
            self.output.extend([line, "\n"]);
        }
        if self.output.len() > OUTPUT_LIMIT_BYTES {
            return Err(too_much_output());
        }
        Ok((self.objects > 0).then(|| parse(line)))
    }

    /// Handles the end of the output. Only the answer of a command that was meant to end outlives its process.
    async fn end(
        &self,
        process: &mut Process,
        rest: &str,
        deadline: Instant,
    ) -> Result<(), String> {
        // A command that printed several answers was meant to keep running.
        let was_long_lived = self.objects > 1;
        if was_long_lived {
            self.last.lock().set(Err("the probe has ended".to_owned()));
        }
        let (is_success, how) = process.end(deadline).await;
        if !is_success || was_long_lived {
            return Err(format!("the probe {how}"));
        }
        let output = parse(&format!("{}{rest}", self.output))?;
        self.last.lock().set(Ok(output));
        Ok(())
    }
}

/// Identifies the current network namespace of the program's node. `None` if the node has no namespace.
fn network_inode(program: &Program) -> Option<libc::ino_t> {
    let (_user, network) = program.host.as_ref()?.descriptors();
    fstat(network).ok().map(|status| status.st_ino)
}

impl Drop for ProbeRun {
    fn drop(&mut self) {
        self.last.lock().is_running = false;
    }
}

fn too_much_output() -> String {
    format!("the probe printed more than {OUTPUT_LIMIT_BYTES} bytes without a role")
}

fn with_stderr(failure: String, stderr_lines: &[String]) -> String {
    let lines: Vec<String> = stderr_lines.iter().map(|line| quoted(line.trim())).collect();
    match lines.is_empty() {
        true => failure,
        false => format!("{failure}; its standard error ends with {}", lines.join(", ")),
    }
}

/// What the probe command prints.
#[derive(Clone, Debug, Deserialize)]
struct ProbeOutput {
    role: Role,
    term: Option<u64>,
    /// Whether the node has voted in `term`.
    has_voted: Option<bool>,
    /// The index of the last entry that the node had applied when it computed `digest`.
    applied: Option<u64>,
    digest: Option<String>,
}

impl ProbeOutput {
    fn status(&self) -> NodeStatus {
        let applied = self.applied.unwrap_or(0);
        NodeStatus { applied, ..NodeStatus::of(self.role, self.term.unwrap_or(0)) }
    }

    fn state(&self) -> Option<ReplicaState> {
        let digests = BTreeMap::from([("data".to_owned(), self.digest.clone()?)]);
        Some(ReplicaState { index: self.applied?, digests, content: None })
    }
}

fn parse(printed: &str) -> Result<ProbeOutput, String> {
    let quoted = quoted(printed.trim());
    let unusable = |why: &dyn std::fmt::Display| {
        format!("the probe printed {quoted}, expected {{\"role\":\"leader\",\"term\":1}}: {why}")
    };
    let value: Value = serde_json::from_str(printed).map_err(|error| unusable(&error))?;
    // `unknown` is a valid answer, so the error gives no advice on the format.
    if value["role"] == "unknown" {
        return Err(format!("the probe printed {quoted}"));
    }
    let parsed: ProbeOutput = serde_json::from_value(value).map_err(|error| unusable(&error))?;
    if parsed.applied.is_some() != parsed.digest.is_some() {
        return Err(unusable(&"`applied` and `digest` need each other"));
    }
    if parsed.has_voted.is_some() && parsed.term.is_none() {
        return Err(unusable(&"`has_voted` needs `term`"));
    }
    Ok(parsed)
}

#[cfg(test)]
mod tests;
