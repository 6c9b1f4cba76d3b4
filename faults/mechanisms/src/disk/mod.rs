//! A disk that can fail: a user-space file system under the data folder of each node.
//!
//! | module | what it is |
//! |---|---|
//! | [`model`] | the file system as a value: what is live, what is durable, and what a power loss leaves |
//! | `fuse` | the kernel's requests: their bytes, and what they do to the model |
//! | [`mount`] | a mounted model, which answers the kernel and obeys the fault that controls it |
//! | `states` | what a power loss at a moment would have left |
//! | [`listener`] | how a disk learns of `sync` and `syncfs` |
//! | [`namespace`] | private mounts that end with their processes |
//!
//! Each mount has one thread, which serves both the kernel and the harness and needs no locks. To delay a reply, the
//! thread queues the request and continues with other requests. The content is kept in memory, up to the capacity of
//! the mount. The disks test what a program makes durable, not how fast it writes.
//!
//! The module implements the FUSE protocol itself instead of using a crate. To release killed
//! processes from a hung disk, the module must control every single reply, and the libraries do not
//! offer that.
//!
//! The kernel itself checks permissions and handles file locks. It turns `O_SYNC`, `O_DSYNC`, `msync` and
//! `copy_file_range` into reads, writes and syncs.

mod fuse;
pub mod listener;
pub mod model;
pub mod mount;
pub mod namespace;
mod states;

pub use model::image::{Image, data_ranges};
