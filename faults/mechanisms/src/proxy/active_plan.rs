//! The state shared by all connections of the proxy: the current plan, and the connection resets caused by earlier plans.
//!
//! [`ActivePlan`] lives on the proxy's thread. The plan changes only between a connection's steps, never during one.
//! Connections detect a change by comparing epochs. A flapping link that is held or released changes the plan too.

use super::counters::{add, count};
use super::direction::{Caller, Direction};
use super::shared::Shared;
use faults::{AcceptPolicy, AppliedPlan, ClientRule, Heal, Link, LinkRule, NetworkPlan};
use history::NodeId;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Waker;
use tokio::time::Instant;

/// How many heals have reset the connections of a link or client. `all` counts heals that reset every connection, and
/// `some` counts heals that reset a random subset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Resets {
    pub(super) all: u64,
    pub(super) some: u64,
    /// The seed of the last heal that reset a random subset.
    pub(super) seed: u64,
}

/// The current rule for one direction of a connection, and the resets that earlier heals caused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct CurrentRule {
    pub(super) rule: LinkRule,
    pub(super) resets: Resets,
    /// When the rule's seed took effect. Random delays and flaps are timed from this moment. `None` if no rule with
    /// this seed slows or flaps a link.
    pub(super) since: Option<Instant>,
}

/// The directions in a [`RuleScope`]: from the client to the node, and back.
const INWARD: bool = true;
const OUTWARD: bool = false;

/// The traffic that a rule of a plan applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RuleScope {
    Link(Link),
    Clients(NodeId, bool),
    Connection(u64, bool),
}

/// The plan in effect. Clones refer to the same plan.
#[derive(Clone, Debug)]
pub(super) struct ActivePlan(Rc<Inner>);

#[derive(Debug)]
struct Inner {
    shared: Arc<Shared>,
    /// How many times the plan in effect has changed, including flaps.
    epoch: Cell<u64>,
    /// How many plans have been put into effect.
    plans: Cell<u64>,
    base: RefCell<NetworkPlan>,
    top: RefCell<NetworkPlan>,
    /// The nodes that have lost power.
    unpowered: RefCell<BTreeSet<NodeId>>,
    /// The combination of `base` and `top`, with each flap in its current phase.
    plan: RefCell<NetworkPlan>,
    next_flap: Cell<Option<Instant>>,
    /// The flapping links that are currently held, each with its forwarded byte count at the start of the hold.
    flapped: RefCell<BTreeMap<Link, u64>>,
    resets: RefCell<BTreeMap<RuleScope, Resets>>,
    /// When each seed took effect. Only the seeds of rules that slow or flap a link are included.
    since: RefCell<BTreeMap<u64, Instant>>,
    /// For each rate-limited link, the time at which it finishes sending its queued bytes. The key is
    /// [`Direction::link_number`].
    busy_until: RefCell<BTreeMap<u32, Rc<Cell<Instant>>>>,
    wakers: RefCell<BTreeMap<u64, Waker>>,
}

