//! Steps the core, and carries out its effects.

use super::{Driver, SHUTDOWN_TAG, Shutdown, clock};
use crate::node::NodeError;
use crate::raft::{Effect, Event, Role};
use std::sync::atomic::Ordering;
use tokio::time::Instant;

impl Driver {
    pub(super) fn step(&mut self, event: Event) -> Result<(), NodeError> {
        if self.raft.keeps_leases() {
            // Read the clock after the event arrived: a lease must still be valid at that point.
            self.raft.set_clock(clock::now());
        }
        self.raft.step(event, &mut self.effects);
        self.carry_out()
    }

    /// Carries out the effects that the Raft core has returned.
    pub(super) fn carry_out(&mut self) -> Result<(), NodeError> {
        let mut effects = std::mem::take(&mut self.effects);
        let term = self.raft.term();
        for effect in effects.drain(..) {
            self.log_effect(&effect);
            let Some(effect) = self.relays.intercept(effect) else { continue };
            match effect {
                Effect::SetTimer(timer) => self.timers.set(timer, Instant::now()),
                Effect::StopTimer(timer) => self.timers.stop(timer),
                Effect::Persist(batch) => {
                    self.hard_states.write(&batch);
                    self.counters.truncations += u64::from(batch.truncate_from.is_some());
                    self.wal.append(batch).map_err(|e| NodeError::Storage(e.to_string()))?;
                }
                Effect::Send(message) => self.transport.send(message),
                Effect::Membership(configuration) => {
                    self.admission.identities().set_configuration(&configuration);
                    self.transport.set_configuration(&configuration);
                }
                Effect::Role { role, term, leader } => {
                    self.counters.leader_changes.observe(term, leader);
                    self.role_changed(role, term);
                }
                Effect::Mark(bug, mark) => self.mark(bug, mark),
                Effect::SendSnapshot { to, snapshot } => self.snapshots.send(to, term, &snapshot),
                Effect::Forgotten(entries) => self.snapshots.free(entries),
                Effect::Restore(snapshot) => self.restore(&snapshot),
                // The transfer of leadership before a shutdown is over, whether or not it
                // succeeded.
                Effect::TransferEnded { tag: SHUTDOWN_TAG, .. }
                | Effect::Rejected { tag: SHUTDOWN_TAG, .. } => self.shutdown = Shutdown::Done,
                Effect::TransferEnded { tag, moved: true } => {
                    self.responder.leadership_moved(tag, self.raft.leader(), term);
                }
                other => {
                    if let Effect::Apply(entries) = &other {
                        self.snapshots.count(entries);
                    }
                    self.responder.carry_out(other, term);
                }
            }
        }

        // Put the emptied vector back, to reuse its allocation.
        self.effects = effects;
        for (bug, mark) in self.responder.store.take_marks() {
            self.mark(bug, mark);
        }
        while let Some((bug, is_triggered)) = self.responder.marks.pop() {
            self.reach_layer(bug, is_triggered);
        }
        Ok(())
    }

    fn role_changed(&mut self, role: Role, term: u64) {
        self.term.store(term, Ordering::Relaxed);
        self.admission.set_role(role, term);
        // A candidate that campaigns again has seen its election end without a leader.
        let campaigns = matches!(role, Role::PreCandidate | Role::Candidate);
        self.counters.leaderless_elections += u64::from(self.role == Role::Candidate && campaigns);
        if self.role == Role::Leader && role != Role::Leader {
            self.responder.lose_leadership(term);
            self.leases.stop();
        }
        self.role = role;
    }
}
