//! Proofs by cases, for violations that depend on the order of writes.
//!
//! No read shows which of two writes to a register came first, or which of two unread appends. So
//! a single cycle proves nothing if one of its steps needs such an order. A proof is then a list of
//! cycles. Each cycle supposes the orders that its steps need, and every order of the writes agrees
//! with the suppositions of some cycle. `prover` finds these cycles, and `explain` words them.
//!
//! The anomaly is named after the mildest cycle of the proof. A history with a G-single cycle in
//! one order and a G2 cycle in the other shows only G2, because the system may have used that order.

mod prover;

use super::accesses::{Accesses, KeyAccesses};
use super::anomaly::{Anomaly, AnomalyKind, Proof, Reason, Step};
use super::dependencies::Kind;
use super::graph::{Graph, Link};
use super::history::{KeyId, TxnId};
use super::level::{Isolation, Level, Order};
use super::solver::Contradiction;
use crate::Budget;

/// A proof by cases is sought only if a contradiction has at most this many transactions.
const MOST_TRANSACTIONS: usize = 1_000;
/// How many steps the search for the cases may take: about half a second of work.
const STEPS: u64 = 30_000_000;

/// What the anomalies of a [`Report`](super::Report) assume about the order of writes, and why the
/// other orders do not help.
#[derive(Clone, Debug, Default)]
pub struct Cases(Vec<Finding>);

impl Cases {
    /// Returns the keys that the explanation of an anomaly mentions, in ascending order.
    pub fn keys(&self, anomaly: &Anomaly) -> Vec<KeyId> {
        let cases = self.of(anomaly).iter().flatten();
        let steps = cases.flat_map(|(step, basis)| match basis {
            Basis::Follows(cause) => vec![step, cause],
            Basis::Shown | Basis::Supposed => vec![step],
        });
        let mut keys: Vec<_> = match &anomaly.proof {
            Proof::Cycle(own) => own.iter().chain(steps).filter_map(Step::key).collect(),
            Proof::Access { key, .. } | Proof::Conflict { key, .. } => vec![*key],
        };
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    pub(super) fn push(&mut self, finding: Finding) {
        self.0.push(finding);
    }

    /// Returns the cases of an anomaly. Empty if they are unknown.
    pub(super) fn of(&self, anomaly: &Anomaly) -> &[Case] {
        // Callers may rotate the cycle, so it is not compared.
        let found = self.0.iter().find(|Finding { anomaly: other, .. }| {
            (other.kind, other.rules_out) == (anomaly.kind, anomaly.rules_out)
                && other.transactions == anomaly.transactions
        });
        found.map_or(&[], |finding| &finding.cases)
    }
}

/// A cycle, with the basis of each step.
pub(super) type Case = Vec<(Step, Basis)>;

/// How the order of writes that a step needs is known.
#[derive(Clone, Debug)]
pub(super) enum Basis {
    /// The step needs no such order, or a read of a list shows the order.
    Shown,
    /// The order is supposed, and other cases deal with the opposite order.
    Supposed,
    /// The order follows from this dependency between the two writers.
    Follows(Step),
}

/// An anomaly with its cases. The first case is the cycle of the anomaly.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) anomaly: Anomaly,
    pub(super) cases: Vec<Case>,
}

impl Finding {
    /// Returns the anomaly of some cases, whose proof also needs `transactions`. If there is only one
    /// case and it supposes an order, the other cases are not listed.
    pub(super) fn from_cases(
        cases: Vec<Case>,
        rules_out: Level,
        mut transactions: Vec<TxnId>,
    ) -> Self {
        let (steps, bases): (Vec<_>, Vec<_>) = cases[0].iter().cloned().unzip();
        let kinds = Vec::from_iter(steps.iter().map(|step| match step.reason {
            Reason::Read { .. } => Kind::Read,
            Reason::Write { .. } => Kind::Write,
            Reason::Overwrite { .. } => Kind::Overwrite,
            Reason::Process => Kind::Process,
            Reason::RealTime => Kind::RealTime,
        }));

        let is_partial =
            cases.len() == 1 && bases.iter().any(|basis| matches!(basis, Basis::Supposed));
        let kind =
            if is_partial { AnomalyKind::CyclicVersions } else { AnomalyKind::of_cycle(&kinds) };

        transactions.extend(steps.iter().map(|step| step.from));
        transactions.sort_unstable();
        transactions.dedup();
        Self {
            anomaly: Anomaly { kind, rules_out, transactions, proof: Proof::Cycle(steps) },
            cases,
        }
    }
}

