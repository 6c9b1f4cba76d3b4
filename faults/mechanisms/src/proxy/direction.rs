//! Who dialled a connection, and which way its bytes go. Rules and counters are found by these values.

use faults::Link;
use history::NodeId;

/// One direction of one connection. It determines which rule applies and which counters are updated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    /// Between two nodes.
    Peer(Link),
    /// Between a client and a node.
    Client { node: NodeId, connection: u64, inward: bool },
}

impl Direction {
    /// Returns a number that identifies the link in random draws. All clients of a node share one number.
    pub(super) fn link_number(self) -> u32 {
        let pair = |from: u16, to: u16| u32::from(from) << 16 | u32::from(to);
        match self {
            Self::Peer(link) => pair(link.from.0, link.to.0),
            Self::Client { node, inward: true, .. } => pair(u16::MAX, node.0),
            Self::Client { node, inward: false, .. } => pair(node.0, u16::MAX),
        }
    }
}

/// The dialler and the target of a port's connections. A client port has no dialler.
#[derive(Clone, Copy, Debug)]
pub(super) struct Caller {
    pub(super) target: NodeId,
    pub(super) dialler: Option<NodeId>,
}

impl Caller {
    /// Returns both directions of the caller's connection with this id.
    pub(super) fn directions(self, connection: u64) -> [Direction; 2] {
        match self.dialler {
            Some(dialler) => {
                let link = Link::new(dialler, self.target);
                [Direction::Peer(link), Direction::Peer(link.reversed())]
            }
            None => [true, false].map(|inward| Direction::Client {
                node: self.target,
                connection,
                inward,
            }),
        }
    }

    /// Returns the direction that the caller's connection attempts are counted under.
    pub(super) fn direction(self) -> Direction {
        self.directions(0)[0]
    }
}
