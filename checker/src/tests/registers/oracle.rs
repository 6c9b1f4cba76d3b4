//! Decides each model from its definition, by trying all outcomes, sources and orders.

use crate::registers::{Model, Operation};

/// The read or the write of an operation that happened.
#[derive(Clone, Copy)]
struct Event {
    at: usize,
    of: Operation,
    is_write: bool,
    /// For a read, the event that it read from. `None` is the initial value.
    source: Option<usize>,
}

/// One choice of the outcomes and sources.
pub(super) struct World(Vec<Event>);

type Relation = Vec<Vec<bool>>;

/// Returns all choices in which no event causes itself.
pub(super) fn worlds(history: &[Operation]) -> Vec<World> {
    let mut worlds = vec![Vec::<Event>::new()];
    // An operation of unknown outcome may or may not have happened.
    for (at, &of) in history.iter().enumerate() {
        let without = if of.end == u64::MAX { worlds.clone() } else { Vec::new() };
        let parts =
            [of.read.or(of.refused).map(|_| false), of.write.map(|_| true)].into_iter().flatten();
        let events = parts.map(|is_write| Event { at, of, is_write, source: None });
        worlds.iter_mut().for_each(|world| world.extend(events.clone()));
        worlds.extend(without);
    }

    // Each read may have returned any write that fits it.
    for (at, of) in history.iter().enumerate().filter(|(_, of)| of.read.or(of.refused).is_some()) {
        let accepts = |value| of.refused.map_or(of.read == Some(value), |not| not != value);
        let fits = |other: usize| {
            other != at && history[other].key == of.key && history[other].write.is_some_and(accepts)
        };
        let is_timely = |other: usize| fits(other) && history[other].start <= of.end;
        let is_initial = accepts(Operation::INITIAL);
        let any_timely = is_initial || (0..history.len()).any(is_timely);

        let choices = |world: Vec<Event>| {
            let Some(read) = world.iter().position(|event| event.at == at) else {
                return vec![world];
            };
            let is_source = |event: &Event| {
                event.is_write && fits(event.at) && (is_timely(event.at) || !any_timely)
            };
            let sources = (0..world.len()).filter(|index| is_source(&world[*index])).map(Some);
            let with = |source| {
                let mut world = world.clone();
                world[read].source = source;
                world
            };
            sources.chain(is_initial.then_some(None)).map(with).collect()
        };
        worlds = worlds.into_iter().flat_map(choices).collect();
    }

    let is_acyclic =
        |world: &World| world.causality().iter().enumerate().all(|(index, row)| !row[index]);
    worlds.into_iter().map(World).filter(is_acyclic).collect()
}

/// Returns whether `rest` can be appended to `order` so that `fits(order, next, rest)` always holds.
fn has_order(
    order: &[usize],
    rest: &[usize],
    fits: &impl Fn(&[usize], usize, &[usize]) -> bool,
) -> bool {
    rest.is_empty()
        || (0..rest.len()).any(|at| {
            let others = [&rest[..at], &rest[at + 1..]].concat();
            fits(order, rest[at], &others)
                && has_order(&[order, &[rest[at]]].concat(), &others, fits)
        })
}

impl World {
    fn all(&self, wanted: impl Fn(&Event) -> bool) -> Vec<usize> {
        (0..self.0.len()).filter(|index| wanted(&self.0[*index])).collect()
    }

    fn writes_of(&self, read: usize) -> Vec<usize> {
        self.all(|event| event.is_write && event.of.key == self.0[read].of.key)
    }

    fn session_order(&self, a: usize, b: usize) -> bool {
        a < b && self.0[a].of.session == self.0[b].of.session
    }

    fn real_time(&self, a: usize, b: usize) -> bool {
        self.0[a].of.end < self.0[b].of.start
    }

    fn precedes(&self, a: usize, b: usize) -> bool {
        self.session_order(a, b) || self.real_time(a, b)
    }

    /// Returns whether the session of `event` had read `write` before.
    fn had_read(&self, write: usize, event: usize) -> bool {
        (0..event).any(|read| self.0[read].source == Some(write) && self.session_order(read, event))
    }

