//! The lines of `messages.jsonl`: the messages between nodes around the first failure of a run.

pub mod ring;

use history::Nanos;
use serde::{Deserialize, Serialize};

/// The sender or receiver of a message that is no node, but a service beside the nodes.
pub const SERVICES: u16 = 0;

/// How a system's recorded messages are read.
#[derive(Clone, Copy, Debug)]
pub struct MessageFormat {
    pub describe: fn(&[u8]) -> Content,
    /// Whether the verdict reports the messages per operation.
    pub is_counted: bool,
}

/// The first line of the file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MessageWindow {
    /// The format version, 1.
    pub messages: u32,
    pub nodes: u16,
    pub from: Nanos,
    pub to: Nanos,
    /// When the failure showed.
    pub failure: Nanos,
    /// How many messages were recorded in the window. The file may have fewer.
    pub total: u64,
    /// The values of the proof.
    pub values: Vec<String>,
    /// What the reader must know about the window, in sentences.
    pub notes: Vec<String>,
}

/// A message and what became of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Message {
    pub sent: Nanos,
    pub from: u16,
    pub to: u16,
    #[serde(flatten)]
    pub content: Content,
    pub fate: Fate,
    /// When the message was delivered or dropped. If it is missing, until when the receiver's record was searched.
    pub ended: Nanos,
    /// Whether an equal message may have had this fate instead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unsure: bool,
    /// The class of the fault that held the link when the message was sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held: Option<String>,
    /// How many messages between the previous line and this one are left out.
    #[serde(default)]
    pub skipped: u64,
}

/// What was observed of a message after it was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Fate {
    Delivered,
    /// A full queue has dropped the message.
    Dropped,
    /// The receiver's record does not have the message.
    Missing,
    /// The receiver has no record of that time.
    Unobserved,
}

/// What a message says. Each system derives it from the recorded bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// The type of the message, such as `heartbeat`.
    pub kind: String,
    /// The rest in a few words.
    pub text: String,
    pub weight: Weight,
    /// The clients' values that the message carries or confirms.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
    /// The number by which an answer refers to this message.
    #[serde(skip)]
    pub asks: Option<u64>,
    /// The number of the message that this one answers.
    #[serde(skip)]
    pub answers: Option<u64>,
}

/// How much a message matters to a reader who follows none of its values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Weight {
    /// The message only says that its sender is alive.
    Routine,
    #[default]
    Ordinary,
    /// The message belongs to an election or a repair.
    Notable,
}

/// Returns the whole numbers in a text, except those that are part of a name such as `k7` or of a decimal fraction.
pub fn numbers(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !matches!(c, '.' | '#' | '_'));
    let words = words.map(|word| word.trim_end_matches('.'));
    words.filter(|word| (1..=20).contains(&word.len()) && word.bytes().all(|b| b.is_ascii_digit()))
}