impl ActivePlan {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self(Rc::new(Inner {
            shared,
            epoch: Cell::new(0),
            plans: Cell::new(0),
            base: RefCell::default(),
            top: RefCell::default(),
            unpowered: RefCell::default(),
            plan: RefCell::default(),
            next_flap: Cell::default(),
            flapped: RefCell::default(),
            resets: RefCell::default(),
            since: RefCell::default(),
            busy_until: RefCell::default(),
            wakers: RefCell::default(),
        }))
    }

    pub(super) fn shared(&self) -> &Arc<Shared> {
        &self.0.shared
    }

    /// Returns how many times the plan in effect has changed.
    pub(super) fn epoch(&self) -> u64 {
        self.0.epoch.get()
    }

    /// Registers a connection to be woken at every change, until [`ActivePlan::forget`].
    pub(super) fn wake(&self, connection: u64, waker: &Waker) {
        self.0.wakers.borrow_mut().insert(connection, waker.clone());
    }

    pub(super) fn forget(&self, connection: u64) {
        self.0.wakers.borrow_mut().remove(&connection);
    }

    pub(super) fn apply(&self, plan: NetworkPlan) -> AppliedPlan {
        self.0.top.replace(plan);
        self.replace_plan()
    }

    pub(super) fn set_base(&self, plan: NetworkPlan) -> AppliedPlan {
        self.0.base.replace(plan);
        self.replace_plan()
    }

    /// Switches the machine of a node off or on.
    pub(super) fn set_power(&self, node: NodeId, is_on: bool) -> AppliedPlan {
        if is_on {
            self.0.unpowered.borrow_mut().remove(&node);
        } else {
            self.0.unpowered.borrow_mut().insert(node);
        }
        self.switch_plan()
    }

    /// Switches all machines on, and removes all rules except the base plan.
    pub(super) fn release(&self) -> AppliedPlan {
        self.0.unpowered.take();
        self.apply(NetworkPlan::default())
    }

    /// Returns the rules that silence the machines that are off. Their connections are reset when they return. They cannot
    /// stay half-open, because the proxy's kernel would answer the keepalives by which a correct peer finds that out.
    fn silence(&self) -> NetworkPlan {
        let unpowered = self.0.unpowered.borrow();
        let rule = LinkRule { accept: AcceptPolicy::Hang, ..LinkRule::hold(Heal::Cut) };
        let is_silent =
            |link: &Link| unpowered.contains(&link.from) || unpowered.contains(&link.to);
        let both = ClientRule { inward: rule, outward: rule };
        NetworkPlan {
            rules: self.0.shared.links().filter(is_silent).map(|link| (link, rule)).collect(),
            clients: unpowered.iter().map(|node| (*node, both)).collect(),
            ..NetworkPlan::default()
        }
    }

    fn replace_plan(&self) -> AppliedPlan {
        self.0.plans.set(self.0.plans.get() + 1);
        self.switch_plan()
    }

    /// Returns the time of the next flap transition.
    pub(super) fn next_flap(&self) -> Option<Instant> {
        self.0.next_flap.get()
    }

    /// Holds or releases each flapping link that is due.
    pub(super) fn flap(&self) -> AppliedPlan {
        self.switch_plan()
    }

    /// Combines the lasting rules (`base`), those of the faults (`top`) and those for machines that
    /// are off, and puts them into effect in a single step. Returns the counters of that moment.
    fn switch_plan(&self) -> AppliedPlan {
        let inner = &self.0;
        let now = Instant::now();
        let mut new = inner.top.borrow().clone().and(&inner.base.borrow()).and(&self.silence());
        self.track_seeds(&new, now);
        self.apply_flaps(&mut new, now);
        let applied = AppliedPlan {
            epoch: inner.plans.get(),
            counters: inner.shared.read_link_counters(),
            clients: inner.shared.read_client_counters(),
        };
        let old = inner.plan.replace(new);
        self.count_resets(&old);
        inner.epoch.set(inner.epoch.get() + 1);
        for waker in inner.wakers.borrow().values() {
            waker.wake_by_ref();
        }
        applied
    }

    /// Records when the seeds of new rules took effect, and forgets the seeds that the plan no longer contains.
    fn track_seeds(&self, plan: &NetworkPlan, now: Instant) {
        let old = self.0.since.take();
        let mut since = BTreeMap::new();
        for (_, rule) in scopes(plan) {
            let uses_seed = rule.is_slow() || rule.flap.is_some();
            if uses_seed {
                let seed = rule.pace.seed;
                since.insert(seed, old.get(&seed).copied().unwrap_or(now));
            }
        }
        self.0.since.replace(since);
        let has_rate_limit = scopes(plan).any(|(_, rule)| rule.pace.bytes_per_second != 0);
        if !has_rate_limit {
            self.0.busy_until.borrow_mut().clear();
        }
    }

    /// Releases every flapping link that is in its delivering phase, and computes the time of the next transition.
    /// Also counts the holds, and the bytes that leaked during each.
    fn apply_flaps(&self, plan: &mut NetworkPlan, now: Instant) {
        let since = self.0.since.borrow();
        let mut next: Option<Instant> = None;
        for (&link, rule) in &mut plan.rules {
            let mut is_held_by_flap = false;
            if rule.holds()
                && let Some(flap) = rule.flap
            {
                let start = since.get(&rule.pace.seed).copied().unwrap_or(now);
                let (holds, until) = flap.at(now - start);
                let change = start + until;
                next = Some(next.map_or(change, |next| next.min(change)));
                is_held_by_flap = holds;
                if !holds {
                    rule.mode = faults::LinkMode::Deliver;
                }
            }
            self.track_hold(link, is_held_by_flap);
        }
        self.end_holds_outside(plan);
        self.0.next_flap.set(next);
    }

    /// Counts a flap when a hold of `link` begins. When the hold ends, counts the bytes that were
    /// forwarded meanwhile as leaked.
    fn track_hold(&self, link: Link, is_held: bool) {
        let Some(counters) = self.0.shared.link_counters(link) else { return };
        let forwarded = counters.forwarded.load(Relaxed);
        let mut forwarded_at_hold = self.0.flapped.borrow_mut();
        if is_held {
            forwarded_at_hold.entry(link).or_insert_with(|| {
                count(&counters.flaps);
                forwarded
            });
        } else if let Some(before) = forwarded_at_hold.remove(&link) {
            add(&counters.leaked, usize::try_from(forwarded - before).unwrap_or(usize::MAX));
        }
    }

    /// Forgets the held links that have left the plan, and counts what leaked in their last hold.
    fn end_holds_outside(&self, plan: &NetworkPlan) {
        self.0.flapped.borrow_mut().retain(|&link, before| {
            if plan.rules.contains_key(&link) {
                return true;
            }
            let Some(counters) = self.0.shared.link_counters(link) else { return true };
            let passed = counters.forwarded.load(Relaxed) - *before;
            add(&counters.leaked, usize::try_from(passed).unwrap_or(usize::MAX));
            false
        });
    }

    /// Counts a reset for each link or client whose hold has just ended, if the rule heals by reset.
    fn count_resets(&self, old: &NetworkPlan) {
        let new = self.0.plan.borrow();
        let mut resets = self.0.resets.borrow_mut();
        for (scope, rule) in scopes(old) {
            if !rule.holds() || rule_of(&new, scope).holds() {
                continue;
            }
            match rule.heal {
                Heal::Deliver => {}
                Heal::Cut => resets.entry(scope).or_default().all += 1,
                Heal::Mixed => {
                    let resets = resets.entry(scope).or_default();
                    resets.some += 1;
                    resets.seed = rule.pace.seed;
                }
            }
        }
    }

    /// Returns how a new connection from this caller is treated at the moment.
    pub(super) fn accept(&self, caller: Caller) -> AcceptPolicy {
        let plan = self.0.plan.borrow();
        let [forth, back] = caller.scopes().map(|scope| rule_of(&plan, scope));
        let back = if back.holds() { back.accept } else { AcceptPolicy::Serve };
        forth.accept.max(back)
    }

    /// Returns the rule of a direction. A rule for one connection replaces that for all clients of its node, but the
    /// resets of both count.
    pub(super) fn current_rule(&self, direction: Direction) -> CurrentRule {
        let plan = self.0.plan.borrow();
        let resets = self.0.resets.borrow();
        let resets_of = |scope| resets.get(&scope).copied().unwrap_or_default();

        let (rule, resets) = match direction {
            Direction::Peer(link) => {
                let scope = RuleScope::Link(link);
                (rule_of(&plan, scope), resets_of(scope))
            }
            Direction::Client { node, connection, inward } => {
                let own_scope = RuleScope::Connection(connection, inward);
                let all = RuleScope::Clients(node, inward);
                let has_own_rule = plan.connections.contains_key(&connection);
                let rule = rule_of(&plan, if has_own_rule { own_scope } else { all });

                let own_resets = resets_of(own_scope);
                let node_resets = resets_of(all);
                let seed = if has_own_rule { own_resets.seed } else { node_resets.seed };
                (
                    rule,
                    Resets {
                        all: own_resets.all + node_resets.all,
                        some: own_resets.some + node_resets.some,
                        seed,
                    },
                )
            }
        };

        CurrentRule { rule, resets, since: self.0.since.borrow().get(&rule.pace.seed).copied() }
    }

    /// Returns when the link with this [`Direction::link_number`] finishes sending its queued bytes. All connections of
    /// the link share the value.
    pub(super) fn busy_until(&self, link_number: u32) -> Rc<Cell<Instant>> {
        let mut lanes = self.0.busy_until.borrow_mut();
        Rc::clone(lanes.entry(link_number).or_insert_with(|| Rc::new(Cell::new(Instant::now()))))
    }
}

