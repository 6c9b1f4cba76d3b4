//! Reads the lines that nodes add to their logs, so that a fault can wait for one.

use crate::Deployment;
use history::NodeId;
use records::values::text::without_colours;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

/// The most bytes that are read at once. Of a log that grows faster, only the newest lines are seen.
const READ_LIMIT_BYTES: u64 = 256 << 10;

/// The logs of the nodes, each with the length that has been read.
pub(super) struct NewLines {
    logs: BTreeMap<NodeId, (PathBuf, u64)>,
    /// Marks the lines that the harness itself has written.
    token: String,
}

impl NewLines {
    /// Begins at the current ends of the logs.
    pub(super) fn new(deployment: &Deployment) -> Self {
        let length = |path| fs::metadata(path).map_or(0, |file| file.len());
        let logs = deployment.logs().map(|(node, path)| (node, (path.to_owned(), length(path))));
        Self { logs: logs.collect(), token: deployment.inner.settings.node.token.clone() }
    }

    /// Returns the complete lines since the last call without colours, or `None` if there are none.
    pub(super) fn read(&mut self, node: NodeId) -> Option<Vec<String>> {
        // `known` is the offset up to which the log has been read.
        let (path, known) = self.logs.get_mut(&node)?;
        let length = fs::metadata(&path).ok()?.len();
        let count = length.checked_sub(*known).filter(|new| *new > 0)?.min(READ_LIMIT_BYTES);
        let start = length - count;
        let mut bytes = vec![0; count as usize];
        File::open(path).ok()?.read_exact_at(&mut bytes, start).ok()?;
        let end = bytes.iter().rposition(|byte| *byte == b'\n')?;
        // If bytes were skipped, the first line may lack its beginning.
        let is_first_cut = *known < start;
        *known = start + end as u64 + 1;
        let is_of_node = |line: &&str| {
            !line.trim().is_empty() && (self.token.is_empty() || !line.contains(&self.token))
        };
        let text = String::from_utf8_lossy(&bytes[..end]);
        let text = without_colours(&text);
        Some(text.lines().skip(is_first_cut.into()).filter(is_of_node).map(str::to_owned).collect())
    }
}
