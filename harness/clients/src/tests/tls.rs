//! Tests which servers a client with TLS accepts, and how it explains the others.

use super::servers::Server;
use super::{TestClient, load};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use rustls::server::{ServerConfig, WebPkiClientVerifier};
use std::sync::Arc;
use tempfile::NamedTempFile;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt};
use tokio_rustls::{TlsAcceptor, rustls};

/// A file with a self-signed certificate and its key.
pub(super) struct Identity(NamedTempFile);

impl Identity {
    pub(super) fn new(name: &str, last_year: i32) -> Self {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new([name.to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(last_year, 1, 1);
        let file = NamedTempFile::new().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        std::fs::write(&file, certificate.pem() + &key.serialize_pem()).unwrap();
        Self(file)
    }

    /// Returns the key `tls` of a client with this identity.
    pub(super) fn keys(&self, trusted: &Self) -> String {
        let [own, trusted] = [self, trusted].map(|identity| identity.0.path().display());
        format!("tls.authority = '{trusted}'\ntls.certificate = '{own}'\ntls.key = '{own}'\n")
    }

    /// Returns a server with this identity, which demands the same of its clients.
    #[allow(deprecated, reason = "the build has only one provider of cryptography")]
    pub(super) fn acceptor(&self) -> TlsAcceptor {
        let certificate = CertificateDer::from_pem_file(&self.0).unwrap();
        let mut roots = rustls::RootCertStore::empty();
        roots.add(certificate.clone()).unwrap();
        let clients = WebPkiClientVerifier::builder(roots.into()).build().unwrap();
        let key = PrivateKeyDer::from_pem_file(&self.0).unwrap();
        let config = ServerConfig::builder().with_client_cert_verifier(clients);
        Arc::new(config.with_single_cert(vec![certificate], key).unwrap()).into()
    }
}

#[tokio::test]
async fn a_client_is_served_or_learns_the_cause() {
    // The number is the year in which the certificate expires.
    let node = Identity::new("n1", 4000);
    let other = Identity::new("db.test", 4000);
    let expired = Identity::new("n1", 2000);
    for (identity, keys, expected) in [
        // "none" means that the client is served.
        (Some(&node), node.keys(&node), "none"),
        (Some(&node), node.keys(&other), "is not signed by"),
        (Some(&node), node.keys(&other) + "tls.verify = false", "none"),
        (Some(&node), node.keys(&node) + "tls.name = 'db.test'", "is only for"),
        (Some(&other), other.keys(&other), "is only for"),
        (Some(&other), other.keys(&other) + "tls.name = 'db.test'", "none"),
        (Some(&expired), node.keys(&expired), "has expired"),
        (Some(&node), other.keys(&node), "refuses the client"),
        (Some(&node), "tls.authority = 'absent'".to_owned(), "no file absent"),
        (Some(&node), String::new(), "expects TLS"),
        (None, node.keys(&node), "without TLS"),
        (None, String::new(), "none"),
    ] {
        let mut server = Server::redis(&[]);
        if let Some(identity) = identity {
            server = server.behind(identity.acceptor());
        }

        let system = load(&format!("[client]\nprotocol = 'redis'\n{keys}"), &[]).unwrap();
        let connector = system.profile().clients.connector.as_ref().unwrap();
        let cause = connector.diagnose(server.address).await;
        assert!(cause.as_deref().unwrap_or("none").contains(expected), "{keys}: {cause:?}");

        let mut client = TestClient::new(&system, "kv", &[server.address]);
        let outcome = client.perform("write", "k", 7.into()).await;
        assert!(outcome.starts_with(if cause.is_some() { "fail" } else { "ok" }), "{outcome}");
    }
}

#[tokio::test]
async fn an_alert_before_the_request_for_a_certificate_does_not_blame_it() {
    const HANDSHAKE_FAILURE: [u8; 7] = [21, 3, 3, 0, 2, 2, 40];
    let server = Server::start(|mut stream, _| async move {
        stream.fill_buf().await?;
        stream.write_all(&HANDSHAKE_FAILURE).await
    });
    let system = load("[client]\nprotocol = 'redis'\ntls.verify = false", &[]).unwrap();
    let connector = system.profile().clients.connector.as_ref().unwrap();
    let cause = connector.diagnose(server.address).await.unwrap();
    assert!(cause.contains("ciphers") && !cause.contains("certificate"), "{cause}");
}

#[tokio::test]
async fn a_close_is_suspicious_only_if_an_untrusted_client_gets_the_same() {
    let node = Identity::new("n1", 4000);
    let acceptor = node.acceptor();
    let without_backend = Server::start(move |stream, _| {
        let accepted = acceptor.accept(stream);
        async { accepted.await.map(drop) }
    });

    let config = Arc::clone(node.acceptor().config());
    let without_alerts = Server::start(move |mut stream, _| {
        let mut tls = rustls::ServerConnection::new(Arc::clone(&config)).unwrap();
        async move {
            tls.read_tls(&mut stream.fill_buf().await?)?;
            tls.process_new_packets().unwrap();
            let mut first_answer = Vec::new();
            tls.write_tls(&mut first_answer)?;
            stream.write_all(&first_answer).await
        }
    });

    let down = Server::start(|_, _| async { Ok(()) });
    let system = load(&format!("[client]\nprotocol = 'redis'\n{}", node.keys(&node)), &[]).unwrap();
    let connector = system.profile().clients.connector.as_ref().unwrap();

    assert!(connector.seems_untrusted(without_alerts.address).await);
    assert!(!connector.seems_untrusted(without_backend.address).await);
    assert!(!connector.seems_untrusted(down.address).await);
}

#[tokio::test]
async fn a_request_names_the_host_of_the_handshake() {
    let node = Identity::new("db.test", 4000);
    let server = Server::http("").behind(node.acceptor());
    let keys =
        "[client]\nprotocol = 'http'\nadd = { method = 'PUT', path = '/' }\ntls.name = 'db.test'";
    let system = load(&format!("{keys}\n{}", node.keys(&node)), &[]).unwrap();
    TestClient::new(&system, "set", &[server.address]).perform("add", "k", 7.into()).await;
    assert!(server.take_requests()[0].contains("host: db.test\n"));
}

#[tokio::test]
async fn a_user_of_etcd_with_a_certificate_asks_for_no_token() {
    let node = Identity::new("n1", 4000);
    let server = Server::etcd().behind(node.acceptor());
    let keys = format!("[client]\nprotocol = 'etcd'\nuser = 'root'\n{}", node.keys(&node));
    let mut client = TestClient::new(&load(&keys, &[]).unwrap(), "kv", &[server.address]);
    assert_eq!(client.perform("write", "k", 7.into()).await, "ok 7");
    assert_eq!(server.take_requests().len(), 1, "only the write is sent");
}
