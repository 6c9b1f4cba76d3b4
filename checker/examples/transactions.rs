//! Measures the check of isolation levels on histories of a correct system.
//!
//! ```text
//! cargo run --release -p checker --example transactions
//! cargo run --release -p checker --example transactions -- 22000000
//! cargo run --release -p checker --example transactions -- registers 100000
//! cargo run --release -p checker --example transactions -- snapshot 100000
//! ```
//!
//! The number is the size of the history in transactions. Without a number, the sizes are 1,000 to
//! 10 million. By default, the keys hold lists and the system is strictly serializable. The
//! argument `registers` selects registers, and `snapshot` selects snapshot isolation.
//!
//! Transactions are like those of Elle's generator: 20 clients use 10 keys at a time, some keys
//! much more than others. A transaction has 1 to 4 operations, half of them reads. One transaction
//! in a hundred has an unknown outcome. After up to 256 appends, a new key replaces the old one.
//!
//! `collect` is the time to generate the transactions and to add them to a `History`, with lists as
//! text. All times are CPU times, which are less sensitive to other load. Memory is the peak of the
//! process, including the history.

use checker::transactions::{DataType, History, Level, Outcome, Report, ValueId, check};
use checker::{Limits, Verdict};
use std::error::Error;
use std::fs;
use std::io::Write;
use std::time::Duration;

const CLIENTS: usize = 20;
const ACTIVE_KEYS: usize = 10;
const MOST_APPENDS: u32 = 257;

/// A small random number generator (SplitMix64).
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % limit as u64) as usize
    }
}

/// Which histories are generated.
#[derive(Clone, Copy, PartialEq, Eq)]
enum System {
    Lists,
    Registers,
    /// Lists under snapshot isolation.
    Snapshot,
}

impl System {
    fn data_type(self) -> DataType {
        if self == Self::Registers { DataType::Register } else { DataType::List }
    }
}

/// An operation on a key: a write of a value, or a read with the number of writes that it sees.
#[derive(Clone, Copy)]
enum Op {
    Write(u32, ValueId),
    Read(u32, u32),
}

type Ops = [Option<Op>; 4];

/// The state of a client.
#[derive(Clone, Copy)]
enum Client {
    Idle,
    /// The client began a transaction. Under snapshot isolation, its operations are already chosen.
    Began(u32, Option<Ops>),
    Executed(u32, Ops, Outcome),
}

/// A key in use, with the number of its values. The values are 1, 2, 3 and so on.
#[derive(Clone, Copy)]
struct Key {
    number: u32,
    values: u32,
    most: u32,
}

/// A correct store.
struct Store {
    random: Random,
    keys: u32,
    /// The keys in use, the most popular first.
    active: Vec<Key>,
}

impl Store {
    fn new() -> Self {
        let mut new = Self { random: Random(1), keys: 0, active: Vec::new() };
        new.active = (0..ACTIVE_KEYS).map(|_| new.add_key()).collect();
        new
    }

    fn add_key(&mut self) -> Key {
        let share = self.random.below(1_000) as f64 / 1_000.0;
        self.keys += 1;
        let most = 1 + (f64::from(MOST_APPENDS - 1) * share.powi(3)) as u32;
        Key { number: self.keys - 1, values: 0, most }
    }

    /// Chooses the operations of a transaction. The reads return the current state.
    fn read(&mut self) -> Ops {
        let mut ops: Ops = [None; 4];
        for place in 0..1 + self.random.below(ops.len()) {
            // Each active key is chosen half as often as the one before it. The last takes the remainder.
            let key = (0..ACTIVE_KEYS - 1).find(|_| self.random.below(2) == 0);
            let key = self.active[key.unwrap_or(ACTIVE_KEYS - 1)];
            // A transaction sees its own last write of the key.
            let own = ops.iter().flatten().rev().find_map(|op| match op {
                Op::Write(number, value) if *number == key.number => Some(*value),
                _ => None,
            });
            let values = own.unwrap_or(key.values);
            let is_read = self.random.below(2) == 0 || values == key.most;
            ops[place] = Some(if is_read {
                Op::Read(key.number, values)
            } else {
                Op::Write(key.number, values + 1)
            });
        }
        ops
    }

    /// Applies the writes of a transaction, unless another transaction wrote the same keys after
    /// its reads.
    fn commit(&mut self, ops: Ops) -> Outcome {
        let mut after = self.active.clone();
        for op in ops.into_iter().flatten() {
            let Op::Write(number, value) = op else { continue };
            match after.iter_mut().find(|key| key.number == number) {
                Some(key) if key.values + 1 == value => key.values = value,
                _ => return Outcome::Fail,
            }
        }
        for key in &mut after {
            if key.values == key.most {
                *key = self.add_key();
            }
        }
        self.active = after;
        // One commit in a hundred loses its connection before the reply.
        if self.random.below(100) == 0 { Outcome::Info } else { Outcome::Ok }
    }
}

/// The text of the longest list. All other lists are prefixes of this list.
struct ListText {
    text: String,
    /// The end offset in `text` of each prefix, indexed by its number of elements.
    ends: Vec<usize>,
}

impl ListText {
    fn new() -> Self {
        let mut new = Self { text: String::new(), ends: vec![0] };
        for value in 1..=MOST_APPENDS {
            if value > 1 {
                new.text.push(' ');
            }
            new.text.push_str(&value.to_string());
            new.ends.push(new.text.len());
        }
        new
    }

    fn first(&self, count: u32) -> &[u8] {
        &self.text.as_bytes()[..self.ends[count as usize]]
    }
}

