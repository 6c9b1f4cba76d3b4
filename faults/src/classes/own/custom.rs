//! Plays a fault that consists of the commands `inject`, `evidence` and `heal`.
//!
//! A command that failed or was ended may have done a part of its work, so the heal runs on every node in any case.

use super::{Player, statement};
use crate::environment::CommandStep;
use crate::error::{BoxFuture, EnvironmentError};
use crate::fault::FaultEvidence;
use crate::join::run_all;
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::Instant;

/// How long `evidence` may go on once the fault must end. Within its default limit, it succeeds or reports its error.
const EVIDENCE_GRACE: Duration = Duration::from_secs(10);
/// The pause between two turns of a repeating fault.
const REPEAT_PAUSE: Duration = Duration::from_millis(100);
/// How many different errors of earlier turns are kept for each node.
const EARLIER_FAILURES: usize = 10;

/// What the commands have shown of one node.
#[derive(Serialize, Deserialize)]
struct NodeReport {
    node: NodeId,
    /// The last line that `inject` printed. `None` if it failed.
    injected: Option<String>,
    /// The last line that `evidence` printed. `None` unless it has succeeded in some turn.
    evidence: Option<String>,
    /// Why one of the two commands failed.
    failure: Option<String>,
    /// Why they failed in earlier turns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier_failures: Vec<String>,
}

impl NodeReport {
    /// Takes the result of the injection that begins the next turn.
    fn begin_turn(&mut self, injection: Self) {
        let ended = std::mem::replace(&mut self.failure, injection.failure);
        self.injected = injection.injected;

        let earlier = &mut self.earlier_failures;
        if let Some(failure) = ended
            && !earlier.contains(&failure)
            && earlier.len() < EARLIER_FAILURES
        {
            earlier.push(failure);
        }
    }
}

