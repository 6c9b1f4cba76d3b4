//! Reports the exits of servers that a wrapper has kept from being judged. The supervisor marks them in the log.

use crate::Deployment;
use crate::logs::plain;
use crate::supervisor::{SERVER_REPLACED, STATUS_LOST};
use history::NodeId;
use records::fatal_error::{find, uncaught};
use std::collections::VecDeque;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;

/// How many lines before the supervisor's mark are searched for the error.
const SEARCHED_LINES: usize = 100;

impl Deployment {
    /// Returns a warning for each node whose wrapper has replaced a failed server, or has hidden its status.
    pub fn wrapper_warnings(&self) -> Vec<String> {
        if self.tested_system().lifecycle().is_none() {
            return Vec::new();
        }
        self.logs().filter_map(|(node, log)| warning(node, log)).collect()
    }
}

fn warning(node: NodeId, log: &Path) -> Option<String> {
    let (mark, lines) = first_mark(log)?;
    if mark == STATUS_LOST {
        return Some(format!(
            "the server of {node} ended behind a wrapper, which can hide a crash before Linux 6.15; start it with `exec`"
        ));
    }
    // The last lines are those of the next server.
    let mut beginnings = (0..=lines.len()).rev().map(|end| &lines[..end]);
    let error = beginnings.find(|lines| uncaught(lines).is_some()).and_then(find);
    let error = error.map(|error| format!(" after `{}`", error.message)).unwrap_or_default();
    Some(format!(
        "the server of {node} failed{error}, and its wrapper started it again; use `restart_on` instead, so that such exits are judged"
    ))
}

/// Returns the first mark in a log, and the lines before it.
fn first_mark(log: &Path) -> Option<(&'static str, Vec<String>)> {
    let mut recent = VecDeque::new();
    for line in records::log_lines(BufReader::new(File::open(log).ok()?)).map_while(Result::ok) {
        let is_here = |mark: &&str| line.ends_with(mark.trim_end().as_bytes());
        if let Some(mark) = [SERVER_REPLACED, STATUS_LOST].into_iter().find(is_here) {
            return Some((mark, recent.iter().map(Vec::as_slice).map(plain).collect()));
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
