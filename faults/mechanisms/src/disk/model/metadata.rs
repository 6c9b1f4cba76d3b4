//! The type, owner and times of an inode.
//!
//! Only extended attributes are under test. Every other change of metadata is durable at once.

use std::collections::BTreeMap;
use std::time::Duration;

/// The extended attributes of an inode, by their names.
pub(crate) type Xattrs = BTreeMap<String, Vec<u8>>;

/// The metadata of an inode.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Metadata {
    /// `None` for a regular file or a directory.
    pub(crate) special: Option<Special>,
    pub(crate) user: u32,
    pub(crate) group: u32,
    pub(crate) times: Times,
    pub(crate) xattrs: Xattrs,
    pub(crate) durable_xattrs: Xattrs,
}

/// The times of an inode, since the Unix epoch. Reads change none of them, as with `noatime`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Times {
    pub(crate) accessed: Duration,
    pub(crate) modified: Duration,
    pub(crate) changed: Duration,
}

/// A file without content. The kernel carries the data of sockets and pipes itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Special {
    /// A symbolic link to this path.
    Symlink(String),
    /// A socket, a pipe or a device, with the bits of `st_mode` that say which.
    Node { file_type: u32, device: u32 },
}

/// Everything that `stat` returns.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stat {
    pub(crate) inode: u64,
    pub(crate) size: u64,
    /// The allocated space in bytes.
    pub(crate) taken: u64,
    /// The type and the permissions.
    pub(crate) mode: u32,
    pub(crate) links: u32,
    pub(crate) user: u32,
    pub(crate) group: u32,
    pub(crate) device: u32,
    pub(crate) times: Times,
}
