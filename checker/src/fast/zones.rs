//! Finds an order of blocks of calls that respects real time. The calls of a block must stay
//! together.
//!
//! This follows Gibbons and Korach, "Testing Shared Memories" (1997), who use this method for
//! registers. A block is a set of calls that is contiguous in every legal order of the whole
//! history. A block is legal on its own and after any other block.
//!
//! Real time constrains two blocks only through the first end and the last start in each: block A
//! must come before block B if some call of A ended before some call of B started, which holds if
//! and only if `A.first_end < B.last_start`. If each block must come before the other, the two are
//! in *conflict*, and no order exists.
//!
//! If no two blocks are in conflict, an order exists. Call a block *forward* if its first end is
//! before its last start: no other block can be placed between these two times. Two forward blocks
//! that are not in conflict do not overlap. In a block that is not forward, all calls are open
//! together between the last start and the first end. If the block has no conflict, some moment in
//! that interval lies outside all forward blocks, and the block is placed at that moment. The order
//! of these moments, with forward blocks at their first end, respects real time.

/// The real-time constraints on a block of calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Zone {
    /// The earliest end of the block's calls.
    pub(crate) first_end: u64,
    /// The latest start of the block's calls.
    pub(crate) last_start: u64,
}

impl Zone {
    fn is_forward(self) -> bool {
        self.first_end < self.last_start
    }

    fn conflicts_with(self, other: Self) -> bool {
        self.first_end < other.last_start && other.first_end < self.last_start
    }
}

/// Blocks of calls that can be ordered in agreement with real time.
#[derive(Debug)]
pub(crate) struct OrderedBlocks<'a> {
    zones: &'a [Zone],
    /// The blocks whose first end is before their last start, sorted by first end.
    forward: Vec<u32>,
    /// The blocks that are not in `forward`, sorted by last start.
    others: Vec<u32>,
}

/// Checks whether the blocks can be ordered in agreement with real time. If not, returns two blocks
/// that must each come before the other.
pub(crate) fn arrange(zones: &[Zone]) -> Result<OrderedBlocks<'_>, (u32, u32)> {
    let zone = |place: u32| zones[place as usize];
    let (mut forward, mut others): (Vec<u32>, Vec<u32>) =
        (0..zones.len() as u32).partition(|place| zone(*place).is_forward());
    // The blocks arrive in the order in which they began, so both lists are nearly sorted already.
    forward.sort_by_key(|place| zone(*place).first_end);
    others.sort_by_key(|place| zone(*place).last_start);
    let arranged = OrderedBlocks { zones, forward, others };

    for pair in arranged.forward.windows(2) {
        // The forward blocks before this pair do not overlap, so only neighbours have to be
        // compared.
        if zone(pair[0]).conflicts_with(zone(pair[1])) {
            return Err((pair[0], pair[1]));
        }
    }

    let mut next = 0;
    for &place in &arranged.others {
        // Forward blocks do not overlap, so only one of them can conflict with this block: the last
        // one whose first end is before this block's last start.
        let before = arranged.last_forward_before(place, &mut next);
        if let Some(before) = before.filter(|before| zone(*before).conflicts_with(zone(place))) {
            return Err((before, place));
        }
    }
    Ok(arranged)
}

impl OrderedBlocks<'_> {
    fn zone(&self, place: u32) -> Zone {
        self.zones[place as usize]
    }

    /// Returns the last forward block whose first end is before this block's last start. `next` is
    /// a cursor into `forward`, so the caller must reuse it and pass the blocks in order of last
    /// start.
    fn last_forward_before(&self, place: u32, next: &mut usize) -> Option<u32> {
        let start = self.zone(place).last_start;
        while self.forward.get(*next).is_some_and(|other| self.zone(*other).first_end < start) {
            *next += 1;
        }
        next.checked_sub(1).map(|last| self.forward[last])
    }

    /// Returns an order of the blocks that respects real time.
    pub(crate) fn order(&self) -> Vec<u32> {
        let mut moments: Vec<(u64, u32)> = Vec::with_capacity(self.zones.len());
        moments.extend(self.forward.iter().map(|place| (self.zone(*place).first_end, *place)));
        let mut next = 0;
        for &place in &self.others {
            let start = self.zone(place).last_start;
            let before = self.last_forward_before(place, &mut next);
            // The block is placed at its last start, or after the forward block around that time.
            let placed_at = before.map_or(start, |before| start.max(self.zone(before).last_start));
            moments.push((placed_at, place));
        }
        // At equal moments, a block that is not forward goes before a forward one.
        moments.sort_by_key(|(moment, place)| (*moment, self.zone(*place).is_forward()));
        moments.into_iter().map(|(_, place)| place).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{Zone, arrange};

    /// Exhaustively tests four zones with five timestamps: `arrange` returns an order exactly if no
    /// two zones conflict, and the order respects every precedence.
    #[test]
    fn all_small_sets_of_zones() {
        const MOMENTS: u64 = 5;
        let zone = |number: u64| Zone { first_end: number / MOMENTS, last_start: number % MOMENTS };
        let kinds = MOMENTS * MOMENTS;
        let mut orders = 0_u64;
        let mut conflicts = 0_u64;

        for number in 0..kinds.pow(4) {
            let zones: Vec<Zone> = (0..4).map(|place| zone(number / kinds.pow(place))).collect();
            let zones: Vec<Zone> = zones
                .iter()
                .map(|z| Zone { first_end: z.first_end % MOMENTS, last_start: z.last_start })
                .collect();
            let conflict = (0..4).any(|a| (0..a).any(|b: usize| zones[a].conflicts_with(zones[b])));

            match arrange(&zones) {
                Ok(arranged) => {
                    let order = arranged.order();
                    orders += 1;
                    assert!(!conflict, "{zones:?}");
                    for (later, &b) in order.iter().enumerate() {
                        for &a in &order[..later] {
                            let (a, b) = (zones[a as usize], zones[b as usize]);
                            assert!(b.first_end >= a.last_start, "{zones:?} {order:?}");
                        }
                    }
                    assert_eq!(order.len(), zones.len(), "the order holds every zone");
                }
                Err((a, b)) => {
                    conflicts += 1;
                    assert!(zones[a as usize].conflicts_with(zones[b as usize]), "{zones:?}");
                }
            }
        }

        println!("{orders} sets of zones in order, {conflicts} in conflict");
        assert!(
            orders > 10_000 && conflicts > 10_000,
            "both outcomes are common enough to be tested"
        );
    }
}
