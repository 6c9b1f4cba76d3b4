//! Unary gRPC calls, directly on HTTP/2. Both clusters get their load through this file.
//!
//! A call through tonic's channel costs the client as much processor time as it costs the leader.
//! The client shares the machine with the servers, so it would limit the faster cluster.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{BufMut, Bytes};
use h2::client::{Builder, SendRequest};
use prost::Message;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::codegen::http::header::{CONTENT_TYPE, TE};
use tonic::codegen::http::{Request, Uri};

use crate::Result;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The HTTP/2 flow control window in bytes. Large enough that it limits no load.
const FLOW_CONTROL_WINDOW: u32 = 4 << 20;
/// A message follows a byte that says whether it is compressed, and four bytes of length.
const PREFIX_SIZE: usize = 5;

/// A connection to a server. Clones share the connection.
#[derive(Clone)]
pub(crate) struct Connection {
    requests: SendRequest<Bytes>,
    origin: Uri,
}

impl Connection {
    pub(crate) async fn open(address: SocketAddr) -> Result<Connection> {
        let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await??;
        stream.set_nodelay(true)?;
        let (requests, connection) = Builder::new()
            .initial_window_size(FLOW_CONTROL_WINDOW)
            .initial_connection_window_size(FLOW_CONTROL_WINDOW)
            .handshake(stream)
            .await?;
        tokio::spawn(connection);
        Ok(Connection { requests, origin: format!("http://{address}").parse()? })
    }

    /// Calls a method. Returns an error unless the gRPC status is "OK".
    pub(crate) async fn call<A: Message + Default>(
        &mut self,
        path: &'static str,
        message: impl Message,
    ) -> Result<A> {
        let mut uri = self.origin.clone().into_parts();
        uri.path_and_query = Some(path.parse()?);
        let head =
            Request::post(uri).header(CONTENT_TYPE, "application/grpc").header(TE, "trailers");
        let mut bytes = Vec::with_capacity(PREFIX_SIZE + message.encoded_len());
        bytes.put_u8(0);
        bytes.put_u32(u32::try_from(message.encoded_len())?);
        message.encode(&mut bytes)?;

        poll_fn(|context| self.requests.poll_ready(context)).await?;
        let (response, mut body) = self.requests.send_request(head.body(())?, false)?;
        body.send_data(bytes.into(), true)?;

        let (head, mut body) = response.await?.into_parts();
        let mut answer = Vec::new();
        while let Some(data) = body.data().await.transpose()? {
            body.flow_control().release_capacity(data.len())?;
            answer.extend_from_slice(&data);
        }
        // A failed call may have its status in the headers.
        let trailers = body.trailers().await?.unwrap_or(head.headers);
        if trailers.get("grpc-status").is_none_or(|status| status != "0") {
            return Err(format!("{path} failed: {trailers:?}").into());
        }
        Ok(A::decode(answer.get(PREFIX_SIZE..).ok_or("the answer has no message")?)?)
    }
}
