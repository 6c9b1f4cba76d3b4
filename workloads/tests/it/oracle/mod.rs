//! Compares the verdicts on random small histories with a brute-force search. The search shares no code with the
//! workloads.
//!
//! Each history is recorded from a simple object that a few clients call. Many events have equal times, values repeat,
//! numbers exceed 64 bits, and operations fail or have unknown outcomes. In some histories one answer is changed
//! afterwards. Each history is written in the harness's own format and read again, which tests the reader too.
//!
//! `ORACLE_HISTORIES` is the number of histories per workload, `ORACLE_SEED` the first seed, and `ORACLE_WORKLOAD`
//! the only workload to test. The nightly run judges a million histories in total.

mod eventual;
mod messages;
mod object;
mod objects;
pub(crate) mod random;
mod record;
mod search;

use crate::options;
use checker::Verdict;
use random::Random;
use record::{RecordedHistory, record};
use workloads::by_name;

/// The number of histories per workload if `ORACLE_HISTORIES` is not set.
const HISTORIES: u64 = 1_000;

/// Judges a history by brute force. Returns `None` if either verdict is acceptable.
type Truth = fn(&RecordedHistory) -> Option<bool>;

/// Returns the seeds of a workload's histories, or `None` if the workload is not to be tested.
fn seeds(workload: &str) -> Option<std::ops::Range<u64>> {
    let setting = |name: &str| std::env::var(name).ok();
    let number = |name, default| {
        setting(name).map_or(default, |text| text.parse::<u64>().expect("a whole number"))
    };
    let first = number("ORACLE_SEED", 1);
    let count = number("ORACLE_HISTORIES", HISTORIES);
    setting("ORACLE_WORKLOAD").is_none_or(|only| only == workload).then_some(first..first + count)
}

/// Tests one workload: records histories with `record` and compares each verdict with `truth`. Returns a summary.
fn compare(workload: &str, record: fn(&mut Random) -> RecordedHistory, truth: Truth) -> String {
    let Some(seeds) = seeds(workload) else {
        return format!("{workload}: skipped, ORACLE_WORKLOAD names another");
    };

    let count = seeds.end - seeds.start;
    let mut seen = [0_u64; 3];
    for seed in seeds {
        let recorded = record(&mut Random::new(seed));
        let text = recorded.text(workload);
        let verdict = verdict(workload, &text).unwrap_or_else(|error| {
            panic!("{workload}, seed {seed}: refused, {error}\n{text}");
        });

        let expected = truth(&recorded).map(|legal| match legal {
            true => Verdict::Valid,
            false => Verdict::Invalid,
        });
        match expected {
            Some(expected) => {
                assert_eq!(verdict, expected, "{workload}, seed {seed}\n{text}");
            }
            None => assert_ne!(verdict, Verdict::Invalid, "{workload}, seed {seed}\n{text}"),
        }
        seen[match expected {
            Some(Verdict::Valid) => 0,
            Some(_) => 1,
            None => 2,
        }] += 1;
    }

    let [legal, illegal, open] = seen;
    assert!(count < 1_000 || illegal * 20 > count, "too few illegal histories to tell anything");
    assert!(count < 1_000 || (legal + open) * 20 > count, "too few legal histories");
    format!("{workload}: {legal} legal, {illegal} illegal, {open} left open, no difference")
}

fn verdict(workload: &str, text: &str) -> Result<Verdict, String> {
    let history = history::read_jsonl(text.as_bytes()).map_err(|error| error.to_string())?;
    let workload = by_name(workload).expect("a workload");
    let judgement = workload.judge(&history, &options()).map_err(|error| error.to_string())?;
    Ok(judgement.ruling)
}

/// Defines tests for workloads whose histories must be linearizable.
macro_rules! linearizable {
    ($($name:ident: $workload:literal, $object:ty;)*) => {$(
        #[test]
        fn $name() {
            println!("{}", compare($workload, record::<$object>, search::is_linearizable::<$object>));
        }
    )*};
}

linearizable! {
    keys: "kv", objects::registers::Registers<true>;
    registers: "register", objects::registers::Registers<false>;
    sets: "set", objects::set::Set<true>;
    sets_by_element: "set", objects::set::Set<false>;
    counters: "counter", objects::counter::Counter;
    queues: "queue", objects::queue::Queue;
    queues_without_order: "unordered-queue", objects::bag::Bag;
    locks: "lock", objects::lock::Lock<false>;
    locks_with_tokens: "lock", objects::lock::Lock<true>;
    transactions: "append", objects::lists::Lists;
    strings: "porcupine-kv", objects::text::Text;
}

#[test]
fn growing_sets() {
    println!("{}", compare("g-set", eventual::record_set, eventual::is_complete));
}

#[test]
fn counters_that_agree_in_the_end() {
    println!("{}", compare("pn-counter", eventual::record_sums, eventual::is_sum));
}

#[test]
fn unique_ids() {
    println!("{}", compare("unique-ids", eventual::record_ids, eventual::are_unique));
}
