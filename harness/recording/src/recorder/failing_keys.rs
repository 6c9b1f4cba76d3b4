//! Tracks the keys whose reads or writes keep failing.

use history::{Kind, Nanos};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

/// After this many failures in a row, a key may be stuck.
const SUSPICIOUS_FAILURES: u64 = 3;

/// The failures since the last success, by key and function.
#[derive(Debug, Default)]
pub(super) struct FailingKeys(BTreeMap<(String, &'static str), Failures>);

#[derive(Debug)]
struct Failures {
    count: u64,
    first: Nanos,
    last: Nanos,
}

impl FailingKeys {
    /// Counts an operation that did not succeed against its key, separately for reads and writes. A success clears that
    /// count. `f` is the operation's function, and `kind` its outcome.
    pub(super) fn add(&mut self, key: Option<&str>, f: &'static str, kind: Kind, invoked: Nanos) {
        let Some(key) = key else { return };
        let f = match f {
            "read" | "write" => f,
            // A `cas` or `delete` may rightly be refused. With any other outcome, it counts as a write.
            "cas" | "delete" if kind != Kind::Fail => "write",
            _ => return,
        };
        // The usual case needs no copy of the key.
        if kind == Kind::Ok && self.0.is_empty() {
            return;
        }
        let subject = (key.to_owned(), f);
        if kind == Kind::Ok {
            self.0.remove(&subject);
            return;
        }
        let failures =
            self.0.entry(subject).or_insert(Failures { count: 0, first: invoked, last: invoked });
        failures.count += 1;
        failures.last = failures.last.max(invoked);
    }

    /// Takes the outcome of an operation that stayed open after its timeout until `now`. If a change has not succeeded
    /// even so, its key may be stuck. No further failures would show that, because the clients leave the key alone.
    pub(super) fn add_late(&mut self, key: Option<&str>, f: &'static str, kind: Kind, now: Nanos) {
        if kind != Kind::Ok && f != "read" {
            // The timeout was the first failure.
            (1..SUSPICIOUS_FAILURES).for_each(|_| self.add(key, f, kind, now));
        }
    }

    /// Returns the keys that have failed several times over at least `span`, those with the most failures first.
    pub(super) fn suspects(&self, span: Duration) -> Vec<String> {
        let mut failures_by_key = BTreeMap::new();
        for ((key, _), failures) in &self.0 {
            let failing_time = || Duration::from_nanos(failures.last.0 - failures.first.0);
            if failures.count >= SUSPICIOUS_FAILURES && failing_time() >= span {
                *failures_by_key.entry(key).or_insert(0) += failures.count;
            }
        }
        let mut suspects = Vec::from_iter(failures_by_key);
        suspects.sort_by_key(|(_, count)| Reverse(*count));
        suspects.into_iter().map(|(key, _)| key.clone()).collect()
    }
}
