//! The messages of etcd's leases.

use prost::Message;

/// Creates a lease.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LeaseGrantRequest {
    /// The time to live. etcd may choose a longer one.
    #[prost(uint64, tag = "1")]
    pub ttl_seconds: u64,
}

/// Renews or revokes a lease. Both requests have the same field.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LeaseRequest {
    /// The lease.
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

/// The answer to a grant or a renewal. The answer to a revocation has only the header.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LeaseResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<LeaseHeader>,
    /// The lease.
    #[prost(uint64, tag = "2")]
    pub id: u64,
    /// The time to live; at most 0 if the leader does not know the lease.
    #[prost(int64, tag = "3")]
    pub ttl_seconds: i64,
}

/// The header of a [`LeaseResponse`]. Its revision is left out, because it may be stale.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LeaseHeader {
    /// The term of the member that answers.
    #[prost(uint64, tag = "4")]
    pub raft_term: u64,
}
