//! Changes the work of the clients around the entries that ask for it.

use super::Player;
use crate::entry::{Entry, LoadChange};
use std::future::pending;
use std::time::Duration;
use tokio::time::sleep_until;

/// How long before an entry is due its load begins, so that the fault meets busy nodes.
const LEAD: Duration = Duration::from_secs(1);

impl Player<'_> {
    /// Awaits `played` under the load of the entry.
    pub(super) async fn under_load<T>(&self, entry: &Entry, played: impl Future<Output = T>) -> T {
        let Some(load) = entry.load_change() else { return played.await };
        // Sets the load shortly before the entry is due. It never completes, so only `played` ends
        // the `select!`.
        let begin = async {
            sleep_until(self.start + entry.trigger.earliest().saturating_sub(LEAD)).await;
            self.set_load(entry.id, Some(load));
            pending::<T>().await
        };
        let ended = tokio::select! {
            biased;
            never = begin => never,
            ended = played => ended,
        };
        self.set_load(entry.id, None);
        ended
    }

    /// If several entries ask for a load at once, the last one decides.
    fn set_load(&self, id: u64, load: Option<LoadChange>) {
        let mut loads = self.loads.lock();
        loads.remove(&id);
        loads.extend(load.map(|load| (id, load)));
        self.environment.run.change_load(loads.values().next_back().copied().unwrap_or_default());
    }
}
