//! Hands a range of keys over to a new group, while clients use it.
//!
//! ```text
//! source   Begin ── Fetch … ── Drain ── (frozen) ── Fetch … ───────────────── Clear …
//! target              Load …                          Load … (serves)
//! map      handover                                              switched              no handover
//! ```
//!
//! The source serves the keys while they are copied, and notes which of them change. Then it drains:
//! it admits no new transactions across shards, and waits for the open ones. Then it freezes, and
//! only the changed keys and the sessions remain to be sent. Clients wait for that last step alone.
//!
//! Any node can drive the steps, even several at once. The progress is in the logs of the two groups,
//! and the target accepts only the piece that it needs next.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::finished::Finished;
use super::machine::Machine;
use super::map::{End, GroupId};
use super::pieces::{Fragment, take_piece};
use super::protocol::{HandoverStep, Response};
use super::seeded_bugs::SeededBugs;
use super::sessions::Sessions;
use crate::bug::LayerBug;
use crate::kv::KeyRange;

/// How many keys one log entry deletes after a handover.
const CLEARED_AT_ONCE: usize = 1024;

/// A place in the sequence of everything that a handover sends.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Cursor {
    /// The keys from this one on, copied while the source serves them.
    Values(Bytes),
    /// The changed keys from this one on.
    Changed(Bytes),
    /// The answers from this session and sequence number on, and then the [`Opening`].
    Answers((u64, u64)),
    Done,
}

impl Default for Cursor {
    fn default() -> Cursor {
        Cursor::Values(Bytes::new())
    }
}

/// What a group does with its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Phase {
    Serving,
    Receiving,
    Copying,
    Draining,
    Frozen,
}

/// The keys that a group is handing over.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Outgoing {
    pub(super) range: KeyRange,
    phase: Phase,
    piece_bytes: usize,
}

/// The last item of a handover, with which the target begins to serve.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Opening {
    range: KeyRange,
    revision: u64,
    sessions: Sessions,
    finished: Finished,
}

impl Machine {
    pub(crate) fn phase(&self) -> Phase {
        match &self.outgoing {
            Some(outgoing) => outgoing.phase,
            None if self.incoming != Cursor::Done => Phase::Receiving,
            None if self.range.is_none() => Phase::Frozen,
            None => Phase::Serving,
        }
    }

    /// Checks whether a handover waits for the keys before `end`. The keys in transit are the upper
    /// end of the shard, so a part has some of them exactly if it ends among them.
    pub(super) fn is_draining(&self, end: &End) -> bool {
        self.outgoing.as_ref().is_some_and(|o| o.phase == Phase::Draining && end.is_in(&o.range))
    }

    /// Checks whether a step has to wait until the source is frozen.
    pub(super) fn is_blocked(&self, step: &HandoverStep) -> bool {
        matches!(step, HandoverStep::Fetch(_)) && self.phase() == Phase::Draining
    }

    /// Executes a step of the handover to `target`.
    ///
    /// `Progress` and `Load` run on the target, and return the cursor of the piece that it needs
    /// next. The other steps run on the source. Every step may be repeated.
    pub(super) fn hand_over(
        &mut self,
        target: GroupId,
        step: &HandoverStep,
        bugs: &mut SeededBugs,
    ) -> Response {
        let is_current = target == self.last_target;
        let outgoing = if is_current { self.outgoing.as_mut() } else { None };
        match (step, outgoing) {
            (HandoverStep::Progress, _) => return Response::Needs(self.incoming.clone()),
            (HandoverStep::Load { from, to, items }, _) => {
                // Only the expected piece is loaded, so a repeated one changes nothing.
                if *from == self.incoming {
                    items.iter().for_each(|item| self.insert(item.clone()));
                    self.incoming = to.clone();
                }
                return Response::Needs(self.incoming.clone());
            }
            (&HandoverStep::Begin { ref start, piece_bytes }, _) if target > self.last_target => {
                self.last_target = target;
                self.outgoing = self.range.as_ref().map(|own| Outgoing {
                    range: KeyRange { start: start.clone(), end: own.end.clone() },
                    phase: Phase::Copying,
                    piece_bytes,
                });
            }
            (HandoverStep::Drain, Some(outgoing)) if outgoing.phase == Phase::Copying => {
                outgoing.phase = Phase::Draining;
            }
            (HandoverStep::Fetch(cursor), Some(outgoing)) => {
                let outgoing = outgoing.clone();
                return self.fetch(cursor, &outgoing, bugs);
            }
            (HandoverStep::Clear, Some(outgoing)) if outgoing.phase == Phase::Frozen => {
                let start = outgoing.range.start.clone();
                return self.clear(&start, bugs);
            }
            // The step was executed before, or its handover is over.
            (
                HandoverStep::Begin { .. }
                | HandoverStep::Drain
                | HandoverStep::Fetch(_)
                | HandoverStep::Clear,
                _,
            ) => {}
        }

        Response::Done
    }

