//! `states.jsonl`, with a line for each crash state that was tried, and the folder in which a state is tried.

use crate::{JsonLines, ResultsError, RunFolder};
use faults::Moment;
use faults::disk::Confined;
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct StatesHeader {
    states: u32,
}

/// A line of the file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum StateRecord {
    Trial {
        state: CrashState,
        result: TrialResult,
    },
    /// No states are tried, or no more.
    GivenUp {
        why: String,
    },
}

/// What a power loss of a node would have left.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CrashState {
    pub node: NodeId,
    pub time: Nanos,
    pub moment: Moment,
    /// The number of the state among those of this time.
    pub form: usize,
    /// What has survived, as a sentence.
    pub survived: String,
    /// Whether the state is from the server's first start. Its result is then `Started`, or `Unknown` with how the
    /// server exited, so that a release without this field does not accuse the server either.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_first_start: bool,
}

impl CrashState {
    /// The form in which nothing unsynced survives.
    pub const SYNCED: usize = 0;
    /// The form in which all unsynced data survives.
    pub const WHOLE: usize = 1;
}

/// How a server did on a crash state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TrialResult {
    /// The server started, and its data was not judged.
    Started,
    /// The server's answers agree with the history before the state.
    Valid,
    /// Holds why the trial proves nothing.
    Unknown(String),
    /// The server gave a wrong answer, or failed where its controls passed, which the harness may have caused. Holds both.
    Unconfirmed(String),
    Invalid(StateFailure),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StateFailure {
    pub kind: StateFailureKind,
    /// What happened, as a clause.
    pub what: String,
    /// Lines of the server's log, or the checker's proof.
    pub details: Vec<String>,
    /// For a wrong answer, the workload's check of the trial's history, in the format of `verdict.json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<serde_json::Value>,
    /// When the server was killed, if it had passed until then and failed only after its second start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub killed: Option<Nanos>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StateFailureKind {
    Exit,
    NotServed,
    WrongAnswer,
}

impl StateFailure {
    /// Returns whether two failures may have one cause. Only a server's own error, without its numbers, tells them apart.
    pub fn resembles(&self, other: &Self) -> bool {
        let words = |failure: &Self| {
            let all = failure.what.split(|c: char| !c.is_alphanumeric());
            String::from_iter(all.filter(|word| !word.contains(char::is_numeric)))
        };
        // A long error is cut off, at a place that depends on the lengths of its numbers.
        let is_cut_from =
            |cut: &Self, whole| cut.what.ends_with('…') && words(whole).starts_with(&words(cut));
        let is_same =
            words(self) == words(other) || is_cut_from(self, other) || is_cut_from(other, self);
        self.kind == other.kind && (self.kind != StateFailureKind::Exit || is_same)
    }

    /// Returns the result of a trial whose failure neither accuses the server nor lets it pass, for this reason.
    pub fn unconfirmed(&self, why: &str) -> TrialResult {
        TrialResult::Unconfirmed(format!("{}; but {why}", self.what))
    }

    /// Returns the result of a trial whose failure accuses nobody, for this reason.
    pub fn doubted(&self, why: &str) -> TrialResult {
        let text = format!("{}; but {why}", self.what);
        match self.kind {
            StateFailureKind::WrongAnswer => TrialResult::Unconfirmed(text),
            StateFailureKind::Exit | StateFailureKind::NotServed => TrialResult::Unknown(text),
        }
    }
}

pub fn start(folder: &RunFolder) -> Result<JsonLines, ResultsError> {
    let header = StatesHeader { states: FORMAT };
    JsonLines::create(&folder.states(), &header)
}

/// The folder in which each state is tried. It stays only if a state fails.
#[derive(Clone, Debug)]
pub struct StateFolder {
    pub root: Confined,
    /// The folder of all live nodes, and what stands in for it.
    pub live: PathBuf,
    pub nodes: Confined,
    pub log: Confined,
    /// The log of the first start, if the server was started twice.
    pub first_log: Confined,
    pub history: Confined,
    pub command: Confined,
}

impl StateFolder {
    /// Returns the name of the folder that is used after so many states have failed.
    pub fn name(failures: usize) -> String {
        match failures {
            0 => "crash-state".to_owned(),
            _ => format!("crash-state-{}", failures + 1),
        }
    }

    pub fn new(run: &Path, failures: usize) -> Self {
        let root = Confined::new(run, 0).join(Self::name(failures));
        let [nodes, log, first_log, history, command] =
            ["nodes", "log", "first-log", "trial.jsonl", "command"].map(|name| root.join(name));
        Self { root, live: run.join("nodes"), nodes, log, first_log, history, command }
    }

    /// Returns what stands in for a path of the live nodes.
    pub fn copy_of(&self, path: &Path) -> Confined {
        self.nodes.join(path.trim_prefix(&self.live))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_differ_by_their_words_and_not_by_where_they_were_cut() {
        let exit = |what: &str| StateFailure {
            kind: StateFailureKind::Exit,
            what: what.to_owned(),
            details: Vec::new(),
            check: None,
            killed: None,
        };
        let first = exit("bad entry 7 in the journ…");
        for (what, is_same) in [
            // Numbers and the place of the cut do not matter.
            ("bad entry 1207 in the jo…", true),
            ("bad entry 9 in the journal", true),
            // A complete text that is shorter, or another word, is another error.
            ("bad entry", false),
            ("bad page 7…", false),
        ] {
            assert_eq!(first.resembles(&exit(what)), is_same, "{what}");
        }
    }
}
