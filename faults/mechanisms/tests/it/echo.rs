//! A tonic gRPC service behind a relay, and a client for it. Messages are plain bytes, without
//! protobuf.

use bytes::{Buf, BufMut, Bytes};
use faults::Link;
use history::NodeId;
use mechanisms::message::Relays;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::{Service, http};
use tonic::server::{ClientStreamingService, StreamingService, UnaryService};
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Server};
use tonic::{Code, Request, Response, Status, Streaming};

pub(crate) const LINK: Link = Link::new(NodeId(1), NodeId(2));

#[derive(Default)]
pub(crate) struct RawCodec;

impl Codec for RawCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }
}

impl Decoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

type ResponseMessages = Pin<Box<dyn Stream<Item = Result<Bytes, Status>> + Send>>;
type ResponseFuture<T> = Pin<Box<dyn Future<Output = Result<Response<T>, Status>> + Send>>;

/// An echo service that records every message it receives. A call with `fail` gets an error with details, and a call
/// with `hang` gets no reply.
#[derive(Clone, Default)]
pub(crate) struct Echo {
    pub(crate) seen: Arc<Mutex<Vec<Bytes>>>,
    /// How many calls the caller abandoned before they were answered.
    pub(crate) abandoned: Arc<Mutex<u32>>,
}

struct CallGuard(Arc<Mutex<u32>>);

impl Drop for CallGuard {
    fn drop(&mut self) {
        *self.0.lock().unwrap() += 1;
    }
}

impl Echo {
    pub(crate) fn serve(listener: tokio::net::TcpListener) -> (Self, tokio::task::JoinHandle<()>) {
        let echo = Self::default();
        // Nagle's algorithm would keep an answer back for real time.
        let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
        let service = echo.clone();
        let server = tokio::spawn(async move {
            Server::builder().serve_with_incoming(service, incoming).await.unwrap();
        });
        (echo, server)
    }

    fn see(&self, message: &Bytes) {
        self.seen.lock().unwrap().push(message.clone());
    }
}

impl UnaryService<Bytes> for Echo {
    type Response = Bytes;
    type Future = ResponseFuture<Bytes>;

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        let echo = self.clone();
        Box::pin(async move {
            let tag = request.metadata().get("tag").cloned();
            let message = request.into_inner();
            echo.see(&message);
            if message == "hang" {
                let _abandoned = CallGuard(echo.abandoned);
                std::future::pending::<()>().await;
            }
            if message == "fail" {
                return Err(Status::with_details(Code::Aborted, "as asked", message));
            }
            let mut response = Response::new(message);
            response.metadata_mut().extend_tag(tag);
            Ok(response)
        })
    }
}

trait TagMetadata {
    fn extend_tag(&mut self, tag: Option<tonic::metadata::AsciiMetadataValue>);
}

impl TagMetadata for tonic::metadata::MetadataMap {
    fn extend_tag(&mut self, tag: Option<tonic::metadata::AsciiMetadataValue>) {
        if let Some(tag) = tag {
            self.insert("tag", tag);
        }
    }
}

impl StreamingService<Bytes> for Echo {
    type Response = Bytes;
    type ResponseStream = ResponseMessages;
    type Future = ResponseFuture<ResponseMessages>;

    fn call(&mut self, request: Request<Streaming<Bytes>>) -> Self::Future {
        let echo = self.clone();
        Box::pin(async move {
            let answers = request.into_inner().map(move |message| {
                let message = message?;
                echo.see(&message);
                if message == "fail" { Err(Status::data_loss("as asked")) } else { Ok(message) }
            });
            Ok(Response::new(Box::pin(answers) as ResponseMessages))
        })
    }
}

/// Replies with the number of messages when the stream has ended.
struct CountService(Echo);

impl ClientStreamingService<Bytes> for CountService {
    type Response = Bytes;
    type Future = ResponseFuture<Bytes>;

    fn call(&mut self, request: Request<Streaming<Bytes>>) -> Self::Future {
        let echo = self.0.clone();
        Box::pin(async move {
            let mut messages = request.into_inner();
            let mut count = 0_u32;
            while let Some(message) = messages.message().await? {
                echo.see(&message);
                count += 1;
            }
            Ok(Response::new(Bytes::copy_from_slice(&count.to_be_bytes())))
        })
    }
}

impl Service<http::Request<Body>> for Echo {
    type Response = http::Response<Body>;
    type Error = std::convert::Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let echo = self.clone();
        Box::pin(async move {
            let mut grpc = tonic::server::Grpc::new(RawCodec);
            Ok(match request.uri().path() {
                "/echo/unary" => grpc.unary(echo, request).await,
                "/echo/stream" => grpc.streaming(echo, request).await,
                _ => grpc.client_streaming(CountService(echo), request).await,
            })
        })
    }
}

/// A relay and the service behind it.
pub(crate) struct RelayedEcho {
    pub(crate) relays: Relays,
    pub(crate) echo: Echo,
    pub(crate) server: tokio::task::JoinHandle<()>,
}

impl RelayedEcho {
    pub(crate) async fn new() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let upstream = listener.local_addr().unwrap();
        Self::in_front_of(upstream, listener)
    }

    /// Starts a relay that connects to `upstream`. Connections to `upstream` must reach `listener`.
    pub(crate) fn in_front_of(upstream: SocketAddr, listener: tokio::net::TcpListener) -> Self {
        let (echo, server) = Echo::serve(listener);
        let relays = Relays::start(&BTreeMap::from([(LINK, upstream)])).unwrap();
        Self { relays, echo, server }
    }

    pub(crate) async fn caller(&self) -> Caller {
        Caller::connect(self.relays.address(LINK).unwrap()).await
    }

    pub(crate) fn seen(&self) -> Vec<Bytes> {
        self.echo.seen.lock().unwrap().clone()
    }
}

#[derive(Clone)]
pub(crate) struct Caller(Grpc<Channel>);

impl Caller {
    pub(crate) async fn connect(address: SocketAddr) -> Self {
        let endpoint = Channel::from_shared(format!("http://{address}")).unwrap();
        Self(Grpc::new(endpoint.connect().await.unwrap()))
    }

    pub(crate) async fn unary(&mut self, message: &[u8]) -> Result<Response<Bytes>, Status> {
        self.0.ready().await.unwrap();
        let mut request = Request::new(Bytes::copy_from_slice(message));
        request.metadata_mut().insert("tag", "t1".parse().unwrap());
        self.0.unary(request, PathAndQuery::from_static("/echo/unary"), RawCodec).await
    }

    /// Opens a stream. Returns a sender for messages, and the stream of their echoes.
    pub(crate) async fn stream(&mut self) -> (mpsc::Sender<Bytes>, Streaming<Bytes>) {
        self.0.ready().await.unwrap();
        let (sender, messages) = mpsc::channel(16);
        let path = PathAndQuery::from_static("/echo/stream");
        let request = Request::new(ReceiverStream::new(messages));
        let answers = self.0.streaming(request, path, RawCodec).await.unwrap();
        (sender, answers.into_inner())
    }

    /// Sends all messages in one stream and returns how many arrived.
    pub(crate) async fn count(&mut self, messages: Vec<Bytes>) -> Result<u32, Status> {
        self.0.ready().await.unwrap();
        let path = PathAndQuery::from_static("/echo/count");
        let request = Request::new(tokio_stream::iter(messages));
        let count = self.0.client_streaming(request, path, RawCodec).await?.into_inner();
        Ok(u32::from_be_bytes(count.as_ref().try_into().unwrap()))
    }
}
