//! The lists of the built-in systems, and of the protocols that a system file can name.

use crate::etcd::Etcd;
use crate::maelstrom::Maelstrom;
use crate::{grpc, http, redis};
use records::values::exit::Failure;
use systems::described::protocol::CreateProtocol;
use systems::{Catalog, Selection, System};

/// Creates a system with the program, the arguments and the isolation level of a selection.
pub type Create = fn(&Selection) -> Result<Box<dyn System + Send>, Failure>;

/// The built-in systems, apart from the reference store.
pub const SYSTEMS: &[Create] = &[
    Etcd::create,
    #[cfg(feature = "postgres")]
    |selection| Ok(Box::new(crate::postgres::Postgres::new(selection, false))),
    #[cfg(feature = "postgres")]
    |selection| Ok(Box::new(crate::postgres::Postgres::new(selection, true))),
    |selection| Ok(Box::new(Maelstrom::new(selection))),
];

/// The protocols that a system file can name under `client`.
const PROTOCOLS: &[(&str, CreateProtocol)] = &[
    ("redis", redis::create),
    #[cfg(feature = "postgres")]
    ("postgres", crate::postgres::protocol::create),
    ("etcd", crate::etcd::protocol::create),
    ("http", http::create),
    ("grpc", http::create_grpc),
];

/// Returns what the files of systems can use: these protocols, and the clients of the built-in `systems`.
pub fn catalog(systems: &'static [&'static dyn System]) -> Catalog {
    Catalog { systems, protocols: PROTOCOLS, raft_layout: grpc::raft_layout }
}
