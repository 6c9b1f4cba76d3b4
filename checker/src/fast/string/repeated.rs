//! Looks for a legal order of a string that is written and appended to, if some text repeats or is
//! a prefix of another.
//!
//! A write replaces the string, so every legal order consists of *epochs*: a write, or the initial
//! state, and all appends and reads before the next write. The calls of an epoch must stay
//! together, and [`zones`](crate::fast::zones) says when epochs can be ordered in agreement with
//! real time. So the task is to match each read to a write and appends without creating a conflict
//! between epochs. A write or an append that no read shows is an epoch of its own: an append
//! between two epochs changes nothing that is read, because the next epoch begins with a write.
//!
//! The reads are added to epochs one after another, and after each step no two epochs are in
//! conflict. Each read takes the best of several explanations (`explain`). If all explanations are
//! in conflict with other epochs or need an append that is used elsewhere, some reads are evicted
//! from their epochs and queued to be explained again. Each read has a weight, which grows whenever
//! it displaces other reads. The best explanation displaces the least total weight. So reads with
//! few explanations prevail over those with many.
//!
//! An order that is found is replayed before it is reported. If none is found, the history may
//! still be legal.

mod changes;
mod epochs;
mod explain;
mod hide;
mod timeline;

use super::is_legal;
use super::texts::Texts;
use crate::Call;
use crate::budget::{Budget, Halt};
use crate::specs::string::Text;
use epochs::Epochs;

/// Upper bound for the bytes held per call.
const BYTES_PER_CALL: u64 = 400;
/// The step limit per call of the history. Most orders are found in a tenth of that.
const STEPS_PER_CALL: u64 = 20_000;
/// The beam width of each attempt to explain a read: how many explanations are kept per prefix of
/// its string. An explanation is a write and appends that make up the string. Each attempt runs
/// only if the earlier ones found nothing.
const WIDTHS: [usize; 4] = [8, 16, 32, 512];
/// Weight thresholds: a read skips one entry of `WIDTHS` for each threshold that its weight
/// exceeds. The weight of a read grows each time it displaces other reads. Many narrow attempts
/// find an order sooner than few wide ones.
const WEIGHTS: [u64; 3] = [10, 100, 1_000];

/// Returns a legal order of the calls, if one is found. The string must be empty initially.
pub(crate) fn find(
    calls: &[Call<Text>],
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<u32>>, Halt> {
    let Ok(texts) = Texts::of(calls, budget)? else { return Ok(None) };
    if texts.are_only_appended() {
        // `appended` and `split` decide histories without writes.
        return Ok(None);
    }
    let count = calls.len() as u64;
    let found = budget.at_most(STEPS_PER_CALL * count, |budget| {
        budget.with_reserved(BYTES_PER_CALL * count, |budget| search(calls, &texts, budget))
    });
    // Release the memory of the search.
    budget.hold(0)?;
    // Either the limit for this search is reached, or the whole budget is spent. In the second case
    // `budget.spend` reports it.
    budget.spend(1)?;
    match found {
        Ok(Some(order)) => Ok(is_legal(calls, &order, budget)?.then_some(order)),
        Ok(None) | Err(Halt::Steps | Halt::Bytes) => Ok(None),
        Err(halt) => Err(halt),
    }
}

/// Finds the write and the appends that each read shows. Returns the resulting order of all calls,
/// or `None` if no explanation is found for some read.
fn search(
    calls: &[Call<Text>],
    texts: &Texts<'_>,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<u32>>, Halt> {
    budget.spend(16 * calls.len() as u64)?;
    let mut epochs = Epochs::new(calls, texts);
    let mut moves = 0;
    while let Some(call) = epochs.next_waiting() {
        budget.spend(8)?;
        moves += 1;
        if !epochs.is_read(call) {
            epochs.hide(call);
            continue;
        }

        // A read gains weight when it displaces others. Heavy reads skip the narrow beams.
        let narrow_widths = WEIGHTS.iter().filter(|weight| **weight < epochs.weight(call)).count();
        let mut best = None;
        for &width in &WIDTHS[narrow_widths..] {
            best = epochs.explain(call, width, moves, budget)?;
            if best.is_some() {
                break;
            }
        }
        let Some(best) = best else { return Ok(None) };
        epochs.adopt(call, best);
    }
    Ok(Some(epochs.order()))
}
