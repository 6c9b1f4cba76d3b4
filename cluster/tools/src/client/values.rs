//! Parses the values that several commands of `harness client` take.

use records::values::duration;
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;

/// Parses `HOST:PORT`. Prefers IPv4, because nodes listen there by default.
pub(super) fn address(text: &str) -> Result<SocketAddr, String> {
    let found = text.trim().trim_start_matches("http://").to_socket_addrs();
    let found = found.ok().and_then(|all| all.min_by_key(SocketAddr::is_ipv6));
    found.ok_or_else(|| format!("`{text}` is not an address like `127.0.0.1:7001`"))
}

/// Parses the number of a node. Runs and their reports call node 2 `n2`, so that is accepted too.
pub(super) fn node_number(text: &str) -> Result<u64, String> {
    let digits = text.trim_prefix('n');
    digits.parse().map_err(|_| format!("`{text}` is not the number of a node, such as `2` or `n2`"))
}

/// Like [`node_number`], but refuses 0, which no node can have.
pub(super) fn new_node_number(text: &str) -> Result<u64, String> {
    match node_number(text)? {
        0 => Err("the numbers of nodes begin at 1".to_owned()),
        number => Ok(number),
    }
}

pub(super) fn period(text: &str) -> Result<Duration, String> {
    let period = duration::parse(text).map_err(|error| error.to_string())?;
    let is_allowed = (Duration::from_millis(100)..=Duration::from_secs(3600)).contains(&period);
    is_allowed.then_some(period).ok_or_else(|| format!("`{text}` is out of range: 100ms to 1h"))
}
