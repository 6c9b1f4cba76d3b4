//! Blocks of loopback addresses, each reserved for one run, with two addresses for each node.
//!
//! On Linux, all of `127.0.0.0/8` is loopback. Nodes that share the machine's network can therefore each have their own
//! address, and use the same ports. Other nodes reach a node at `127.A.B.N`, where the proxy listens. The node itself
//! listens on `127.A.C.N`. Here N is the number of the node, and C is B + 1.
//!
//! Invariant: a block belongs to one run at a time. It is reserved by binding a name in the kernel's abstract socket
//! namespace. Such names belong to a network namespace, just like the addresses, and disappear with the process.
//!
//! Limits: other programs can still use these addresses. If a program listens on a port of the wildcard address, that
//! port cannot be opened in the block, which is reported as an error.

use history::NodeId;
use std::io;
use std::net::Ipv4Addr;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};

/// How many blocks `127.A.B.*` to try before giving up. This covers two consecutive values of A.
const MAX_TRIES: u32 = 256;
/// The lowest value of A in the blocks `127.A.B.*`. People rarely use such high values by hand.
const FIRST_A: u8 = 128;
/// How many values of A are used in the blocks `127.A.B.*`. Each value of A has 128 blocks.
const A_COUNT: u8 = 64;

/// A reserved block of addresses. It is released on drop.
#[derive(Debug)]
pub struct AddressBlock {
    /// The first three octets of the addresses that peers dial.
    prefix: [u8; 3],
    _name: UnixListener,
}

impl AddressBlock {
    /// Reserves a free block.
    ///
    /// # Errors
    /// If no name can be bound, or too many blocks are taken.
    pub fn reserve() -> io::Result<Self> {
        // Each process starts at a different block to avoid collisions. Nothing else depends on the starting point.
        let begin = std::process::id().wrapping_mul(37);
        let mut last = io::Error::from(io::ErrorKind::AddrInUse);
        // Step by 2, because a block uses an even B and the odd number after it.
        for number in (0..MAX_TRIES).map(|step| begin.wrapping_add(2 * step)) {
            let [low, high, ..] = number.to_le_bytes();
            let (a, b) = (FIRST_A + high % A_COUNT, low & !1);
            let prefix = [127, a, b];
            let name = format!("harness 127.{a}.{b}");
            match UnixListener::bind_addr(&SocketAddr::from_abstract_name(name)?) {
                Ok(name) => return Ok(Self { prefix, _name: name }),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Returns the address at which peers connect to `node`, or `None` if the node's number is not between 1 and 254.
    #[must_use]
    pub fn known(&self, node: NodeId) -> Option<Ipv4Addr> {
        let [a, b, c] = self.prefix;
        Some(Ipv4Addr::new(a, b, c, last_octet(node)?))
    }

    /// Returns the address on which `node` itself listens, or `None` if the node's number is not between 1 and 254.
    #[must_use]
    pub fn own(&self, node: NodeId) -> Option<Ipv4Addr> {
        let [a, b, c] = self.prefix;
        Some(Ipv4Addr::new(a, b, c + 1, last_octet(node)?))
    }
}

/// Returns the node that an address belongs to, in any block.
#[must_use]
pub fn node_at(address: Ipv4Addr) -> Option<NodeId> {
    let [network, a, _, last] = address.octets();
    let is_one =
        network == 127 && (FIRST_A..FIRST_A + A_COUNT).contains(&a) && (1..=254).contains(&last);
    is_one.then(|| NodeId(last.into()))
}

fn last_octet(node: NodeId) -> Option<u8> {
    u8::try_from(node.0).ok().filter(|last| (1..=254).contains(last))
}

#[cfg(test)]
mod tests {
    use super::{AddressBlock, node_at};
    use history::NodeId;
    use std::collections::BTreeSet;
    use std::net::TcpListener;

    #[test]
    fn blocks_are_apart_and_come_back() {
        let blocks: Vec<AddressBlock> = (0..5).map(|_| AddressBlock::reserve().unwrap()).collect();
        let of =
            |block: &AddressBlock| [block.known(NodeId(7)).unwrap(), block.own(NodeId(7)).unwrap()];
        let all: BTreeSet<_> = blocks.iter().flat_map(of).collect();
        assert_eq!(all.len(), 10, "{all:?}");

        for address in &all {
            assert!(address.is_loopback() && node_at(*address) == Some(NodeId(7)), "{address}");
            TcpListener::bind((*address, 0)).unwrap();
        }

        // Only the numbers 1 to 254 can be the last byte of an address.
        assert!([0, 255, 256].map(NodeId).iter().all(|&node| blocks[0].known(node).is_none()));
        for other in ["127.0.0.1", "10.77.0.1", "127.128.0.255", "127.192.0.1"] {
            assert_eq!(node_at(other.parse().unwrap()), None, "{other}");
        }

        let first = of(&blocks[0]);
        drop(blocks);
        // A child that another test has just forked may hold a copy of the name for a moment.
        let is_free_again = (0..1_000).any(|_| {
            std::thread::sleep(std::time::Duration::from_millis(10));
            of(&AddressBlock::reserve().unwrap()) == first
        });
        assert!(is_free_again);
    }
}
