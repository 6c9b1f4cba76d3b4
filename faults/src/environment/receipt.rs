//! The receipt of a fault: what was requested, what took effect, how that is known, and when it was
//! healed.
//!
//! A fault without an effect must not count as tested. A receipt therefore contains evidence, and
//! not only the intention. Each receipt is one line of `faults.jsonl`.

use crate::entry::{AIM, Entry, KIND, Trigger, remove_option};
use crate::moments::{Aim, Moment};
use crate::network::link::{Heal, Link};
use crate::network::shape::PartitionShape;
use crate::target::Target;
use history::{Nanos, NodeId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use std::time::Duration;

/// The field of the evidence that holds the [`Strike`].
const STRIKE: &str = "strike";
/// The field of the evidence that holds the [`Cause`].
const CAUSE: &str = "cause";
/// The field of the evidence that holds the failover time.
const FAILOVER: &str = "failover_ms";

/// Why a fault does not count as effective. Code decides by the cause, and never by [`Receipt::reason`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// A network fault was in place, and found no traffic to act on.
    NoTraffic,
    /// The fault was not healed, because the cluster did not complete a membership change in time.
    MembersUnchanged,
    /// Any other cause.
    #[serde(other)]
    Other,
}

impl Cause {
    pub(crate) fn stored(evidence: &Value) -> Option<Self> {
        Self::deserialize(evidence.get(CAUSE)?).ok()
    }

    pub(crate) fn store(self, evidence: &mut Value) {
        if evidence.is_null() || evidence.is_object() {
            evidence[CAUSE] = serde_json::json!(self);
        }
    }
}

/// The moment at which a fault struck.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strike {
    /// The node that reached the moment.
    pub node: NodeId,
    /// The moment, without wildcards.
    pub moment: Moment,
    /// Whether the node was restarting after a first injection of the same fault.
    pub in_restart: bool,
    /// How long the fault had waited for this moment.
    #[serde(rename = "waited_ms", with = "crate::entry::milliseconds")]
    pub waited: Duration,
    /// At most how long after the moment the fault was in effect. `None` if the disk held the node there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay_ms: Option<u64>,
}

impl Strike {
    /// Returns words that complete a sentence such as "n1 lost power …".
    #[must_use]
    pub fn describe(&self) -> String {
        let again = if self.in_restart { "again while it restarted, " } else { "" };
        let delay = self.delay_ms.map_or(String::new(), |ms| format!("within {ms} ms "));
        format!("{again}{delay}{}", self.moment.describe())
    }
}

/// The outcome of one entry of a schedule.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
// The derived code becomes inherent functions, so that the reader below can convert what it has read.
#[serde(remote = "Self")]
pub struct Receipt {
    /// The id of the entry. It also connects the start event and the end event in the history.
    pub id: u64,
    /// The class of fault.
    pub fault: String,
    /// The requested target.
    pub target: Target,
    /// When the injection was planned, if that was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned: Option<Trigger>,
    /// How the network was partitioned, for faults that partition it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shape: Option<PartitionShape>,
    /// What happened to connections when the network healed, for faults that hold links.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heal: Option<Heal>,
    /// The class-specific options from the entry.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub how: Value,
    /// The nodes that the target was resolved to.
    pub nodes: Vec<NodeId>,
    /// Why the target could not be resolved as requested, for instance `leader` while no leader was known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The links that the fault held, so that they delivered nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cut: Vec<Link>,
    /// When the nemesis observed the entry's trigger event, if there was one. The time from then until `in_effect`
    /// includes the requested delay and the injection itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event_seen: Option<Nanos>,
    /// When the injection began.
    pub injected: Nanos,
    /// When the fault was in effect; `None` if it never was.
    pub in_effect: Option<Nanos>,
    /// When the fault was healed; `None` if it could not be healed.
    pub healed: Option<Nanos>,
    /// The observations that prove or disprove an effect.
    pub evidence: Value,
    /// Whether the fault had an effect.
    pub effective: bool,
    /// Why the fault counts as effective, or why it had no effect.
    pub reason: String,
}

impl Serialize for Receipt {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, to)
    }
}

