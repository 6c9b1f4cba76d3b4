//! The clients of the model: one register, one write and several reads, checked by stateright's
//! linearizability tester.
//!
//! The tester treats each operation as a separate thread. An operation without an answer may or may
//! not have happened.

use cluster::raft::{Entry, Index, NodeId, Payload, Position, Term};
use stateright::semantics::register::{Register, RegisterOp, RegisterRet};
use stateright::semantics::{ConsistencyTester, LinearizabilityTester};
use std::sync::Arc;

/// The tester's thread id for the write. Each read uses its tag as its thread id. All tags are
/// higher than this id.
const WRITER: u64 = 1;

/// The operations of all clients so far.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(crate) struct Clients {
    /// Shared between states, because few steps change it.
    tester: Arc<LinearizabilityTester<u64, Register<bool>>>,
    /// The node that received the write, and the position of its entry.
    waits: Option<(NodeId, Position)>,
    /// The number of reads that found no value, and the number of reads that found the value.
    pub(crate) answered: (u8, u8),
    pub(crate) acknowledged: bool,
}

impl Default for Clients {
    fn default() -> Clients {
        let tester = Arc::new(LinearizabilityTester::new(Register(false)));
        Clients { tester, waits: None, answered: (0, 0), acknowledged: false }
    }
}

impl Clients {
    fn tester_mut(&mut self) -> &mut LinearizabilityTester<u64, Register<bool>> {
        Arc::make_mut(&mut self.tester)
    }

    pub(crate) fn write_begins(&mut self) {
        self.tester_mut().on_invoke(WRITER, RegisterOp::Write(true)).expect("one write");
    }

    pub(crate) fn appended(&mut self, id: NodeId, term: Term, index: Index) {
        self.waits = Some((id, Position { term, index }));
    }

    /// Handles an applied entry, which may complete the write.
    pub(crate) fn applied(&mut self, id: NodeId, entry: &Entry) {
        if self.waits == Some((id, entry.position())) {
            self.written();
        }
    }

    /// Completes the write, unless it is already complete.
    pub(crate) fn written(&mut self) {
        if !std::mem::replace(&mut self.acknowledged, true) {
            self.tester_mut()
                .on_return(WRITER, RegisterRet::WriteOk)
                .expect("the write is under way");
        }
    }

    pub(crate) fn read_begins(&mut self, tag: u64) {
        self.tester_mut().on_invoke(tag, RegisterOp::Read).expect("each read has its own tag");
    }

    /// Returns the value that a read gets after these entries were applied.
    pub(crate) fn value_of(&self, applied: &[Entry]) -> bool {
        applied.iter().any(|entry| matches!(entry.payload, Payload::Command(_)))
    }

    pub(crate) fn read(&mut self, tag: u64, found: bool) {
        *(if found { &mut self.answered.1 } else { &mut self.answered.0 }) += 1;
        self.tester_mut()
            .on_return(tag, RegisterRet::ReadOk(found))
            .expect("the read is under way");
    }

    /// Checks whether the answers are linearizable.
    pub(crate) fn are_consistent(&self) -> bool {
        self.tester.is_consistent()
    }
}
