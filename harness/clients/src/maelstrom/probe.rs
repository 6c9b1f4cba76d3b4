//! Checks that a node answers.
//!
//! Only the bridge answers the probe, but it is stopped, killed and slowed down together with its
//! node. Maelstrom's protocol has no request for a node's own view of the cluster.

use super::connection::Connection;
use std::net::SocketAddr;
use std::time::Duration;
use systems::{NodeStatus, Probe};
use tokio::time::timeout;
use workloads::BoxFuture;

/// Probes one bridge. The connection is reused until a request fails.
#[derive(Debug)]
pub struct MaelstromProbe {
    address: SocketAddr,
    connection: Option<Connection>,
}

impl MaelstromProbe {
    /// Creates a probe of the node behind `address`. It connects on its first use.
    #[must_use]
    pub fn new(address: SocketAddr) -> Self {
        Self { address, connection: None }
    }

    async fn ping(&mut self) -> std::io::Result<()> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::open(self.address).await?,
        };
        connection.ping().await?;
        self.connection = Some(connection);
        Ok(())
    }
}

impl Probe for MaelstromProbe {
    fn status<'a>(&'a mut self, limit: Duration) -> BoxFuture<'a, Result<NodeStatus, String>> {
        Box::pin(async move {
            match timeout(limit, self.ping()).await {
                Ok(Ok(())) => Ok(NodeStatus::running()),
                Ok(Err(error)) => Err(error.to_string()),
                Err(_) => Err(format!("no answer in {limit:?}")),
            }
        })
    }
}
