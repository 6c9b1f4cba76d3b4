//! The row `relays`: what relays save a leader of 25 nodes, and what the failure of one costs.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::processes::{Cluster, ELECTION, Layout};
use crate::table::{Line, median, print_line};
use crate::writers::Writers;
use crate::{Options, Result};

const NODES: usize = 25;
const RELAYS: u32 = 4;
const WRITERS: u64 = 32;
/// The rate of the leader's limited link, in bytes per second. It is so low that the link, and not
/// the processor that 25 nodes share, limits the writes.
const LEADER_RATE: u64 = 1_500_000;
/// The election timeout while relays fail: the default of a node, and the stricter bound.
const SHORT_ELECTION: Duration = Duration::from_millis(300);
/// How long a fault lasts.
const FAULT_TIME: Duration = Duration::from_secs(2);
/// How long the cluster rests before a fault. A follower whose appends were lost twice gets them
/// directly for ten election timeouts.
const REST_TIME: Duration = Duration::from_secs(3);

#[derive(Clone, Copy)]
enum Fault {
    Kill,
    Isolate,
    CutFromGroup,
}

pub(crate) async fn measure(options: &Options) -> Result<Vec<Line>> {
    let mut lines = savings(options).await?;
    for relays in [RELAYS, 1] {
        let mut cluster = start(relays, SHORT_ELECTION).await?;
        for (fault, how) in [
            (Fault::Kill, "killed"),
            (Fault::Isolate, "cut off from all nodes"),
            (Fault::CutFromGroup, "cut off from its group"),
        ] {
            let mut longest = 0.0_f64;
            for _ in 0..options.rounds {
                let gap = gap(&mut cluster, fault).await?.as_secs_f64() * 1e3;
                print_line(&format!("  1 of {relays} relays {how}: {gap:.0} ms"))?;
                longest = longest.max(gap);
            }
            let what = format!(
                "{NODES} nodes, election timeout {SHORT_ELECTION:?}: longest gap in writes, 1 of {relays} relays {how}"
            );
            lines.push(Line::alone(what, longest, "ms"));
        }
    }
    Ok(lines)
}

async fn start(relays: u32, election: Duration) -> Result<Cluster> {
    let layout = Layout { nodes: NODES, relays, election, has_links: true, ..Layout::default() };
    Cluster::start_with(layout).await
}

/// Measures the leader's bytes on an unlimited link, and the writes on a limited one.
async fn savings(options: &Options) -> Result<Vec<Line>> {
    let clusters = [start(0, ELECTION).await?, start(RELAYS, ELECTION).await?];
    let mut lines = Vec::new();
    for limit in [None, Some(LEADER_RATE)] {
        let mut figures = [Vec::new(), Vec::new()];
        for _ in 0..options.rounds {
            for ((cluster, figures), relays) in clusters.iter().zip(&mut figures).zip([0, RELAYS]) {
                let leader = cluster.leader().await?;
                let links = cluster.links()?;
                links.limit(leader, limit);

                let mut writers = Writers::default();
                writers.add(&cluster.members[leader], WRITERS, b"").await?;
                let (rate, bytes) = writers.rate(options.window, || links.sent()[leader]).await?;
                links.limit(leader, None);
                if cluster.leader().await? != leader {
                    return Err("the leader changed during a window".into());
                }

                let link = if limit.is_some() { "limited" } else { "unlimited" };
                print_line(&format!(
                    "  {relays} relays, {link}: {rate:.0}/s, {bytes:.0} bytes each"
                ))?;
                figures.push(if limit.is_some() { rate } else { bytes });
            }
        }

        let [without, with] = figures.map(|figures| median(figures.into_iter()));
        let (what, unit) = match limit {
            None => ("bytes that the leader sends per entry".to_owned(), "bytes"),
            Some(rate) => (format!("writes with {} kB/s at the leader", rate / 1000), "/s"),
        };
        let what = format!("{NODES} nodes, {WRITERS} clients: {what}");
        lines.extend([
            Line::alone(format!("{what}, without relays"), without, unit),
            Line::alone(format!("{what}, {RELAYS} relays"), with, unit),
            Line::alone(format!("{what}, with relays beside without"), with / without, "×"),
        ]);
    }
    Ok(lines)
}

/// Applies a fault to a relay under load, and returns the longest time without a write.
async fn gap(cluster: &mut Cluster, fault: Fault) -> Result<Duration> {
    let leader = cluster.leader().await?;
    let mut writers = Writers::default();
    writers.add(&cluster.members[leader], WRITERS, b"").await?;
    sleep(REST_TIME).await;
    let relay = busiest_follower(cluster, leader).await?;
    let since = Instant::now();
    match fault {
        Fault::Kill => cluster.members[relay].kill(),
        Fault::Isolate | Fault::CutFromGroup => {
            for other in (0..NODES).filter(|o| *o != leader || matches!(fault, Fault::Isolate)) {
                cluster.links()?.cut(relay, other);
            }
        }
    }
    sleep(FAULT_TIME).await;
    let gap = writers.longest_gap(since);
    cluster.links()?.heal();
    if matches!(fault, Fault::Kill) {
        cluster.start_member(relay)?;
    }
    Ok(gap)
}

/// Waits until one follower sends much more than most others, and returns it: it is a relay.
async fn busiest_follower(cluster: &Cluster, leader: usize) -> Result<usize> {
    for _ in 0..100 {
        let before = cluster.links()?.sent();
        sleep(Duration::from_millis(200)).await;
        let after = cluster.links()?.sent();
        let followers = (0..NODES).filter(|node| *node != leader);
        let mut sent: Vec<_> = followers.map(|node| (after[node] - before[node], node)).collect();
        sent.sort_unstable();
        if let Some((_, node)) = sent.last().filter(|(most, _)| *most > 5 * sent[NODES / 2].0) {
            return Ok(*node);
        }
    }
    Err("no follower passes entries on".into())
}
