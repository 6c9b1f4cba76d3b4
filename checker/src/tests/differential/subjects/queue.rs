//! Queues with unique or with repeated items. Some have drains or initial items.

use super::{fresh, other};
use crate::specs::queue::{Op, Queue, Ret};
use crate::tests::differential::Subject;
use crate::tests::draw::Draw;
use crate::tests::generate::{Item, Source};
use std::collections::VecDeque;

/// Chooses random operations on a queue.
pub(crate) struct Queues {
    repeats: bool,
    /// Whether items come from a small pool, so that nearly all are duplicates.
    few: bool,
    drains: bool,
    /// Whether the queue has initial items.
    filled: bool,
}

impl Source<Queue<u8>> for Queues {
    fn operation(&mut self, _: u64, _: u64, count: u64, draw: &mut Draw) -> Op<u8> {
        if self.drains && draw.percent(8) {
            return Op::Drain;
        }
        match draw.percent(45) {
            true if self.few => Op::Enqueue(1 + draw.below(3) as u8),
            true if self.repeats => Op::Enqueue(fresh(draw.below(1 + count))),
            true => Op::Enqueue(fresh(count)),
            false => Op::Dequeue,
        }
    }

    fn wrong(&mut self, op: &Op<u8>, ret: Ret<u8>, draw: &mut Draw) -> Ret<u8> {
        match op {
            Op::Enqueue(_) => ret,
            Op::Drain => {
                let Ret::Items(mut items) = ret else { return ret };
                match draw.below(3) {
                    0 => drop(items.pop()),
                    1 => items.reverse(),
                    _ => items.push(fresh(draw.below(7))),
                }
                Ret::Items(items)
            }
            Op::Dequeue if draw.percent(30) => Ret::Item(None),
            Op::Dequeue => Ret::Item(Some(fresh(draw.below(7)))),
        }
    }
}

impl Subject<Queue<u8>> for Queues {
    const NAME: &'static str = "a queue";
    const ALGORITHMS: &'static [&'static str] = &["queue"];
    const DECLINED_PERCENT: u64 = 25;

    fn new(seed: u64) -> Self {
        Self {
            repeats: seed % 10 == 1,
            few: matches!(seed % 10, 3 | 4),
            drains: seed % 4 == 1,
            filled: seed % 10 == 2,
        }
    }

    fn initial(&self) -> Queue<u8> {
        Queue(if self.filled { VecDeque::from([200, 1]) } else { VecDeque::new() })
    }

    fn beginnings() -> Vec<Queue<u8>> {
        vec![Queue(VecDeque::new())]
    }

    fn menu() -> Vec<Item<Queue<u8>>> {
        let mut menu = vec![(Op::Dequeue, None), (Op::Dequeue, Some(Ret::Item(None)))];
        for item in [1, 2] {
            menu.push((Op::Enqueue(item), None));
            menu.push((Op::Enqueue(item), Some(Ret::Done)));
            menu.push((Op::Dequeue, Some(Ret::Item(Some(item)))));
        }
        menu.push((Op::Drain, None));
        for items in [&[] as &[u8], &[1], &[2], &[1, 2], &[2, 1]] {
            menu.push((Op::Drain, Some(Ret::Items(items.to_vec()))));
        }
        menu
    }

    fn exchanged((op, ret): &Item<Queue<u8>>) -> Item<Queue<u8>> {
        let op = match op {
            Op::Enqueue(item) => Op::Enqueue(other(*item)),
            op => op.clone(),
        };
        let ret = match ret {
            Some(Ret::Item(item)) => Some(Ret::Item(item.map(other))),
            Some(Ret::Items(items)) => Some(Ret::Items(items.iter().copied().map(other).collect())),
            ret => ret.clone(),
        };
        (op, ret)
    }
}
