//! The type, owner and times of an inode.
//!
//! Only extended attributes are under test. Every other change of metadata is durable at once.

use std::collections::BTreeMap;
use std::time::Duration;

/// The extended attributes of an inode, by their names.
pub(super) type Xattrs = BTreeMap<String, Vec<u8>>;

/// The metadata of an inode.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Metadata {
    /// `None` for a regular file or a directory.
    pub(super) special: Option<Special>,
    pub(super) user: u32,
    pub(super) group: u32,
    pub(super) times: Times,
    pub(super) xattrs: Xattrs,
    pub(super) durable_xattrs: Xattrs,
}

/// The times of an inode, since the Unix epoch. Reads change none of them, as with `noatime`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Times {
    pub(super) accessed: Duration,
    pub(super) modified: Duration,
    pub(super) changed: Duration,
}

/// A file without content. The kernel carries the data of sockets and pipes itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Special {
    /// A symbolic link to this path.
    Symlink(String),
    /// A socket, a pipe or a device, with the bits of `st_mode` that say which.
    Node { file_type: u32, device: u32 },
}

/// Everything that `stat` returns.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stat {
    pub(super) inode: u64,
    pub(super) size: u64,
    /// The allocated space in bytes.
    pub(super) taken: u64,
    /// The type and the permissions.
    pub(super) mode: u32,
    pub(super) links: u32,
    pub(super) user: u32,
    pub(super) group: u32,
    pub(super) device: u32,
    pub(super) times: Times,
}
