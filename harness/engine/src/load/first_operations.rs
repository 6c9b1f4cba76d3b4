//! The first write and read of a run, which show that the system serves.
//!
//! The write and the read are recorded and judged like all operations. They are the workload's recovery operations for
//! node 0. That node does not exist, so no other operation uses their keys and values.

use super::access;
use crate::context::RunContext;
use crate::waiting::{log_lines, wait};
use crate::worker::Session;
use history::NodeId;
use parking_lot::Mutex;
use records::values::exit::Failure;
use std::collections::BTreeMap;
use std::time::Duration;
use systems::SetUp;
use tokio::time::Instant;
use workloads::{Completion, Invocation};

/// The pause after each of the first [`QUICK_ATTEMPTS`] failed operations.
const QUICK_PAUSE: Duration = Duration::from_millis(100);
const QUICK_ATTEMPTS: u64 = 50;
/// The pause after later ones. It bounds the number of writes with unknown outcomes.
const SLOW_PAUSE: Duration = Duration::from_secs(1);
/// After how many failed operations in a row another node is asked. Each change may start a client program.
const ATTEMPTS_PER_NODE: u64 = 3;
/// The error of an answer that breaks the client protocol.
const MALFORMED: &str = "client-answer";
/// After this many malformed answers in a row, waiting for the system will not help.
const MAX_MALFORMED: u64 = 20;

/// Repeats the set-up of a built-in client until it succeeds. A final error is a usage error, and reaching `limit` is
/// an error of the environment.
async fn set_up_clients(
    run: &RunContext<'_>,
    step: &SetUp,
    limit: Duration,
) -> Result<(), Failure> {
    let last_error = Mutex::new("no node has answered".to_owned());
    let last_error = || last_error.lock();
    let attempts = async {
        while let Err(error) = step(run.deployment.client_addresses()).await {
            *last_error() = error.why;
            if error.is_final {
                return false;
            }
            tokio::time::sleep(QUICK_PAUSE).await;
        }
        true
    };

    let waiting_for = || format!("to set up the clients: {}", last_error());
    let has_succeeded = wait(run, limit, waiting_for, attempts).await?;
    let message = format!("cannot set up the clients: {}", last_error());
    match has_succeeded {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::usage(message)),
        None => Err(Failure::environment(message).details(log_lines(run))),
    }
}

/// The errors of the first operations so far.
#[derive(Debug, Default)]
struct Refusals {
    /// The function of the operation that is being tried.
    function: &'static str,
    counts: BTreeMap<String, u64>,
    /// The last error, and since when all attempts have ended with it.
    last: Option<(String, Instant)>,
    /// How many of the latest attempts in a row ended with [`MALFORMED`].
    malformed: u64,
}

impl Refusals {
    fn add(&mut self, error: String) {
        self.malformed = if error == MALFORMED { self.malformed + 1 } else { 0 };
        self.last.take_if(|(last, _)| *last != error);
        self.last.get_or_insert_with(|| (error.clone(), Instant::now()));
        *self.counts.entry(error).or_default() += 1;
    }

    /// Fails if the client keeps giving malformed answers. `last_error` describes the latest one.
    fn check_answers(&self, last_error: Option<String>) -> Result<(), Failure> {
        if self.malformed < MAX_MALFORMED {
            return Ok(());
        }
        let last = last_error.map(|text| format!("; last, {text}")).unwrap_or_default();
        let message = format!(
            "the client gave {MAX_MALFORMED} malformed answers to a first {}{last}",
            self.function
        );
        Err(Failure::environment(message)
            .hint("`harness help clients` says what a client reads and writes"))
    }

    /// Describes the most frequent error, as the end of a sentence.
    fn most_frequent(&self) -> String {
        let Some((error, count)) = self.counts.iter().max_by_key(|(_, count)| **count) else {
            return String::new();
        };
        format!(": {count} of {} attempts ended with `{error}`", self.counts.values().sum::<u64>())
    }
}

