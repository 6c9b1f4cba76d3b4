//! The name of a moment, and the part of an entry that waits for one.

use super::names::{line_kind, path_kind};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// The disk operations, each with its noun.
const OPERATIONS: [(&str, &str); 7] = [
    ("create", "creation"),
    ("write", "write"),
    ("resize", "resizing"),
    ("sync", "sync"),
    ("rename", "rename"),
    ("remove", "removal"),
    ("*", "change"),
];
/// The pattern that matches every disk operation.
const ANY: &str = "* *";
/// The most characters in the text of a moment.
const TEXT_LIMIT: usize = 400;

/// Something that a node is seen to do. In paths and lines, `*` stands for any characters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Moment {
    /// `after rename snap/*, before sync *`: the first operation of the second kind that follows one of the first.
    Between(Option<String>, String),
    /// `during write wal/*`: a write to this path that the disk cannot make in one piece.
    DuringWrite(String),
    /// `log became leader`: a line of the node's output that contains this text.
    Log(String),
    /// `connect`: the node opens a connection to a peer.
    Connect,
    /// `accept`: a peer opens a connection to the node.
    Accept,
    /// `vote`: the node has granted a vote. This moment and the next two need a system that claims to speak Raft.
    Vote,
    /// `ack`: the node has acknowledged entries.
    Ack,
    /// `append`: the node has sent a new entry to one follower, and not yet to the others.
    Append,
}

impl Moment {
    /// Returns the moment of a log line. Lines that differ only in numbers, ids and folders have the same one.
    #[must_use]
    pub fn of_line(line: &str) -> Self {
        let kind = line_kind(line);
        Self::Log(if kind.is_empty() { "N".to_owned() } else { kind })
    }

    /// Returns whether only a simulated disk can see the moment.
    #[must_use]
    pub fn is_on_disk(&self) -> bool {
        matches!(self, Self::Between(..) | Self::DuringWrite(_))
    }

    /// Returns the *step* that the node has just made: the disk operation before the moment, or else its name. The
    /// moments after one operation leave much the same files, and differ by the chance meetings of threads.
    pub fn step(&self) -> String {
        match self {
            Self::Between(Some(after), _) => after.clone(),
            other => other.to_string(),
        }
    }

    /// Returns whether the node has just created, resized, renamed or removed a file.
    pub fn follows_layout_change(&self) -> bool {
        let Self::Between(Some(after), _) = self else { return false };
        let (verb, _) = first_word(after);
        !matches!(verb, "write" | "sync")
    }

    /// Returns whether the node has just renamed a file, or is about to. That is how a file is replaced.
    pub(crate) fn replaces_file(&self) -> bool {
        let Self::Between(after, before) = self else { return false };
        after.iter().chain([before]).any(|operation| first_word(operation).0 == "rename")
    }

    /// Returns whether the node is about to sync, so that the most is unsynced.
    #[must_use]
    pub fn precedes_sync(&self) -> bool {
        let Self::Between(_, before) = self else { return false };
        let (verb, _) = first_word(before);
        verb == "sync"
    }

    /// Moves a moment after a disk operation to just before the next sync.
    pub(crate) fn extend_to_sync(&mut self) {
        if let Self::Between(Some(_), before) = self {
            "sync *".clone_into(before);
        }
    }

    /// Returns words that complete a sentence such as "n1 lost power …".
    #[must_use]
    pub fn describe(&self) -> String {
        let noun = |operation: &str| {
            let (verb, path) = operation.split_once(' ').unwrap_or_default();
            let noun =
                OPERATIONS.iter().find(|(name, _)| *name == verb).map_or(verb, |&(_, noun)| noun);
            match path {
                "./" => format!("the {noun} of the data folder"),
                "*" => format!("the next {noun}"),
                _ => format!("the {noun} of `{path}`"),
            }
        };

        match self {
            Self::Between(Some(after), before) if after == before => {
                format!("after {}, before the next one", noun(after))
            }
            Self::Between(Some(after), before) => {
                format!("after {}, before {}", noun(after), noun(before))
            }
            Self::Between(None, before) => format!("before {}", noun(before)),
            Self::DuringWrite(path) => format!("in the middle of a write to `{path}`"),
            Self::Log(text) => format!("after the log line `{text}`"),
            Self::Connect => "after a new connection to a peer".to_owned(),
            Self::Accept => "after a new connection from a peer".to_owned(),
            Self::Vote => "after it granted a vote".to_owned(),
            Self::Ack => "after it acknowledged entries".to_owned(),
            Self::Append => "after it sent a new entry to only one follower".to_owned(),
        }
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Between(Some(after), before) => write!(f, "after {after}, before {before}"),
            Self::Between(None, before) => write!(f, "before {before}"),
            Self::DuringWrite(path) => write!(f, "during write {path}"),
            Self::Log(text) => write!(f, "log {text}"),
            Self::Connect => f.write_str("connect"),
            Self::Accept => f.write_str("accept"),
            Self::Vote => f.write_str("vote"),
            Self::Ack => f.write_str("ack"),
            Self::Append => f.write_str("append"),
        }
    }
}

