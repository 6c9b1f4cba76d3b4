//! Decides how to react to disk errors, as a pure function.
//!
//! The log uses the disk in two ways, and an error means something different for each.
//!
//! *Preparing a segment*, which is filled with zeros for later records, cannot lose data. A full
//! disk, an exceeded quota or a file size limit is only temporary here: batches wait, and the log
//! tries again later. Any other error means that the disk is broken.
//!
//! *Writing a record* overwrites existing zeros, so it needs no additional space, and every error
//! means that the disk is broken. After a failed sync, it is unknown which pages are on the disk.
//! Linux marks them as clean anyway, so the next sync succeeds without having written them
//! (PostgreSQL's "fsyncgate", 2018).
//!
//! A node therefore stops after an error instead of syncing again. After a restart, the data that
//! the node reads may exist only in the page cache. The node therefore first rewrites the end of
//! the log (`open_last_segment` in `segments`).
//!
//! `commit`, `segments` and `next_segment` carry out the decisions.

use std::io::ErrorKind;

use crate::bug::{Bug, Bugs};

/// The operation during which the error occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskOperation {
    /// Preparing a segment for later use.
    PrepareSegment,
    /// Syncing a record.
    Sync,
}

/// The reaction to a disk error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reaction {
    /// Never write again.
    Stop,
    /// Keep the queued batches, and try again later.
    Wait,
    /// Sync again and trust the result. Only with [`Bug::FsyncRetry`].
    Again,
    /// Report the batches as written. Only with [`Bug::EnospcAck`].
    Pretend,
}

/// Decides how to react to a disk error, given the operation that failed and the enabled bugs.
pub(crate) fn react(operation: DiskOperation, error: ErrorKind, bugs: Bugs) -> Reaction {
    match operation {
        DiskOperation::PrepareSegment if is_full(error) => {
            if bugs.has(Bug::EnospcAck) {
                Reaction::Pretend
            } else {
                Reaction::Wait
            }
        }
        DiskOperation::Sync if bugs.has(Bug::FsyncRetry) => Reaction::Again,
        DiskOperation::PrepareSegment | DiskOperation::Sync => Reaction::Stop,
    }
}

/// Checks whether the error is temporary: no space, an exceeded quota, or a file size limit.
fn is_full(error: ErrorKind) -> bool {
    matches!(error, ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_full_disk_is_waited_for_and_only_where_nothing_was_promised() {
        let full = [ErrorKind::StorageFull, ErrorKind::QuotaExceeded, ErrorKind::FileTooLarge];
        for error in full {
            assert_eq!(react(DiskOperation::PrepareSegment, error, Bugs::NONE), Reaction::Wait);
        }
        for error in full.into_iter().chain([ErrorKind::Other, ErrorKind::PermissionDenied]) {
            assert_eq!(react(DiskOperation::Sync, error, Bugs::NONE), Reaction::Stop);
        }
        assert_eq!(
            react(DiskOperation::PrepareSegment, ErrorKind::Other, Bugs::NONE),
            Reaction::Stop
        );
    }

    #[test]
    fn the_errors_of_the_system_are_recognised() {
        for code in [nix::libc::ENOSPC, nix::libc::EDQUOT, nix::libc::EFBIG] {
            let error = std::io::Error::from_raw_os_error(code).kind();
            assert_eq!(
                react(DiskOperation::PrepareSegment, error, Bugs::NONE),
                Reaction::Wait,
                "{code}"
            );
        }
    }
}
