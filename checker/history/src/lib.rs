//! The history of a run: operations, their outcomes, and the files that hold them.
//!
//! A client *process* invokes an operation. Later it learns that the operation happened (`ok`),
//! that it certainly did not happen (`fail`), or that this is unknown (`info`). Each of these is an
//! [`Event`]. An invocation and its completion form an [`Operation`], and all operations under a
//! [`Header`] form a [`History`]. A history is the only evidence of a run: the checker judges it,
//! the report draws it, and a counterexample is a part of it.
//!
//! ```
//! # fn main() -> Result<(), history::HistoryError> {
//! let file = br#"{"history":1,"workload":"kv"}
//! {"index":0,"time":10,"process":0,"type":"invoke","f":"write","key":"a","value":3}
//! {"index":1,"time":25,"process":0,"type":"ok","f":"write","key":"a","value":3}
//! {"index":2,"time":30,"process":1,"type":"invoke","f":"read","key":"a","value":null}
//! "#;
//! let history = history::read_jsonl(&file[..])?;
//! assert_eq!(history.operations.len(), 2);
//! assert_eq!(history.operations[0].end, Some(25));
//! assert_eq!(history.operations[1].end, None, "never answered: it may or may not have happened");
//! # Ok(())
//! # }
//! ```
//!
//! # Invariants of a [`History`]
//!
//! - Indexes increase, but need not be consecutive: a counterexample is a subset of the events with
//!   their original indexes.
//! - In a history ordered by time ([`Order::Time`]), times never decrease as the indexes increase.
//!   Events with equal times are concurrent.
//! - A process is sequential, even at equal times: it has at most one open operation, and a
//!   completion repeats the function and the key of its invocation. A process number is never
//!   reused after `info`.
//! - An operation without a completion has an unknown outcome.
//!
//! A sequence of events that violates one of these invariants is refused, and the error names the
//! event. Nothing is guessed or repaired, with one exception. If a writer was killed, the last line
//! may be cut off. Such a line is left out, and [`History::left_out`] is set.
//!
//! [`read_foreign`] reads histories recorded by Jepsen and related tools, which are usually ordered
//! by line. If a process continues after `info`, it gets a new number and the history gets a
//! warning. Where such a file has several readings, [`History::guesses`] lists the others.
//!
//! # Limits
//!
//! This crate opens no files, reads no clock and knows no workloads. It uses the `Read` and `Write`
//! that the caller passes. A value is a [`serde_json::Value`], and only the workload knows its
//! meaning.
//!
//! # Terms
//!
//! | word | meaning |
//! |---|---|
//! | event | one line of a history |
//! | operation | an invocation and its outcome |
//! | invoke, ok, fail, info | started; happened; certainly did not happen; may or may not have happened |
//! | process | a logical single-threaded caller, retired after `info` |
//! | worker, client | the task that runs one process after another, and its connection |
//! | nemesis | the process that injects faults and heals them |
//! | fault | one thing that goes wrong, between two `info` events of the nemesis with the same `id` |
//! | node | one of the machines (here: operating-system processes) under test, `n1`, `n2`, … |
//! | workload | the operations of a test; its *generator* produces them, its *spec* defines correct answers |
//! | verdict | valid, invalid or unknown |
//! | violation, counterexample | what is wrong, and the smallest part of the history that proves it |

mod encoding;
mod error;
mod event;
mod exact;
mod foreign;
mod guess;
mod header;
mod history;
mod jsonl;
mod name;
mod operation;
mod pairing;
mod random;
pub mod sets;
mod shell;

pub use encoding::{decode, decode_lossy, is_utf16};
pub use error::HistoryError;
pub use event::{Event, Kind, Nanos, NodeId, Process};
pub use exact::{normalize_numbers, parse_value, value_text};
pub use foreign::{
    FieldName, ForeignOptions, ForeignReader, Format, ParseFormatError, Unrecognised,
    line_of_operation, read_foreign,
};
pub use guess::{Guess, Meaning};
pub use header::{CONSISTENCY_MODELS, Header, VERSION};
pub use history::History;
pub use jsonl::{
    LONGEST_LINE_BYTES, LineBlocks, Writer, read_jsonl, read_jsonl_parallel, scan_event,
    write_counterexample,
};
pub use name::{Name, key_text};
pub use operation::{Operation, Outcome};
pub use pairing::Order;
pub use random::Random;
pub use shell::shell_word;
