//! Writes `calls.jsonl`: the calls between the nodes of a system with `grpc_peers`.

use super::recorder::{JsonLines, RunClock};
use crate::systems::FaultProfile;
use faults::message::calls::CallWatch;
use records::calls::{CallRecord, CallsHeader};
use records::{ResultsError, RunFolder};
use std::sync::Arc;

/// The record of a run's calls.
pub struct CallLog {
    /// The watch that the relays feed.
    pub watch: Arc<CallWatch>,
    lines: Arc<JsonLines>,
}

impl CallLog {
    /// Starts the file, if the nodes call each other by gRPC. `listen` also gets each record, on the relays' thread.
    pub fn start(
        claims: &FaultProfile,
        folder: &RunFolder,
        clock: RunClock,
        listen: impl Fn(&CallRecord) + Send + Sync + 'static,
    ) -> Result<Option<Self>, ResultsError> {
        if !claims.has_grpc_peers {
            return Ok(None);
        }
        let header = CallsHeader { calls: CallsHeader::FORMAT, raft: claims.raft.is_some() };
        let lines = Arc::new(JsonLines::create(&folder.calls(), &header)?);
        let file = Arc::clone(&lines);
        let sink = move |record: &CallRecord| {
            file.append(record);
            listen(record);
        };
        let now = move || clock.now();
        let watch = Arc::new(CallWatch::new(claims.raft.clone(), Box::new(now), Box::new(sink)));
        Ok(Some(Self { watch, lines }))
    }

    /// Returns the first write error, if any. Records after it are missing.
    pub fn failure(&self) -> Option<String> {
        self.lines.failure()
    }
}
