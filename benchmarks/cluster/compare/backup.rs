//! The row `backup`: writes to a cluster of 1 GiB while its leader is backed up, and while it is not.

use std::fs;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::backup::{self, Source, Summary};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::client::System;
use crate::load::{Load, Window, fill, window};
use crate::processes::Cluster;
use crate::rows::print_window;
use crate::table::{Line, median, print_line};
use crate::{Options, Result};

const VALUE_SIZE: usize = 4 << 10;
const KEYS: usize = (1 << 30) / VALUE_SIZE;
const LOAD: Load = Load::Write(32);
/// The length of a window: shorter than a backup, so that the backup runs all the time.
const WINDOW: Duration = Duration::from_secs(13);
/// How often the memory of the leader is read.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// Measures a new cluster. The backup is written to the disk of the nodes, by another thread.
pub(crate) async fn measure(options: &Options) -> Result<Vec<Line>> {
    let cluster = Cluster::start(System::Ours).await?;
    print_line("writing 1 GiB")?;
    fill_gibibyte(&cluster).await?;
    fill(&cluster).await?;

    let mut without = Vec::new();
    let mut with = Vec::new();
    let mut growth = Vec::new();
    let mut seconds = Vec::new();
    for _ in 0..options.rounds {
        let leader = &cluster.members[cluster.leader().await?];
        let pid = leader.pid().ok_or("the leader has ended")?;
        let address = leader.client;
        let (seen, before) = with_peak_memory(pid, window(&cluster, None, LOAD, WINDOW)).await?;
        print_window("without", LOAD, &seen)?;
        without.push(seen);

        let copying = tokio::task::spawn_blocking(move || take(address));
        let (seen, during) = with_peak_memory(pid, window(&cluster, None, LOAD, WINDOW)).await?;
        let (summary, took) = copying.await??;
        print_window("backup ", LOAD, &seen)?;

        let keys = summary.keys;
        let size = summary.bytes >> 20;
        let took = took.as_secs_f64();
        print_line(&format!(
            "  {keys} keys, {size} MiB in {took:.1} s; the leader's peak memory was {before:.0} MiB \
             before and {during:.0} MiB meanwhile"
        ))?;
        with.push(seen);
        growth.push(100.0 * during / before);
        seconds.push(took);
    }

    let p99 = |windows: &[Window]| median(windows.iter().map(|window| window.percentile(99)));
    let line =
        |what: &str, ours, unit| Line { what: format!("1 GiB: {what}"), ours, etcd: None, unit };
    Ok(vec![
        line("p99 of writes, 32 clients", p99(&without), "ms"),
        line("p99 of writes, during a backup", p99(&with), "ms"),
        line("peak memory during a backup, of that before", median(growth.into_iter()), "%"),
        line("duration of a backup", 1e3 * median(seconds.into_iter()), "ms"),
    ])
}

async fn fill_gibibyte(cluster: &Cluster) -> Result<()> {
    const WRITERS: usize = 128;
    let client = cluster.members[cluster.leader().await?].connect(cluster.system).await?;
    let mut writers: JoinSet<Result<()>> = JoinSet::new();
    for first in 0..WRITERS {
        let mut client = client.clone();
        writers.spawn(async move {
            for number in (first..KEYS).step_by(WRITERS) {
                let key = Bytes::from(format!("large-{number}"));
                let value = Bytes::from_static(&[0x5a; VALUE_SIZE]);
                if client.put(key.clone(), value.clone()).await.is_err() {
                    // The leader may have changed.
                    sleep(Duration::from_secs(5)).await;
                    client.put(key, value).await?;
                }
            }
            Ok(())
        });
    }
    writers.join_all().await.into_iter().collect()
}

/// Takes a backup into a temporary file, and returns how long that took.
fn take(node: SocketAddr) -> Result<(Summary, Duration)> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let folder = tempfile::tempdir()?;
    let source = Source::new(vec![node]);
    let start = Instant::now();
    let file = folder.path().join("backup");
    let summary = runtime.block_on(backup::take(&source, &file, std::future::pending(), |_| {}))?;
    Ok((summary, start.elapsed()))
}

/// Returns the result of `work`, and the most resident memory that a process had meanwhile, in MiB.
async fn with_peak_memory<T>(pid: u32, work: impl Future<Output = Result<T>>) -> Result<(T, f64)> {
    let mut work = std::pin::pin!(work);
    let mut peak = 0.0_f64;
    loop {
        let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
        let field = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kibibytes = field.and_then(|field| field.split_whitespace().next());
        peak = peak.max(kibibytes.ok_or("the leader has ended")?.parse::<f64>()? / 1024.0);
        tokio::select! {
            result = &mut work => return Ok((result?, peak)),
            () = sleep(SAMPLE_INTERVAL) => {}
        }
    }
}
