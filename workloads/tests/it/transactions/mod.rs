//! Tests transaction checking: which isolation levels hold, which level decides the verdict, and
//! the counterexamples. Also checks that the fast and the general history parser agree.

mod levels;
mod losses;
mod models;
mod notations;
mod proofs;
mod readers;
mod recorded;

use crate::options;
use checker::Verdict;
use history::{History, read_jsonl};
use std::fmt::Write;
use workloads::{IsolationResult, TransactionVerdict, by_name};

/// A transaction: its process, start and end, its request and its answer.
type Txn = (u64, u64, u64, &'static str, &'static str);

/// Builds a history of successful transactions.
fn history(workload: &str, header: &str, transactions: &[Txn]) -> History {
    let mut events = Vec::new();
    for (process, start, end, asked, answered) in transactions {
        events.push((
            start,
            format!("\"process\":{process},\"type\":\"invoke\",\"f\":\"txn\",\"value\":{asked}"),
        ));
        events.push((
            end,
            format!("\"process\":{process},\"type\":\"ok\",\"f\":\"txn\",\"value\":{answered}"),
        ));
    }
    events.sort_by_key(|(time, _)| *time);
    let mut text = format!("{{\"history\":2,\"workload\":\"{workload}\"{header}}}\n");
    for (index, (time, event)) in events.iter().enumerate() {
        writeln!(text, "{{\"index\":{index},\"time\":{time},{event}}}")
            .expect("a string takes everything");
    }
    read_jsonl(text.as_bytes()).expect("a history")
}

fn judge(history: &History) -> IsolationResult {
    verdict(history).isolation
}

fn verdict(history: &History) -> TransactionVerdict {
    let workload = by_name(&history.header.workload).expect("a workload");
    workload.judge_transactions(history, &options()).expect("transactions").expect("its operations")
}

/// Returns the verdict on a level in the table of all levels.
fn level_verdict(judged: &IsolationResult, level: &str) -> Verdict {
    judged.levels.iter().find(|found| found.level == level).expect("a level").ruling
}
