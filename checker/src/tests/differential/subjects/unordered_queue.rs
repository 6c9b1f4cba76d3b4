//! Unordered queues. The items are unique or repeated, and some histories end with a drain.

use super::other;
use crate::specs::unordered_queue::{Op, Ret, UnorderedQueue};
use crate::tests::differential::Subject;
use crate::tests::draw::Draw;
use crate::tests::generate::{Item, Source};
use crate::{Answer, Call};

type Queue = UnorderedQueue<u8>;

/// Chooses random operations on an unordered queue.
pub(crate) struct UnorderedQueues {
    seed: u64,
}

impl Source<Queue> for UnorderedQueues {
    fn operation(&mut self, _: u64, _: u64, count: u64, draw: &mut Draw) -> Op<u8> {
        match draw.below(20) {
            0..=9 if self.seed % 3 == 1 => Op::Enqueue(1 + draw.below(3) as u8),
            0..=9 => Op::Enqueue(1 + (count % 200) as u8),
            10..=17 => Op::Dequeue,
            _ => Op::Drain,
        }
    }

    fn wrong(&mut self, _: &Op<u8>, ret: Ret<u8>, _: &mut Draw) -> Ret<u8> {
        ret
    }
}

impl Subject<Queue> for UnorderedQueues {
    const NAME: &'static str = "an unordered queue";
    const ALGORITHMS: &'static [&'static str] = &["unordered queue"];
    const DECLINED_PERCENT: u64 = 25;

    fn new(seed: u64) -> Self {
        Self { seed }
    }

    fn initial(&self) -> Queue {
        Queue::new(if self.seed % 10 == 2 { vec![1, 1, 201] } else { Vec::new() })
    }

    fn beginnings() -> Vec<Queue> {
        vec![Queue::new([]), Queue::new([1, 2])]
    }

    fn menu() -> Vec<Item<Queue>> {
        let mut menu = vec![(Op::Dequeue, None), (Op::Dequeue, Some(Ret::Item(None)))];
        for item in [1, 2] {
            menu.push((Op::Enqueue(item), None));
            menu.push((Op::Enqueue(item), Some(Ret::Done)));
            menu.push((Op::Dequeue, Some(Ret::Item(Some(item)))));
        }
        menu.push((Op::Drain, None));
        for shown in [&[] as &[u8], &[1], &[2], &[1, 2]] {
            menu.push((Op::LastDrain, Some(Ret::Items(shown.to_vec()))));
            if !shown.is_empty() {
                menu.push((Op::Drain, Some(Ret::Items(shown.to_vec()))));
            }
        }
        menu
    }

    fn exchanged((op, ret): &Item<Queue>) -> Item<Queue> {
        let op = match op {
            Op::Enqueue(item) => Op::Enqueue(other(*item)),
            op => op.clone(),
        };
        let ret = match ret {
            Some(Ret::Item(item)) => Some(Ret::Item(item.map(other))),
            Some(Ret::Items(items)) => {
                let mut items: Vec<u8> = items.iter().copied().map(other).collect();
                items.sort_unstable();
                Some(Ret::Items(items))
            }
            ret => ret.clone(),
        };
        (op, ret)
    }

    /// Fills in the answers, because the spec does not determine which item a dequeue returns. Each
    /// call takes effect at some moment between its start and its end, and takes random items.
    fn finish(&self, mut calls: Vec<Call<Queue>>) -> Vec<Call<Queue>> {
        let draw = &mut Draw::new(self.seed);
        let wrong_percent = [0, 10, 25][(self.seed % 3) as usize];
        let answered = |call: &Call<Queue>| call.answer.is_some();

        if let Some(last) = calls.iter().rposition(answered)
            && draw.percent(50)
            && !matches!(calls[last].op, Op::Enqueue(_))
        {
            calls[last].op = Op::LastDrain;
        }

        let moment = |call: &Call<Queue>, draw: &mut Draw| {
            let end = call.answer.as_ref().map_or(call.start + 9, |answer| answer.end);
            call.start + draw.below(1 + end.saturating_sub(call.start))
        };
        let mut order: Vec<(u64, usize)> =
            calls.iter().enumerate().map(|(place, call)| (moment(call, draw), place)).collect();
        order.sort_unstable();

        let mut items: Vec<u8> = self.initial().items().copied().collect();
        for (_, place) in order {
            let happens = calls[place].answer.is_some() || draw.percent(60);
            if !happens {
                continue;
            }

            let any = |items: &mut Vec<u8>, draw: &mut Draw| {
                let at = draw.below(items.len().max(1) as u64) as usize;
                (!items.is_empty()).then(|| items.swap_remove(at))
            };
            let mut ret = match &calls[place].op {
                Op::Enqueue(item) => {
                    items.push(*item);
                    Ret::Done
                }
                Op::Dequeue if draw.percent(10) => Ret::Item(None),
                Op::Dequeue => Ret::Item(any(&mut items, draw)),
                Op::Drain => {
                    let count = draw.below(1 + items.len() as u64);
                    Ret::Items((0..count).filter_map(|_| any(&mut items, draw)).collect())
                }
                Op::LastDrain => Ret::Items(std::mem::take(&mut items)),
            };

            if draw.percent(wrong_percent) {
                match &mut ret {
                    Ret::Done => {}
                    Ret::Item(item) => *item = Some(1 + draw.below(9) as u8),
                    Ret::Items(items) if draw.percent(50) => drop(items.pop()),
                    Ret::Items(items) => items.push(1 + draw.below(9) as u8),
                }
            }

            let answer = calls[place].answer.take();
            calls[place].answer = answer.map(|Answer { end, .. }| Answer { end, ret });
        }
        calls
    }
}