impl From<Moment> for String {
    fn from(moment: Moment) -> Self {
        moment.to_string()
    }
}

impl TryFrom<String> for Moment {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text.chars().count() > TEXT_LIMIT {
            return Err(format!("a moment has at most {TEXT_LIMIT} characters"));
        }

        Ok(match first_word(&text) {
            ("connect", "") => Self::Connect,
            ("accept", "") => Self::Accept,
            ("vote", "") => Self::Vote,
            ("ack", "") => Self::Ack,
            ("append", "") => Self::Append,
            ("log", line) if !line.is_empty() => Self::Log(line.to_owned()),
            ("before", before) => Self::Between(None, operation(before)?),
            ("after", rest) => {
                let (after, before) = rest.split_once(" before ").unwrap_or((rest, ANY));
                Self::Between(Some(operation(after.trim_suffix(','))?), operation(before)?)
            }
            ("during", rest) if matches!(first_word(rest), ("write", _)) => {
                let (_, pattern) = first_word(rest);
                Self::DuringWrite(path(pattern)?)
            }
            _ => {
                return Err(format!(
                    "`{text}` is no moment; write one like \"after rename snap/*, before sync\", \
                     \"during write *.log\", \"log became leader\", \"connect\" or \"vote\""
                ));
            }
        })
    }
}

fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.trim().split_once(' ').unwrap_or((text.trim(), ""));
    (word, rest.trim())
}

/// Parses the path of a moment into its kind. An empty path stands for any.
fn path(text: &str) -> Result<String, String> {
    match text {
        "" => Ok("*".to_owned()),
        "./" => Ok(text.to_owned()),
        _ if text.starts_with('/') => Err(format!("write `{text}` relative to the data folder")),
        _ => Ok(path_kind(text.trim_start_matches("./"))),
    }
}

fn operation(text: &str) -> Result<String, String> {
    let (verb, rest) = first_word(text);
    let known = OPERATIONS.map(|(name, _)| name);
    if !known.contains(&verb) {
        return Err(format!("unknown disk operation `{verb}`; write one of {}", known.join(", ")));
    }
    Ok(format!("{verb} {}", path(rest)?))
}

/// What an entry waits for once it is due. If no moment comes, the entry is left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Aim {
    /// The moments, the most wanted first. Each later one counts only after its share of the wait has passed, so a
    /// frequent moment does not always come before a rare one.
    pub any_of: Vec<Moment>,
    /// The longest wait.
    #[serde(rename = "within_ms", with = "crate::entry::milliseconds")]
    pub within: Duration,
    /// Whether the fault strikes at once, and again if a moment comes while the node restarts. The wait then ends `within`
    /// after the node is ready.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_restart: bool,
    /// How many of the first moments count from the start. If any do, the others share the second half of the wait.
    #[serde(default, skip_serializing_if = "is_zero", rename = "at_once")]
    pub(crate) awaited_count: usize,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl Aim {
    /// Creates an aim at a running node.
    #[must_use]
    pub fn new(any_of: Vec<Moment>, within: Duration) -> Self {
        Self { any_of, within, in_restart: false, awaited_count: 0 }
    }

    /// Returns after how long the moment at this place counts.
    pub(crate) fn delay(&self, place: usize) -> Duration {
        if self.in_restart || place < self.awaited_count {
            return Duration::ZERO;
        }
        let later = place - self.awaited_count;
        let share =
            later as f64 / self.any_of.len().saturating_sub(self.awaited_count).max(1) as f64;
        let share = if self.awaited_count > 0 { 0.5 + share / 2.0 } else { share };
        Duration::from_millis(self.within.mul_f64(share).as_millis() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::Moment;

    fn parse(text: &str) -> Result<Moment, String> {
        text.to_owned().try_into()
    }

    #[test]
    fn a_moment_is_read_back_and_described() {
        for (text, words) in [
            (
                "after rename snap/7.tmp, before sync snap/",
                "after the rename of `snap/N.tmp`, before the sync of `snap/`",
            ),
            ("after remove ./a", "after the removal of `a`, before the next change"),
            ("after write a, before write a", "after the write of `a`, before the next one"),
            ("before sync ./", "before the sync of the data folder"),
            ("during write *.log", "in the middle of a write to `*.log`"),
            ("log term 4", "after the log line `term 4`"),
            ("accept", "after a new connection from a peer"),
            ("vote", "after it granted a vote"),
        ] {
            let moment = parse(text).unwrap();
            assert_eq!(moment.describe(), words);
            assert_eq!(parse(&moment.to_string()), Ok(moment));
        }
    }

    #[test]
    fn a_mistake_is_named() {
        assert!(parse("before fsync a").unwrap_err().contains("operation `fsync`"));
        assert!(parse("before sync /var/a").unwrap_err().contains("relative"));
        assert!(parse("log").is_err() && parse("during sync a").is_err());
    }
}
