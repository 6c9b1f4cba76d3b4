//! Simulates three replicas under partitions. Each design keeps one model, and no stronger one.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

const REPLICAS: usize = 3;
/// How many steps a partition lasts, and the time between two partitions.
const PHASE: u64 = 3000;

/// How replicas exchange their writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Design {
    /// Writes go through one log, and reads are local.
    Log,
    /// A write is acknowledged before it is in the log. Only the writer's next read waits for it.
    Buffer,
    /// Writes and reads ask two replicas, and reads do not write back.
    Quorum,
    /// A replica fetches all that another has applied, in that order.
    Gossip,
    /// A replica fetches only the other's own writes.
    Fifo,
}

/// Each design with the model that it keeps.
pub(crate) const DESIGNS: [(Design, &str); 5] = [
    (Design::Log, "ordered-sequential"),
    (Design::Buffer, "sequential"),
    (Design::Quorum, "read-after-write"),
    (Design::Gossip, "causal"),
    (Design::Fifo, "pram"),
];

/// A read or a write. Each write has its position plus one as its value, and keys start at 0.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Record {
    pub(crate) process: u32,
    pub(crate) key: u32,
    pub(crate) is_write: bool,
    pub(crate) value: u32,
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) is_unknown: bool,
}

/// A write: its key, its value, and the replica that received it.
type Entry = (usize, u32, usize);

#[derive(Clone, Default)]
struct Replica {
    values: Vec<u32>,
    applied: Vec<Entry>,
    has_applied: Vec<bool>,
    /// How much it has fetched from each replica.
    fetched: [usize; REPLICAS],
    buffer: Vec<(u32, Entry)>,
}

struct Store {
    design: Design,
    replicas: Vec<Replica>,
    isolated: Option<usize>,
}

/// Returns the operations in the order of their starts. One write in a hundred gets no answer.
pub(crate) fn simulate(
    design: Design,
    count: usize,
    clients: usize,
    keys: usize,
    seed: u64,
) -> Vec<Record> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut below = |bound: usize| random.next_u32() as usize % bound;
    let values = vec![0; keys];
    let has_applied = vec![false; count + 1];
    let replicas = vec![Replica { values, has_applied, ..Replica::default() }; REPLICAS];
    let mut store = Store { design, replicas, isolated: None };
    // For each client: its process, and its open operation with whether that has taken effect.
    let mut sessions = Vec::from_iter((0..clients as u32).map(|process| (process, None)));

    let mut records = Vec::<Record>::new();
    let mut ended = 0;
    let mut time = 0;
    while ended < count {
        time += 1;
        // Replica 0 is never isolated: it is the leader in the designs that have one.
        store.isolated = [None, Some(1), None, Some(2)][(time / PHASE % 4) as usize];
        // Three draws in four name no replica as the source and fetch nothing, so the replicas lag.
        store.fetch(below(REPLICAS), below(4 * REPLICAS));

        let client = below(clients);
        let replica = client % REPLICAS;
        let (process, open) = &mut sessions[client];
        match *open {
            None if records.len() < count => {
                *open = Some((records.len(), false));
                let is_refused = design == Design::Log && store.isolated == Some(replica);
                let is_write = below(2) == 0 && !is_refused;
                let key = below(keys) as u32;
                let value = records.len() as u32 + 1;
                let process = *process;
                let is_unknown = is_write && below(100) == 0;
                records.push(Record {
                    process,
                    key,
                    is_write,
                    value,
                    start: time,
                    end: 0,
                    is_unknown,
                });
            }
            None => {}
            Some((at, false)) => *open = Some((at, store.perform(replica, &mut records[at]))),
            Some((at, true)) => {
                records[at].end = time;
                *open = None;
                ended += 1;
                // After an unknown outcome, the client continues as a new process.
                *process += if records[at].is_unknown { clients as u32 } else { 0 };
            }
        }
    }
    records
}

impl Store {
    fn apply(&mut self, replica: usize, entry @ (key, value, _): Entry) {
        let replica = &mut self.replicas[replica];
        if !std::mem::replace(&mut replica.has_applied[value as usize], true) {
            let newest = if self.design == Design::Quorum { replica.values[key] } else { 0 };
            replica.values[key] = value.max(newest);
            replica.applied.push(entry);
        }
    }

    /// Lets replica `to` catch up with replica `from`, unless they are cut off from each other or the
    /// design forbids it. The writes that `to` has buffered reach the leader first.
    fn fetch(&mut self, to: usize, from: usize) {
        let is_cut = self.isolated.is_some_and(|node| node == to || node == from);
        let has_leader = matches!(self.design, Design::Log | Design::Buffer);
        if is_cut || from >= REPLICAS || has_leader && from != 0 {
            return;
        }
        for (_, entry) in std::mem::take(&mut self.replicas[to].buffer) {
            self.apply(0, entry);
        }
        while let Some(&entry) = self.replicas[from].applied.get(self.replicas[to].fetched[from]) {
            self.replicas[to].fetched[from] += 1;
            if self.design != Design::Fifo || entry.2 == from {
                self.apply(to, entry);
            }
        }
    }

    /// Lets an operation take effect. Returns false if it must be continued later.
    fn perform(&mut self, replica: usize, record: &mut Record) -> bool {
        let key = record.key as usize;
        // In a quorum, the second replica is one of the other two.
        let next = (replica + 1 + record.value as usize % 2) % REPLICAS;
        let entry = (key, record.value, replica);
        let own = &mut self.replicas[replica];

        match (self.design, record.is_write) {
            (Design::Log, true) if self.isolated == Some(replica) => return false,
            (Design::Log, true) => {
                self.apply(0, entry);
                self.fetch(replica, 0);
            }
            (Design::Buffer, true) => own.buffer.push((record.process, entry)),
            (Design::Quorum, true) => {
                // The write takes two steps: first the client's replica applies it, and then the second one.
                let is_second = own.has_applied[record.value as usize];
                if is_second && self.isolated == Some(replica) {
                    return false;
                }
                self.apply(if is_second { next } else { replica }, entry);
                return is_second;
            }
            (_, true) => self.apply(replica, entry),
            _ if own.buffer.iter().any(|write| write.0 == record.process) => return false,
            (Design::Quorum, _) => {
                record.value = own.values[key].max(self.replicas[next].values[key])
            }
            _ => record.value = own.values[key],
        }
        true
    }
}
