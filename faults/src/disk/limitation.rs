//! Where a simulated disk can differ from a real one. A disk notes each case, so that no node is blamed for it.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Something that a disk did, and that ext4 on a large device would not have done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Limitation {
    /// The disk was full without a fault.
    NoSpace,
    /// A mode of `fallocate` was refused.
    Fallocate,
    /// An `ioctl` of ext4 was refused.
    Ioctl,
    /// An access control list was refused.
    AccessList,
    /// `RENAME_WHITEOUT` was refused.
    Whiteout,
    /// A name was refused because it is not UTF-8.
    Encoding,
    /// A signal interrupted `sync` or `syncfs`.
    InterruptedSync,
    /// A sync kept data that it may not have covered. No call failed.
    UnknownRange,
}

/// Continues a sentence whose subject is the disk.
impl fmt::Display for Limitation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::NoSpace => "ran out of space",
            Self::Fallocate => "refused a mode of `fallocate` that ext4 has",
            Self::Ioctl => "refused an `ioctl` that ext4 has",
            Self::AccessList => "refused an access control list",
            Self::Whiteout => "refused `RENAME_WHITEOUT`",
            Self::Encoding => "refused a name that is not UTF-8",
            Self::InterruptedSync => "let a signal interrupt `sync` or `syncfs`",
            Self::UnknownRange => "kept data that a sync of unknown range may not have covered",
        })
    }
}
