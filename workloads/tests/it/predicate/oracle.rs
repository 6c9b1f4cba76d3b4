//! Compares the table of levels with a judge that executes the transactions in every order.
//!
//! The judge follows Cerone, Bernardi and Gotsman (2015): each transaction sees a set of earlier ones, and a level
//! restricts that set. It has no graph and no versions. `ORACLE_HISTORIES` is the number of histories.

use super::*;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

const ROWS: u64 = 4;

/// Sets of rows and of transactions are bit masks.
#[derive(Clone, Copy)]
enum Statement {
    Insert(u64),
    Delete(u64),
    Read { range: u64, found: u64 },
}

struct Txn {
    steps: Vec<Statement>,
    outcome: Kind,
    process: u64,
    start: u64,
    end: u64,
}

fn members(set: u64) -> impl Iterator<Item = usize> {
    (0..8).filter(move |bit| set >> bit & 1 == 1)
}

fn apply(rows: u64, step: &Statement) -> u64 {
    match step {
        Statement::Insert(row) => rows | row,
        Statement::Delete(row) => rows & !row,
        Statement::Read { .. } => rows,
    }
}

/// Returns whether a transaction can run on `rows`. At repeatable read, it may miss the rows that it has not met.
fn runs_on(txn: &Txn, mut rows: u64, allows_phantoms: bool) -> bool {
    let mut met = if allows_phantoms { 0 } else { u64::MAX };
    txn.steps.iter().all(|step| {
        let before = rows;
        rows = apply(rows, step);
        let (Statement::Insert(these)
        | Statement::Delete(these)
        | Statement::Read { found: these, .. }) = *step;
        met |= these;
        match *step {
            Statement::Insert(_) => true,
            Statement::Delete(row) => before & row != 0,
            Statement::Read { range, found } => {
                txn.outcome != Kind::Ok || found == rows & range & met
            }
        }
    })
}

/// Returns whether a transaction meets only its own rows and those that were `committed` at some time.
fn reads_committed(txn: &Txn, mut committed: u64) -> bool {
    txn.steps.iter().all(|step| match *step {
        Statement::Insert(row) => {
            committed |= row;
            true
        }
        Statement::Delete(row) => committed & row != 0,
        Statement::Read { found, .. } => txn.outcome != Kind::Ok || found & !committed == 0,
    })
}

/// Returns whether a legal execution begins with `order`, which has the set that each transaction sees.
fn can_finish(all: &[Txn], level: &str, order: &[(usize, u64)]) -> bool {
    // A set of transactions or of rows is a bit mask.
    let set = |part: &[(usize, u64)]| part.iter().fold(0, |set, (txn, _)| set | 1 << txn);
    let rows = |seen: u64| {
        let visible = order.iter().filter(|(txn, _)| seen >> txn & 1 == 1);
        visible.flat_map(|(txn, _)| &all[*txn].steps).fold(0, apply)
    };
    let done = set(order);
    let prefixes = Vec::from_iter((0..=order.len()).map(|end| set(&order[..end])));
    let left =
        || (0..all.len()).filter(|txn| done >> txn & 1 == 0 && all[*txn].outcome != Kind::Fail);

    left().all(|txn| all[txn].outcome == Kind::Info)
        || left().any(|next| {
            let txn = &all[next];
            let is_ordered = |earlier: &Txn| match level.contains("session") || level == "causal" {
                true => earlier.process == txn.process,
                false => level.starts_with("str"),
            };
            let must_see = |earlier: &Txn| {
                earlier.outcome == Kind::Ok && earlier.end < txn.start && is_ordered(earlier)
            };
            let needed = (0..all.len())
                .filter(|place| must_see(&all[*place]))
                .fold(0, |set, place| set | 1 << place);

            let is_closed = |seen: &u64| {
                order.iter().all(|(place, past)| seen >> place & 1 == 0 || past & !seen == 0)
            };
            let subsets = (0..=done).filter(|seen| seen & !done == 0);
            let allowed = match level {
                "read-atomic" => subsets.collect(),
                "causal" => subsets.filter(is_closed).collect(),
                // Writes cannot conflict, because a delete must see the only other write of its row.
                _ if level.ends_with("snapshot-isolation") => prefixes.clone(),
                _ => vec![done],
            };

            let is_legal = |seen: &u64| match level.ends_with("read-committed") {
                true => reads_committed(
                    txn,
                    prefixes.iter().fold(0, |ever, prefix| ever | rows(*prefix)),
                ),
                false => runs_on(txn, rows(*seen), level == "repeatable-read"),
            };

            let sets = allowed.into_iter().filter(|seen| needed & !seen == 0).filter(is_legal);
            // Only in a causal execution does it matter later which set was seen.
            let mut sets = sets.take(if level == "causal" { usize::MAX } else { 1 });
            sets.any(|seen| can_finish(all, level, &[order, &[(next, seen)]].concat()))
        })
}

