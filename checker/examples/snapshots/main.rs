//! Measures the check of registers on histories of a store with snapshot isolation.
//!
//! ```text
//! cargo run --release -p checker --example snapshots
//! cargo run --release -p checker --example snapshots -- transactions=100000 sessions=50
//! cargo run --release -p checker --example snapshots -- folder=histories
//! ```
//!
//! | setting | default | meaning |
//! |---|---|---|
//! | `transactions` | 10000 | how many transactions commit |
//! | `sessions` | 25 | how many run at a time |
//! | `keys` | 1500 | how many registers there are |
//! | `operations` | 8 | operations of a transaction: half of them reads, half blind writes |
//! | `lag` | 0 | how many starts and ends a snapshot may be behind, as on a replica |
//! | `seed` | 1 | |
//! | `folder` | | where to write the histories for `harness check`, instead of measuring |
//!
//! A transaction reads the state at its start. It commits unless another transaction has written one
//! of its keys since then, and the history leaves out those that abort. Keys are chosen evenly, or
//! by Zipf's law (`hot`). Each history is checked with its times, and with only the order of each
//! session, as in the files of AWDIT and IsoVista.
//!
//! Each column names one level, except `table`, which asks for all levels as `harness check` does
//! without `--consistency`. A cell shows the verdict, for `table` that on snapshot isolation.

mod store;

use checker::transactions::{History, Level, check};
use checker::{Limits, Verdict};
use std::error::Error;
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};
use store::{Op, Settings, Transaction, by_session, events, simulate, with_times, without_times};

/// The time after which a check is stopped.
const PATIENCE: Duration = Duration::from_secs(8);

const NAMED: [(&str, Level); 5] = [
    ("snapshot", Level::SnapshotIsolation),
    ("session snapshot", Level::StrongSessionSnapshotIsolation),
    ("causal", Level::Causal),
    ("read-atomic", Level::ReadAtomic),
    ("serializable", Level::Serializable),
];

/// Writes the history with times as EDN, and without times in IsoVista's format.
fn write_files(transactions: &[Transaction], path: &Path) -> Result<(), Box<dyn Error>> {
    let mut edn = String::new();
    let mut text = String::new();
    let function = |op: &Op| if op.is_write { 'w' } else { 'r' };
    for (is_end, txn) in events(transactions) {
        let Transaction { session, ops, .. } = &transactions[txn];
        let kind = if is_end { "ok" } else { "invoke" };
        write!(edn, "{{:type :{kind}, :process {session}, :f :txn, :value [")?;
        for op in ops {
            // A read has no value until it ends. The initial value, 0, is written as `nil`.
            let is_known = op.is_write || (is_end && op.value > 0);
            let value = if is_known { op.value.to_string() } else { "nil".to_owned() };
            write!(edn, "[:{} {} {value}]", function(op), op.key)?;
        }
        edn.push_str("]}\n");
    }
    for (txn, Transaction { session, ops, .. }) in by_session(transactions).into_iter().enumerate()
    {
        for op in ops {
            writeln!(text, "{}({},{},{session},{txn})", function(op), op.key, op.value)?;
        }
    }
    std::fs::write(path.with_extension("edn"), edn)?;
    Ok(std::fs::write(path.with_extension("txt"), text)?)
}

/// Returns the time for checking `levels`, with the verdict on `shown`.
fn measure(history: &History, levels: &[Level], shown: Level) -> Result<String, Box<dyn Error>> {
    let start = Instant::now();
    let report = check(history, levels, Limits::default(), &|| start.elapsed() > PATIENCE);
    let milliseconds = start.elapsed().as_millis();
    for found in &report.levels {
        if found.ruling == Verdict::Invalid && Level::SnapshotIsolation.implies(found.level) {
            return Err(format!("a correct store was accused: {report:?}").into());
        }
    }
    let found = report.levels.iter().find(|found| found.level == shown).ok_or("no ruling")?;
    Ok(format!("{:?} {milliseconds} ms", found.ruling).to_lowercase())
}

fn print_row(cells: impl IntoIterator<Item = String>) -> Result<(), Box<dyn Error>> {
    let line: String = cells.into_iter().map(|cell| format!("{cell:>18}")).collect();
    Ok(writeln!(std::io::stdout(), "{line}")?)
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut settings = Settings {
        transactions: 10_000,
        sessions: 25,
        keys: 1_500,
        operations: 8,
        lag: 0,
        seed: 1,
    };
    let mut folder = None;
    for argument in std::env::args().skip(1) {
        let (name, value) = argument.split_once('=').ok_or("write settings as `name=value`")?;
        match name {
            "transactions" => settings.transactions = value.parse()?,
            "sessions" => settings.sessions = value.parse()?,
            "keys" => settings.keys = value.parse()?,
            "operations" => settings.operations = value.parse()?,
            "lag" => settings.lag = value.parse()?,
            "seed" => settings.seed = value.parse()?,
            "folder" => folder = Some(value.to_owned()),
            _ => return Err(format!("there is no setting `{name}`").into()),
        }
    }

    let histories =
        [("even", false), ("hot", true)].map(|(name, is_hot)| (name, simulate(&settings, is_hot)));
    if let Some(folder) = folder {
        return histories
            .iter()
            .try_for_each(|(name, all)| write_files(all, &Path::new(&folder).join(name)));
    }

    let columns = ["history"].into_iter().chain(NAMED.map(|(name, _)| name)).chain(["table"]);
    print_row(columns.map(str::to_owned))?;

    let table = Vec::from_iter(Level::ALL.into_iter().rev());
    for (keys, all) in &histories {
        for (times, history) in [("times", with_times(all)), ("sessions", without_times(all))] {
            let mut row = vec![format!("{keys}, {times}")];
            for (_, level) in NAMED {
                row.push(measure(&history, &[level], level)?);
            }
            row.push(measure(&history, &table, Level::SnapshotIsolation)?);
            print_row(row)?;
        }
    }
    Ok(())
}
