//! A client whose errors say why a request has failed.
//!
//! The last attempt of a request seldom shows the cause: it may have reached a follower of a leader with a full disk.
//! So after a failure, the nodes are asked how they are.

use super::endpoints::Endpoints;
use super::members::{Survey, nodes};
use super::shards;
use records::values::exit::{Exit, Failure};
use workloads::{ClientError, ErrorClass, KvClient, Store, StoreFuture};

/// A client with user-facing error messages.
pub(super) struct ShellClient<'a> {
    endpoints: &'a Endpoints,
    client: Box<dyn KvClient>,
}

impl<'a> ShellClient<'a> {
    pub(super) fn new(endpoints: &'a Endpoints) -> Self {
        Self { endpoints, client: endpoints.client() }
    }

    /// Returns the store for the next operation.
    pub(super) fn store(&mut self) -> &mut dyn Store {
        self.client.store(self.endpoints.timeout).expect("the system is a store")
    }

    /// Makes a read-only call.
    pub(super) async fn read<T>(
        &mut self,
        call: impl FnOnce(&mut dyn Store) -> StoreFuture<'_, T>,
    ) -> Result<T, Failure> {
        let error = match call(self.store()).await {
            Ok(answer) => return Ok(answer),
            // A read changes nothing, so its outcome is never in doubt.
            Err(error) => ClientError { class: ErrorClass::Definite, ..error },
        };
        let failure = failure(self.endpoints, &error).await;
        Err(match error.code {
            "too-large" => failure.hint("read fewer keys at once, for example by a longer prefix"),
            _ => failure,
        })
    }

    /// Makes a mutating call. If its outcome is unknown, the error says so.
    pub(super) async fn change<T>(
        &mut self,
        call: impl FnOnce(&mut dyn Store) -> StoreFuture<'_, T>,
    ) -> Result<T, Failure> {
        match call(self.store()).await {
            Ok(answer) => Ok(answer),
            Err(error) => Err(failure(self.endpoints, &error).await),
        }
    }
}

/// Explains a failed request: whether it may have had an effect, and what the nodes show as the cause.
async fn failure(endpoints: &Endpoints, error: &ClientError) -> Failure {
    let (exit, outcome, silence) = match (error.class, error.code) {
        (ErrorClass::Indefinite, _) => {
            (Exit::Unknown, "the change may or may not have happened", "no answer")
        }
        (_, "too-large" | "malformed") => {
            return Failure::usage("the request was refused").details([error.to_string()]);
        }
        _ => (Exit::Error, "not done", "no leader answered"),
    };
    let mut cause = diagnose(endpoints).await.unwrap_or_else(|| endpoints.failure(silence));
    cause.details.push(error.to_string());
    Failure { exit, message: format!("{outcome}: {}", cause.message), ..cause }
}

/// Returns what the nodes show about a failure, or `None` if they only show that no node leads.
async fn diagnose(endpoints: &Endpoints) -> Option<Failure> {
    endpoints.require_reference("members").ok()?;
    let survey = Survey::take(endpoints).await;
    let views = || survey.views.iter().map(|(_, view)| view);

    let full: Vec<u64> = views().filter(|view| view.is_disk_full).map(|view| view.id).collect();
    let disk_message = format!("the disk is full on {}", nodes(&full));
    let disk_failure = || {
        let hint = "free some space there, but delete nothing in the data directory";
        Failure::environment(disk_message.clone()).hint(hint)
    };

    // Without a leader, full disks are the cause only if enough nodes run to elect one.
    let Ok((address, leader)) = survey.leader(endpoints) else {
        let has_majority = views().any(|view| 2 * survey.views.len() > view.members.len());
        if has_majority && !full.is_empty() {
            return Some(disk_failure());
        }
        return None;
    };

    // Requests are forwarded to the leader only if `--nodes` has a single address.
    if endpoints.addresses.len() > 1 && !endpoints.addresses.contains(address) {
        let failure =
            Failure::environment(format!("node {} leads, and is not in `--nodes`", leader.id));
        return Some(failure.hint(format!("add {address} to `--nodes`")));
    }

    if !full.is_empty() && leader.shards.is_some() {
        let leaderless = shards::leaderless(endpoints, &survey).await;
        return Some(disk_failure().details(leaderless));
    }

    if leader.is_disk_full {
        let failure = disk_failure();
        let transfer = "`harness client transfer` lets a node with space accept writes";
        let some_node_has_space = full.len() < survey.views.len();
        return Some(if some_node_has_space { failure.hint(transfer) } else { failure });
    }

    let leaderless = shards::leaderless(endpoints, &survey).await;
    Some(if leaderless.is_empty() {
        Failure::environment(format!("node {} leads now, but the request failed", leader.id))
            .details((!full.is_empty()).then_some(disk_message))
            .hint("`harness client members` shows the nodes; a longer `--timeout` outlasts an election")
    } else {
        Failure::environment("some shards have no leader")
            .details(leaderless)
            .hint("`harness client shards` shows which keys they hold")
    })
}
