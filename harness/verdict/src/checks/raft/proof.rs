//! The proof that a rule is broken: two or three messages, in the words of the paper.

use crate::RaftRule;
use faults::message::calls::{Position, RaftAnswer, RaftCall, RaftRequest};
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A request, or its answer.
#[derive(Clone, Copy, Debug)]
pub(super) struct RaftMessage {
    pub(super) time: Nanos,
    pub(super) call: RaftCall,
    pub(super) answer: Option<RaftAnswer>,
}

/// The first time that a rule was broken.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RaftProof {
    pub rule: RaftRule,
    /// The node that broke the rule.
    #[cfg_attr(test, schemars(with = "String"))]
    pub(crate) node: NodeId,
    pub headline: String,
    /// The messages, in the order of their times. The last one shows the violation.
    pub steps: Vec<ProofStep>,
}

/// A message of a proof, or a restart between two of them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProofStep {
    #[cfg_attr(test, schemars(with = "u64"))]
    pub time: Nanos,
    #[cfg_attr(test, schemars(with = "String"))]
    pub from: NodeId,
    /// `None` for a restart.
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub to: Option<NodeId>,
    pub(crate) text: String,
}

impl RaftProof {
    /// Returns when the rule was broken.
    pub(super) fn time(&self) -> Option<Nanos> {
        self.steps.last().map(|step| step.time)
    }
}

impl fmt::Display for ProofStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.to {
            Some(to) => write!(f, "{} → {to}: {}", self.from, self.text),
            None => write!(f, "{} {}", self.from, self.text),
        }
    }
}

impl RaftMessage {
    pub(super) fn sender(&self) -> NodeId {
        if self.answer.is_some() { self.call.to } else { self.call.from }
    }

    pub(super) fn step(&self) -> ProofStep {
        let receiver = if self.answer.is_some() { self.call.from } else { self.call.to };
        ProofStep { time: self.time, from: self.sender(), to: Some(receiver), text: self.text() }
    }

    fn text(&self) -> String {
        let term = self.call.term;
        let request = match self.call.request {
            RaftRequest::Vote { last } => format!("RequestVote(term {term}, last {})", entry(last)),
            RaftRequest::Append { previous, count, last, commit } => {
                let entries = match count {
                    0 => "no entries".to_owned(),
                    1 => entry(last),
                    _ => format!("{count} entries up to {}", entry(last)),
                };
                let previous = previous.index;
                format!("AppendEntries(term {term}, after {previous}, {entries}, commit {commit})")
            }
        };

        let Some(answer) = self.answer else { return request };
        let verb = match self.call.request {
            _ if !answer.is_accepted => "refuses",
            RaftRequest::Vote { .. } => "grants",
            RaftRequest::Append { .. } => "accepts",
        };
        // An answer that leaves its term out has the term 0.
        if answer.term == term || answer.term == 0 {
            format!("{verb} {request}")
        } else {
            format!("{verb} {request}, with term {}", answer.term)
        }
    }
}

/// Returns words such as `entry 7 of term 2`.
pub(super) fn entry(position: Position) -> String {
    match position.term {
        ..=0 => format!("entry {}", position.index),
        term => format!("entry {} of term {term}", position.index),
    }
}