/// Sets up the clients if they need that, and repeats their first operations until these succeed.
pub(super) async fn first_operations(run: &RunContext<'_>, limit: Duration) -> Result<(), Failure> {
    if let Some(step) = &run.deployment.tested_system().profile().clients.set_up {
        // Report the lack of a connection as the last error, so that `denied` looks for a TLS problem meanwhile.
        let unconnected = || Some((access::NO_CONNECTION.to_owned(), Duration::ZERO));
        tokio::select! {
            done = set_up_clients(run, step, limit) => done?,
            failure = access::denied(run, unconnected) => return Err(failure),
        }
    }

    let refusals = Mutex::new(Refusals::default());
    let function_and_error = || {
        let refusals = refusals.lock();
        let log = run.notes.written_log().map(|log| format!("; see {}", log.display()));
        (refusals.function, refusals.most_frequent() + &log.unwrap_or_default())
    };
    let waiting_for = || {
        let (function, error) = function_and_error();
        format!("for a first {function}{error}")
    };
    let last_error = || refusals.lock().last.clone().map(|(error, since)| (error, since.elapsed()));

    let step = async {
        tokio::select! {
            served = repeat_operations(run, &refusals) => served,
            failure = run.notes.not_a_client() => Err(failure),
            failure = access::denied(run, last_error) => Err(failure),
        }
    };

    let Some(served) = wait(run, limit, waiting_for, step).await? else {
        let (function, error) = function_and_error();
        let mut failure = timeout_failure(run, limit, function, &error);
        if let Some(hint) = last_error().and_then(|(error, _)| access::hint(run, &error)) {
            failure.hints.insert(0, hint.to_owned());
        }
        return Err(failure);
    };

    served?;
    access::check_certificates(run).await
}

/// Returns the failure of a run in which `function` did not succeed within `limit`. `error` is
/// appended to the message.
fn timeout_failure(run: &RunContext<'_>, limit: Duration, function: &str, error: &str) -> Failure {
    let limit = limit.as_secs();
    let failure = Failure::environment(format!("no {function} succeeded within {limit} s{error}"))
        .details(log_lines(run))
        .hint(format!("the history and all logs are in {}", run.folder.root().display()))
        .hint("a cluster that must be formed needs `setup`, and a slow one a longer `start_limit`");
    run.notes.never_answered().unwrap_or(failure)
}

/// Performs each of the first operations until it succeeds. At first the client chooses its node. A node may rightly
/// refuse, so after every [`ATTEMPTS_PER_NODE`] failures the next node is asked.
async fn repeat_operations(
    run: &RunContext<'_>,
    refusals: &Mutex<Refusals>,
) -> Result<(), Failure> {
    let refusals = || refusals.lock();
    let functions = run.plan.functions(run.workload);
    let serving_nodes = run.deployment.serving(run.nodes.clone());
    // `None` lets the client choose.
    let mut routes = serving_nodes.into_iter().map(Some).chain([None]).cycle();
    let mut session = Session::open(run.worker_context.clone(), None);
    let mut steps_done = 0;
    let mut failures = 0;

    for attempt in 1.. {
        let steps = run.workload.recovery(NodeId(0), attempt);
        // The steps are made anew for each attempt. Those whose function the plan leaves out are skipped.
        let mut steps = steps.iter().filter(|step: &&Invocation| functions.contains(&step.f));
        let Some(step) = steps.nth(steps_done) else { break };

        refusals().function = step.f;
        match session.perform(step).await? {
            Completion::Ok(_) => {
                steps_done += 1;
                *refusals() = Refusals::default();
            }
            Completion::Fail { error } | Completion::Info { error } => {
                refusals().add(error);
                let checked = refusals().check_answers(run.notes.last_error());
                checked.map_err(|failure| run.notes.never_answered().unwrap_or(failure))?;
                failures += 1;
                if failures % ATTEMPTS_PER_NODE == 0 {
                    session = Session::open(run.worker_context.clone(), routes.next().flatten());
                }
                let pause = if failures < QUICK_ATTEMPTS { QUICK_PAUSE } else { SLOW_PAUSE };
                tokio::time::sleep(pause).await;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_answers_in_a_row_end_the_wait_and_are_shown() {
        let mut refusals = Refusals::default();
        for _ in 0..MAX_MALFORMED {
            assert!(refusals.check_answers(None).is_ok());
            refusals.add(MALFORMED.to_owned());
        }

        let failure = refusals.check_answers(Some("it wrote `x`".to_owned())).unwrap_err();
        assert!(failure.message.ends_with("; last, it wrote `x`"), "{failure:?}");

        refusals.add("timeout".to_owned());
        assert!(refusals.check_answers(None).is_ok(), "another error ends the row");
    }
}
