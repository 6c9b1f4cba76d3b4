//! `harness client snapshot`: lets each node take a snapshot and discard its old log.
//!
//! The nodes take their snapshots one after the other, so that only one disk is busy at a time.

use super::endpoints::Endpoints;
use super::printer::Printer;
use records::values::exit::{Exit, Failure};
use reference::members::{self, CallError};
use reference::shards::calls;
use report::terminal::progress::{Progress, busy};
use report::terminal::to_stderr;
use serde_json::json;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often a node is asked whether its snapshot is complete.
const POLL: Duration = Duration::from_millis(200);

/// Takes a snapshot on every node of `--nodes`, and waits for each for at most `wait`.
pub(super) async fn execute(
    endpoints: &Endpoints,
    printer: Printer,
    wait: Duration,
) -> Result<Exit, Failure> {
    endpoints.require_reference("snapshots")?;

    let mut lines = Vec::new();
    let mut nodes = Vec::new();
    let mut is_unknown = false;
    for address in &endpoints.addresses {
        let _progress = Progress::start(false, busy("Writing", format!("a snapshot at {address}")));
        lines.push(match take(*address, endpoints.timeout, wait).await {
            Ok((id, index)) => {
                nodes.push(json!({"address": address, "id": id, "index": index}));
                format!("{address}  node {id} has a snapshot up to index {index}")
            }
            Err(CallError::Definite(why) | CallError::Refused(why)) => {
                format!("{address}  no snapshot: {why}")
            }
            Err(CallError::Unknown(why)) => {
                is_unknown = true;
                format!("{address}  unknown: {why}")
            }
        });
    }

    if nodes.len() < lines.len() {
        let failure = Failure::environment(format!(
            "{} of {} nodes confirmed a snapshot",
            nodes.len(),
            lines.len()
        ));
        let exit = if is_unknown { Exit::Unknown } else { Exit::Error };
        let hint = "the command can be repeated; `--nodes` chooses the nodes";
        return Err(Failure { exit, ..failure }.details(lines).hint(hint));
    }

    // Only a sharded cluster answers with a list of shards.
    if let Some(address) = endpoints.addresses.first()
        && let Ok(Some(_)) = calls::list(*address, endpoints.attempt()).await
    {
        to_stderr("this covers only the ordinary group; the shards write their own checkpoints\n");
    }

    printer.print(&(lines.join("\n") + "\n"), &json!({ "nodes": nodes })).map(|()| Exit::Valid)
}

/// Asks a node for a snapshot of all that it has applied, and returns the node's ID and the last index covered.
/// `timeout` limits each call, and `wait` the time for the snapshot.
async fn take(
    address: SocketAddr,
    timeout: Duration,
    wait: Duration,
) -> Result<(u64, u64), CallError> {
    let deadline = Instant::now() + wait;
    let before = members::snapshot_progress(address, timeout).await.map_err(CallError::Definite)?;
    loop {
        match members::take_snapshot(address, timeout.min(wait)).await {
            Err(CallError::Unknown(_)) => {}
            answered => return answered.map(|index| (before.id, index)),
        }

        // A large snapshot outlasts the call. Asking again now would start yet another one.
        loop {
            let progress =
                members::snapshot_progress(address, timeout).await.map_err(CallError::Unknown)?;
            if progress.covered >= before.applied {
                return Ok((progress.id, progress.covered));
            }
            if Instant::now() >= deadline {
                return Err(CallError::Unknown("the snapshot is still being written".to_owned()));
            }
            sleep(POLL).await;
            if !progress.is_writing {
                // No snapshot is under way, so ask again.
                break;
            }
        }
    }
}
