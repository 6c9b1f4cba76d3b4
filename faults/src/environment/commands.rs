//! The interface to the commands with which a system carries out its [own classes](crate::OwnClass).

use crate::error::TryFuture;
use history::NodeId;
use serde::{Deserialize, Serialize};

/// The purpose of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CommandStep {
    /// Begins the fault.
    Inject,
    /// Succeeds once the fault has had its effect.
    Evidence,
    /// Ends the fault.
    Heal,
    /// Removes a member from the cluster.
    Remove,
    /// Announces a new member before its start.
    Add,
    /// Makes a new node a full member after its start.
    Join,
    /// Succeeds once a node that began without data holds all that it should.
    CaughtUp,
}

impl CommandStep {
    /// Returns the name of the command in files and messages.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Inject => "inject",
            Self::Evidence => "evidence",
            Self::Heal => "heal",
            Self::Remove => "remove",
            Self::Add => "add",
            Self::Join => "join",
            Self::CaughtUp => "caught_up",
        }
    }
}

/// A request to run one command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandCall {
    /// The name of the class.
    pub class: String,
    /// Which command of the class to run.
    pub step: CommandStep,
    /// The last line that `inject` printed. Empty if it has not succeeded.
    pub injected: String,
    /// The seed of the entry, from which a built-in system draws the arguments of its maintenance.
    #[serde(default)]
    pub seed: u64,
}

/// Runs the commands of a system's own classes.
pub trait Commands: Send + Sync {
    /// Runs a command for a node, within a time limit, and returns the last line that it printed. Every command but
    /// `inject` is repeated until it succeeds. A step without a command succeeds at once. Dropping the future ends the
    /// command.
    fn run(&self, node: NodeId, call: CommandCall) -> TryFuture<'_, String>;

    /// Says whether the node may end by itself, now and after later starts.
    fn permit_exit(&self, node: NodeId, is_permitted: bool);

    /// Deletes the data of a dead node. Returns `false` if the node must keep its data elsewhere, because the system is
    /// durable and the data folder held no file. By default, the deletion is left to [`Self::renew`].
    fn wipe(&self, _node: NodeId) -> TryFuture<'_, bool> {
        Box::pin(async { Ok(true) })
    }

    /// Deletes the data of a dead node, and prepares it as before its first start. Does nothing and returns `false` if
    /// the node has a process.
    fn renew(&self, node: NodeId) -> TryFuture<'_, bool>;
}
