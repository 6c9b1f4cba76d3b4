//! Remembers the steps of single nodes. The many states of a cluster are combinations of far fewer
//! states of nodes, so a search would otherwise copy, step and hash the same node again and again.

use crate::machine::Machine;
use cluster::raft::{Effect, Event};
use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::hash::{Hash, Hasher};
use std::rc::Rc;
use std::sync::{LazyLock, Mutex};

/// A state of a node. Equal states are stored once, so the address identifies the state.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SharedMachine(&'static Machine);

/// What can happen to a node.
#[derive(PartialEq, Eq, Hash)]
pub(crate) enum Input {
    Event(Event),
    /// The oldest unsynced batch becomes durable.
    SyncOne,
    /// The node loses its unsynced batches, and restarts.
    Crash,
    /// The node takes its normal form.
    Normalize,
}

/// The next state of a node, and the effects of the step.
type Transition = (SharedMachine, Rc<[Effect]>);

thread_local! {
    static TRANSITIONS: RefCell<HashMap<(SharedMachine, Input), Transition>> = RefCell::default();
}

impl SharedMachine {
    pub(crate) fn new(machine: Machine) -> SharedMachine {
        static STORED: LazyLock<Mutex<HashSet<&'static Machine>>> = LazyLock::new(Mutex::default);
        let mut stored = STORED.lock().expect("storing does not panic");
        if let Some(known) = stored.get(&machine).copied() {
            return SharedMachine(known);
        }
        let new: &'static Machine = Box::leak(Box::new(machine));
        stored.insert(new);
        SharedMachine(new)
    }

    pub(crate) fn get(self) -> &'static Machine {
        self.0
    }

    /// Moves to the state that follows the input, and returns the effects.
    pub(crate) fn step(&mut self, input: Input) -> Rc<[Effect]> {
        let key = (*self, input);
        let (next, effects) = TRANSITIONS.with_borrow_mut(|transitions| {
            transitions.entry(key).or_insert_with_key(|key| compute(key.0, &key.1)).clone()
        });
        *self = next;
        effects
    }
}

fn compute(before: SharedMachine, input: &Input) -> Transition {
    let mut machine = before.get().clone();
    let effects = match input {
        Input::Event(event) => machine.step(event.clone()),
        Input::SyncOne => {
            machine.sync_one();
            Vec::new()
        }
        Input::Crash => {
            machine.crash(0);
            machine.start()
        }
        Input::Normalize => {
            let by = machine.raft.as_mut().expect("the node runs").normal_form();
            machine.pending.iter_mut().for_each(|batch| batch.ticket -= by);
            machine.incarnation = 0;
            Vec::new()
        }
    };
    (SharedMachine::new(machine), Rc::from(effects))
}

impl PartialEq for SharedMachine {
    fn eq(&self, other: &SharedMachine) -> bool {
        std::ptr::eq(self.0, other.0)
    }
}

impl Eq for SharedMachine {}

impl Hash for SharedMachine {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        std::ptr::hash(self.0, hasher);
    }
}
