//! A simulated store of registers with snapshot isolation.

use checker::transactions::{DataType, History, Outcome};

/// The settings of a simulation. `main.rs` describes them.
pub(crate) struct Settings {
    pub(crate) transactions: usize,
    pub(crate) sessions: usize,
    pub(crate) keys: usize,
    pub(crate) operations: usize,
    pub(crate) lag: usize,
    pub(crate) seed: usize,
}

/// A small random number generator (SplitMix64).
struct Random(u64);

impl Random {
    /// Returns a number from 0 up to, but without, 1.
    fn fraction(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) >> 11) as f64 / (1_u64 << 53) as f64
    }
}

/// A write or a read. The values of a key count from 1, and 0 is the initial value.
pub(crate) struct Op {
    pub(crate) is_write: bool,
    pub(crate) key: usize,
    pub(crate) value: u32,
}

pub(crate) struct Transaction {
    pub(crate) session: usize,
    snapshot: usize,
    start: usize,
    end: usize,
    pub(crate) ops: Vec<Op>,
}

/// Runs the store, and returns the committed transactions in the order in which they began.
pub(crate) fn simulate(settings: &Settings, is_hot: bool) -> Vec<Transaction> {
    let keys = settings.keys;
    let mut random = Random(settings.seed as u64);
    // For each key: the time and value of each commit, and the last value handed out.
    let mut versions = vec![vec![(0, 0)]; keys];
    let mut used = vec![0; keys];
    let mut open: Vec<Option<Transaction>> = (0..settings.sessions).map(|_| None).collect();

    let mut committed = Vec::new();
    let mut now = 0_usize;
    while committed.len() < settings.transactions {
        now += 1;
        let session = (random.fraction() * open.len() as f64) as usize;
        if let Some(transaction) = open[session].take() {
            let writes = || transaction.ops.iter().filter(|op| op.is_write);
            let is_unchanged = |op: &Op| {
                versions[op.key].last().is_some_and(|last| last.0 <= transaction.snapshot)
            };
            // The first committer wins: a transaction aborts if a key that it writes has changed.
            if writes().all(is_unchanged) {
                writes().for_each(|op| versions[op.key].push((now, op.value)));
                committed.push(Transaction { end: now, ..transaction });
            }
            continue;
        }

        let snapshot = now.saturating_sub((random.fraction() * settings.lag as f64) as usize);
        let mut ops: Vec<Op> = Vec::new();
        while ops.len() < settings.operations.min(keys) {
            let share = random.fraction();
            let is_write = random.fraction() < 0.5;
            // With hot keys, the logarithm of the key is uniform, so the low keys get most operations.
            let key =
                if is_hot { (keys as f64 + 1.0).powf(share) - 1.0 } else { share * keys as f64 };
            let key = key as usize;
            if ops.iter().all(|op| op.key != key) {
                used[key] += u32::from(is_write);
                let read = versions[key]
                    .iter()
                    .rfind(|version| version.0 <= snapshot)
                    .map_or(0, |version| version.1);
                ops.push(Op { is_write, key, value: if is_write { used[key] } else { read } });
            }
        }
        open[session] = Some(Transaction { session, snapshot, start: now, end: 0, ops });
    }

    committed.sort_by_key(|transaction| transaction.start);
    committed
}

/// Returns the starts (`false`) and ends (`true`) in the order of time, each with its transaction.
pub(crate) fn events(transactions: &[Transaction]) -> Vec<(bool, usize)> {
    let mut events =
        Vec::from_iter((0..transactions.len()).flat_map(|txn| [(false, txn), (true, txn)]));
    events.sort_by_key(
        |(is_end, txn)| if *is_end { transactions[*txn].end } else { transactions[*txn].start },
    );
    events
}

fn complete(history: &mut History, txn: usize, transaction: &Transaction) {
    let mut operations = history.complete(txn as u32, Outcome::Ok);
    for Op { is_write, key, value } in &transaction.ops {
        match is_write {
            true => operations.write(*key as u32, *value),
            false => operations.read_register(*key as u32, Some(*value).filter(|value| *value > 0)),
        };
    }
}

pub(crate) fn with_times(transactions: &[Transaction]) -> History {
    let mut history = History::new(DataType::Register);
    for (is_end, txn) in events(transactions) {
        if is_end {
            complete(&mut history, txn, &transactions[txn]);
        } else {
            history.invoke(transactions[txn].session as u64);
        }
    }
    history
}

/// Returns the transactions session by session, which hides the order between the sessions.
pub(crate) fn by_session(transactions: &[Transaction]) -> Vec<&Transaction> {
    let mut sorted = Vec::from_iter(transactions);
    sorted.sort_by_key(|transaction| transaction.session);
    sorted
}

pub(crate) fn without_times(transactions: &[Transaction]) -> History {
    let mut history = History::new(DataType::Register);
    let sorted = by_session(transactions);
    // The first completion keeps the order of the session. The second one, after all invocations,
    // makes the sessions concurrent.
    for transaction in &sorted {
        let txn = history.invoke(transaction.session as u64);
        history.complete(txn, Outcome::Ok);
    }
    for (txn, transaction) in sorted.iter().enumerate() {
        complete(&mut history, txn, transaction);
    }
    history
}