/// Draws transactions that see most of the earlier ones, and sometimes get a wrong answer.
fn draw(seed: u64) -> Vec<Txn> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut below = |bound: u64| rng.next_u64() % bound;
    let mut all = Vec::<Txn>::new();
    let mut inserted = 0;
    let mut deleted = 0;

    for number in 0..3 + below(3) {
        let seen = all.iter().filter(|txn| txn.outcome != Kind::Fail && below(4) > 0);
        let mut rows = seen.flat_map(|txn| &txn.steps).fold(0, apply);
        let outcome =
            *[Kind::Fail, Kind::Info, Kind::Info].get(below(10) as usize).unwrap_or(&Kind::Ok);

        let mut steps = Vec::new();
        let before = (inserted, deleted);
        for _ in 0..1 + below(4) {
            let row = 1 << below(ROWS);
            let kind = below(3);
            rows ^= if below(25) == 0 { row } else { 0 };
            steps.push(if kind > 0 && rows & !deleted & row != 0 {
                deleted |= row;
                Statement::Delete(row)
            } else if kind > 0 && inserted & row == 0 {
                inserted |= row;
                Statement::Insert(row)
            } else {
                let range = [0b1111, 0b0011, 0b1110, row][below(4) as usize];
                Statement::Read { range, found: rows & range }
            });
            rows = apply(rows, &steps[steps.len() - 1]);
        }

        if outcome == Kind::Fail {
            (inserted, deleted) = before;
        }

        let start = 2 * number + below(4);
        let wanted = below(2);
        let is_over = |txn: &Txn| txn.end < start && txn.outcome != Kind::Info;
        let is_free = all.iter().filter(|txn| txn.process == wanted).all(is_over);
        let process = if is_free { wanted } else { 2 + number };
        all.push(Txn { steps, outcome, process, start, end: start + below(4) });
    }
    all
}

fn record(all: &[Txn]) -> History {
    let step = |step: &Statement| match *step {
        Statement::Insert(row) => json!(["insert", row.ilog2()]),
        Statement::Delete(row) => json!(["delete", row.ilog2()]),
        Statement::Read { range, found } => {
            json!(["r", [range.trailing_zeros(), range.ilog2()], Vec::from_iter(members(found))])
        }
    };
    history(all.iter().map(|txn| {
        (txn.process, txn.start, txn.end, txn.outcome, txn.steps.iter().map(step).collect())
    }))
}

#[test]
fn every_level_agrees_with_the_oracle() {
    let count =
        std::env::var("ORACLE_HISTORIES").map_or(1000, |text| text.parse().expect("a number"));
    let mut strongest = std::collections::BTreeMap::new();

    for seed in 0..count {
        let all = draw(seed);
        let history = record(&all);
        let found = judge(&history, None).isolation;
        *strongest.entry(found.strongest()).or_insert(0) += 1;
        for (at, result) in
            found.levels.iter().filter(|result| LEVELS.contains(&result.level)).enumerate()
        {
            let expected =
                if can_finish(&all, result.level, &[]) { Verdict::Valid } else { Verdict::Invalid };
            assert_eq!(result.ruling, expected, "seed {seed}: {result:?}\n{}", text(&history));
            if at == seed as usize % LEVELS.len() {
                assert_eq!(
                    judge(&history, Some(result.level)).isolation.judgement.ruling,
                    expected,
                    "seed {seed}"
                );
            }
        }
    }

    println!("histories by their strongest level: {strongest:?}");
    assert!(strongest.len() >= 6, "{strongest:?}");
}

const LEVELS: [&str; 12] = [
    "strict-serializable",
    "strong-session-serializable",
    "serializable",
    "repeatable-read",
    "strong-snapshot-isolation",
    "strong-session-snapshot-isolation",
    "snapshot-isolation",
    "causal",
    "read-atomic",
    "strong-read-committed",
    "strong-session-read-committed",
    "read-committed",
];
