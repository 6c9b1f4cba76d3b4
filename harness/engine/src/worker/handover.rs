//! Probes each leader change for stale reads: writes through the new leader, then immediately reads the same key
//! through the old one. If values may repeat, it also writes the old leader's stale value through that leader.
//!
//! A deposed leader can return stale values only until it notices its successor, often for a few milliseconds. The
//! ordinary clients seldom hit this window, because most of them are waiting for requests to the old leader to time
//! out.

use super::session::{Session, WorkerContext};
use crate::observer::Leader;
use history::NodeId;
use recording::recorder::RecordError;
use serde_json::Value;
use tokio::sync::watch;
use workloads::{Completion, Invocation};

/// Probes each change of `leader` until `end` becomes true. Requires a key-value workload. `repeats_values` says
/// whether the same value may be written twice.
pub(crate) async fn follow(
    context: WorkerContext,
    repeats_values: bool,
    mut leader: watch::Receiver<Option<Leader>>,
    mut end: watch::Receiver<bool>,
) -> Result<(), RecordError> {
    let mut last = *leader.borrow();
    // The session that wrote through the latest leader. It becomes the stale session of the next change.
    let mut writer = None;

    loop {
        let is_newer = |new: &Option<Leader>| match (*new, last) {
            (Some(new), Some(old)) => new.term > old.term,
            (Some(_), None) => true,
            (None, _) => false,
        };
        let new = tokio::select! {
            biased;
            _ = end.wait_for(|ended| *ended) => None,
            new = leader.wait_for(is_newer) => new.ok().and_then(|new| *new),
        };
        let Some(new) = new else { return Ok(()) };

        if let Some(old) = last.replace(new)
            && old.node != new.node
        {
            // Without a stale session, `write_stale_value` does nothing.
            if !repeats_values {
                writer = None;
            }

            let stale = writer.take();
            let fresh = writer.insert(Session::open(context.clone(), Some(new.node)));
            let rewrite = write_stale_value(&context, new.node, old.term, stale);
            tokio::try_join!(write_and_read(&context, fresh, new, old.node), rewrite)?;
        }
    }
}

/// Returns the key that is first written in `term`. It begins like the other keys, so that a headline does not
/// seem to name a term.
fn key_of_term(term: u64) -> String {
    format!("k-term-{term}")
}

/// Changes the key of the old leader's term through the new leader, and changes it back through the old one. To the old
/// leader, that write seems to change nothing. The `stale` session is from its term, because it cannot open one any more.
async fn write_stale_value(
    context: &WorkerContext,
    new: NodeId,
    old_term: u64,
    stale: Option<Session>,
) -> Result<(), RecordError> {
    let Some(mut stale) = stale else { return Ok(()) };
    let on_key = |f, value| Invocation { f, key: Some(key_of_term(old_term)), value };
    let mut fresh = Session::open(context.clone(), Some(new));
    // The key has held 1 since `write_and_read` wrote it at the start of the old term.
    if let Completion::Ok(_) = fresh.perform(&on_key("write", 2.into())).await?
        && let Completion::Ok(_) = stale.perform(&on_key("write", 1.into())).await?
    {
        fresh.perform(&on_key("read", Value::Null)).await?;
    }
    Ok(())
}

/// Writes the key of the new leader's term, and then reads it through the old leader.
async fn write_and_read(
    context: &WorkerContext,
    writer: &mut Session,
    new: Leader,
    old: NodeId,
) -> Result<(), RecordError> {
    let key = Some(key_of_term(new.term));
    let write = Invocation { f: "write", key: key.clone(), value: 1.into() };
    if let Completion::Ok(_) = writer.perform(&write).await? {
        let read = Invocation { f: "read", key, value: Value::Null };
        // Only a session with the reader role uses lease reads.
        let mut reader = Session::of(context.clone(), super::role::ClientRole::Reader(old));
        let mut other = Session::open(context.clone(), Some(old));
        tokio::try_join!(reader.perform(&read), other.perform(&read))?;
    }
    Ok(())
}
