//! What a reader had to guess about a file, and how else the file can be read.
//!
//! A reader takes the most usual reading, and lists the others that it knows of. It does not know whether they change
//! the verdict. Whoever judges the history must try them.

/// A part of a file that has another reading.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Guess {
    /// A field was ignored, and its values fit a meaning.
    IgnoredField {
        /// The name of the field.
        name: String,
        /// What the field may hold.
        meaning: Meaning,
        /// Whether the meaning only withdraws evidence, so that it cannot make a valid history invalid.
        only_excuses: bool,
    },
    /// Only reads got these errors, and none is about a timeout or a connection. The reads count as unanswered,
    /// but may have found nothing.
    ReadErrors(Vec<String>),
    /// The last line has no newline. It was read as the operation with this index, but may have gone on.
    LastLine(u64),
    /// A line was cut short and left out. Its operation may have happened at any time, but counts as never invoked.
    LostOperation,
}

/// What an ignored field may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// The key, or a part of it.
    Key,
    /// The answers of reads.
    Answer,
    /// The time of an event.
    Time,
    /// The outcome, as a word or a truth value.
    Status,
    /// An error, where the field is not empty.
    Error,
}

impl Meaning {
    /// Returns the word for this meaning in a [`FieldName`](crate::FieldName).
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Answer => "result",
            Self::Time => "time",
            Self::Status => "status",
            Self::Error => "error",
        }
    }
}
