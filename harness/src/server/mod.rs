//! The web server that lists the runs and nights of a folder.
//!
//! The server listens on loopback and never writes. This file speaks HTTP; `site` decides what each path shows, and
//! `index` is the first page.

mod index;
mod site;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode, header};
use hyper_util::rt::{TokioIo, TokioTimer};
use records::values::exit::{Exit, Failure};
use report::terminal;
use report::terminal::style::Style;
use site::Reply;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// The maximum number of open connections.
const CONNECTIONS_LIMIT: usize = 32;
/// How long a browser may take to send its request.
const REQUEST_LIMIT: Duration = Duration::from_secs(10);
/// How long a connection may last.
const CONNECTION_LIMIT: Duration = Duration::from_secs(120);

/// Serves the folder `results` until the process is stopped.
pub(crate) fn serve(results: &Path, port: u16) -> Result<Exit, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(failed)?.block_on(listen(results, port))
}

fn failed(error: std::io::Error) -> Failure {
    Failure::environment(format!("cannot serve: {error}"))
}

async fn listen(results: &Path, port: u16) -> Result<Exit, Failure> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(|error| {
        Failure::usage(format!("cannot listen on port {port}: {error}"))
            .hint("`--port 0` chooses a free port")
    })?;
    let text = format!("http://{}/ until Ctrl-C", listener.local_addr().map_err(failed)?);
    terminal::to_stdout(&(Style::stdout().labelled("Serving", &text) + "\n"))?;
    let mut connections = JoinSet::new();
    loop {
        // The set also holds connections that have ended, so this waits only if all of them are still open.
        if connections.len() >= CONNECTIONS_LIMIT {
            connections.join_next().await;
        }
        let (stream, _) = listener.accept().await.map_err(failed)?;
        connections.spawn(converse(stream, results.to_owned()));
    }
}

async fn converse(stream: TcpStream, results: PathBuf) {
    let service = service_fn(|request| respond(request, results.clone()));
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(REQUEST_LIMIT).keep_alive(false);
    // A connection error affects only that client.
    let _ = tokio::time::timeout(
        CONNECTION_LIMIT,
        builder.serve_connection(TokioIo::new(stream), service),
    )
    .await;
}

async fn respond(
    request: Request<Incoming>,
    results: PathBuf,
) -> hyper::http::Result<Response<Full<Bytes>>> {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let host_name = host.and_then(|host| host.split(':').next());
    // Guard against DNS rebinding: a web site could point its own name at 127.0.0.1 to read the runs.
    let is_local = matches!(host_name, Some("127.0.0.1" | "localhost"));

    let reply = if !is_local {
        Reply::refusal(StatusCode::FORBIDDEN, "Use the address 127.0.0.1 or localhost.")
    } else if ![Method::GET, Method::HEAD].contains(request.method()) {
        Reply::refusal(StatusCode::METHOD_NOT_ALLOWED, "This server is read-only.")
    } else {
        let path = request.uri().path().to_owned();
        let reply = tokio::task::spawn_blocking(move || site::get(&results, &path)).await;
        reply.unwrap_or_else(|error| {
            Reply::refusal(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string())
        })
    };

    tracing::debug!("{} {}: {}", request.method(), request.uri(), reply.status);
    Response::builder()
        .status(reply.status)
        .header(header::CONTENT_TYPE, reply.content_type)
        .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
        .header(header::ALLOW, "GET, HEAD")
        .body(reply.body.into())
}
