//! Stacks with unique items. Some have an initial item.

use super::{fresh, other};
use crate::specs::stack::{Op, Ret, Stack};
use crate::tests::differential::Subject;
use crate::tests::draw::Draw;
use crate::tests::generate::{Item, Source};

/// Chooses random operations on a stack that starts in this state.
pub(crate) struct Stacks(Stack<u8>);

impl Source<Stack<u8>> for Stacks {
    fn operation(&mut self, _: u64, _: u64, count: u64, draw: &mut Draw) -> Op<u8> {
        if draw.percent(50) { Op::Push(fresh(count)) } else { Op::Pop }
    }

    fn wrong(&mut self, op: &Op<u8>, ret: Ret<u8>, draw: &mut Draw) -> Ret<u8> {
        match op {
            Op::Push(_) => ret,
            Op::Pop if draw.percent(30) => Ret::Item(None),
            Op::Pop => Ret::Item(Some(fresh(draw.below(7)))),
        }
    }
}

impl Subject<Stack<u8>> for Stacks {
    const NAME: &'static str = "a stack";
    const ALGORITHMS: &'static [&'static str] = &["stack"];
    const DECLINED_PERCENT: u64 = 20;

    fn new(seed: u64) -> Self {
        Self(Stack(if seed % 20 == 1 { vec![200] } else { Vec::new() }))
    }

    fn initial(&self) -> Stack<u8> {
        self.0.clone()
    }

    fn beginnings() -> Vec<Stack<u8>> {
        vec![Stack(Vec::new())]
    }

    fn menu() -> Vec<Item<Stack<u8>>> {
        let mut menu = vec![(Op::Pop, None), (Op::Pop, Some(Ret::Item(None)))];
        for item in [1, 2] {
            menu.push((Op::Push(item), None));
            menu.push((Op::Push(item), Some(Ret::Done)));
            menu.push((Op::Pop, Some(Ret::Item(Some(item)))));
        }
        menu
    }

    fn exchanged(item: &Item<Stack<u8>>) -> Item<Stack<u8>> {
        match item {
            (Op::Push(value), ret) => (Op::Push(other(*value)), ret.clone()),
            (Op::Pop, Some(Ret::Item(value))) => (Op::Pop, Some(Ret::Item(value.map(other)))),
            _ => item.clone(),
        }
    }
}