    fn closure(&self, edge: impl Fn(usize, usize) -> bool) -> Relation {
        let all = || 0..self.0.len();
        let mut closed: Relation = all().map(|a| all().map(|b| edge(a, b)).collect()).collect();
        for via in all() {
            for (a, b) in all().flat_map(|a| all().map(move |b| (a, b))) {
                closed[a][b] |= closed[a][via] && closed[via][b];
            }
        }
        closed
    }

    fn causality(&self) -> Relation {
        self.closure(|a, b| self.session_order(a, b) || self.0[b].source == Some(a))
    }

    /// Returns whether `events` have a legal order that keeps `before`.
    fn is_serial(
        &self,
        events: &[usize],
        is_atomic: bool,
        before: impl Fn(usize, usize) -> bool,
    ) -> bool {
        has_order(&[], events, &|order, next, rest| {
            let event = &self.0[next];
            let is_write =
                |index: &usize| self.0[*index].is_write && self.0[*index].of.key == event.of.key;
            let is_legal = match event.is_write {
                true => !is_atomic || event.of.read.is_none() || order.last() == Some(&(next - 1)),
                false => order.iter().copied().rfind(is_write) == event.source,
            };
            is_legal && !rest.iter().any(|later| before(*later, next))
        })
    }

    /// Returns whether each session has a legal order of its reads and all writes that keeps `before`.
    fn has_views(&self, before: impl Fn(usize, usize) -> bool) -> bool {
        let view =
            |of: &Event| self.all(|event| event.is_write || event.of.session == of.of.session);
        self.0.iter().all(|of| self.is_serial(&view(of), false, &before))
    }

    /// PRAM by Lipton and Sandberg (1988).
    pub(super) fn is_pipelined(&self) -> bool {
        self.has_views(|a, b| self.session_order(a, b))
    }

    /// Causal memory by Ahamad et al. (1995).
    pub(super) fn is_causal_memory(&self) -> bool {
        let causality = self.causality();
        self.has_views(|a, b| causality[a][b])
    }

    /// Causal convergence by Bouajjani et al. (2017): all sessions share the order of the writes.
    pub(super) fn is_causally_convergent(&self) -> bool {
        let causality = self.causality();
        let before = |a: usize, b: usize| causality[a][b];
        self.is_arbitrated(
            &self.all(|event| !event.is_write),
            &self.all(|event| event.is_write),
            before,
            before,
        )
    }

    /// Returns whether `writes` have an order that keeps `before`, in which each of `reads` returns
    /// the last write that is visible to it.
    fn is_arbitrated(
        &self,
        reads: &[usize],
        writes: &[usize],
        before: impl Fn(usize, usize) -> bool,
        is_visible: impl Fn(usize, usize) -> bool,
    ) -> bool {
        has_order(&[], writes, &|order, next, rest| {
            let is_hidden = |read: &usize| {
                let is_seen =
                    self.0[*read].of.key == self.0[next].of.key && is_visible(next, *read);
                is_seen && self.0[*read].source.is_none_or(|source| order.contains(&source))
            };
            !reads.iter().any(is_hidden) && !rest.iter().any(|later| before(*later, next))
        })
    }

