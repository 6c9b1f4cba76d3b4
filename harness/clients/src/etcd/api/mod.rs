//! The part of etcd's v3 API that the harness uses, with handwritten protobuf messages.
//!
//! The field numbers are those of etcd's `rpc.proto`. Fields that the harness neither sends nor
//! reads are left out. Protobuf skips unknown fields, so answers of later versions can be read too.
//!
//! Connections use no keepalive, because etcd closes connections that ping more often than every
//! five seconds. Each attempt has its own timeout instead, and a connection is not used again after
//! a timeout.

mod kv;
mod lease;
mod login;
mod watch;

pub use kv::*;
pub use lease::*;
pub(super) use login::Login;
pub use watch::*;

use crate::grpc_connection::{self, ANSWER_LIMIT_BYTES, UnaryConnection};
use hyper_util::rt::TokioIo;
use prost::Message;
use recording::exchanges;
use std::fmt::Debug;
use std::io;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use systems::connector::{Connector, Stream};
use tokio::sync::mpsc;
use tonic::client::Grpc;
use tonic::codec::{DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::http::uri::{PathAndQuery, Uri};
use tonic::codegen::tokio_stream::{self, StreamExt, wrappers::ReceiverStream};
use tonic::codegen::{BoxFuture, Service};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status, Streaming};

/// Asks a member for its status.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct StatusRequest {}

/// A member's own view of the cluster.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct StatusResponse {
    /// The response header, which identifies the member.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// The ID of the leader that the member knows of; 0 if there is none.
    #[prost(uint64, tag = "4")]
    pub leader: u64,
    /// The member's commit index.
    #[prost(uint64, tag = "5")]
    pub raft_index: u64,
    /// The member's term.
    #[prost(uint64, tag = "6")]
    pub raft_term: u64,
    /// The index of the last entry that the member has applied.
    #[prost(uint64, tag = "7")]
    pub raft_applied_index: u64,
}

/// The part of a member's status that names its version.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct VersionResponse {
    /// The version of the member's program.
    #[prost(string, tag = "2")]
    pub version: String,
}

/// Asks a member for the hash of its own store, up to its newest revision.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct HashKvRequest {}

/// The hash of a member's own store.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct HashKvResponse {
    /// The response header, with the revision of the store when it was hashed.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// The hash of all keys and values up to the revision in `header`.
    #[prost(uint32, tag = "2")]
    pub hash: u32,
    /// The revision up to which the history was compacted; at most 0 if it never was.
    #[prost(int64, tag = "3")]
    pub compact_revision: i64,
}

/// Asks a member for the member list, as of its last applied entry.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct MemberListRequest {}

/// The list of members.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct MemberListResponse {
    /// All members of the cluster.
    #[prost(message, repeated, tag = "2")]
    pub members: Vec<Member>,
}

/// One member.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Member {
    /// The member's ID.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The member's name; empty until it has started for the first time.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The addresses at which its peers connect.
    #[prost(string, repeated, tag = "3")]
    pub peer_urls: Vec<String>,
}

/// Creates a channel that connects on its first call. Must be called within a Tokio runtime.
///
/// # Panics
/// Never: a socket address is a valid authority.
#[must_use]
pub fn channel(address: SocketAddr, connect_limit: Duration) -> Channel {
    channel_over(&Connector::default(), address, connect_limit)
}

/// Like [`channel`], with the connections of `connector`.
fn channel_over(connector: &Connector, address: SocketAddr, connect_limit: Duration) -> Channel {
    // The connector does the handshake of TLS, so tonic must not see `https` in the endpoint.
    Endpoint::from_shared(format!("http://{address}"))
        .expect("a socket address is a valid authority")
        .origin(grpc_connection::origin(connector, address))
        .connect_timeout(connect_limit)
        .connect_with_connector_lazy(Dialer(connector.clone(), address))
}

/// Connects a channel to this address.
struct Dialer(Connector, SocketAddr);

impl Service<Uri> for Dialer {
    type Response = TokioIo<Stream>;
    type Error = io::Error;
    type Future = BoxFuture<Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let connector = self.0.clone();
        let address = self.1;
        Box::pin(async move { connector.connect(address).await.map(TokioIo::new) })
    }
}

/// Waits for an answer, for at most `limit`.
pub(super) async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, String> {
    let answer = tokio::time::timeout(limit, call).await;
    answer
        .map_err(|_| format!("no answer in {limit:?}"))?
        .map_err(|status| status.message().to_owned())
}

