//! The built-in clients of Redis, HTTP and gRPC, which a file chooses with `client = { protocol = "…" }`.
//!
//! The protocols of built-in systems are in the folders of these systems.
//!
//! | module | contents |
//! |---|---|
//! | `routing` | the client of the protocols below: connections, deadlines and redirects |
//! | `open_writes` | which operations write the same value at the same time |
//! | `results` | which values these protocols understand as the result of an operation |
//! | `redis` | the commands of Redis, and what its errors prove |
//! | `http` | requests and answers that the file describes |

pub(crate) mod http;
mod open_writes;
pub(crate) mod redis;
mod results;
mod routing;

#[cfg(test)]
mod tests;
