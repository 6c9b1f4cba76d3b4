//! Gives each node its own clocks. The launcher only has to say which processes belong to a node after each start.

use faults::clock::{ClockReading, Skew};
use faults::{Clocks, EnvironmentError};
use history::NodeId;
use mechanisms::clock::NodeClock;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Lists the processes that stem from one start of a node, parents first. Lists nothing once the node has ended.
type Lister = Box<dyn Fn() -> Vec<i32> + Send>;

/// The clocks of the nodes that have been started.
#[derive(Default)]
pub(crate) struct NodeClocks(Mutex<BTreeMap<NodeId, Arc<Tracked>>>);

struct Tracked {
    clock: NodeClock,
    lister: Arc<Mutex<Lister>>,
}

impl NodeClocks {
    /// Makes the processes of a node's latest start follow the node's clocks.
    pub(crate) fn follow(&self, node: NodeId, lister: impl Fn() -> Vec<i32> + Send + 'static) {
        let tracked = self.tracked(node);
        *tracked.lister.lock() = Box::new(lister);
        tracked.clock.adopt();
    }

    /// Returns whether a new process of the node must not read a clock before it is [followed](Self::follow).
    pub(crate) fn is_skewed(&self, node: NodeId) -> bool {
        self.tracked(node).clock.is_skewed()
    }

    /// Returns the processes of all nodes.
    pub(crate) fn processes(&self) -> Vec<i32> {
        self.0.lock().values().flat_map(|tracked| tracked.lister.lock()()).collect()
    }

    pub(super) fn processes_of(&self, node: NodeId) -> Vec<i32> {
        self.tracked(node).lister.lock()()
    }

    /// Returns a node's clock and lister, which are created at the first call.
    fn tracked(&self, node: NodeId) -> Arc<Tracked> {
        let create = || {
            let no_processes: Lister = Box::new(Vec::new);
            let lister = Arc::new(Mutex::new(no_processes));
            let shared = Arc::clone(&lister);
            Arc::new(Tracked { clock: NodeClock::new(move || shared.lock()()), lister })
        };
        Arc::clone(self.0.lock().entry(node).or_insert_with(create))
    }
}

impl Clocks for NodeClocks {
    fn set(&self, node: NodeId, skew: Skew) -> Result<(), EnvironmentError> {
        let refused =
            |error| EnvironmentError(format!("the clocks of {node} cannot be changed: {error}"));
        self.tracked(node).clock.set(skew).map_err(refused)
    }

    fn reading(&self, node: NodeId) -> Result<ClockReading, EnvironmentError> {
        Ok(self.tracked(node).clock.reading())
    }

    fn has_fixed_timers(&self, node: NodeId) -> Result<bool, EnvironmentError> {
        Ok(self.tracked(node).clock.has_fixed_timers())
    }
}