impl From<Anomaly> for Finding {
    fn from(anomaly: Anomaly) -> Self {
        Self { anomaly, cases: Vec::new() }
    }
}

/// An order of two writes to a key. The transactions are indexes in a [`Part`]'s graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct WriteOrder {
    pub(super) key: KeyId,
    pub(super) earlier: u32,
    pub(super) later: u32,
}

impl WriteOrder {
    fn reversed(self) -> Self {
        Self { key: self.key, earlier: self.later, later: self.earlier }
    }
}

/// What is known about a few transactions.
pub(super) struct Part {
    /// The dependencies that hold in every order of the writes.
    pub(super) graph: Graph,
    pub(super) accesses: Accesses,
    /// One order for each pair of writes whose order is unknown.
    pub(super) open: Vec<WriteOrder>,
}

/// Returns one order for each pair of writes to a key for which `is_open` accepts both writes.
/// `is_open` receives the key and the index of the writer.
pub(super) fn open_orders(
    accesses: &Accesses,
    is_open: impl Fn(KeyId, u32) -> bool,
) -> Vec<WriteOrder> {
    let mut orders = Vec::new();
    for KeyAccesses { key, accesses } in accesses.by_key() {
        let mut writers = Vec::new();
        for (place, read_from) in accesses {
            let is_write = read_from.is_none();
            if is_write && is_open(key, place) {
                writers.push(place);
            }
        }
        writers.sort_unstable();
        for (index, later) in writers.iter().copied().enumerate() {
            orders.extend(writers[..index].iter().map(|&earlier| WriteOrder {
                key,
                earlier,
                later,
            }));
        }
    }
    orders
}

/// What a proof needs to know about lists or registers.
pub(super) trait Evidence {
    /// Returns what is known about these transactions.
    fn part(&self, transactions: Vec<TxnId>, level: Level) -> Part;

    /// Returns the step for a dependency, and adds the transactions that show it to `shown_by`.
    fn step(&self, link: Link, shown_by: &mut Vec<TxnId>) -> Step;

    /// Returns a transaction whose read proves that `txn` committed, if its outcome is unknown.
    fn witness(&self, txn: TxnId) -> Option<TxnId>;

    /// Returns whether a dependency needs an order of writes that no read shows.
    fn is_open(&self, link: Link) -> bool;
}

/// A cycle, with the order of writes that each dependency needs.
type Cycle = Vec<(Link, Option<WriteOrder>)>;

/// Turns a contradiction into an anomaly with a proof by cases. If that proof is too hard to find,
/// the anomaly is `CyclicVersions`, with the cycle of one order.
pub(super) fn prove(
    evidence: &dyn Evidence,
    level: Level,
    contradiction: Contradiction,
    budget: &mut Budget<'_>,
) -> Finding {
    let Contradiction { links, mut support, .. } = contradiction;
    support.sort_unstable();
    support.dedup();

    if support.len() <= MOST_TRANSACTIONS {
        let part = evidence.part(support.clone(), level);
        let cycles = budget.at_most(STEPS, |budget| prover::cycles(part, level, budget));
        if let Ok(Some(cycles)) = cycles {
            return by_cases(evidence, level, cycles);
        }
    }

    // Fall back to the contradiction's own cycle. If that needs an order of writes that no read
    // shows, it is no proof alone, so all supporting transactions are listed too.
    let mut anomaly = of_cycle(evidence, level, &links);
    if links.iter().any(|link| evidence.is_open(*link)) {
        anomaly.kind = AnomalyKind::CyclicVersions;
        for txn in support {
            anomaly.transactions.push(txn);
            anomaly.transactions.extend(evidence.witness(txn));
        }
        anomaly.transactions.sort_unstable();
        anomaly.transactions.dedup();
    }
    anomaly.into()
}

/// Returns the anomaly for a cycle that holds in every order of the writes.
pub(super) fn of_cycle(evidence: &dyn Evidence, level: Level, links: &[Link]) -> Anomaly {
    let mut transactions = Vec::new();
    let steps = links.iter().map(|link| evidence.step(*link, &mut transactions)).collect();
    transactions.sort_unstable();
    transactions.dedup();
    let kinds: Vec<_> = links.iter().map(|link| link.kind).collect();
    let kind = AnomalyKind::of_cycle(&kinds);
    Anomaly { kind, rules_out: level, transactions, proof: Proof::Cycle(steps) }
}

