//! Decides the session guarantees (Terry et al., 1994), and PRAM and causal consistency.
//!
//! A session has *seen* the sources of its reads, with read-your-writes also its own writes, and
//! everything that these writes depend on (see `dependencies`). A read is wrong in two cases:
//!
//! - The session has seen a write to the key that depends on the source of the read.
//! - The session had already seen the source when it last found or stored another value. Monotonic
//!   reads forbid this after a read, and read-your-writes after a write.
//!
//! If neither happens, the session has an order of each key's writes in which every read returns the
//! last write seen: sort the writes by when they were first seen, and among those the source last.
//! Sessions need not agree on that order. So both causal memory and stores in which the last writer
//! wins are causal here (Bouajjani et al., 2017, compare them).
//!
//! Each session marks what it sees, but only back to the oldest replaced value that it read. The
//! time is therefore about the length of the history times the number of concurrent sessions. It is
//! quadratic if many short sessions each read both a fresh value and a very old one.

use super::anomaly::{Anomaly, AnomalyKind, Link, Step, shortened};
use super::dependencies::{Dependencies, access_of, is_write, read_vertex, write_vertex};
use super::execution::{Execution, INITIAL, NONE};
use super::model::Model;
use crate::{Budget, Halt};

/// What the current session knows about a key.
#[derive(Clone, Copy, Default)]
struct KeyView {
    /// The `began` of the session to which the other fields apply.
    session: u32,
    /// The last write in the execution that the session has seen.
    newest: u32,
    /// The last event after which the session must not go back to a value that it had seen.
    last: Option<u32>,
    /// A write that was seen as a dependency of another, and the event that saw it.
    dependency: Option<(u32, u32)>,
    /// A source that no write seen so far depends on.
    confirmed: Option<u32>,
}

struct Checker<'a> {
    execution: &'a Execution<'a>,
    dependencies: Dependencies,
    sees_own_writes: bool,
    has_monotonic_reads: bool,
    /// For each write, the previous write to its key.
    earlier: Vec<u32>,
    /// The reads and writes of all sessions so far, as vertices. An event is a position in this list.
    events: Vec<u32>,
    /// For each vertex, the event at which a session first saw it.
    seen: Vec<u32>,
    keys: Vec<KeyView>,
    /// The first event of the current session.
    began: u32,
    /// The first vertex that can matter to the current session.
    floor: u32,
    stack: Vec<u32>,
}

/// Returns a wrong read of the first session that has one.
pub(super) fn check(
    execution: &Execution<'_>,
    model: Model,
    budget: &mut Budget<'_>,
) -> Result<Option<Anomaly>, Halt> {
    let (sessions, earlier) = sessions_and_earlier_writes(execution);
    // Each access has a vertex for its read and a vertex for its write.
    let vertex_count = 2 * execution.accesses.len();
    let mut checker = Checker {
        execution,
        dependencies: Dependencies::new(execution, model),
        sees_own_writes: model.implies(Model::ReadYourWrites),
        has_monotonic_reads: model.implies(Model::MonotonicReads),
        earlier,
        events: vec![NONE],
        seen: vec![0; vertex_count],
        keys: vec![KeyView::default(); execution.keys],
        began: 0,
        floor: 0,
        stack: Vec::new(),
    };

    for session in sessions {
        let read_only_current_values = session.oldest_relevant_write == NONE;
        if read_only_current_values {
            continue;
        }

        // The first event of this session, and the oldest vertex that it needs to mark.
        checker.began = checker.events.len() as u32;
        checker.floor = write_vertex(session.oldest_relevant_write);
        for place in session.accesses {
            if let Some(anomaly) = checker.perform(place, budget)? {
                return Ok(Some(anomaly));
            }
        }
    }
    Ok(None)
}

/// The accesses of a session, and how far back their check must look.
#[derive(Clone)]
struct SessionAccesses {
    accesses: Vec<u32>,
    /// The oldest write that the session read after it was replaced, or `NONE`. The first write of
    /// a key stands in for its initial value.
    oldest_relevant_write: u32,
}

/// Groups the accesses by session. Also returns for each write the previous write to its key.
fn sessions_and_earlier_writes(execution: &Execution<'_>) -> (Vec<SessionAccesses>, Vec<u32>) {
    let empty = SessionAccesses { accesses: Vec::new(), oldest_relevant_write: NONE };
    let mut sessions = vec![empty; execution.sessions];
    let mut earlier = vec![INITIAL; execution.accesses.len()];
    let mut first_write = vec![NONE; execution.keys];
    let mut last_write = vec![INITIAL; execution.keys];
    for (place, access) in execution.places() {
        let key = access.key as usize;
        let session = &mut sessions[access.session as usize];
        session.accesses.push(place);
        let reads_replaced_value = access.source != NONE && access.source != last_write[key];
        if reads_replaced_value {
            let write = if access.source == INITIAL { first_write[key] } else { access.source };
            session.oldest_relevant_write = session.oldest_relevant_write.min(write);
        }
        if access.is_write {
            earlier[place as usize] = last_write[key];
            last_write[key] = place;
            first_write[key] = first_write[key].min(place);
        }
    }
    (sessions, earlier)
}