impl<'de> Deserialize<'de> for Receipt {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut receipt = Self::deserialize(from)?;
        crate::migrate::receipt(&mut receipt);
        Ok(receipt)
    }
}

impl Receipt {
    /// Returns why the fault does not count as effective, or `None` if it does.
    #[must_use]
    pub fn cause(&self) -> Option<Cause> {
        if self.effective {
            return None;
        }
        Some(Cause::stored(&self.evidence).unwrap_or(Cause::Other))
    }

    /// Returns the error of a command of an [own class](crate::OwnClass) that failed on some node.
    #[must_use]
    pub fn command_failure(&self) -> Option<&str> {
        let outcomes = self.evidence.get("commands")?.as_array()?;
        if self.in_effect.is_none() && !self.nodes.is_empty() {
            return Some(&self.reason);
        }
        outcomes.iter().find_map(|outcome| outcome["failure"].as_str())
    }

    /// Returns the errors of all commands of an [own class](crate::OwnClass), on all nodes and in all turns.
    #[must_use]
    pub fn command_errors(&self) -> Vec<&str> {
        if self.in_effect.is_none() {
            return Vec::from_iter(self.command_failure());
        }
        let mut errors = Vec::new();
        for outcome in self.evidence["commands"].as_array().into_iter().flatten() {
            let earlier = outcome["earlier_failures"].as_array().into_iter().flatten();
            errors.extend(earlier.chain([&outcome["failure"]]).filter_map(Value::as_str));
        }
        errors
    }

    /// Returns whether the fault is known to have run only commands that lose no node.
    #[must_use]
    pub fn has_harmless_commands(&self) -> bool {
        self.evidence["loses_node"] == false
    }

    /// Returns the moment at which the fault struck, if it waited for one.
    #[must_use]
    pub fn strike(&self) -> Option<Strike> {
        Strike::deserialize(self.evidence.get(STRIKE)?).ok()
    }

    /// Returns the aim that repeats the strike.
    #[must_use]
    pub fn aim(&self) -> Option<Aim> {
        Aim::deserialize(self.how.get(AIM)?).ok()
    }

    /// Returns the [kind of node](crate::NodeKind) that the entry named.
    #[must_use]
    pub fn kind(&self) -> Option<&str> {
        self.how.get(KIND)?.as_str()
    }

    /// Returns the failover time that was measured during the fault.
    #[must_use]
    pub fn failover(&self) -> Option<Duration> {
        self.evidence.get(FAILOVER)?.as_u64().map(Duration::from_millis)
    }

    /// Adds a failover time to the evidence, if the fault has left any.
    pub fn set_failover(&mut self, time: Duration) {
        if self.evidence.is_object() {
            self.evidence[FAILOVER] = serde_json::json!(time.as_millis());
        }
    }

    pub(crate) fn set_strike(&mut self, strike: &Strike) {
        self.note.get_or_insert_with(|| format!("hit {} {}", strike.node, strike.describe()));
        if self.evidence.is_null() || self.evidence.is_object() {
            self.evidence[STRIKE] = serde_json::json!(strike);
        }
    }

    /// Replaces the evidence, but keeps the strike.
    pub(crate) fn set_evidence(&mut self, evidence: Value) {
        let strike = self.strike();
        self.evidence = evidence;
        if let Some(strike) = &strike {
            self.set_strike(strike);
        }
    }

    /// Creates the receipt of an entry that is about to be injected.
    #[must_use]
    pub fn begin(entry: &Entry, injected: Nanos) -> Self {
        // The receipt leaves out the moments that the entry waits for. The one that comes is added later.
        let mut how = entry.how.clone();
        remove_option(&mut how, AIM);
        Self {
            id: entry.id,
            fault: entry.fault.clone(),
            target: entry.target,
            planned: Some(entry.trigger),
            shape: entry.shape,
            heal: entry.heal,
            how,
            nodes: Vec::new(),
            note: None,
            cut: Vec::new(),
            event_seen: None,
            injected,
            in_effect: None,
            healed: None,
            evidence: Value::Null,
            effective: false,
            reason: String::new(),
        }
    }
}
