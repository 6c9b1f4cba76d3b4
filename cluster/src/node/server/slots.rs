//! Limits the open connections of a port.
//!
//! If the port is full, a new connection replaces the oldest one that has never made a call. So
//! connections that only idle cannot lock out a client or a peer. If all connections have made
//! calls, the new one is refused.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::timeout;

/// How long a new connection waits for the one that it replaces to close.
const EVICTION_TIMEOUT: Duration = Duration::from_millis(100);

/// The slots for the connections of one port.
pub(super) struct Slots {
    count: usize,
    free: Arc<Semaphore>,
    /// Evicts a connection, oldest first. A connection closes its channel at its first call.
    evictions: VecDeque<oneshot::Sender<()>>,
}

/// The right to keep one connection open.
pub(super) struct Slot {
    _permit: OwnedSemaphorePermit,
    evicted: oneshot::Receiver<()>,
}

impl Slots {
    pub(super) fn new(count: usize) -> Slots {
        Slots { count, free: Arc::new(Semaphore::new(count)), evictions: VecDeque::new() }
    }

    pub(super) fn is_full(&self) -> bool {
        self.free.available_permits() == 0
    }

    /// Returns a slot for a new connection, or `None` if the connection must be refused.
    pub(super) async fn take(&mut self) -> Option<Slot> {
        if self.is_full() {
            while self.evictions.pop_front()?.send(()).is_err() {}
        }
        let free = Arc::clone(&self.free);
        let permit = timeout(EVICTION_TIMEOUT, free.acquire_owned()).await.ok()?.ok()?;

        // Closed channels are removed only when they are the majority, so that this is cheap.
        let taken = self.count - self.free.available_permits();
        if self.evictions.len() > 2 * taken {
            self.evictions.retain(|eviction| !eviction.is_closed());
        }

        let (eviction, evicted) = oneshot::channel();
        self.evictions.push_back(eviction);
        Some(Slot { _permit: permit, evicted })
    }
}

impl Slot {
    /// Drives a connection to its end, unless it is evicted before `called` is notified.
    pub(super) async fn hold(mut self, connection: impl Future, called: Arc<Notify>) {
        let mut connection = pin!(connection);
        tokio::select! {
            biased;
            _ = &mut connection => return,
            () = called.notified() => {}
            Ok(()) = &mut self.evicted => return,
        }
        self.evicted.close();
        connection.await;
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::task::{JoinHandle, yield_now};

    use super::*;

    /// Opens a connection that never ends. Returns `None` if it is refused.
    async fn connect(slots: &mut Slots, makes_call: bool) -> Option<JoinHandle<()>> {
        let called = Arc::new(Notify::new());
        if makes_call {
            called.notify_one();
        }
        let connection = tokio::spawn(slots.take().await?.hold(pending::<()>(), called));
        yield_now().await;
        Some(connection)
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_port_closes_only_connections_without_calls() {
        let slots = &mut Slots::new(3);
        let used = connect(slots, true).await.unwrap();
        let older = connect(slots, false).await.unwrap();
        let newer = connect(slots, false).await.unwrap();

        connect(slots, true).await.unwrap();
        assert!(older.is_finished() && !newer.is_finished(), "the oldest idle one gives way");

        connect(slots, true).await.unwrap();
        assert!(connect(slots, true).await.is_none(), "all three have made calls");
        assert!(!used.is_finished());

        used.abort();
        yield_now().await;
        assert!(connect(slots, true).await.is_some(), "a closed connection frees its slot");
    }
}