impl Checker<'_> {
    /// Processes the next access of the current session. Returns an anomaly if its read is wrong.
    fn perform(&mut self, place: u32, budget: &mut Budget<'_>) -> Result<Option<Anomaly>, Halt> {
        let access = self.execution.at(place);
        if access.source != NONE {
            let event = self.see(read_vertex(place), budget)?;
            if let Some(anomaly) = self.went_back(place, budget)? {
                return Ok(Some(anomaly));
            }
            // Read-your-writes alone lets a session miss the writes of other sessions.
            if !self.binds_only_own_writes()
                && let Some(anomaly) = self.missed(place, event, budget)?
            {
                return Ok(Some(anomaly));
            }
            if self.has_monotonic_reads {
                self.view(place).last = Some(event);
            }
        }
        if access.is_write && self.sees_own_writes {
            self.view(place).last = Some(self.see(write_vertex(place), budget)?);
        }
        Ok(None)
    }

    fn binds_only_own_writes(&self) -> bool {
        self.sees_own_writes && !self.has_monotonic_reads
    }

    /// Returns the view of the key of an access.
    fn view(&mut self, place: u32) -> &mut KeyView {
        let view = &mut self.keys[self.execution.at(place).key as usize];
        if view.session != self.began {
            *view = KeyView { session: self.began, ..KeyView::default() };
        }
        view
    }

    /// Returns the access of an event, and the write whose value it found or stored.
    fn event(&self, event: u32) -> (u32, u32) {
        let vertex = self.events[event as usize];
        let place = access_of(vertex);
        (place, if is_write(vertex) { place } else { self.execution.at(place).source })
    }

    /// Returns the event at which the current session first saw a write.
    fn first_seen(&self, write: u32) -> Option<u32> {
        Some(self.seen[write_vertex(write) as usize]).filter(|event| *event >= self.began)
    }

    /// Adds an event, marks what the session sees through it, and returns the event.
    fn see(&mut self, vertex: u32, budget: &mut Budget<'_>) -> Result<u32, Halt> {
        let event = self.events.len() as u32;
        self.events.push(vertex);
        // The write whose value this event found or stored.
        let (_, root) = self.event(event);
        if root != INITIAL {
            self.stack.push(write_vertex(root));
        }

        let mut steps = 1;
        while let Some(vertex) = self.stack.pop() {
            let place = access_of(vertex);
            // Events before `began` belong to earlier sessions.
            let is_new = self.seen[vertex as usize] < self.began;
            if is_write(vertex) {
                let view = self.view(place);
                if place != root {
                    view.dependency = Some((place, event));
                }
                if is_new {
                    view.newest = view.newest.max(place);
                    // The new write may depend on the source that `missed` last accepted.
                    view.confirmed = None;
                }
            }

            if is_new {
                self.seen[vertex as usize] = event;
                self.stack.extend(self.dependencies.of(vertex, self.floor));
                steps += 1;
            }
        }

        budget.spend(steps)?;
        Ok(event)
    }

    /// Returns the path by which the session saw `write` at `event`, continued to its access `to`.
    fn sight(
        &mut self,
        write: u32,
        event: u32,
        to: u32,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<Step>, Halt> {
        let (place, root) = self.event(event);
        let mut path = self.dependencies.path(write, [root], budget)?.unwrap_or_default();
        // `root` is the write that the access at `place` read, or that access itself if it wrote.
        path.extend((root != place).then_some(Step {
            from: root,
            to: place,
            link: Link::ReadFrom,
        }));
        path.push(Step { from: place, to, link: Link::Session });
        Ok(shortened(path))
    }

    /// Checks whether the session had seen the source of a read when it last had another value.
    fn went_back(&mut self, read: u32, budget: &mut Budget<'_>) -> Result<Option<Anomaly>, Halt> {
        let source = self.execution.at(read).source;
        let Some(last) = self.view(read).last else { return Ok(None) };
        let (last_access, last_version) = self.event(last);
        if source == last_version {
            return Ok(None);
        }
        let mut path = match source {
            INITIAL => Vec::new(),
            // A quorum store may show a write that is still open, and order it after a later one.
            _ if self.binds_only_own_writes()
                && self.execution.precedence(source, last_access).is_none() =>
            {
                return Ok(None);
            }
            _ => match self.first_seen(source).filter(|event| *event <= last) {
                Some(event) => self.sight(source, event, last_access, budget)?,
                None => return Ok(None),
            },
        };
        path.push(Step { from: last_access, to: read, link: Link::Session });
        Ok(Some(Anomaly::of_read(AnomalyKind::Stale, read, Some(last_access), path)))
    }

    /// Checks whether the session has seen a write that replaced the source of the read at `event`.
    fn missed(
        &mut self,
        read: u32,
        event: u32,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Anomaly>, Halt> {
        let source = self.execution.at(read).source;
        let view = *self.view(read);
        self.view(read).confirmed = Some(source);

        // `newer` is the replacing write, with the event at which the session saw it.
        let (mut path, newer) = if source == INITIAL {
            (Vec::new(), view.dependency)
        } else if view.confirmed == Some(source) || self.first_seen(source) == Some(event) {
            // The source was checked already, or the session sees it for the first time.
            return Ok(None);
        } else {
            // Look for a write to the key that the session has seen and that depends on the source.
            let mut later = Vec::new();
            let mut write = view.newest;
            while write > source {
                budget.spend(1)?;
                if self.first_seen(write).is_some() {
                    later.push(write);
                }
                write = self.earlier[write as usize];
            }
            let path =
                shortened(self.dependencies.path(source, later, budget)?.unwrap_or_default());
            let newer = path.last().and_then(|step| Some((step.to, self.first_seen(step.to)?)));
            (path, newer)
        };

        let Some((newer, event)) = newer else { return Ok(None) };
        path.extend(self.sight(newer, event, read, budget)?);
        Ok(Some(Anomaly::of_read(AnomalyKind::Stale, read, Some(newer), path)))
    }
}