/// Parses the next number of a list.
fn next(text: &[u8]) -> Option<(ValueId, usize)> {
    let start = text.iter().position(u8::is_ascii_digit)?;
    let digits = text[start..].iter().take_while(|byte| byte.is_ascii_digit());
    let (value, length) = digits.fold((0, start), |(value, end), digit| {
        (value * 10 + ValueId::from(digit - b'0'), end + 1)
    });
    Some((value, length))
}

fn generate(transactions: usize, system: System) -> History {
    let mut history = History::new(system.data_type());
    let mut store = Store::new();
    let lists = ListText::new();
    let mut clients: Vec<_> = (0..CLIENTS as u64).map(|process| (process, Client::Idle)).collect();

    while history.len() < transactions {
        let client = store.random.below(CLIENTS);
        let (process, state) = &mut clients[client];
        *state = match *state {
            Client::Idle => {
                let snapshot = (system == System::Snapshot).then(|| store.read());
                Client::Began(history.invoke(*process), snapshot)
            }
            Client::Began(txn, snapshot) => {
                let ops = snapshot.unwrap_or_else(|| store.read());
                Client::Executed(txn, ops, store.commit(ops))
            }
            Client::Executed(txn, ops, outcome) => {
                // After an unknown outcome, the client continues as a new process.
                *process += if outcome == Outcome::Info { CLIENTS as u64 } else { 0 };
                complete(&mut history, txn, outcome, ops, &lists);
                Client::Idle
            }
        };
    }

    // Others may have read from a transaction that took effect but is still open, so record its writes.
    for (_, state) in clients {
        if let Client::Executed(txn, ops, Outcome::Ok | Outcome::Info) = state {
            complete(&mut history, txn, Outcome::Info, ops, &lists);
        }
    }
    history
}

fn complete(history: &mut History, txn: u32, outcome: Outcome, ops: Ops, lists: &ListText) {
    let data_type = history.data_type();
    let mut operations = history.complete(txn, outcome);
    for op in ops.into_iter().flatten() {
        match (op, data_type) {
            (Op::Write(key, value), _) => operations.write(key, value),
            (Op::Read(key, count), DataType::List) => {
                operations.read_text(key, lists.first(count), next)
            }
            (Op::Read(key, count), DataType::Register) => {
                operations.read_register(key, Some(count).filter(|count| *count > 0))
            }
        };
    }
}

/// Returns the CPU time that this process has used.
fn processor_time() -> Result<Duration, Box<dyn Error>> {
    // The kernel updates the value on a context switch.
    std::thread::yield_now();
    let text = fs::read_to_string("/proc/self/schedstat")?;
    Ok(Duration::from_nanos(text.split(' ').next().unwrap_or("0").parse()?))
}

fn peak_megabytes() -> Result<u64, Box<dyn Error>> {
    let status = fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or("0 kB");
    Ok(line.trim().trim_end_matches(" kB").parse::<u64>()? / 1_024)
}

/// Returns an error if a verdict is wrong, because timing a wrong answer is meaningless.
fn expect(system: System, report: &Report) -> Result<(), Box<dyn Error>> {
    for found in &report.levels {
        let is_broken = system == System::Snapshot && found.level.implies(Level::Serializable);
        let expected = if is_broken { Verdict::Invalid } else { Verdict::Valid };
        if found.ruling != expected {
            return Err(format!("{found:?}: {:?}", report.anomalies).into());
        }
    }
    Ok(())
}

/// Prints the average times for this many transactions.
fn measure(transactions: usize, system: System) -> Result<(), Box<dyn Error>> {
    let runs = (1_000_000 / transactions).clamp(1, 200) as u32;
    // The time to generate the history, to check all levels, and to check only serializability.
    let mut times = [Duration::ZERO; 3];
    for _ in 0..runs {
        let start = processor_time()?;
        let history = generate(transactions, system);
        times[0] += processor_time()? - start;
        for (time, levels) in times[1..].iter_mut().zip([&Level::ALL[..], &[Level::Serializable]]) {
            let start = processor_time()?;
            let report = check(&history, levels, Limits::default(), &|| false);
            *time += processor_time()? - start;
            expect(system, &report)?;
        }
    }

    let [collect, all, one_level] =
        times.map(|time| time.as_secs_f64() * 1_000.0 / f64::from(runs));
    let each = all * 1e6 / transactions as f64;
    let memory = peak_megabytes()?;
    print_row([
        transactions.to_string(),
        format!("{collect:.2} ms"),
        format!("{all:.2} ms"),
        format!("{each:.0} ns"),
        format!("{one_level:.2} ms"),
        format!("{memory} MB"),
    ])
}

fn print_row(cells: [String; 6]) -> Result<(), Box<dyn Error>> {
    let line = cells.map(|cell| format!("{cell:>14}")).concat();
    Ok(writeln!(std::io::stdout(), "{line}")?)
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut system = System::Lists;
    let mut sizes = Vec::new();
    for argument in std::env::args().skip(1) {
        match argument.as_str() {
            "registers" => system = System::Registers,
            "snapshot" => system = System::Snapshot,
            size => sizes.push(size.parse()?),
        }
    }
    if sizes.is_empty() {
        sizes = vec![1_000, 100_000, 1_000_000, 10_000_000];
    }
    let names = ["transactions", "collect", "all levels", "each", "serializable", "memory"];
    print_row(names.map(str::to_owned))?;
    sizes.into_iter().try_for_each(|size| measure(size, system))
}
