//! The key that opens the test's network to a port outside it.

use super::keys::{self, FileError};
use serde::Deserialize;
use std::net::SocketAddrV4;
use toml::Spanned;

/// The keys of this module, each with an example.
pub(super) const KEYS: &[(&str, &str)] =
    &[("reach", r#"reach = ["127.0.0.1:9000"], TCP ports outside the test's network"#)];
/// The maximum number of ports under `reach`. Each takes a socket on every host.
const MAX_REACHED: usize = 16;

/// What the file says about the network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct Network {
    /// The TCP ports outside the test's network that nodes and clients may reach.
    pub(in super::super) reach: Vec<SocketAddrV4>,
}

#[derive(Deserialize)]
struct NetworkKeys {
    #[serde(default)]
    reach: Vec<Spanned<String>>,
}

pub(super) fn parse(text: &str) -> Result<Network, FileError> {
    let NetworkKeys { reach } = keys::read(text)?;
    if let Some(extra) = reach.get(MAX_REACHED) {
        return Err((extra.span().start, format!("`reach`: at most {MAX_REACHED} ports")));
    }
    let mut reach = reach.iter().map(outside_port).collect::<Result<Vec<_>, _>>()?;
    reach.sort_unstable();
    reach.dedup();
    Ok(Network { reach })
}

/// Parses one entry of `reach`.
fn outside_port(value: &Spanned<String>) -> Result<SocketAddrV4, FileError> {
    let text = value.get_ref();
    let wrong = |why: &str| (value.span().start, format!("`reach`: `{text}` {why}"));
    let port = text.replacen("localhost:", "127.0.0.1:", 1).parse::<SocketAddrV4>().ok();
    let port = port
        .filter(|port| port.port() != 0 && !port.ip().is_unspecified())
        .ok_or_else(|| wrong("is not an IPv4 address with a port, such as 127.0.0.1:9000"))?;
    if faults::packets::is_inside(*port.ip()) {
        return Err(wrong("is inside the test's network, where every port can be reached"));
    }
    Ok(port)
}
