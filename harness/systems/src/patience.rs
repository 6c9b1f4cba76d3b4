//! Lets a client wait for an answer past its timeout, so that a late answer can enter the history.
//!
//! A client waits for the answer to a request with [`timeout`]. That is an ordinary timeout, unless the operation runs
//! within [`Patience::scope`]. The client then reports that the answer is overdue, and waits until the owner of the
//! [`Patience`] hangs up. From there it goes on as after any timeout. Connecting and retrying keep their usual limits.

use history::NodeId;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio::time::error::Elapsed;

/// How long an answer is awaited after its timeout, at most. A client program may need this long to find out that it
/// cannot connect, and must still become ready within its minute.
pub const LONGEST_WAIT: Duration = Duration::from_secs(40);

tokio::task_local! {
    static CURRENT: Patience;
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    InTime,
    /// A request has had its timeout. It went to this node, if the client knows.
    Overdue(Option<NodeId>),
    HungUp,
}

/// Connects the client of one operation with the caller that decides how long it waits. Clones share the state.
#[derive(Clone, Default)]
pub struct Patience(watch::Sender<Stage>);

impl Patience {
    /// Performs the operation.
    pub fn scope<F: Future>(&self, operation: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), operation)
    }

    /// Waits until a request has had its timeout, and returns the node that was asked.
    pub async fn overdue(&self) -> Option<NodeId> {
        match self.reach(|stage| *stage != Stage::InTime).await {
            Stage::Overdue(node) => node,
            Stage::InTime | Stage::HungUp => None,
        }
    }

    /// Ends the wait. Further requests of the operation have their usual timeouts.
    pub fn hang_up(&self) {
        self.0.send_replace(Stage::HungUp);
    }

    async fn reach(&self, is_reached: impl FnMut(&Stage) -> bool) -> Stage {
        // The wait fails only without a sender, and `self` holds one.
        self.0.subscribe().wait_for(is_reached).await.map_or(Stage::HungUp, |stage| *stage)
    }
}

/// Creates a client whose operations will all run with a [`Patience`]. A program learns its timeout when it starts.
pub fn create_client<T>(create: impl FnOnce() -> T) -> T {
    CURRENT.sync_scope(Patience::default(), create)
}

/// Returns whether the current operation runs with a [`Patience`].
pub fn is_patient() -> bool {
    CURRENT.try_with(|_| ()).is_ok()
}

/// Returns the time limit to tell a server or a program, which must not give up before the client does.
pub fn announced(limit: Duration) -> Duration {
    if is_patient() { limit + LONGEST_WAIT } else { limit }
}

/// Waits for the `answer` of `node`; see the [module](self).
pub async fn timeout<F: Future>(
    limit: Duration,
    node: Option<NodeId>,
    answer: F,
) -> Result<F::Output, Elapsed> {
    timeout_at(Instant::now() + limit, node, answer).await
}

/// Like [`timeout`], with the time at which the answer is due.
pub async fn timeout_at<F: Future>(
    due: Instant,
    node: Option<NodeId>,
    answer: F,
) -> Result<F::Output, Elapsed> {
    let mut answer = pin!(answer);
    let elapsed = match tokio::time::timeout_at(due, &mut answer).await {
        Ok(answer) => return Ok(answer),
        Err(elapsed) => elapsed,
    };
    let Ok(patience) = CURRENT.try_with(Patience::clone) else { return Err(elapsed) };

    patience.0.send_modify(|stage| {
        if *stage == Stage::InTime {
            *stage = Stage::Overdue(node);
        }
    });
    tokio::select! {
        biased;
        answer = answer => Ok(answer),
        _ = patience.reach(|stage| *stage == Stage::HungUp) => Err(elapsed),
    }
}
