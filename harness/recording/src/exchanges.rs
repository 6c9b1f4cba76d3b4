//! What the built-in client of a system file sent and received in each operation.
//!
//! A wrong description of a correct server looks like a violation, so the proof shows these exchanges. Which operations
//! it needs is known only at the end. The newest ones therefore stay in memory, and only those of the proof are written.
//!
//! A client calls `sent` and `received` in the task that performs the operation. Elsewhere, as in a probe, they do nothing.

use history::Nanos;
use parking_lot::Mutex;
use records::values::secrets::masked;
use records::values::text::label;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The maximum length of a line, in characters.
const LINE_LIMIT: usize = 300;
/// The maximum number of lines of an operation. Those in the middle are left out.
const MAX_LINES: usize = 24;
/// How much text a run keeps.
const LOG_LIMIT_BYTES: usize = 32 << 20;

tokio::task_local! {
    static LINES: RefCell<Vec<String>>;
    static CURRENT: Exchange;
}

/// Notes a request of the current operation.
pub fn sent(text: impl FnOnce() -> String) {
    note('>', text);
}

/// Notes an answer to the current operation.
pub fn received(text: impl FnOnce() -> String) {
    note('<', text);
}

/// Notes a doubt about how the last answer was read, or why a request is sent again.
pub fn remark(text: &str) {
    note('!', || text.to_owned());
}

/// Adds a line to the exchange of this task's operation. A long exchange keeps its first and its last
/// lines, with `…` between them.
fn note(direction: char, text: impl FnOnce() -> String) {
    let _ = LINES.try_with(|lines| {
        let text = label(masked(&text()).trim_end(), LINE_LIMIT);
        let mut lines = lines.borrow_mut();
        lines.push(format!("{direction} {text}"));
        if lines.len() > MAX_LINES {
            lines.remove(MAX_LINES / 2);
            lines[MAX_LINES / 2] = "…".to_owned();
        }
    });
}

/// The place of one operation in the log.
#[derive(Clone)]
pub struct Exchange {
    log: ExchangeLog,
    /// When the operation was invoked.
    pub invoked: Nanos,
}

impl Exchange {
    /// Returns the exchange of this task's operation. Elsewhere, returns one that nothing reads.
    pub fn current() -> Self {
        let unread = |_| Self { log: ExchangeLog::default(), invoked: Nanos(0) };
        CURRENT.try_with(Self::clone).unwrap_or_else(unread)
    }

    /// Adds what a client notes during `work`.
    pub async fn extend<T>(&self, work: impl Future<Output = T>) -> T {
        self.log.record(self.invoked, work).await
    }
}

/// The exchanges of the newest operations of a run.
#[derive(Clone, Default)]
pub struct ExchangeLog(Arc<Mutex<Texts>>);

#[derive(Default)]
struct Texts {
    /// No two invocations have the same timestamp.
    by_invocation: BTreeMap<Nanos, String>,
    bytes: usize,
}

impl ExchangeLog {
    /// Performs an operation, and keeps what its client notes.
    pub async fn record<T>(&self, invoked: Nanos, operation: impl Future<Output = T>) -> T {
        let recorded = async {
            let outcome = operation.await;
            self.insert(invoked, LINES.with(RefCell::take).join("\n"));
            outcome
        };
        let exchange = Exchange { log: self.clone(), invoked };
        CURRENT.scope(exchange, LINES.scope(RefCell::default(), recorded)).await
    }

    pub fn get(&self, invoked: Nanos) -> Option<String> {
        self.0.lock().by_invocation.get(&invoked).cloned()
    }

    /// Adds to the text of an operation, and drops the oldest texts beyond `LOG_LIMIT_BYTES`.
    fn insert(&self, invoked: Nanos, mut text: String) {
        if text.is_empty() {
            return;
        }
        let mut texts = self.0.lock();
        if let Some(earlier) = texts.by_invocation.remove(&invoked) {
            texts.bytes -= earlier.len();
            text = format!("{earlier}\n{text}");
        }
        texts.bytes += text.len();
        texts.by_invocation.insert(invoked, text);
        while texts.bytes > LOG_LIMIT_BYTES
            && let Some((_, oldest)) = texts.by_invocation.pop_first()
        {
            texts.bytes -= oldest.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_operation_and_a_run_keep_a_bounded_text() {
        let log = ExchangeLog::default();
        log.record(Nanos(1), async { (0..99).for_each(|number| sent(|| number.to_string())) })
            .await;
        let text = log.get(Nanos(1)).unwrap();
        assert!(text.contains("> 11\n…\n> 88") && text.lines().count() == MAX_LINES, "{text}");

        log.insert(Nanos(2), "x".repeat(LOG_LIMIT_BYTES));
        assert!(
            log.get(Nanos(1)).is_none() && log.get(Nanos(2)).is_some(),
            "the older operation makes room"
        );
    }
}
