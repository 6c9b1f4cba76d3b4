//! Opens the connections of built-in clients and probes, with or without TLS.
//!
//! `tls` reads certificates and verifies servers. `diagnosis` finds out why a client and a server cannot talk.
//!
//! A handshake ends before the first request is written, so its failure never leaves an operation in doubt. Sessions
//! are not resumed, and there is no early data, which a server could receive twice.

mod diagnosis;
mod tls;

pub(crate) use tls::TlsSettings;

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tls::Identity;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

pub trait Socket: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Socket for T {}

/// An open connection. Writes must be flushed.
pub type Stream = Box<dyn Socket>;

/// How the connections of a protocol begin.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Preamble {
    /// The name of the protocol in the handshake.
    pub alpn: Option<&'static [u8]>,
    /// A plain request that precedes the handshake. A server with TLS answers `S`, and one without `N`.
    pub tls_request: Option<&'static [u8]>,
    /// A plain request without an effect, which only a server without TLS answers.
    pub greeting: Option<&'static [u8]>,
}

impl Preamble {
    /// The greeting is the preface of HTTP/2 with empty settings.
    pub const GRPC: Self = Self {
        alpn: Some(b"h2"),
        tls_request: None,
        greeting: Some(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0"),
    };
}

/// Opens connections to the nodes. The default has no TLS.
#[derive(Clone, Default)]
pub struct Connector {
    /// Returns the settings of the current run. Paths and addresses differ from run to run.
    pub(crate) tls: Option<Arc<dyn Fn() -> TlsSettings + Send + Sync>>,
    pub preamble: Preamble,
}

impl std::fmt::Debug for Connector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.has_tls() { "TLS" } else { "TCP" })
    }
}

impl Connector {
    /// Returns whether connections are encrypted.
    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Returns the host that requests to `address` name. A server may compare it with the name in the handshake.
    pub fn host(&self, address: SocketAddr) -> String {
        match self.tls.as_ref().and_then(|settings| settings().name) {
            Some(ServerName::DnsName(name)) => name.as_ref().to_owned(),
            _ => address.to_string(),
        }
    }

    pub async fn connect(&self, address: SocketAddr) -> io::Result<Stream> {
        let Some(settings) = &self.tls else { return Ok(Box::new(dial(address).await?)) };
        let settings = settings();
        let identity = settings.load_identity().map_err(|why| mistake(&why))?;
        self.handshake(address, &settings, Arc::new(identity)).await
    }

    /// Opens a connection with TLS. A mistake in the settings is an error of the kind `InvalidInput`.
    async fn handshake(
        &self,
        address: SocketAddr,
        settings: &TlsSettings,
        identity: Arc<Identity>,
    ) -> io::Result<Stream> {
        let mut config = settings.load(identity).map_err(|why| mistake(&why))?;
        config.alpn_protocols.extend(self.preamble.alpn.map(<[u8]>::to_vec));
        let mut stream = dial(address).await?;
        if let Some(request) = self.preamble.tls_request {
            stream.write_all(request).await?;
            // As in PostgreSQL's protocol, `S` accepts TLS and `N` declines it.
            match stream.read_u8().await? {
                b'S' => {}
                b'N' => return Err(mistake(NO_TLS)),
                _ => return Err(io::Error::other("the server has refused the connection")),
            }
        }
        let name = settings.name.clone().unwrap_or_else(|| address.ip().into());
        let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await?;
        let (reader, writer) = tokio::io::split(stream);
        Ok(Box::new(tokio::io::join(LenientReader(reader), writer)))
    }
}

const NO_TLS: &str = "the server answers without TLS; turn it on there, or remove `client.tls`";

fn mistake(why: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, why)
}

async fn dial(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Takes a close without the `close_notify` of TLS for the end of the stream, because many servers send none. As without
/// TLS, no client concludes from the end of a stream that an answer is whole.
struct LenientReader<R>(R);

impl<R: AsyncRead + Unpin> AsyncRead for LenientReader<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match ready!(Pin::new(&mut self.0).poll_read(context, buffer)) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            read => Poll::Ready(read),
        }
    }
}