    /// The guarantees of Terry et al. (1994), with an order of the writes for each session and key.
    fn keeps_guarantees(&self, model: Model) -> bool {
        use Model::*;
        let is_combined = matches!(model, Pram | Causal);
        let depends = self.closure(|a, b| {
            let is_same_key = self.0[a].of.key == self.0[b].of.key;
            let follows = match model {
                ReadYourWrites | MonotonicReads => self.session_order(a, b) && is_same_key,
                MonotonicWrites | Pram => self.session_order(a, b),
                WritesFollowReads => self.had_read(a, b),
                _ => self.session_order(a, b) || self.had_read(a, b),
            };
            self.0[a].is_write && self.0[b].is_write && follows
        });

        let writes = self.all(|event| event.is_write);
        let shown = |write: usize, to: usize| {
            self.had_read(write, to) || is_combined && self.session_order(write, to)
        };
        let implied = |write: usize, to| {
            writes.iter().any(|later| depends[write][*later] && shown(*later, to))
        };
        let seen = |write, to| shown(write, to) || implied(write, to);

        self.all(|event| !event.is_write).into_iter().all(|read| {
            let Event { of, source, .. } = self.0[read];
            let on_key = self.writes_of(read);
            if matches!(model, MonotonicWrites | WritesFollowReads) {
                return !on_key.iter().any(|&write| match source {
                    Some(source) => depends[source][write] && seen(write, read),
                    None => implied(write, read),
                });
            }

            let is_own = |event: &Event| (event.of.session, event.of.key) == (of.session, of.key);
            let before = |a: usize, b: usize| {
                let replaces = is_combined || model == ReadYourWrites && self.precedes(a, b);
                depends[a][b] || replaces && is_own(&self.0[b]) && seen(a, b)
            };
            let is_visible = |write, read| match model {
                ReadYourWrites => self.session_order(write, read),
                _ => seen(write, read),
            };
            self.is_arbitrated(
                &self.all(|event| is_own(event) && !event.is_write),
                &on_key,
                before,
                is_visible,
            )
        })
    }

    /// Returns whether all final reads of some key show values that one earlier write replaced.
    pub(super) fn has_lost_write(&self, model: Model) -> bool {
        let causality = self.causality();
        self.all(|event| event.is_write).into_iter().any(|write| {
            let reads = self.all(|event| event.of.is_final && event.of.key == self.0[write].of.key);
            let readers = self.all(|event| event.source == Some(write) && model != Model::Causal);
            let is_older = |source: usize| {
                let follows = |to: &usize| {
                    let is_ordered =
                        model == Model::OrderedSequential && self.0[*to].of.write.is_some();
                    causality[source][*to] || is_ordered && self.real_time(source, *to)
                };
                source != write && readers.iter().chain([&write]).any(follows)
            };
            let misses = |read: &usize| {
                let first =
                    reads.iter().find(|other| self.0[**other].of.read == self.0[*read].of.read);
                self.real_time(write, *read) && self.0[*first.unwrap()].source.is_none_or(is_older)
            };
            !reads.is_empty() && reads.iter().all(misses)
        })
    }

    pub(super) fn keeps(&self, model: Model) -> bool {
        let is_ordered = model == Model::OrderedSequential;
        match model {
            // Lamport (1979); Lev-Ari et al. (2017).
            Model::OrderedSequential | Model::Sequential => {
                let before = |a, b: usize| {
                    self.session_order(a, b)
                        || is_ordered && self.0[b].is_write && self.real_time(a, b)
                };
                !self.has_lost_write(model) && self.is_serial(&self.all(|_| true), true, before)
            }
            // Lamport (1986): the value of a last write before the read, or of an overlapping one.
            Model::ReadAfterWrite => self.all(|event| !event.is_write).into_iter().all(|read| {
                let source = self.0[read].source;
                let is_between = |write| {
                    self.precedes(write, read)
                        && source.is_none_or(|source| self.precedes(source, write))
                };
                let is_premature = source.is_some_and(|source| self.precedes(read, source));
                !is_premature && !self.writes_of(read).into_iter().any(is_between)
            }),
            // Burckhardt (2014): any two final reads fit one order of the writes.
            Model::Eventual => {
                let reads = self.all(|event| event.of.is_final);
                reads.iter().flat_map(|a| reads.iter().map(|b| [*a, *b])).all(|[a, b]| {
                    let is_visible = |write, read| self.real_time(write, read);
                    let is_open = |read: usize| {
                        self.0[read].source.is_some_and(|source| !is_visible(source, read))
                    };
                    let is_excused = is_open(a)
                        || is_open(b)
                        || a != b && self.0[a].of.read == self.0[b].of.read;
                    is_excused
                        || self.is_arbitrated(&[a, b], &self.writes_of(a), |_, _| false, is_visible)
                })
            }
            Model::Causal => !self.has_lost_write(model) && self.keeps_guarantees(model),
            _ => self.keeps_guarantees(model),
        }
    }

    pub(super) fn is_linearizable(&self) -> bool {
        self.is_serial(&self.all(|_| true), true, |a, b| self.precedes(a, b))
    }
}