/// Adds the reasons to a cycle in which each `ww` step leads to a transaction that read the earlier
/// value before it wrote the later one.
pub(super) fn of_overwritten_reads(anomaly: Anomaly) -> Finding {
    let Proof::Cycle(steps) = &anomaly.proof else { return anomaly.into() };
    let basis = |step: &Step| match step.reason {
        Reason::Write { key, earlier, .. } => {
            Basis::Follows(Step { reason: Reason::Read { key, value: earlier }, ..*step })
        }
        _ => Basis::Shown,
    };
    let case = steps.iter().map(|step| (step.clone(), basis(step))).collect();
    Finding { anomaly, cases: vec![case] }
}

/// Turns cycles that together rule out every order of the writes into an anomaly. The mildest cycle
/// becomes the first case and names the anomaly.
fn by_cases(evidence: &dyn Evidence, level: Level, cycles: Vec<Cycle>) -> Finding {
    let mut rules_out = level;
    if level.isolation() >= Isolation::Snapshot {
        rules_out = weakest_level(&cycles);
    }

    // A case that only contradicts one dependency between the writers becomes the reason for the
    // opposite order.
    let causes: Vec<_> = cycles.iter().filter_map(cause).collect();
    let mut cycles: Vec<_> = cycles.into_iter().filter(|cycle| cause(cycle).is_none()).collect();
    move_mildest_to_front(&mut cycles);

    // `evidence.step` adds the transactions that show each step.
    let mut transactions = Vec::new();
    let mut explain = |(link, order): &(Link, Option<WriteOrder>)| {
        let basis = match causes.iter().find(|(caused, _)| Some(*caused) == *order) {
            Some((_, cause)) => Basis::Follows(evidence.step(*cause, &mut transactions)),
            None if order.is_some() => Basis::Supposed,
            None => Basis::Shown,
        };
        (evidence.step(*link, &mut transactions), basis)
    };
    let cases: Vec<Case> =
        cycles.iter().map(|cycle| cycle.iter().map(&mut explain).collect()).collect();

    transactions.sort_unstable();
    transactions.dedup();
    let proof = Proof::Cycle(cases[0].iter().map(|(step, _)| step.clone()).collect());
    Finding { anomaly: Anomaly { kind: class(&cycles[0]), rules_out, transactions, proof }, cases }
}

/// Moves the mildest cycle to the front, and keeps the order of the others. Of equally mild cycles,
/// takes the one that best agrees with the order of the invocations.
fn move_mildest_to_front(cycles: &mut [Cycle]) {
    let first = (0..cycles.len()).min_by_key(|place| {
        let orders = cycles[*place].iter().filter_map(|(_, order)| *order);
        let inversions = orders.filter(|order| order.earlier > order.later).count();
        (std::cmp::Reverse(class(&cycles[*place])), inversions)
    });
    cycles[..=first.unwrap_or(0)].rotate_right(1);
}

/// Returns the opposite order and the dependency that causes it, if a cycle consists only of a
/// supposed order and that dependency.
fn cause(cycle: &Cycle) -> Option<(WriteOrder, Link)> {
    let ([(supposed, Some(order)), (cause, None)] | [(cause, None), (supposed, Some(order))]) =
        cycle[..]
    else {
        return None;
    };
    let is_direct = matches!(cause.kind, Kind::Read | Kind::Process | Kind::RealTime);
    (supposed.kind == Kind::Write && is_direct).then_some((order.reversed(), cause))
}

fn class(cycle: &Cycle) -> AnomalyKind {
    AnomalyKind::of_cycle(&Vec::from_iter(cycle.iter().map(|(link, _)| link.kind)))
}

/// Returns the weakest variant of snapshot isolation or serializability that forbids all cycles.
fn weakest_level(cycles: &[Cycle]) -> Level {
    let has_skew = cycles.iter().any(|cycle| class(cycle) == AnomalyKind::G2Item);
    let isolation = if has_skew { Isolation::Serializable } else { Isolation::Snapshot };
    let orders = cycles.iter().flatten().map(|(link, _)| match link.kind {
        Kind::RealTime => Order::RealTime,
        Kind::Process => Order::Process,
        Kind::Write | Kind::Read | Kind::Overwrite => Order::Any,
    });
    let parts = (isolation, orders.max().unwrap_or(Order::Any));
    let found = Level::ALL.into_iter().find(|level| (level.isolation(), level.order()) == parts);
    found.unwrap_or(Level::StrictSerializable)
}

impl Step {
    fn key(&self) -> Option<KeyId> {
        match self.reason {
            Reason::Write { key, .. }
            | Reason::Read { key, .. }
            | Reason::Overwrite { key, .. } => Some(key),
            Reason::Process | Reason::RealTime => None,
        }
    }
}
