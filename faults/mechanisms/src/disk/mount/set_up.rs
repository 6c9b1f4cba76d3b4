//! Tells the files that a server has made in its first start from those that scripts and tools have made for it.
//!
//! A start script may copy files without a sync, and the server is not to blame for that. A thread counts as the
//! server's only if it still runs under the same name when the work begins, and has no child process. That excludes a
//! tool that has ended, a shell that has become the server, and a wrapper that waits for it. Any doubt makes a file
//! durable, which can only hide a defect.

use crate::disk::model::Tree;
use std::collections::{BTreeMap, BTreeSet};

/// The most pairs of a thread and an inode that are remembered.
const CHANGE_LIMIT: usize = 20_000;

#[derive(Default)]
pub(super) struct SetUp {
    /// The name that each thread had when it first changed an inode.
    changes: BTreeMap<(i32, u64), Option<String>>,
}

impl SetUp {
    /// Notes that a thread changes a file, or a name in a directory.
    pub(super) fn note(&mut self, thread: i32, inode: u64) {
        if self.changes.len() < CHANGE_LIMIT {
            self.changes.entry((thread, inode)).or_insert_with(|| read(thread, "comm"));
        }
    }

    /// Syncs every file and directory that anything but the server has changed.
    pub(super) fn end(self, tree: &mut Tree) {
        // The list is full, so it may be incomplete.
        if self.changes.len() >= CHANGE_LIMIT {
            return tree.sync_all();
        }
        let mut prepared = BTreeSet::new();
        for ((thread, inode), name) in self.changes {
            let is_server = read(thread, "children").is_some_and(|children| children.is_empty())
                && read(thread, "comm") == name;
            if !is_server {
                prepared.insert(inode);
            }
        }
        for inode in prepared {
            // Both fail if the inode has been deleted.
            let _ = tree.sync_file(inode).or_else(|_| tree.sync_directory(inode));
        }
    }
}

fn read(thread: i32, file: &str) -> Option<String> {
    std::fs::read_to_string(format!("/proc/{thread}/task/{thread}/{file}")).ok()
}
