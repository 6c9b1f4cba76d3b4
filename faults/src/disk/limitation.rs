//! Where a simulated disk can differ from a real one. A disk notes each case, so that no node is blamed for it.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Something that a disk did, and that ext4 on a large device would not have done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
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
    /// Everything became durable, because some process of the machine synced or the kernel wrote back.
    ForeignSync,
    /// A write with `O_DIRECT` succeeded although it was not aligned to sectors.
    UnalignedWrite,
    /// A full disk found space for a mapped page.
    MappedOverflow,
}

impl Limitation {
    /// Returns whether a call failed. Otherwise the disk was more lenient than a real one.
    #[must_use]
    pub fn is_refusal(self) -> bool {
        !matches!(
            self,
            Self::UnknownRange | Self::ForeignSync | Self::UnalignedWrite | Self::MappedOverflow
        )
    }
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
            Self::ForeignSync => "kept all data after a sync that any process may have made",
            Self::UnalignedWrite => "accepted an unaligned write with `O_DIRECT`",
            Self::MappedOverflow => "was full, but took a new page of a mapped file",
        })
    }
}
