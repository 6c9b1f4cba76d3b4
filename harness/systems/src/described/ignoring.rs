//! Adds the paths under a file's `api.ignore` to what a client offers. The history then holds them, so that a check
//! needs no system file.

use history::NodeId;
use serde_json::{Value, json};
use std::time::Duration;
use workloads::{BoxFuture, ClientError, Invocation, KvAnswer, KvClient, KvOperation, api};

/// A client of the workload `api`, with further paths to ignore in every kind of object.
pub(super) struct IgnoringClient {
    pub(super) client: Box<dyn KvClient>,
    pub(super) paths: Vec<String>,
}

/// Leaves a malformed offer as it is, because the workload reports its mistake.
fn add_paths(offer: &mut Value, paths: &[String]) {
    let Some(kinds) = offer.as_object_mut() else { return };
    for kind in kinds.values_mut().filter_map(Value::as_object_mut) {
        if let Value::Array(ignored) = kind.entry("ignore").or_insert(json!([])) {
            ignored.extend(paths.iter().map(|path| json!(path)));
        }
    }
}

impl KvClient for IgnoringClient {
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        self.client.call(operation, deadline)
    }

    fn request<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Value, ClientError>> {
        Box::pin(async move {
            let mut answer = self.client.request(invocation, deadline).await?;
            if invocation.f == api::OFFER {
                add_paths(&mut answer, &self.paths);
            }
            Ok(answer)
        })
    }

    fn ready(&mut self) -> BoxFuture<'_, ()> {
        self.client.ready()
    }

    fn is_reusable(&self) -> bool {
        self.client.is_reusable()
    }

    fn stop_retrying(&mut self) {
        self.client.stop_retrying();
    }

    fn resume_retrying(&mut self) {
        self.client.resume_retrying();
    }

    fn destination(&self, invocation: &Invocation) -> Option<NodeId> {
        self.client.destination(invocation)
    }

    fn node(&self) -> Option<NodeId> {
        self.client.node()
    }
}
