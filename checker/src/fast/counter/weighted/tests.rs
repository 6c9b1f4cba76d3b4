//! Tests that `guided` and `walk` find an order for legal histories with many open calls.

use super::{Add, History, Read, UNENDED, guided, walk};
use crate::{Budget, Limits, sort};

/// Returns a legal history. Call number n takes effect at time `wide + n`. It starts up to `wide`
/// earlier and ends up to `wide` later. Some adds have an unknown outcome, and half of those never
/// happened.
fn draw_history(seed: u32, (least, most): (i64, i64), wide: u32, calls: u32) -> History {
    let mut state = u64::from(seed) + 1;
    let mut below = |bound: u32| {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as u32 % bound
    };

    let mut history = History::default();
    let mut sum = 0;
    for place in 0..calls {
        let start = wide + place - below(wide);
        let end = wide + place + below(wide);
        if below(2) == 0 {
            history.reads.push(Read { place, start, end, value: sum });
            continue;
        }

        let amount = least + i64::from(below((most - least + 1) as u32));
        let is_unknown = below(20) == 0;
        if !is_unknown || below(2) == 0 {
            sum += amount;
        }
        let end = if is_unknown { UNENDED } else { end };
        history.adds.push(Add { place, start, end, amount });
    }

    sort::by_key(&mut history.adds, |add| add.start.into());
    sort::by_key(&mut history.reads, |read| read.start.into());
    history
}

#[test]
fn legal_histories_with_many_open_calls_are_explained() {
    for seed in 0..5 {
        let stop = || false;
        let mut budget = Budget::new(Limits::default(), &stop);
        let history = draw_history(seed, (1, 100), 60, 150);
        let order = guided::find(&history, &mut budget).expect("it is within the limits");
        assert!(history.is_legal(&order.expect("one is found")), "{seed}: it grows");
        let history = draw_history(seed, (-5, 5), 60, 300);
        let order = walk::find_due(&history, &mut budget).expect("it is within the limits");
        assert!(history.is_legal(&order.expect("one is found")), "{seed}: it goes up and down");
    }
}