impl Player<'_> {
    /// Runs `inject` on all nodes at once. Fails only if it fails on all of them.
    pub(super) async fn inject(&self) -> Result<Value, EnvironmentError> {
        self.permit_exits(self.class.loses_node);
        let outcomes = self.run_injections().await;
        if outcomes.iter().any(|outcome| outcome.injected.is_some()) {
            return Ok(json!(outcomes));
        }
        let failures = Vec::from_iter(outcomes.into_iter().filter_map(|outcome| outcome.failure));
        Err(EnvironmentError(failures.join("; ")))
    }

    async fn run_injections(&self) -> Vec<NodeReport> {
        let calls = self.context.nodes.iter().map(|&node| -> BoxFuture<'_, NodeReport> {
            Box::pin(async move {
                let result = self.run(CommandStep::Inject, node, "").await;
                let failure = result.as_ref().err().map(ToString::to_string);
                let injected = result.ok();
                NodeReport { node, injected, evidence: None, failure, earlier_failures: Vec::new() }
            })
        });
        let mut outcomes = run_all(calls.collect()).await;
        outcomes.sort_by_key(|outcome| outcome.node);
        outcomes
    }

    /// Records the evidence in `seen`. Returns when the fault's duration is over and all commands have ended.
    pub(super) async fn observe(&self, seen: &mut Value) -> Result<(), EnvironmentError> {
        let mut outcomes = outcomes(seen);
        let duration = self.context.entry.duration;
        tokio::join!(self.await_evidence(&mut outcomes), self.context.sleep(duration));
        *seen = json!(outcomes);
        Ok(())
    }

    /// Like [`Self::observe`], but heals and injects again whenever the evidence has come. It goes on after a failed
    /// `inject` or `evidence`, which other faults may have caused.
    pub(super) async fn repeat(mut self, seen: &mut Value) -> Result<(), EnvironmentError> {
        let end = Instant::now() + self.context.entry.duration;
        let mut outcomes = outcomes(seen);
        loop {
            self.await_evidence(&mut outcomes).await;
            *seen = json!(outcomes);
            // If a heal fails here, the fault's own heal tries again.
            if !self.await_turn(end).await || self.run_heals(&outcomes).await.is_err() {
                return Ok(());
            }
            if self.has_dead_node() {
                return Ok(());
            }
            self.seed = self.seed.wrapping_add(1);
            for (outcome, next) in outcomes.iter_mut().zip(self.run_injections().await) {
                outcome.begin_turn(next);
            }
            *seen = json!(outcomes);
        }
    }

    /// Waits until the next turn may begin. Returns false if the fault ends first.
    async fn await_turn(&self, end: Instant) -> bool {
        while self.context.sleep(REPEAT_PAUSE).await && Instant::now() < end {
            if !self.has_dead_node() {
                return true;
            }
        }
        false
    }

    /// A command must not begin while its node is down or starting, because it may touch the node's files.
    fn has_dead_node(&self) -> bool {
        self.context
            .environment
            .processes
            .dead_nodes()
            .iter()
            .any(|node| self.context.nodes.contains(node))
    }

    /// Runs the command `evidence` for all injected nodes at once, and records each output or failure. If the fault
    /// must end early, the commands get [`EVIDENCE_GRACE`] more.
    async fn await_evidence(&self, outcomes: &mut [NodeReport]) {
        let calls = outcomes.iter_mut().map(|outcome| -> BoxFuture<'_, ()> {
            Box::pin(async move {
                let Some(injected) = &outcome.injected else { return };
                let grace_over = async {
                    // This sleep returns only when the fault must end.
                    self.context.sleep(Duration::MAX).await;
                    tokio::time::sleep(EVIDENCE_GRACE).await;
                };
                tokio::select! {
                    result = self.run(CommandStep::Evidence, outcome.node, injected) => {
                        outcome.failure = result.as_ref().err().map(ToString::to_string);
                        outcome.evidence = result.ok().or(outcome.evidence.take());
                    }
                    () = grace_over => {
                        let node = outcome.node;
                        outcome.failure = Some(format!("`evidence` for {node} had not succeeded when the fault had to end"));
                    }
                }
            })
        });
        run_all(calls.collect()).await;
    }

    async fn run_heals(&self, outcomes: &[NodeReport]) -> Result<(), EnvironmentError> {
        let calls = self.context.nodes.iter().map(|&node| {
            let outcome = outcomes.iter().find(|outcome| outcome.node == node);
            let injected = outcome.and_then(|outcome| outcome.injected.as_deref());
            self.run(CommandStep::Heal, node, injected.unwrap_or_default())
        });
        run_all(calls.collect()).await.into_iter().try_for_each(|result| result.map(drop))
    }

    /// Runs `heal` on all nodes. A node that counts as lost is started again if it has ended.
    pub(super) async fn heal(&self, seen: &Value) -> Result<FaultEvidence, EnvironmentError> {
        let outcomes = outcomes(seen);
        let restart = || async {
            if self.class.loses_node { self.context.restart_all().await.map(drop) } else { Ok(()) }
        };
        // Both run at once: `heal` may need a running node, and a node may get ready only after `heal`.
        let (restarted, healed) = tokio::join!(restart(), self.run_heals(&outcomes));
        healed.and(restarted)?;
        // Restart any node that has ended in the meantime.
        restart().await?;
        self.permit_exits(false);

        let mut proof = prove(&outcomes);
        proof.evidence["loses_node"] = self.class.loses_node.into();
        Ok(proof)
    }
}

fn outcomes(seen: &Value) -> Vec<NodeReport> {
    Vec::deserialize(seen).unwrap_or_default()
}

fn prove(outcomes: &[NodeReport]) -> FaultEvidence {
    let shown = |outcome: &NodeReport| {
        Some(statement(outcome.node, "gave evidence", outcome.evidence.as_ref()?))
    };
    let shown: Vec<String> = outcomes.iter().filter_map(shown).collect();
    let reason = match outcomes.iter().find_map(|outcome| outcome.failure.clone()) {
        _ if !shown.is_empty() => shown.join("; "),
        Some(failure) => failure,
        None => "the fault had to end before `evidence` succeeded".to_owned(),
    };
    FaultEvidence {
        effective: !shown.is_empty(),
        reason,
        evidence: json!({ "commands": outcomes }),
    }
}
