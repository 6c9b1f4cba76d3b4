//! Ends a start in which a built-in client cannot get access to the nodes, because of TLS or its login.

use crate::context::RunContext;
use records::values::exit::Failure;
use std::net::SocketAddr;
use std::time::Duration;
use systems::Connector;
use tokio::time::{Instant, sleep};

/// The pause before a diagnosis, and before the one that confirms it.
const PAUSE: Duration = Duration::from_millis(1500);
pub(super) const NO_CONNECTION: &str = "no-connection";
/// The errors with which plain text to a port with TLS ends.
const NOT_UNDERSTOOD: [&str; 3] = ["connection", NO_CONNECTION, "status-400"];
/// The errors of a refused login, and how long they may last. A cluster may create its users after it has formed.
const UNAUTHORIZED: [&str; 4] =
    ["status-401", "status-403", "status-UNAUTHENTICATED", "status-PERMISSION_DENIED"];
const UNAUTHORIZED_LIMIT: Duration = Duration::from_secs(6);
const UNTRUSTED: &str = "the server asks for a certificate and then closes the connection, so it probably does not trust the client; check `certificate` and `key` under `client.tls`, or set `ready` if it is still starting";

/// Completes when waiting has become useless. `last_error` returns the last error, and for how long it has recurred.
pub(super) async fn denied(
    run: &RunContext<'_>,
    last_error: impl Fn() -> Option<(String, Duration)>,
) -> Failure {
    let Some(connector) = connector(run) else { return std::future::pending().await };
    loop {
        sleep(PAUSE).await;
        let (error, lasted) = last_error().unwrap_or_default();
        if UNAUTHORIZED.contains(&&*error) && lasted >= UNAUTHORIZED_LIMIT {
            let log = run.folder.clients_log();
            return Failure::usage(format!("the server refuses the client's login with `{error}`"))
                .hint("check `user`, `password` and `headers` under `client`")
                .hint("if the server creates its users later, wait for them in `setup`")
                .hint(format!("its answers are in {}", log.display()));
        }
        // A server that understands the client gets no unexpected handshake, which might crash it.
        let has_http_status = error.starts_with("status-");
        let may_be_tls_problem =
            NOT_UNDERSTOOD.contains(&&*error) || (connector.has_tls() && !has_http_status);
        if may_be_tls_problem && let Err(failure) = check(run, connector).await {
            return failure;
        }
    }
}

/// Returns a hint for a start that has timed out with this error, if TLS or the login may explain it.
pub(super) fn hint(run: &RunContext<'_>, error: &str) -> Option<&'static str> {
    let has_tls = connector(run)?.has_tls();
    match error {
        // The client of etcd has no code of its own for "permission denied".
        "other-error" => Some("the user may lack rights; check `user` under `client`"),
        "status-400" | "status-421" if has_tls => {
            Some("the server may expect another `name` or `certificate` under `client.tls`")
        }
        "connection" | NO_CONNECTION if has_tls => Some(
            "some servers refuse a cipher or a certificate without an alert; check `client.tls`",
        ),
        _ => None,
    }
}

/// Tries TLS with every node. One with a wrong certificate would otherwise look as if it never recovered.
pub(super) async fn check_certificates(run: &RunContext<'_>) -> Result<(), Failure> {
    match connector(run) {
        Some(connector) if connector.has_tls() => check(run, connector).await,
        _ => Ok(()),
    }
}

fn connector<'a>(run: &'a RunContext<'_>) -> Option<&'a Connector> {
    run.deployment.tested_system().profile().clients.connector.as_ref()
}

/// Fails if a node and the client disagree about TLS.
async fn check(run: &RunContext<'_>, connector: &Connector) -> Result<(), Failure> {
    for (node, address) in run.deployment.client_addresses() {
        if let Some(cause) = lasting_cause(connector, address).await {
            return Err(Failure::usage(format!("the client cannot connect to {node}: {cause}"))
                .hint(format!("its log is {}", run.folder.node_log(node).display())));
        }
    }
    Ok(())
}

/// Returns a cause that is evident twice in a row, or that stays likely for as long as a login may be refused.
async fn lasting_cause(connector: &Connector, address: SocketAddr) -> Option<String> {
    if connector.diagnose(address).await.is_some() {
        sleep(PAUSE).await;
        return connector.diagnose(address).await;
    }
    let since = Instant::now();
    while connector.seems_untrusted(address).await {
        if since.elapsed() >= UNAUTHORIZED_LIMIT {
            return Some(UNTRUSTED.to_owned());
        }
        sleep(PAUSE).await;
    }
    None
}
