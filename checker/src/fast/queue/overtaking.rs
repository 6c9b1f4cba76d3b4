//! Finds FIFO violations: an item that was certainly enqueued after another one but dequeued before
//! it.

use super::{Contradiction, QueueHistory};
use crate::{Budget, Halt};

/// Returns the calls of two items that left the queue in the wrong order, if there are any. Of
/// several such pairs, returns the one that was evident first.
///
/// The function goes through the items in the order in which their enqueues started. Among the
/// items whose enqueue has ended, it remembers the one whose dequeue started last. Items that no
/// known dequeue took are ignored.
pub(super) fn find(
    history: &QueueHistory,
    budget: &mut Budget<'_>,
) -> Result<Option<Contradiction>, Halt> {
    let taken = |item: u32| {
        let item = &history.items[item as usize];
        item.dequeue.map(|dequeue| (item.enqueue, dequeue))
    };

    let mut ended = history.by_end.iter().filter_map(|item| taken(*item)).peekable();
    let mut last_out = None;
    let mut found: Option<Contradiction> = None;
    for item in 0..history.items.len() as u32 {
        budget.spend(1)?;
        let Some((enqueue, dequeue)) = taken(item) else { continue };

        while let Some(before) = ended.next_if(|(before, _)| before.end < enqueue.start) {
            let (_, its_dequeue) = before;
            if last_out.is_none_or(|(_, late): (_, super::Span)| late.start < its_dequeue.start) {
                last_out = Some(before);
            }
        }

        let Some((older_enqueue, older_dequeue)) = last_out else { continue };
        let overtakes = dequeue.end < older_dequeue.start;
        if overtakes && found.as_ref().is_none_or(|found| dequeue.end < found.end) {
            let calls =
                vec![older_enqueue.place, enqueue.place, dequeue.place, older_dequeue.place];
            found = Some(Contradiction { end: dequeue.end, calls });
        }
    }
    Ok(found)
}
