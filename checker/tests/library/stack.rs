//! The example of `docs/test/library.md`.

use checker::{Recorder, StateMachine, check};
use std::sync::Mutex;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Op {
    Push(u32),
    Pop,
}

/// The spec: what a stack does if it gets one call at a time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Stack(Vec<u32>);

impl StateMachine for Stack {
    type Op = Op;
    type Ret = Option<u32>;

    fn step(&mut self, op: &Op) -> Option<u32> {
        let Op::Push(value) = op else { return self.0.pop() };
        self.0.push(*value);
        None
    }
}

#[test]
fn the_stack_is_linearizable() {
    let stack = Mutex::new(Vec::new()); // your concurrent data structure
    let push = |value| stack.lock().unwrap().push(value);
    let pop = || stack.lock().unwrap().pop();

    let recorder = Recorder::new();
    let work = |thread: u32| {
        for value in thread * 100..thread * 100 + 100 {
            if value % 4 < 2 {
                let call = recorder.invoke(Op::Push(value));
                push(value);
                call.complete(None);
            } else {
                recorder.invoke(Op::Pop).complete(pop());
            }
        }
    };
    std::thread::scope(|scope| {
        for thread in 0..4 {
            scope.spawn(move || work(thread));
        }
    });
    check(&Stack(Vec::new()), recorder.history()).assert_valid();
}