impl Caller {
    /// Returns the two directions whose rules decide how the caller's new connections are treated.
    fn scopes(self) -> [RuleScope; 2] {
        match self.dialler {
            Some(dialler) => {
                let link = Link::new(dialler, self.target);
                [RuleScope::Link(link), RuleScope::Link(link.reversed())]
            }
            None => {
                [RuleScope::Clients(self.target, INWARD), RuleScope::Clients(self.target, OUTWARD)]
            }
        }
    }
}

/// Returns every rule of a plan, with the traffic that it applies to.
fn scopes(plan: &NetworkPlan) -> impl Iterator<Item = (RuleScope, LinkRule)> {
    let links = plan.rules.iter().map(|(&link, &rule)| (RuleScope::Link(link), rule));
    let clients = plan.clients.iter().flat_map(|(&node, rule)| {
        [
            (RuleScope::Clients(node, INWARD), rule.inward),
            (RuleScope::Clients(node, OUTWARD), rule.outward),
        ]
    });
    let connections = plan.connections.iter().flat_map(|(&id, rule)| {
        [
            (RuleScope::Connection(id, INWARD), rule.inward),
            (RuleScope::Connection(id, OUTWARD), rule.outward),
        ]
    });
    links.chain(clients).chain(connections)
}

fn rule_of(plan: &NetworkPlan, scope: RuleScope) -> LinkRule {
    let (rule, inward) = match scope {
        RuleScope::Link(link) => return plan.rule(link),
        RuleScope::Clients(node, inward) => (plan.clients.get(&node), inward),
        RuleScope::Connection(id, inward) => (plan.connections.get(&id), inward),
    };
    let rule = rule.copied().unwrap_or_default();
    if inward { rule.inward } else { rule.outward }
}
