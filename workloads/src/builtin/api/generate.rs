//! Draws a script for each object, and hands its requests to the clients, one at a time.

use super::offer::{
    self, CREATE, DROP, OFFER, ObjectKind, Offer, SCRIPTED, Script, Step, Template, is_rejected,
};
use crate::{Caller, Completion, Generator, Invocation};
use history::Random;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZeroU16;

/// The bounds on the length of a script. Short scripts make short proofs, and long ones reach deep states.
const LENGTHS: [u64; 5] = [5, 10, 20, 40, 80];
/// How often a request is tried that certainly was not served. Its client may be pinned to a follower.
const ATTEMPTS: u32 = 8;

/// Creates the generator of a run. If there are `scripts`, which must pass [`Offer::check`], the objects play them in turn.
#[must_use]
pub fn generator(seed: u64, scripts: Vec<Script>) -> Box<dyn Generator> {
    Box::new(ApiGenerator {
        random: Random::new(seed, 0),
        scripts,
        offer: None,
        waiting: Vec::new(),
        in_flight: BTreeMap::new(),
        reads: Vec::new(),
        untried: BTreeSet::new(),
    })
}

struct ApiGenerator {
    random: Random,
    scripts: Vec<Script>,
    offer: Option<Offer>,
    waiting: Vec<BusyObject>,
    /// The objects with an open request, by worker.
    in_flight: BTreeMap<usize, BusyObject>,
    /// A read for each object so far.
    reads: Vec<Invocation>,
    /// The requests that no finished object has accepted since its last drop, by kind and name.
    untried: BTreeSet<(String, String)>,
}

/// An object that has requests left.
struct BusyObject {
    name: String,
    kind: String,
    steps: VecDeque<Step>,
    failures: u32,
    /// The requests that it has accepted since its last drop.
    accepted: Vec<String>,
}

impl Generator for ApiGenerator {
    fn next(&mut self, caller: &Caller) -> Invocation {
        let Some(offer) = &self.offer else { return offer::ask_for_offer() };
        if caller.reads_only {
            return self.reads.last().cloned().unwrap_or_else(offer::ask_for_offer);
        }
        let object = self.waiting.pop().unwrap_or_else(|| {
            let Script { kind, steps } = match self.reads.len().checked_rem(self.scripts.len()) {
                Some(turn) => draw_arguments(self.scripts[turn].clone(), offer, &mut self.random),
                None => draw_script(offer, &self.untried, &mut self.random),
            };
            let name = format!("o{}", self.reads.len() + 1);
            self.reads.push(offer::read(&kind, &name));
            BusyObject { name, kind, steps: steps.into(), failures: 0, accepted: Vec::new() }
        });
        let mut invocation =
            offer.invocation(&object.kind, &object.name, &object.steps[0], object.steps.len() == 1);
        if !self.scripts.is_empty() {
            invocation.value[SCRIPTED] = true.into();
        }
        self.in_flight.insert(caller.worker, object);
        invocation
    }

    fn complete(&mut self, caller: &Caller, invocation: &Invocation, completion: &Completion) {
        if invocation.f == OFFER
            && self.offer.is_none()
            && let Completion::Ok(answer) = completion
        {
            self.offer = Offer::parse(answer).ok();
            for (kind, offered) in self.offer.iter().flat_map(|offer| &offer.0) {
                self.untried
                    .extend(offered.requests.keys().map(|name| (kind.clone(), name.clone())));
            }
        }

        let Some(mut object) = self.in_flight.remove(&caller.worker) else { return };
        match completion {
            // Less can be proved about this object now, so further requests go to others.
            Completion::Info { .. } => return,
            // A failed request stays at the front, and is sent again.
            Completion::Fail { .. } if object.failures + 1 < ATTEMPTS => object.failures += 1,
            // The object was never created, so the rest of its script is given up.
            Completion::Fail { .. } if object.steps[0].name == CREATE => return,
            _ => {
                object.failures = 0;
                let name = object.steps.pop_front().map(|step| step.name);
                if name.as_deref() == Some(DROP) {
                    object.accepted.clear();
                } else if matches!(completion, Completion::Ok(answer) if !is_rejected(answer)) {
                    object.accepted.extend(name);
                }
            }
        }

        if object.steps.is_empty() {
            for name in object.accepted {
                self.untried.remove(&(object.kind.clone(), name));
            }
        } else {
            self.waiting.push(object);
        }
    }

    /// The newest objects come first, because they have been read least.
    fn final_reads(&self) -> Vec<Invocation> {
        self.reads.iter().rev().cloned().collect()
    }
}

/// Draws the arguments of the steps that have none.
fn draw_arguments(mut script: Script, offer: &Offer, random: &mut Random) -> Script {
    for step in script.steps.iter_mut().filter(|step| step.args.is_empty()) {
        if let Some(template) = offer.template(&script.kind, &step.name) {
            *step = template.step(&step.name, |size| random.below(size as u64) as usize);
        }
    }
    script
}

/// Draws a script from a subset of one kind's requests. If all took part, some would always undo the others. Half of the
/// scripts end with an `untried` request. More would starve the others if the server rejects it for good.
fn draw_script(offer: &Offer, untried: &BTreeSet<(String, String)>, random: &mut Random) -> Script {
    let preferred = untried.iter().nth(random.below(2 * untried.len().max(1) as u64) as usize);
    let mut kinds = Vec::from_iter(&offer.0);
    kinds.retain(|(name, _)| preferred.is_none_or(|(kind, _)| kind == *name));
    let (name, kind) =
        kinds[random.weighted_index(kinds.iter().map(|(_, kind)| weight(kind.weight)))];
    let mut subset = draw_subset(kind, random);

    let bound = LENGTHS[random.below(LENGTHS.len() as u64) as usize];
    let length = bound - random.below(bound / 2 + 1);
    let create = kind.create.as_ref().map(|template| (CREATE, template));
    let mut templates: Vec<(&str, &Template)> = Vec::from_iter(create);

    // A third of the objects are dropped after some request. Unless that is their last, they are created again.
    let dropped_after = 1 + random.below(length * 3);
    for number in 1..=length {
        let weights = subset.iter().map(|(_, request)| weight(request.weight));
        let (name, request) = subset[random.weighted_index(weights)];
        templates.push((name, request));
        if let Some(drop) = &kind.drop
            && number == dropped_after
        {
            templates.push((DROP, drop));
            templates.extend(if number < length { create } else { None });
            // The same requests would overwrite what the drop has left behind.
            subset = draw_subset(kind, random);
        }
    }

    if let Some((_, request)) = preferred.filter(|_| dropped_after != length) {
        templates.push((request, &kind.requests[request]));
    }

    let mut choose = |size: usize| random.below(size as u64) as usize;
    let steps = templates.iter().map(|(name, template)| template.step(name, &mut choose));
    Script { kind: name.clone(), steps: steps.collect() }
}

fn draw_subset<'a>(kind: &'a ObjectKind, random: &mut Random) -> Vec<(&'a String, &'a Template)> {
    let quarters = 1 + random.below(3);
    let mut subset = Vec::new();
    while subset.is_empty() {
        subset.extend(&kind.requests);
        subset.retain(|(_, request)| weight(request.weight) > 1 || random.below(4) < quarters);
    }
    subset
}

fn weight(stated: Option<NonZeroU16>) -> u64 {
    stated.map_or(1, |weight| weight.get().into())
}
