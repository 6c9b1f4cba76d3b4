//! Finds out whether a client and a server disagree about TLS. Silence and a closed connection prove nothing.

use super::{Connector, NO_TLS, TlsSettings, dial};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use tokio_rustls::rustls::{AlertDescription, CertificateError, Error};

/// How long a server gets for a handshake, or to answer a greeting.
const ANSWER_LIMIT: Duration = Duration::from_secs(1);
/// In TLS 1.3, a server rejects a client's certificate only after the handshake. It gets this long to do so.
const ALERT_LIMIT: Duration = Duration::from_millis(200);
/// The first byte of an alert of TLS.
const ALERT: u8 = 21;
const ONLY_TLS: &str = "the server expects TLS; add tls = { authority = \"…\" } under `client`";

impl Connector {
    /// Returns why no connection to `address` can work, with a remedy. `None` if no such cause is evident.
    pub async fn diagnose(&self, address: SocketAddr) -> Option<String> {
        if !self.has_tls() {
            return self.expects_tls(address).await.then(|| ONLY_TLS.to_owned());
        }
        let error = match timeout(ANSWER_LIMIT, self.connect(address)).await {
            // After a handshake, only a failed read shows a cause. Data or silence shows none.
            Ok(Ok(mut stream)) => timeout(ALERT_LIMIT, stream.read_u8()).await.ok()?.err()?,
            Ok(Err(error)) => error,
            Err(late) => late.into(),
        };
        match tls_error(&error) {
            Some(error) => explain(error),
            // `handshake` reports a mistake in the settings with this kind.
            None if error.kind() == ErrorKind::InvalidInput => Some(error.to_string()),
            None => self.answers_greeting(address).await.then(|| NO_TLS.to_owned()),
        }
    }

    /// Returns whether the server speaks only TLS: it answers no plain greeting, but completes a
    /// handshake or refuses it with a TLS alert.
    async fn expects_tls(&self, address: SocketAddr) -> bool {
        // Where TLS is requested in plain text, it may be optional, and the server says if it is not.
        if self.preamble.tls_request.is_some() || self.answers_greeting(address).await {
            return false;
        }
        match timeout(ANSWER_LIMIT, self.handshake(address, TlsSettings::default())).await {
            Ok(Ok(_)) => true,
            Ok(Err(error)) => matches!(tls_error(&error), Some(Error::AlertReceived(_))),
            Err(_) => false,
        }
    }

    async fn answers_greeting(&self, address: SocketAddr) -> bool {
        let Some(greeting) = self.preamble.greeting else { return false };
        let answer = async {
            let mut stream = dial(address).await?;
            stream.write_all(greeting).await?;
            stream.read_u8().await
        };
        matches!(timeout(ANSWER_LIMIT, answer).await, Ok(Ok(byte)) if byte != ALERT)
    }
}

fn tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

/// Returns the cause and the remedy of a TLS error, if it points to a mistake in the settings.
fn explain(error: &Error) -> Option<String> {
    Some(match error {
        Error::InvalidMessage(_) => NO_TLS.to_owned(),
        Error::InvalidCertificate(error) => format!("the server's certificate {}", flaw(error)),
        // A server that is still waiting for its certificate sends this alert.
        Error::AlertReceived(AlertDescription::InternalError) => return None,
        Error::AlertReceived(AlertDescription::ProtocolVersion) | Error::PeerIncompatible(_) => {
            "the server must offer TLS 1.3, or 1.2 with ECDHE and AES-GCM or ChaCha20".to_owned()
        }
        Error::AlertReceived(alert) => format!(
            "the server refuses the client with the TLS alert `{alert:?}`; check `certificate` and `key` under `client.tls`"
        ),
        _ => return None,
    })
}

/// Says what is wrong with a certificate, as the rest of a sentence about it.
fn flaw(error: &CertificateError) -> String {
    match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "is not signed by `client.tls.authority`; name the authority that signed it".to_owned()
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "has expired; renew it".to_owned()
        }
        CertificateError::NotValidForNameContext { presented, .. } if !presented.is_empty() => {
            format!("is only for {}; set `client.tls.name`", presented.join(", "))
        }
        _ => format!("is not accepted: {error}; replace it, or set `client.tls.verify = false`"),
    }
}
