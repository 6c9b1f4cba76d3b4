//! Data that a write stores besides its own: a value of any size, and cold keys.
//!
//! Workloads write small numbers to few keys, so a log record never spans pages and a tree never has levels. Ballast
//! changes that without growing the history or the final reads. It is a part of the write's transaction, so damage to
//! it is mostly damage to a write that is judged.
//!
//! A client calls `take` in the task that performs the operation, and only for servers that the harness has set up. The
//! quotas and rights on other servers are unknown.

use faults::{LoadChange, Random};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The size of all values of a run. A node may hold each several times: in its log, its data and its snapshots.
const BUDGET_BYTES: u32 = 32 << 20;
/// Values are handed out so slowly that the rest of the budget would last this long. Later loads thus get some too.
const HORIZON: Duration = Duration::from_secs(60);
/// What a value costs besides its bytes.
const OVERHEAD_BYTES: u32 = 64;
/// Systems limit the steps of a transaction.
const COLD_KEYS_PER_WRITE: u16 = 64;

tokio::task_local! {
    static OFFER: (BallastSupply, LoadChange);
}

/// The ballast of one write.
#[derive(Default)]
pub(super) struct Ballast {
    /// Random letters, which compress badly.
    pub(super) value: Option<String>,
    /// Numbers that no other write gets.
    pub(super) cold_keys: Range<u16>,
}

/// Returns the ballast for the current operation. It is spent even if the write fails.
pub(super) fn take() -> Ballast {
    OFFER.try_with(|(supply, load)| supply.0.lock().take(*load)).unwrap_or_default()
}

/// The ballast of a run.
#[derive(Clone, Debug, Default)]
pub struct BallastSupply(Arc<Mutex<Spending>>);

impl BallastSupply {
    /// Performs an operation whose client may take the ballast that `load` asks for.
    pub fn offer<F: Future>(
        self,
        load: LoadChange,
        operation: F,
    ) -> impl Future<Output = F::Output> {
        OFFER.scope((self, load), operation)
    }
}

#[derive(Debug, Default)]
struct Spending {
    bytes: u32,
    cold_keys: u16,
    next_value: Option<Instant>,
}

impl Spending {
    fn take(&mut self, load: LoadChange) -> Ballast {
        let first = self.cold_keys;
        let missing = load.cold_keys.unwrap_or(0).saturating_sub(first);
        self.cold_keys += missing.min(COLD_KEYS_PER_WRITE);
        let value = load.value_bytes.and_then(|bytes| self.take_value(bytes));
        Ballast { value, cold_keys: first..self.cold_keys }
    }

    /// Returns `bytes` random letters, unless the budget is spent or the next value is not due yet.
    fn take_value(&mut self, bytes: u16) -> Option<String> {
        let now = Instant::now();
        let cost = u32::from(bytes) + OVERHEAD_BYTES;
        let left = BUDGET_BYTES - self.bytes;
        if cost > left || self.next_value.is_some_and(|due| now < due) {
            return None;
        }
        self.bytes += cost;
        // At this pace, the rest of the budget would last for `HORIZON`.
        let pause = HORIZON * cost / left;
        self.next_value = Some(now + pause);
        let seed = u64::from(self.bytes);
        Some(random_letters(seed, bytes.into()))
    }
}

/// Returns `count` lowercase letters, which depend only on `seed`.
fn random_letters(seed: u64, count: usize) -> String {
    let mut random = Random::new(seed, 0);
    let bytes = std::iter::repeat_with(|| random.draw().to_le_bytes()).flatten();
    bytes.take(count).map(|byte| char::from(b'a' + byte % 26)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn ballast_is_paced_and_ends_with_its_budget() {
        let load = serde_json::from_str(r#"{"value_bytes":1000,"cold_keys":100}"#).unwrap();
        let supply = BallastSupply::default();
        supply.0.lock().bytes = BUDGET_BYTES - 2500;

        let mut taken = Vec::new();
        for pause in [Duration::ZERO, HORIZON, HORIZON, HORIZON] {
            let ballast = supply.clone().offer(load, async { take() }).await;
            taken.push((ballast.value.map(|value| value.len()), ballast.cold_keys.len()));
            tokio::time::sleep(pause).await;
        }
        assert_eq!(
            taken,
            [(Some(1000), 64), (None, 36), (Some(1000), 0), (None, 0)],
            "the second write comes too early for a value, and the 2500 bytes last for two values"
        );
    }
}
