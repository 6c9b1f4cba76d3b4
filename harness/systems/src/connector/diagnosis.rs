//! Finds out whether a client and a server disagree about TLS. Silence and a closed connection prove nothing.

use super::tls::Identity;
use super::{Connector, NO_TLS, TlsSettings, dial};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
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
        let Some(settings) = &self.tls else {
            return self.expects_tls(address).await.then(|| ONLY_TLS.to_owned());
        };
        let settings = settings();
        let identity = match settings.load_identity() {
            Ok(identity) => Arc::new(identity),
            Err(why) => return Some(why),
        };
        let error = self.first_error(address, &settings, &identity).await?;
        match tls_error(&error) {
            Some(error) => explain(error, &identity),
            // `handshake` reports a mistake in the settings with this kind.
            None if error.kind() == ErrorKind::InvalidInput => Some(error.to_string()),
            None => self.answers_greeting(address).await.then(|| NO_TLS.to_owned()),
        }
    }

    /// Returns whether the server asks for the client's certificate and then closes without an alert, just as it does
    /// for an untrusted one. A proxy whose server is still starting closes too, but tells the two apart.
    pub async fn seems_untrusted(&self, address: SocketAddr) -> bool {
        let Some(settings) = &self.tls else { return false };
        let settings = settings();
        for identity in [settings.load_identity().ok(), Identity::untrusted()] {
            let Some(identity) = identity.map(Arc::new) else { return false };
            let Some(error) = self.first_error(address, &settings, &identity).await else {
                return false;
            };
            let is_close = tls_error(&error).is_none() && error.kind() != ErrorKind::TimedOut;
            if !is_close || !identity.was_requested() {
                return false;
            }
        }
        true
    }

    /// Returns the error of a handshake, or of a read right after it. `None` if data or silence follows the handshake.
    async fn first_error(
        &self,
        address: SocketAddr,
        settings: &TlsSettings,
        identity: &Arc<Identity>,
    ) -> Option<io::Error> {
        match timeout(ANSWER_LIMIT, self.handshake(address, settings, Arc::clone(identity))).await {
            Ok(Ok(mut stream)) => timeout(ALERT_LIMIT, stream.read_u8()).await.ok()?.err(),
            Ok(Err(error)) => Some(error),
            Err(late) => Some(late.into()),
        }
    }

    /// Returns whether the server speaks only TLS: it answers no plain greeting, but completes a
    /// handshake or refuses it with a TLS alert.
    async fn expects_tls(&self, address: SocketAddr) -> bool {
        // Where TLS is requested in plain text, it may be optional, and the server says if it is not.
        if self.preamble.tls_request.is_some() || self.answers_greeting(address).await {
            return false;
        }
        match timeout(
            ANSWER_LIMIT,
            self.handshake(address, &TlsSettings::default(), Arc::default()),
        )
        .await
        {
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
fn explain(error: &Error, identity: &Identity) -> Option<String> {
    Some(match error {
        Error::InvalidMessage(_) => NO_TLS.to_owned(),
        Error::InvalidCertificate(error) => format!("the server's certificate {}", flaw(error)),
        // A server that is still waiting for its certificate sends this alert.
        Error::AlertReceived(AlertDescription::InternalError) => return None,
        Error::AlertReceived(AlertDescription::ProtocolVersion) | Error::PeerIncompatible(_) => {
            "the server must offer TLS 1.3, or 1.2 with ECDHE and AES-GCM or ChaCha20".to_owned()
        }
        Error::AlertReceived(alert) if identity.was_requested() => format!(
            "the server refuses the client with the TLS alert `{alert:?}`; check `certificate` and `key` under `client.tls`"
        ),
        Error::AlertReceived(alert) => format!(
            "the server ends the handshake with the TLS alert `{alert:?}`; {}",
            remedy(*alert)
        ),
        _ => return None,
    })
}

/// Returns the remedy for an alert of a server that has not asked for the client's certificate.
fn remedy(alert: AlertDescription) -> &'static str {
    match alert {
        AlertDescription::UnrecognisedName => "set `client.tls.name` to a name that it serves",
        AlertDescription::NoApplicationProtocol => "check that this port speaks `client.protocol`",
        _ => {
            "check its ciphers and its key, and whether it needs a `client.tls.name`. The client needs ECDHE with AES-GCM or ChaCha20, and a key of RSA, P-256, P-384 or Ed25519; `{private_key}` is ECDSA P-256"
        }
    }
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
        _ => format!("{}; replace it, or set `client.tls.verify = false`", defect(error)),
    }
}

/// Says why a certificate cannot be verified, whatever the settings of the client.
fn defect(error: &CertificateError) -> String {
    let text = match error {
        CertificateError::NotValidForNameContext { .. } => "has no subject alternative name",
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "has a signature that the client cannot verify, such as ECDSA with SHA-512 or P-521, or SHA-1"
        }
        // rustls passes these errors on without exporting their type.
        CertificateError::Other(other) => match other.to_string().as_str() {
            "UnsupportedCertVersion" => {
                "is of X.509 version 1, and needs version 3 with a subject alternative name"
            }
            "CaUsedAsEndEntity" => "is that of an authority, and is not in `client.tls.authority`",
            name => return format!("is not accepted: {name}"),
        },
        _ => return format!("is not accepted: {error}"),
    };
    text.to_owned()
}