    /// Stops serving the keys in transit once no lock and no decision concerns them.
    pub(super) fn freeze_if_drained(&mut self, bugs: &mut SeededBugs) {
        let Some(outgoing) = self.outgoing.as_mut().filter(|o| o.phase == Phase::Draining) else {
            return;
        };

        let moving = &outgoing.range;
        let mut lock_holders = Vec::new();
        for (id, prepared) in &self.prepared {
            if prepared.part.end().is_in(moving) {
                lock_holders.push(*id);
            }
        }

        let has_locks = !lock_holders.is_empty();
        if bugs.apply(LayerBug::HandoverSkipsLocks, has_locks) {
            for id in &lock_holders {
                self.prepared.remove(id);
            }
        } else if has_locks {
            return;
        }
        if self.decisions.values().any(|decision| decision.at.is_in(moving)) {
            return;
        }

        // The group keeps the keys below the moving range, if there are any.
        let rest = self.range.take().filter(|own| own.start < moving.start);
        self.range = rest.map(|own| KeyRange { end: moving.start.clone(), ..own });
        outgoing.phase = Phase::Frozen;
    }

    /// Reads the piece that begins at `cursor`.
    ///
    /// A handover sends all values, then the values that changed meanwhile, then the stored
    /// answers, and last the [`Opening`]. Only the first of these can be read before the source is
    /// frozen.
    fn fetch(&self, cursor: &Cursor, outgoing: &Outgoing, bugs: &mut SeededBugs) -> Response {
        let value_item = |key: &Bytes| Fragment::Value(key.clone(), self.values.get(key).cloned());
        let (changed_from, answers_from) = match cursor {
            Cursor::Values(from) => {
                let keys = self.values.range(from.max(&outgoing.range.start).clone()..);
                let keys = keys.map(|(key, _)| key).take_while(|key| outgoing.range.contains(key));
                let items = keys.map(|key| (Cursor::Values(key.clone()), value_item(key)));
                return outgoing.piece(items, Cursor::Changed(Bytes::new()));
            }
            _ if outgoing.phase != Phase::Frozen => return Response::NotYet,
            Cursor::Changed(from) => (Some(from), (0, 0)),
            Cursor::Answers(from) => (None, *from),
            Cursor::Done => return Response::Done,
        };

        let misses_changes = bugs.apply(LayerBug::HandoverMissesChanges, !self.changed.is_empty());
        let changed_from = if misses_changes { None } else { changed_from };
        let changed = changed_from.into_iter().flat_map(|from| self.changed.range(from.clone()..));
        let changed = changed.map(|key| (Cursor::Changed(key.clone()), value_item(key)));

        let drops_sessions =
            bugs.apply(LayerBug::SplitDropsSessions, !self.sessions.answers.is_empty());
        let sessions = if drops_sessions { &Sessions::default() } else { &self.sessions };
        let answers = sessions.answers.range(answers_from..);
        let answers =
            answers.map(|(key, a)| (Cursor::Answers(*key), Fragment::Answer(*key, a.clone())));

        let opening = Opening {
            range: outgoing.range.clone(),
            revision: self.revision,
            sessions: sessions.without_answers(),
            finished: self.finished.clone(),
        };
        // Each item is paired with its cursor. That of the opening lies after all answers.
        let opening = (Cursor::Answers((u64::MAX, u64::MAX)), Fragment::Opening(Box::new(opening)));
        outgoing.piece(changed.chain(answers).chain([opening]), Cursor::Done)
    }

    /// Begins to serve the keys that have arrived.
    pub(super) fn open(&mut self, Opening { range, revision, sessions, finished }: Opening) {
        self.range = Some(range);
        self.revision = revision;
        self.finished = finished;
        self.sessions.adopt(&sessions);
    }

    /// Deletes some of the keys from `start` on, and ends the handover after the last one. A group
    /// that has moved deletes nothing, because its nodes discard it as a whole.
    fn clear(&mut self, start: &Bytes, bugs: &mut SeededBugs) -> Response {
        // A group that has moved has no range left.
        if self.range.is_some() && !bugs.has(LayerBug::MovedRangeServes) {
            let keys = self.values.range(start.clone()..).take(CLEARED_AT_ONCE);
            let keys: Vec<Bytes> = keys.map(|(key, _)| key.clone()).collect();
            keys.iter().for_each(|key| drop(self.values.remove(key)));
            if keys.len() == CLEARED_AT_ONCE {
                return Response::NotYet;
            }
        }
        self.outgoing = None;
        self.changed.clear();
        Response::Done
    }
}

impl Outgoing {
    /// Takes a piece from `items`, each of which comes with its place. `after` follows the last one.
    fn piece(
        &self,
        mut items: impl Iterator<Item = (Cursor, Fragment)>,
        after: Cursor,
    ) -> Response {
        let taken = take_piece(&mut items.by_ref().map(|(_, item)| item), self.piece_bytes);
        Response::Fetched(taken, items.next().map_or(after, |(cursor, _)| cursor))
    }
}
