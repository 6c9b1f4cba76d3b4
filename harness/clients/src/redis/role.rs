//! Tells a replica from a master.
//!
//! The role comes from `ROLE`, `INFO replication` or `HELLO`. A server without a role counts as a
//! master unless it answered its last write with `READONLY`.

use super::wire::{Command, command};
use redis_protocol::resp2::types::{OwnedFrame as Frame, Resp2Frame};
use systems::{NodeStatus, Role};

/// Positions in the answer to `ROLE`: `[role, offset, replicas]` from a master, and `[role, host, port, link, offset]`
/// from a replica.
const MASTER_OFFSET_FIELD: usize = 1;
const MASTER_HOST_FIELD: usize = 1;
const LINK_FIELD: usize = 3;
const REPLICA_OFFSET_FIELD: usize = 4;

#[derive(Clone, PartialEq, Eq)]
pub(super) enum ServerRole {
    Master,
    /// A replica, with the host of its master if it names one.
    Replica(Option<String>),
}

/// A command that names the role. Each may be disabled, forbidden to the user, or unknown to a proxy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RoleQuery {
    Role,
    Info,
    Hello,
}

impl RoleQuery {
    pub(super) const ALL: [Self; 3] = [Self::Role, Self::Info, Self::Hello];

    pub(super) fn command(self) -> Command {
        match self {
            Self::Role => command(&["ROLE"]),
            Self::Info => command(&["INFO", "replication"]),
            Self::Hello => command(&["HELLO", "2"]),
        }
    }

    /// Returns the status of a server with this role and answer. A replica without a link to its master is a candidate.
    pub(super) fn status(self, role: &ServerRole, answer: &Frame) -> NodeStatus {
        let Replication { link, offset } = match (self, answer) {
            (Self::Role, Frame::Array(fields)) => Replication::from_role(role, fields),
            _ => Replication::from_info(answer.as_str().unwrap_or_default()),
        };
        let role = match (role, link) {
            (ServerRole::Master, _) => Role::Leader,
            (_, Some("down" | "connect" | "connecting" | "handshake" | "sync")) => Role::Candidate,
            _ => Role::Follower,
        };
        // Redis has no terms, so the term is 0.
        NodeStatus { applied: offset.unwrap_or(0), ..NodeStatus::of(role, 0) }
    }

    /// Returns the role that an answer names.
    pub(super) fn read(self, answer: &Frame) -> Option<ServerRole> {
        let (name, master) = match (self, answer) {
            (Self::Role, Frame::Array(fields)) => {
                (fields.first()?.as_str()?, fields.get(MASTER_HOST_FIELD).and_then(Frame::as_str))
            }
            (Self::Info, Frame::BulkString(_)) => {
                let text = answer.as_str()?;
                let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
                (field("role:")?, field("master_host:"))
            }
            (Self::Hello, Frame::Array(fields)) => {
                let (pairs, _) = fields.as_chunks();
                let [_, role] = pairs.iter().find(|[name, _]| name.as_str() == Some("role"))?;
                (role.as_str()?, None)
            }
            _ => return None,
        };
        Some(match name {
            "slave" | "replica" => ServerRole::Replica(master.map(str::to_owned)),
            _ => ServerRole::Master,
        })
    }
}

/// What a server reports about its replication.
struct Replication<'a> {
    /// The state of a replica's link to its master.
    link: Option<&'a str>,
    /// The server's position in the replication stream.
    offset: Option<u64>,
}

impl<'a> Replication<'a> {
    /// Reads the answer to `ROLE`.
    fn from_role(role: &ServerRole, fields: &'a [Frame]) -> Self {
        let offset_field = match role {
            ServerRole::Master => MASTER_OFFSET_FIELD,
            ServerRole::Replica(_) => REPLICA_OFFSET_FIELD,
        };
        let offset = match fields.get(offset_field) {
            Some(Frame::Integer(offset)) => u64::try_from(*offset).ok(),
            _ => None,
        };
        Self { link: fields.get(LINK_FIELD).and_then(Frame::as_str), offset }
    }

    /// Reads the answer to `INFO replication`.
    fn from_info(text: &'a str) -> Self {
        let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
        let offset = field("slave_repl_offset:").or_else(|| field("master_repl_offset:"));
        Self {
            link: field("master_link_status:"),
            offset: offset.and_then(|offset| offset.parse().ok()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_follows_only_while_it_has_a_link() {
        let text = |text: &str| Frame::BulkString(text.into());
        let replica = |link, offset| {
            let port = Frame::Integer(6379);
            Frame::Array(vec![text("slave"), text("n1"), port, text(link), Frame::Integer(offset)])
        };
        let info = text("role:slave\r\nmaster_link_status:down\r\nslave_repl_offset:7\r\n");

        for (query, answer, expected) in [
            (RoleQuery::Role, replica("connected", 9), (Role::Follower, 9)),
            (RoleQuery::Role, replica("connect", -1), (Role::Candidate, 0)),
            (RoleQuery::Info, info, (Role::Candidate, 7)),
        ] {
            let status = query.status(&query.read(&answer).unwrap(), &answer);
            assert_eq!((status.role, status.applied), expected);
        }
    }
}
