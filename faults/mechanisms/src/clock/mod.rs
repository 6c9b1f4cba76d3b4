//! Clocks that differ from node to node, for the fault class `clock`.
//!
//! While a node's clocks are wrong, a thread traces its system calls with `ptrace`, and translates the times in them.
//! Nearly every program reads the time without a system call, through the kernel's vDSO. That mapping is private to a
//! process, so its time functions are patched to make the call. All processes of a node thus share one set of clocks.
//! The clock of the machine is never changed, and a node runs untouched at other times.
//!
//! | file | question |
//! |---|---|
//! | `table` | how far is each clock of a node off? |
//! | `vdso`, `process` | how do readings become system calls? |
//! | `thread` | how is a stopped thread read and changed? |
//! | `calls`, `timers` | what is changed in readings, waits and timers? |
//! | `tracees`, `tracer` | how are threads attached, served and let go? |
//! | `node` | how do all processes of a node follow a skew? |
//! | `probe` | does this machine allow all that? |
//!
//! There is no seccomp filter. It would spare the other calls their stops, but could not be removed after the fault.
//!
//! An `epoll_wait` or socket timeout that is under way when a fault begins starts over.

mod calls;
mod node;
mod probe;
mod process;
mod table;
mod thread;
mod timers;
mod tracees;
mod tracer;
mod vdso;

pub use node::{NodeClock, process_tree};
pub(crate) use probe::probe;
