//! Writes `calls.jsonl`: the calls between the nodes of a system with `grpc_peers`.

use super::recorder::{JsonLines, RunClock};
use faults::message::calls::RaftLayout;
use mechanisms::message::calls::CallWatch;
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
    /// Starts the file. `listen` also gets each record, on the relays' thread.
    pub fn start(
        raft: Option<RaftLayout>,
        folder: &RunFolder,
        clock: RunClock,
        listen: impl Fn(&CallRecord) + Send + Sync + 'static,
    ) -> Result<Self, ResultsError> {
        let header = CallsHeader { calls: CallsHeader::FORMAT, raft: raft.is_some() };
        let lines = Arc::new(JsonLines::create(&folder.calls(), &header)?);
        let file = Arc::clone(&lines);
        let sink = move |record: &CallRecord| {
            file.append(record);
            listen(record);
        };
        let now = move || clock.now();
        let watch = Arc::new(CallWatch::new(raft, Box::new(now), Box::new(sink)));
        Ok(Self { watch, lines })
    }

    /// Returns the first write error, if any. Records after it are missing.
    pub fn failure(&self) -> Option<String> {
        self.lines.failure()
    }
}
