//! Tests of unary calls against a scripted server.

use super::*;
use tokio::net::TcpListener;
use tonic::codegen::http::{HeaderMap, Response};

/// Answers one call with `body`, and with trailers if there is a `status`. Then closes the connection.
async fn answer_once(listener: &TcpListener, body: &[u8], status: Option<&'static str>) {
    let (socket, _) = listener.accept().await.unwrap();
    let mut server = h2::server::handshake(socket).await.unwrap();
    let (request, mut responder) = server.accept().await.unwrap().unwrap();
    let mut stream = responder.send_response(Response::new(()), false).unwrap();
    stream.send_data(Bytes::copy_from_slice(body), status.is_none()).unwrap();
    if let Some(status) = status {
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", HeaderValue::from_static(status));
        stream.send_trailers(trailers).unwrap();
    }
    drop((request, responder, stream));
    server.graceful_shutdown();
    assert!(server.accept().await.is_none_or(|accepted| accepted.is_err()));
}

#[tokio::test]
async fn only_one_whole_message_with_a_status_succeeds_and_a_closed_connection_is_replaced() {
    const SEVEN: &[u8] = &[0, 0, 0, 0, 2, 8, 7];
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let connection = UnaryConnection::new(Connector::default(), listener.local_addr().unwrap());
    for (body, status, expected) in [
        (SEVEN, Some("0"), Ok(7)),
        (SEVEN, Some("5"), Err(Code::NotFound)),
        // The status is missing.
        (SEVEN, None, Err(Code::Unknown)),
        // The message is shorter than its prefix says.
        (&SEVEN[..5], Some("0"), Err(Code::Internal)),
        // There is no message.
        (&[], Some("0"), Err(Code::Internal)),
        // Bytes follow the message.
        (&[0, 0, 0, 0, 2, 8, 7, 8, 9], Some("0"), Err(Code::Internal)),
        // The message is compressed.
        (&[1, 0, 0, 0, 2, 8, 7], Some("0"), Err(Code::Internal)),
        // An empty message is the default value.
        (&[0; 5], Some("0"), Ok(0)),
    ] {
        let call = connection.call::<u32>("/test.Numbers/Get", tonic::Request::new(()));
        let both = async { tokio::join!(call, answer_once(&listener, body, status)) };
        let ended = tokio::time::timeout(std::time::Duration::from_secs(60), both).await;
        let (answer, ()) = ended.expect("each call opens a connection");
        assert_eq!(answer.map_err(|status| status.code()), expected, "{body:?} {status:?}");
    }
}

#[tokio::test]
async fn only_a_stream_that_is_refused_before_its_answer_has_certainly_failed() {
    use workloads::ErrorClass::{Definite, Indefinite};
    for (reason, sends_headers, expected, why) in [
        (Reason::REFUSED_STREAM, false, Definite, "the server has not processed it"),
        (Reason::CANCEL, false, Indefinite, "the handler may have run"),
        (Reason::REFUSED_STREAM, true, Indefinite, "a handler has begun to answer"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let connection = UnaryConnection::new(Connector::default(), listener.local_addr().unwrap());
        let server = tokio::spawn(async move {
            let (socket, _) = listener.accept().await.unwrap();
            let mut server = h2::server::handshake(socket).await.unwrap();
            let (_request, mut responder) = server.accept().await.unwrap().unwrap();
            let mut answer = None;
            if sends_headers {
                answer = responder.send_response(Response::new(()), false).ok();
                // A reset would drop headers that are still queued. The answer to a ping follows them.
                let mut pings = server.ping_pong().unwrap();
                for _ in 0..2 {
                    tokio::select! {
                        _ = pings.ping(h2::Ping::opaque()) => {}
                        _ = server.accept() => {}
                    }
                }
            }

            responder.send_reset(reason);
            server.accept().await;
            drop(answer);
        });

        let call = connection.call::<u32>("/test.Numbers/Get", tonic::Request::new(()));
        let ended = tokio::time::timeout(std::time::Duration::from_secs(60), call).await;
        let error = crate::etcd::answer::of_status(&ended.unwrap().unwrap_err());
        assert_eq!(error.row.class, expected, "{why}");
        server.abort();
    }
}
