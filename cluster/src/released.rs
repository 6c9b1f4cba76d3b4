//! Former names that were released and must keep compiling. Each is exported at its old path.
//! Nothing in this crate uses them.

use crate::wal::policy::DiskOperation;
use crate::{kv, raft, simulator, snapshot, wal};

#[deprecated(note = "renamed to `bug_counters`")]
pub mod bug_marks {
    pub use crate::bug_counters::{BugCounters as Marks, Count, read};
}

#[deprecated(note = "renamed to `SESSIONS_MAX`")]
pub const SESSIONS: usize = kv::sessions::SESSIONS_MAX;

#[deprecated(note = "renamed to `ANSWERS_MAX`")]
pub const WINDOW: usize = kv::sessions::ANSWERS_MAX;

#[deprecated(note = "renamed to `ClockReading`")]
pub type Now = raft::ClockReading;

#[deprecated(note = "renamed to `Target`")]
pub type Victim = simulator::Target;

#[deprecated(note = "renamed to `MembershipRequest`")]
pub type Want = simulator::MembershipRequest;

#[deprecated(note = "renamed to `Direction`")]
pub type Way = simulator::Direction;

#[deprecated(note = "renamed to `SnapshotFiles`")]
pub type Files = snapshot::SnapshotFiles;

#[deprecated(note = "renamed to `RateLimiter`")]
pub type Pace = snapshot::RateLimiter;

#[deprecated(note = "renamed to `AppendError`")]
pub type Failure = wal::AppendError;

#[deprecated(note = "renamed to `WalMetrics`")]
pub type Figures = wal::WalMetrics;

#[deprecated(note = "renamed to `RecoveredLog`")]
pub type Contents = wal::RecoveredLog;

#[deprecated(note = "renamed to `RecoveryReport`")]
pub type Report = wal::RecoveryReport;

#[deprecated(note = "renamed to `SEGMENT_HEADER_SIZE`")]
pub const HEADER: usize = wal::SEGMENT_HEADER_SIZE;

#[deprecated(note = "renamed to `RECORD_HEADER_SIZE`")]
pub const RECORD: usize = wal::RECORD_HEADER_SIZE;

#[deprecated(note = "renamed to `DiskOperation`")]
pub type Work = DiskOperation;

impl DiskOperation {
    #[deprecated(note = "renamed to `PrepareSegment`")]
    #[allow(non_upper_case_globals, reason = "it was the name of a variant")]
    pub const Room: DiskOperation = DiskOperation::PrepareSegment;
}

impl wal::Wal {
    #[deprecated(note = "renamed to `metrics`")]
    pub fn figures(&self) -> &wal::WalMetrics {
        self.metrics()
    }
}