/// A client of one member.
#[derive(Clone, Debug)]
pub struct Stub {
    grpc: Grpc<Channel>,
    /// Carries the calls without streams. Without it, they share the channel.
    unary: Option<UnaryConnection>,
    login: Option<Arc<Login>>,
}

macro_rules! calls {
    ($($(#[$doc:meta])* $name:ident($request:ident) -> $response:ident = $path:literal;)*) => {
        impl Stub {
            $($(#[$doc])*
            ///
            /// # Errors
            /// An error of the member or of the transport.
            pub async fn $name(&mut self, request: $request) -> Result<$response, Status> {
                exchanges::sent(|| readable(&request));
                noted(self.call($path, request).await)
            })*
        }
    };
}

calls! {
    /// Reads a key.
    range(RangeRequest) -> RangeResponse = "/etcdserverpb.KV/Range";
    /// Reads a range of keys from the member's own store.
    local_range(LocalRangeRequest) -> LocalRangeResponse = "/etcdserverpb.KV/Range";
    /// Writes a key.
    put(PutRequest) -> PutResponse = "/etcdserverpb.KV/Put";
    /// Deletes a key.
    delete_range(DeleteRangeRequest) -> DeleteRangeResponse = "/etcdserverpb.KV/DeleteRange";
    /// Writes if the comparisons hold.
    txn(TxnRequest) -> TxnResponse = "/etcdserverpb.KV/Txn";
    /// Creates a lease.
    lease_grant(LeaseGrantRequest) -> LeaseResponse = "/etcdserverpb.Lease/LeaseGrant";
    /// Ends a lease and deletes its keys.
    lease_revoke(LeaseRequest) -> LeaseResponse = "/etcdserverpb.Lease/LeaseRevoke";
    /// Reads the member's status.
    status(StatusRequest) -> StatusResponse = "/etcdserverpb.Maintenance/Status";
    /// Reads the member's version.
    version(StatusRequest) -> VersionResponse = "/etcdserverpb.Maintenance/Status";
    /// Reads the hash of the member's own store.
    hash_kv(HashKvRequest) -> HashKvResponse = "/etcdserverpb.Maintenance/HashKV";
    /// Reads the list of members.
    member_list(MemberListRequest) -> MemberListResponse = "/etcdserverpb.Cluster/MemberList";
}

impl Stub {
    /// Creates a client that calls over `channel`.
    #[must_use]
    pub fn new(channel: Channel) -> Self {
        let grpc = Grpc::new(channel).max_decoding_message_size(ANSWER_LIMIT_BYTES);
        Self { grpc, unary: None, login: None }
    }

    /// Creates a client that connects on its first call. It makes all calls as the user of `login`.
    pub(super) fn lazy(
        connector: &Connector,
        address: SocketAddr,
        login: Option<Arc<Login>>,
        connect_limit: Duration,
    ) -> Self {
        let unary = Some(UnaryConnection::new(connector.clone(), address));
        Self { unary, login, ..Self::new(channel_over(connector, address, connect_limit)) }
    }

    /// Makes all calls use the connection of the streams, so that an answer shows that they are alive.
    pub(super) fn with_one_connection(self) -> Self {
        Self { unary: None, ..self }
    }

    /// Adds the user's token to a message, if there is a user.
    async fn signed<A>(&mut self, message: A) -> Result<Request<A>, Status> {
        let mut request = Request::new(message);
        if let Some(login) = self.login.clone() {
            request.metadata_mut().insert("token", login.token(self).await?);
        }
        Ok(request)
    }

    /// Opens a watch.
    ///
    /// # Errors
    /// An error of the member or of the transport.
    pub async fn watch(
        &mut self,
        request: WatchRequest,
    ) -> Result<Streaming<WatchResponse>, Status> {
        self.open_stream("/etcdserverpb.Watch/Watch", request).await
    }

    /// Asks for a copy of the member's database. The content of its pieces is dropped.
    pub(super) async fn snapshot(&mut self) -> Result<Streaming<()>, Status> {
        let request = self.signed(()).await?;
        self.grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let path = PathAndQuery::from_static("/etcdserverpb.Maintenance/Snapshot");
        Ok(self
            .grpc
            .server_streaming(request, path, Codec::<(), ()>::default())
            .await?
            .into_inner())
    }

    /// Renews a lease, over a stream with one request.
    ///
    /// # Errors
    /// An error of the member or of the transport.
    pub(crate) async fn lease_keep_alive(
        &mut self,
        request: LeaseRequest,
    ) -> Result<LeaseResponse, Status> {
        let mut answers = self.open_stream("/etcdserverpb.Lease/LeaseKeepAlive", request).await?;
        noted(answers.message().await)?.ok_or_else(|| Status::internal("the stream has ended"))
    }

    /// Sends one request on a stream. The client's side stays open until the answers are dropped, because a proxy may
    /// take its end for the end of the call.
    async fn open_stream<A, B>(
        &mut self,
        path: &'static str,
        request: A,
    ) -> Result<Streaming<B>, Status>
    where
        A: Message + Debug + 'static,
        B: Message + Default + 'static,
    {
        exchanges::sent(|| readable(&request));
        let (open_side, end) = mpsc::channel(1);
        // This stream yields nothing, and ends when `open_side` is dropped.
        let silence = ReceiverStream::new(end).filter_map(|()| None);
        let requests = self.signed(tokio_stream::once(request).chain(silence)).await?;
        self.grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let codec = Codec::<A, B> { _open_side: Some(open_side), both: PhantomData };
        Ok(self
            .grpc
            .streaming(requests, PathAndQuery::from_static(path), codec)
            .await?
            .into_inner())
    }

    pub(super) async fn call<A, B>(&mut self, path: &'static str, request: A) -> Result<B, Status>
    where
        A: Message + 'static,
        B: Message + Default + 'static,
    {
        let request = self.signed(request).await?;
        let answer = self.send(path, request).await;
        answer.inspect_err(|error| self.login.iter().for_each(|login| login.note(error)))
    }

    async fn send<A, B>(&mut self, path: &'static str, request: Request<A>) -> Result<B, Status>
    where
        A: Message + 'static,
        B: Message + Default + 'static,
    {
        if let Some(unary) = &self.unary {
            return unary.call(path, request).await;
        }
        let path = PathAndQuery::from_static(path);
        let ready = self.grpc.ready().await;
        ready.map_err(|error| Status::unavailable(error.to_string()))?;
        let codec = Codec::<A, B>::default();
        Ok(self.grpc.unary(request, path, codec).await?.into_inner())
    }
}

/// Adds an answer to the exchanges of the current operation.
pub(super) fn noted<B: Debug>(answer: Result<B, Status>) -> Result<B, Status> {
    exchanges::received(|| match &answer {
        Ok(message) => readable(message),
        Err(status) => status.message().to_owned(),
    });
    answer
}

/// Formats a message like `Debug`, but shows lists of bytes as text: `key: [107, 49]` becomes `key: "k1"`.
fn readable(message: &impl Debug) -> String {
    let with_text = |piece: &str| {
        let (before, list) = piece.split_at(piece.rfind('[')?);
        let bytes: Vec<u8> = serde_json::from_str(list).ok()?;
        (!bytes.is_empty()).then(|| format!("{before}{:?}", String::from_utf8_lossy(&bytes)))
    };
    let text = format!("{message:?}");
    text.split_inclusive(']')
        .map(|piece| with_text(piece).unwrap_or_else(|| piece.to_owned()))
        .collect()
}

/// Encodes and decodes protobuf messages for `tonic`.
#[derive(Debug)]
pub struct Codec<A, B> {
    both: PhantomData<(A, B)>,
    /// Keeps a stream of requests open. It moves into the decoder, which lives as long as the stream of answers.
    _open_side: Option<mpsc::Sender<()>>,
}

impl<A, B> Default for Codec<A, B> {
    fn default() -> Self {
        Self { both: PhantomData, _open_side: None }
    }
}

impl<A: Message + 'static, B: Message + Default + 'static> tonic::codec::Codec for Codec<A, B> {
    type Encode = A;
    type Decode = B;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self::default()
    }

    fn decoder(&mut self) -> Self {
        std::mem::take(self)
    }
}

impl<A: Message, B> Encoder for Codec<A, B> {
    type Item = A;
    type Error = Status;

    fn encode(&mut self, message: A, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.encode(buffer).map_err(|error| Status::internal(error.to_string()))
    }
}

impl<A, B: Message + Default> Decoder for Codec<A, B> {
    type Item = B;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<B>, Status> {
        B::decode(buffer).map(Some).map_err(|error| Status::internal(error.to_string()))
    }
}
