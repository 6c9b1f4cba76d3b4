//! Deliberate bugs in the layers above the Raft core, such as backups.
//!
//! [`Bug`](super::Bug) is exhaustive, so a new variant would break its callers. New bugs are listed
//! here. To add one, add an entry at the end of the list below. The simulator does not run these
//! layers, so only real processes can show their bugs.

use std::fmt;

/// Generates [`LayerBug`] and its tables. Each entry consists of a doc comment, a name and a
/// description. The doc comment names the place of the bug.
macro_rules! layer_bugs {
    ($($(#[$place:meta])* $bug:ident = $name:literal, $about:literal;)+) => {
        /// A deliberate bug in a layer above the Raft core.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        #[repr(u8)]
        pub enum LayerBug {
            $($(#[$place])* $bug,)+
        }

        impl LayerBug {
            /// All bugs, in the order in which they are listed for users. Add new ones at the end,
            /// because `bug_counters` stores the counters by position.
            pub const ALL: &'static [LayerBug] = &[$(LayerBug::$bug),+];

            /// Returns the name used on the command line.
            pub fn name(self) -> &'static str {
                match self { $(LayerBug::$bug => $name,)+ }
            }

            /// Returns a one-sentence description: what the node does wrong, and the consequence.
            pub fn about(self) -> &'static str {
                match self { $(LayerBug::$bug => $about,)+ }
            }
        }
    };
}

layer_bugs! {
    /// Any node serves a backup from its own state (in the node's backup service).
    BackupFromAnyNode = "backup-from-any-node",
        "any node serves a backup from what it has applied, without asking a quorum: the backup of a node that lags \
         lacks acknowledged writes";
    /// A backup copies the keys at different moments (in the node's backup service).
    BackupTorn = "backup-torn",
        "a backup copies the keys while writes change them: it holds values that never stood together";
}

const _: () = assert!(
    LayerBug::ALL.len() <= u64::BITS as usize,
    "`Bugs` has one bit for each bug: make it and `LayerBug::bit` a `u128`"
);

impl LayerBug {
    pub(super) fn bit(self) -> u64 {
        1 << (self as u8)
    }
}

impl fmt::Display for LayerBug {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}
