//! Reads the certificates of a client, and verifies those of servers.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{
    ResolvesClientCert, verify_server_cert_signed_by_trust_anchor, verify_server_name,
};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio_rustls::rustls;

/// The table `client.tls`, with its placeholders filled in.
#[derive(Default)]
pub(crate) struct TlsSettings {
    /// The path of the trusted certificates. Without it, servers are not verified.
    pub(crate) authority: Option<String>,
    /// The paths of the client's certificate and of its key.
    pub(crate) identity: Option<(String, String)>,
    /// The name that a server's certificate must have.
    pub(crate) name: Option<ServerName<'static>>,
    /// Without a `name`, any of these will do, because a client dials a proxy and not the node.
    pub(crate) hosts: Vec<String>,
}

impl TlsSettings {
    /// Reads the files. Each connection does so, because a command of the run may write or replace them.
    pub(super) fn load(&self, identity: Arc<Identity>) -> Result<ClientConfig, String> {
        #[allow(deprecated, reason = "the traffic of a test needs no post-quantum key exchange")]
        let provider = Arc::new(crypto::ring::default_provider());
        let verifier = Verifier {
            trusted: self.authority.as_ref().map(|path| read(path, "certificate")).transpose()?,
            hosts: if self.name.is_some() { Vec::new() } else { self.hosts.clone() },
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        Ok(builder.with_client_cert_resolver(identity))
    }

    pub(super) fn load_identity(&self) -> Result<Identity, String> {
        let Some((certificate, key)) = &self.identity else {
            return Ok(Identity::default());
        };
        let keys = read::<PrivateKeyDer<'_>>(key, "unencrypted private key")?;
        let signer = crypto::ring::sign::any_supported_type(&keys[0])
            .map_err(|_| format!("{key} must be RSA 2048 to 4096, P-256, P-384 or Ed25519"))?;
        let identity = CertifiedKey::new(read(certificate, "certificate")?, signer);
        // Only a mismatch is an error here. The server may accept what rustls cannot parse, such as X.509 version 1.
        if let Err(Error::InconsistentKeys(_)) = identity.keys_match() {
            return Err(format!("{key} is not the key of {certificate}; check `client.tls`"));
        }
        Ok(Identity::new(identity))
    }
}

/// The client's certificate in one handshake, if it has one.
#[derive(Debug, Default)]
pub(super) struct Identity {
    key: Option<Arc<CertifiedKey>>,
    was_requested: AtomicBool,
}

impl Identity {
    fn new(key: CertifiedKey) -> Self {
        Self { key: Some(Arc::new(key)), was_requested: AtomicBool::new(false) }
    }

    /// Returns a new, self-signed certificate, which no server can trust.
    pub(super) fn untrusted() -> Option<Self> {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).ok()?;
        let certificate = rcgen::CertificateParams::default().self_signed(&key).ok()?;
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let signer = crypto::ring::sign::any_supported_type(&key).ok()?;
        Some(Self::new(CertifiedKey::new(vec![certificate.der().clone()], signer)))
    }

    /// Returns whether the server has asked for a certificate.
    pub(super) fn was_requested(&self) -> bool {
        self.was_requested.load(Ordering::Relaxed)
    }
}

impl ResolvesClientCert for Identity {
    fn resolve(&self, _: &[&[u8]], _: &[rustls::SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.was_requested.store(true, Ordering::Relaxed);
        self.key.clone()
    }

    fn has_certs(&self) -> bool {
        self.key.is_some()
    }
}

/// Returns the items of a PEM file, of which there is at least one. An error never quotes the file.
fn read<T: PemObject>(path: &str, what: &str) -> Result<Vec<T>, String> {
    if !std::path::Path::new(path).is_file() {
        return Err(format!("there is no file {path}; check `client.tls`"));
    }
    let text = std::fs::read(path).map_err(|error| format!("cannot read {path}: {error}"))?;
    match T::pem_slice_iter(&text).collect::<Result<Vec<T>, _>>() {
        Ok(items) if !items.is_empty() => Ok(items),
        _ => Err(format!("{path} holds no {what} in PEM; check `client.tls`")),
    }
}

#[derive(Debug)]
struct Verifier {
    /// `None` accepts every server.
    trusted: Option<Vec<CertificateDer<'static>>>,
    hosts: Vec<String>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    /// Accepts a certificate that is trusted or signed by a trusted authority, and is valid for `name` or for one of
    /// `self.hosts`. Without an authority, accepts every certificate.
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(trusted) = &self.trusted else { return Ok(ServerCertVerified::assertion()) };

        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.algorithms.all;
        let is_itself_trusted = trusted.iter().any(|known| known[..] == certificate[..]);
        match verify_server_cert_signed_by_trust_anchor(&parsed, &roots, chain, now, algorithms) {
            // `openssl req -x509` marks a self-signed certificate as an authority, which rustls refuses from a server.
            Err(Error::InvalidCertificate(CertificateError::Other(_))) if is_itself_trusted => {}
            verified => verified?,
        }

        // If none of the hosts fits, `name` must, and the error then speaks of `name`.
        let mut hosts = self.hosts.iter().flat_map(|host| ServerName::try_from(host.as_str()));
        if !hosts.any(|host| verify_server_name(&parsed, &host).is_ok()) {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    /// Without a trusted authority, verification is off and every signature is accepted.
    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.trusted.is_none() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    /// Without a trusted authority, verification is off and every signature is accepted.
    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.trusted.is_none() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
