//! The clients that users write, and the loops that serve one connection each on a thread of its own.

use super::{Invocation, Value};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// Any error of a client.
pub type Error = Box<dyn std::error::Error + Send + Sync>;
/// A result to which `?` converts any error.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// What the system answered.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Answer {
    /// The operation happened and has no result, like a write or a successful compare-and-set.
    Done,
    /// The operation happened and has this result. A read of a missing key returns [`Value::Null`].
    Value(Value),
    /// A compare-and-set found another value.
    Mismatch,
    /// The system said that the operation did not happen and never will. The text is a short reason for the history.
    /// `"unsupported"` means that the system lacks the operation, such as `cas` or `delete`.
    Refused(&'static str),
}

/// A blocking connection to one node. It has a thread of its own, and needs neither timeouts nor retries.
///
/// A client must call only the address that it is given. A call to an address that a node advertises would take the
/// machine's default route.
///
/// If 200 clients are stuck in operations that have timed out, new clients cannot connect. So set a read timeout if
/// your server drops requests.
pub trait Client: 'static {
    /// Sends an operation once, and waits for its answer.
    ///
    /// # Errors
    /// After an error, a timeout or a panic, the outcome is unknown, and this client is not used again. A new client
    /// connects, and the error goes to `clients.log`.
    ///
    /// After a panic, or an answer that does not fit the operation, the run cannot be valid. Use `?` instead of `unwrap`.
    fn invoke(&mut self, op: &Invocation) -> Result<Answer>;
}

/// Like [`Client`], for Tokio. Each client has a runtime of its own, which cancels `invoke` at the timeout.
pub trait AsyncClient: 'static {
    /// Sends an operation once, and waits for its answer. Implement it as an `async fn`.
    ///
    /// # Errors
    /// After an error, a timeout or a panic, the outcome is unknown, and this client is not used again.
    fn invoke(&mut self, op: &Invocation) -> impl Future<Output = Result<Answer>>;
}

/// An operation, and where to send its result.
pub(super) type Job = (Invocation, oneshot::Sender<Result<Answer>>);

/// Connects to an address, and performs jobs until the channel closes. It fails only before it has taken a job.
pub(super) type Serve =
    Arc<dyn Fn(SocketAddr, &mut mpsc::UnboundedReceiver<Job>) -> Result<()> + Send + Sync>;

/// Returns the loop that serves one connection with a blocking client.
pub(super) fn blocking<C: Client>(
    connect: impl Fn(SocketAddr) -> Result<C> + Send + Sync + 'static,
) -> Serve {
    Arc::new(move |address, jobs| {
        let mut client = connect(address)?;
        while let Some((op, reply)) = jobs.blocking_recv().filter(|(_, reply)| !reply.is_closed()) {
            // An error means that the operation has timed out.
            let _ = reply.send(client.invoke(&op));
        }
        Ok(())
    })
}

/// Returns the loop that serves one connection with an asynchronous client, on a runtime of its own.
pub(super) fn asynchronous<C: AsyncClient>(
    connect: impl AsyncFn(SocketAddr) -> Result<C> + Send + Sync + 'static,
) -> Serve {
    Arc::new(move |address, jobs| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let mut client = tokio::select! {
                client = connect(address) => client?,
                () = closed(jobs) => return Ok(()),
            };
            while let Some((op, mut reply)) = jobs.recv().await {
                let answer = tokio::select! {
                    biased;
                    () = reply.closed() => break,
                    answer = client.invoke(&op) => answer,
                };
                let _ = reply.send(answer);
            }
            Ok(())
        })
    })
}

/// Completes when the connection has been given up. A receiver cannot await that without taking jobs, so this polls.
async fn closed(jobs: &mpsc::UnboundedReceiver<Job>) {
    while !jobs.is_closed() {
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
}
