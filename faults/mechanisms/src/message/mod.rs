//! The relays that drop, duplicate, delay and replay single messages, for the fault class `message`.
//!
//! A relay terminates HTTP/2 on both sides: it is a server for the node that dials it, and a client of the target. It
//! therefore handles calls and gRPC messages, and not HTTP/2 frames, whose header compression and flow control depend
//! on the connection. A rule knows where a message begins and ends, but not what it contains, so it works for every
//! system that speaks gRPC without TLS. Only `calls` and `rivals` look inside, for a system that claims to speak Raft.
//!
//! ```text
//!     n1 ──dials──▶ relay (n1, n2) ──dials──▶ proxy port (n1, n2) ──▶ n2
//! ```
//!
//! Only connections between nodes are relayed, in runs that plan this fault or watch the calls. Client connections are not
//! relayed, because a duplicated client call would make a correct system without sessions look wrong.
//!
//! **The relay is in front of the proxy.** Messages that a relay delays or repeats on the way to the target still have to
//! pass the proxy. A held link therefore holds them too, and the proxy's counters still prove that nothing crossed the
//! link. A delayed reply has crossed the link already, and so may arrive after a hold has begun. A node that dials over
//! a held link hangs, because the relay answers only after the target has answered the relay. On the packet network,
//! the relay runs on the caller's host, and the switch takes the place of the proxy.
//!
//! **Invariants.** Without a rule in effect, a call arrives unchanged: its data, order, trailers, errors, resets and
//! flow control. With a rule in effect, the fate of each message depends only on the seed, the link and the message
//! number. When the rule ends, all delayed messages are sent at once, and calls that still wait for a lost message
//! are reset. The relay limits the number of calls and connections, and the number and size of delayed or remembered
//! messages.
//!
//! **Differences from a direct connection.** The relay answers a ping itself if the other node has just sent a frame.
//! If a proxy refuses a connection, the node sees a connection that ends at once. If the target resets an HTTP/2
//! connection (RST), the node sees an ordinary end. Messages above 1 MiB are never lost or repeated.

mod active;
mod call;
pub mod calls;
mod connection;
mod frame;
mod http2;
mod pings;
mod relay_link;
mod relays;
mod replies;
mod requests;
mod rivals;

pub use relays::Relays;
