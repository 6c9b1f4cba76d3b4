//! The fault classes. Each class implements [`Fault`] in a file, which only close relatives share, and is one line in
//! the list below.
//!
//! | folder | its faults |
//! |---|---|
//! | `network` | hold, delay or disturb the traffic between nodes, and between clients and nodes |
//! | `process` | kill, pause, starve or upgrade processes, or change their clocks |
//! | `disk` | make the disk under a data folder fail, or damage its files |
//! | `administration` | replace members, transfer the leadership, or take snapshots |
//! | `reference` | restore backups, or split and move shards, which only the reference store can do |
//! | `own` | run the commands of a system; these classes are not in the list |
//!
//! Read `disk/disk_slow.rs` first: it is the simplest class. `forms` names the small forms of classes, and `shutdown`
//! plays that of `kill`. `traffic` and `disks` hold what several classes share, and
//! [`registry`] finds a class by its name. The mechanisms behind the faults are not here: a class reaches the proxies,
//! disks and clocks only through [`crate::Environment`].
//!
//! The options of an entry and the evidence of a receipt are JSON, whose keys belong to the class. Other code uses typed
//! functions of the class, such as [`Upgrade::is_downgrade`]. Each touches only its own key.

mod disks;
mod forms;
mod own;
pub mod registry;
mod shutdown;
mod traffic;

pub use forms::SmallForm;
pub use own::{OwnClass, OwnClasses};
pub use partition::PeerScope;

use crate::fault::Fault;

/// Declares the module of each class, exports its type, and lists it in `ALL`. Only the first class of a file names the
/// file. `cargo fmt` does not find these modules; format them with `rustfmt --edition 2024 faults/src/classes/*/*.rs`.
macro_rules! classes {
    ($($($file:literal =>)? $module:ident::$class:ident,)*) => {
        $(
            $(#[path = $file] mod $module;)?
            pub use $module::$class;
        )*

        static ALL: &[&dyn Fault] = &[$(&$class),*];
    };
}

// Add a new class at the end. Rounds are shuffled from this order, so another order would change the rounds of every
// seed.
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
    "disk/damage.rs" => damage::BitFlip,
    "process/crash.rs" => crash::Crash,
    "process/starve.rs" => starve::Starve,
    "process/clock.rs" => clock::Clock,
    "network/message.rs" => message::Message,
    "network/packets.rs" => packets::PacketLoss,
    packets::PacketDuplicate,
    packets::PacketReorder,
    damage::Truncate,
    "reference/restore.rs" => restore::Restore,
    "reference/handover.rs" => handover::Split,
    handover::Move,
    "process/upgrade.rs" => upgrade::Upgrade,
}
