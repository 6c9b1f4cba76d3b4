//! Finds the leader for a change, in a store whose redirect leaves the outcome unknown.
//!
//! Such a store answers "wrong leader" both before and after it has appended a change. Each change that reaches a
//! follower is therefore `info`, and many of those make a history weak and slow to check. A read may be sent to one node
//! after the other, so the client finds the leader with a read. It skips that read while its first node serves. A deposed
//! leader therefore still receives changes.
//!
//! A read does not find the leader if followers serve reads, and a model has no function that is known to be a read. The
//! change then ends as `info`, and the next ones take a *detour* to the named or the next node.

use super::{CLIENT_ID, Call, Reply, RoutingClient, Transport, unknown};
use history::NodeId;
use records::recovery::UNKNOWN_REDIRECT;
use serde_json::{Value, json};
use tokio::time::Instant;
use workloads::{ClientError, ExternalModel};

/// The errors of a read that has reached no node in charge.
const NO_LEADER: [&str; 4] = ["redirect", "no-connection", "connection", "timeout"];

impl Call<'_> {
    /// Returns whether a second execution of the request changes no data. A function of a model may have any effect.
    pub(super) fn is_harmless(&self) -> bool {
        let is_read =
            self.workload != ExternalModel::NAME && ["read", "contains"].contains(&self.f);
        is_read || self.f == CLIENT_ID
    }
}

impl<T: Transport> RoutingClient<T> {
    /// Reads the key of `change` if the client has to look for the leader. Returns the outcome of the change if there is
    /// no node to send it to.
    pub(super) async fn find_leader(
        &mut self,
        change: &Call<'_>,
        end: Instant,
    ) -> Result<Option<(NodeId, Reply)>, ClientError> {
        let is_first_serving = self.serving == self.first;
        if is_first_serving || !self.needs_leader(change) || !self.transport.can_read_before(change)
        {
            return Ok(None);
        }

        // A read of the workload `api` names the kind of its object.
        let is_api = change.workload == workloads::api::NAME;
        let value = if is_api { json!({ "kind": change.value["kind"] }) } else { Value::Null };
        let mut read = Call { f: "read", value: &value, ..*change };
        match self.deliver(&mut read, end).await? {
            (node, redirect @ Reply::Redirect { .. }) => Ok(Some((node, redirect))),
            (node, Reply::Error(error)) if NO_LEADER.contains(&error.code) => {
                // The change has not been sent, whatever became of the read.
                Ok(Some((node, Reply::Error(ClientError::definite(error.code, error.message)))))
            }
            // Another error may concern only reads, so it must not keep changes from being tested.
            (node, _) => {
                self.serving = Some(node);
                Ok(None)
            }
        }
    }

    /// Returns the node that gets `call` first.
    pub(super) fn first_for(&self, call: &Call<'_>) -> Option<NodeId> {
        if !self.needs_leader(call) {
            return self.first;
        }
        // A read that the first node has served proves less than a detour, because followers may serve reads.
        let other_serving = self.serving.filter(|node| Some(*node) != self.first);
        other_serving.or(self.detour).or(self.first)
    }

    /// Returns whether a follower would leave the outcome of `call` unknown.
    fn needs_leader(&self, call: &Call<'_>) -> bool {
        !call.is_harmless() && self.transport.has_unknown_redirect(call)
    }
}

/// Creates the error of a change that was answered with a [`Reply::UnknownRedirect`].
pub(super) fn unknown_redirect() -> ClientError {
    unknown(UNKNOWN_REDIRECT, "the node is not in charge, but may have begun the operation")
}
