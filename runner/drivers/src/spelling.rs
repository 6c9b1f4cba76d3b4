//! Lets a client send an operation in another way that means the same, by the server's manual.
//!
//! A server has other code for each spelling, while the history and its checker see no difference. Only a load with
//! `varies_spelling` offers the choice, so `shrink` can tell whether a failure needs it. A client calls `choose` in the
//! task that performs the operation.

use faults::Random;
use std::cell::RefCell;

tokio::task_local! {
    static RANDOM: Option<RefCell<Random>>;
}

/// Performs an operation. With a `seed`, its client may choose spellings.
pub fn offer<F: Future>(seed: Option<u64>, operation: F) -> impl Future<Output = F::Output> {
    RANDOM.scope(seed.map(|seed| RefCell::new(Random::new(seed, 0))), operation)
}

/// Returns whether the current operation may be spelled in other ways.
pub(super) fn is_offered() -> bool {
    RANDOM.try_with(Option::is_some).unwrap_or(false)
}

/// Draws one of the `others`, or `None` for the usual spelling, which is as likely as each of them.
pub(super) fn choose<T: Clone>(others: &[T]) -> Option<T> {
    let draw = |random: &Option<RefCell<Random>>| {
        Some(random.as_ref()?.borrow_mut().below(others.len() as u64 + 1))
    };
    let place = RANDOM.try_with(draw).ok()??;
    others.get(usize::try_from(place).ok()?).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[tokio::test]
    async fn only_an_offer_brings_other_spellings() {
        let chosen = || async { BTreeSet::from_iter((0..50).map(|_| choose(&[1, 2]))) };
        assert_eq!(offer(Some(1), chosen()).await, [None, Some(1), Some(2)].into());
        assert_eq!(offer(Some(1), offer(None, chosen())).await, [None].into());
        assert_eq!(chosen().await, [None].into());
    }
}
