//! A client for this cluster and for etcd, with the same connections and the same operations.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use cluster::proto::{self, StatusRequest, StatusResponse, request, response};
use tonic::transport::{Channel, Endpoint};

use crate::Result;
use crate::etcd;
use crate::grpc::Connection;

/// The system under test: this cluster or etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum System {
    Ours,
    Etcd,
}

const EXECUTE: &str = "/cluster.v1.Kv/Execute";
const STATUS: &str = "/cluster.v1.Admin/Status";
const MISSING: &str = "a key that was written is missing";

/// A client of one node.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) system: System,
    pub(crate) connection: Connection,
}

/// The parts of a node's status that the benchmark needs.
pub(crate) struct MemberStatus {
    pub(crate) leads: bool,
    pub(crate) has_leader: bool,
    /// The number of log syncs so far. etcd does not report it.
    pub(crate) syncs: Option<u64>,
}

/// Opens a connection for the generated clients of this cluster.
pub(crate) async fn connect(address: SocketAddr) -> Result<Channel> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
    let endpoint = endpoint.tcp_nodelay(true).connect_timeout(Duration::from_secs(2));
    Ok(endpoint.connect().await?)
}

impl Client {
    /// Writes a key durably. In both systems, a follower forwards the request to the leader.
    pub(crate) async fn put(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        match self.system {
            System::Ours => acknowledged(self.connection.call(EXECUTE, write(key, value)).await?),
            System::Etcd => {
                let request = etcd::PutRequest { key, value };
                let _: etcd::PutResponse = self.connection.call(etcd::PUT, request).await?;
                Ok(())
            }
        }
    }

    /// Reads an existing key linearizably.
    pub(crate) async fn get(&mut self, key: Bytes) -> Result<()> {
        match self.system {
            System::Ours => acknowledged(self.connection.call(EXECUTE, read(key)).await?),
            System::Etcd => {
                let request = etcd::RangeRequest { key };
                let found: etcd::RangeResponse = self.connection.call(etcd::RANGE, request).await?;
                if found.pairs.is_empty() { Err(MISSING.into()) } else { Ok(()) }
            }
        }
    }

    pub(crate) async fn status(&mut self) -> Result<MemberStatus> {
        Ok(match self.system {
            System::Ours => {
                let status: StatusResponse = self.connection.call(STATUS, StatusRequest {}).await?;
                MemberStatus {
                    leads: status.leader == status.id,
                    has_leader: status.leader != 0,
                    syncs: Some(status.wal.map_or(0, |wal| wal.syncs)),
                }
            }
            System::Etcd => {
                let status: etcd::StatusResponse =
                    self.connection.call(etcd::STATUS, etcd::StatusRequest {}).await?;
                let member = status.header.map_or(0, |header| header.member);
                let leads = status.leader == member;
                let has_leader = status.leader != 0;
                MemberStatus { leads, has_leader, syncs: None }
            }
        })
    }
}

/// Creates a write without a session. Like a write to etcd, it can be executed twice if it is
/// retried.
pub(crate) fn write(key: Bytes, value: Bytes) -> proto::Request {
    let operation = Some(request::Operation::Write(proto::Write { key, value }));
    proto::Request { operation, forward: true, ..Default::default() }
}

/// Creates a linearizable read.
pub(crate) fn read(key: Bytes) -> proto::Request {
    let operation = Some(request::Operation::Read(proto::Read { key, ..Default::default() }));
    proto::Request { operation, forward: true, ..Default::default() }
}

/// Returns an error unless the write succeeded or the read found a value.
pub(crate) fn acknowledged(response: proto::Response) -> Result<()> {
    match response.outcome {
        Some(response::Outcome::Done(_)) => Ok(()),
        Some(response::Outcome::Read(read)) if read.value.is_some() => Ok(()),
        Some(response::Outcome::Read(_)) => Err(MISSING.into()),
        other => Err(format!("{other:?}").into()),
    }
}
