//! The fault classes. Each class is one file that implements [`Fault`], and one line in the list below.
//!
//! | folder | its faults |
//! |---|---|
//! | `network` | hold, delay or disturb the traffic between nodes, and between clients and nodes |
//! | `process` | kill, pause or starve processes, or change their clocks |
//! | `disk` | make the disk under a data folder fail, or damage its files |
//! | `administration` | replace members, transfer the leadership, take snapshots, restore backups, or split and move shards |
//!
//! Read `process/kill.rs` first: it is the simplest class. `traffic`, `packets`, `disks`, `damage` and `handover` hold
//! what several classes share, and [`registry`] finds a class by its name. The mechanisms behind the faults are not here: a class
//! reaches the proxies, disks and clocks only through [`crate::Environment`].

mod damage;
mod disks;
mod handover;
mod packets;
pub mod registry;
mod traffic;

use crate::fault::Fault;

/// Declares the module of each class, exports its type, and lists it in `ALL`. `cargo fmt` does not find modules that a
/// macro declares, so format them with `rustfmt --edition 2024 faults/src/classes/*/*.rs`.
macro_rules! classes {
    ($($file:literal => $module:ident::$class:ident,)*) => {
        $(
            #[path = $file]
            mod $module;
            pub use $module::$class;
        )*

        static ALL: &[&dyn Fault] = &[$(&$class),*];
    };
}

// Add a new class at the end. The position of a class is the number of its random stream, so another order would change
// the schedule of every seed.
classes! {
    "network/partition.rs" => partition::Partition,
    "process/kill.rs" => kill::Kill,
    "process/pause.rs" => pause::Pause,
    "network/slow.rs" => slow::Slow,
    "network/flap.rs" => flap::Flap,
    "network/unreachable.rs" => unreachable::Unreachable,
    "network/client_cut.rs" => client_cut::ClientCut,
    "administration/membership.rs" => membership::Membership,
    "administration/transfer.rs" => transfer::Transfer,
    "administration/snapshot.rs" => snapshot::Snapshot,
    "disk/power_loss.rs" => power_loss::PowerLoss,
    "disk/disk_error.rs" => disk_error::DiskError,
    "disk/disk_full.rs" => disk_full::DiskFull,
    "disk/disk_slow.rs" => disk_slow::DiskSlow,
    "disk/disk_hang.rs" => disk_hang::DiskHang,
    "disk/bit_flip.rs" => bit_flip::BitFlip,
    "process/crash.rs" => crash::Crash,
    "process/starve.rs" => starve::Starve,
    "process/clock.rs" => clock::Clock,
    "network/message.rs" => message::Message,
    "network/packet_loss.rs" => packet_loss::PacketLoss,
    "network/packet_duplicate.rs" => packet_duplicate::PacketDuplicate,
    "network/packet_reorder.rs" => packet_reorder::PacketReorder,
    "disk/truncate.rs" => truncate::Truncate,
    "administration/restore.rs" => restore::Restore,
    "administration/split.rs" => split::Split,
    "administration/relocate.rs" => relocate::Move,
}
