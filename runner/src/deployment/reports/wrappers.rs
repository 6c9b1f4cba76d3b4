//! Reports the servers that have failed and were started again by their own wrapper, so that the node never ended.

use crate::deployment::Deployment;
use crate::deployment::logs::plain;
use crate::deployment::supervisor::SERVER_REPLACED;
use history::NodeId;
use records::fatal_error::{find, uncaught};
use std::collections::VecDeque;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

/// How many lines before the supervisor's mark are searched for the error.
const SEARCHED_LINES: usize = 100;

impl Deployment {
    /// Returns a warning for each node whose wrapper has replaced a failed server.
    #[doc(hidden)]
    pub fn wrapper_warnings(&self) -> Vec<String> {
        if self.tested_system().lifecycle().is_none() {
            return Vec::new();
        }
        self.logs().filter_map(|(node, log)| warning(node, log)).collect()
    }
}

fn warning(node: NodeId, log: &Path) -> Option<String> {
    let lines = lines_before_mark(log)?;
    // The last lines are those of the next server.
    let mut beginnings = (0..=lines.len()).rev().map(|end| &lines[..end]);
    let error = beginnings.find(|lines| uncaught(lines).is_some()).and_then(find);
    let error = error.map(|error| format!(" after `{}`", error.message)).unwrap_or_default();
    Some(format!(
        "the server of {node} failed{error}, and its wrapper started it again; use `restart_on` instead, so that such exits are judged"
    ))
}

fn lines_before_mark(log: &Path) -> Option<Vec<String>> {
    let mut recent = VecDeque::new();
    for line in BufReader::new(File::open(log).ok()?).split(b'\n').map_while(Result::ok) {
        if line.ends_with(SERVER_REPLACED.trim_end().as_bytes()) {
            return Some(recent.iter().map(Vec::as_slice).map(plain).collect());
        }
        if recent.len() == SEARCHED_LINES {
            recent.pop_front();
        }
        if !line.is_empty() {
            recent.push_back(line);
        }
    }
    None
}
