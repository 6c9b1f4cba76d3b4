//! Closed-loop writers for the rows `relays` and `shards`, which need the time of each write.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::Result;
use crate::client::System;
use crate::load::{FAILURE_PAUSE, Keys, WARM_UP, value};
use crate::processes::Member;

/// Running writers. Dropping them stops them.
#[derive(Default)]
pub(crate) struct Writers {
    results: Arc<Mutex<Results>>,
    tasks: JoinSet<()>,
}

#[derive(Default)]
struct Results {
    acknowledged: Vec<Instant>,
    last_error: Option<String>,
}

fn lock(results: &Mutex<Results>) -> MutexGuard<'_, Results> {
    results.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Writers {
    /// Adds writers that share a connection to a node, and write keys that begin with `prefix`.
    pub(crate) async fn add(&mut self, node: &Member, count: u64, prefix: &[u8]) -> Result<()> {
        let client = node.connect(System::Ours).await?;
        for number in 0..count {
            let mut client = client.clone();
            let results = Arc::clone(&self.results);
            let mut keys = Keys(number);
            let prefix = prefix.to_vec();
            self.tasks.spawn(async move {
                loop {
                    let key = [&prefix[..], &keys.next()].concat();
                    if let Err(error) = client.put(key.into(), value()).await {
                        lock(&results).last_error = Some(error.to_string());
                        sleep(FAILURE_PAUSE).await;
                    } else {
                        lock(&results).acknowledged.push(Instant::now());
                    }
                }
            });
        }
        Ok(())
    }

    /// Lets the writers warm up. Then returns the writes per second in a window, and by how much
    /// `counter` has grown per write.
    pub(crate) async fn rate(
        &self,
        window: Duration,
        counter: impl Fn() -> u64,
    ) -> Result<(f64, f64)> {
        sleep(WARM_UP).await;
        let start = Instant::now();
        let before = counter();
        *lock(&self.results) = Results::default();
        sleep(window).await;
        let Results { acknowledged, last_error } = std::mem::take(&mut *lock(&self.results));
        if acknowledged.is_empty() {
            return Err(format!("no write was acknowledged: {last_error:?}").into());
        }
        if let Some(error) = last_error {
            crate::table::print_line(&format!("  some writes FAILED: {error}"))?;
        }
        let writes = acknowledged.len() as f64;
        Ok((writes / start.elapsed().as_secs_f64(), (counter() - before) as f64 / writes))
    }

    /// Returns the longest time without an acknowledged write between `since` and now.
    pub(crate) fn longest_gap(&self, since: Instant) -> Duration {
        let mut times = vec![since];
        times.extend(lock(&self.results).acknowledged.iter().filter(|time| **time > since));
        times.push(Instant::now());
        times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    }
}
