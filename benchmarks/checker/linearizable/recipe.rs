//! The kinds of histories (*families*), and the parameters from which a history is generated.

use checker::Verdict;

/// A kind of history. The module `families` describes each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Family {
    Register,
    Mix,
    Cas,
    Stale,
    Queue,
    Counter,
    Member,
    Set,
    List,
    String,
    Lock,
}

/// The parameters for generating a history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Recipe {
    pub(crate) family: Family,
    pub(crate) clients: usize,
    pub(crate) operations: usize,
    /// The number of keys. With more than one key, each key is checked separately.
    pub(crate) keys: usize,
    pub(crate) unknown_percent: u64,
    pub(crate) seed: u64,
}

impl Family {
    pub(crate) const ALL: [Self; 11] = [
        Self::Register,
        Self::Mix,
        Self::Cas,
        Self::Stale,
        Self::Queue,
        Self::Counter,
        Self::Member,
        Self::Set,
        Self::List,
        Self::String,
        Self::Lock,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Register => "register",
            Self::Mix => "mix",
            Self::Cas => "cas",
            Self::Stale => "stale",
            Self::Queue => "queue",
            Self::Counter => "counter",
            Self::Member => "member",
            Self::Set => "set",
            Self::List => "list",
            Self::String => "string",
            Self::Lock => "lock",
        }
    }

    /// Returns the description that is printed with the measurements.
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Register => "register, values unique",
            Self::Mix => "kv mix",
            Self::Cas => "cas, values 0-4",
            Self::Stale => "cas, values 0-4, stale read",
            Self::Member => "set by element",
            _ => self.name(),
        }
    }

    /// Returns the correct verdict on histories of this kind.
    pub(crate) fn expected(self) -> Verdict {
        match self {
            Self::Stale => Verdict::Invalid,
            _ => Verdict::Valid,
        }
    }
}
