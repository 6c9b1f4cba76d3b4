//! The row `shards`: writes to four shards beside one group when the links are the limit, and the
//! cost of idle groups.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cluster::proto::ListShardsRequest;
use cluster::proto::shards_client::ShardsClient;
use cluster::shard::founding_key;
use tokio::time::sleep;

use crate::client::connect;
use crate::processes::{Cluster, Layout};
use crate::table::{Line, median, print_line};
use crate::writers::Writers;
use crate::{Options, Result, cpu};

const SHARDS: u32 = 4;
/// The rate at which each node may send to the others, in bytes per second. It is so low that the
/// links, and not the processor that 12 nodes share, limit the writes.
const NODE_RATE: u64 = 500_000;
/// The number of writers for each group.
const WRITERS: u64 = 32;
const IDLE_SHARDS: u32 = 200;
/// How long to wait until every shard has a leader.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the idle groups rest after their elections.
const REST_TIME: Duration = Duration::from_secs(2);

pub(crate) async fn measure(options: &Options) -> Result<Vec<Line>> {
    let mut lines = writes(options).await?;
    lines.extend(idle(options).await?);
    Ok(lines)
}

async fn writes(options: &Options) -> Result<Vec<Line>> {
    let single = Layout { has_links: true, ..Layout::default() };
    let many = Layout { nodes: 3 * SHARDS as usize, shards: SHARDS, ..single };
    let clusters =
        [(Cluster::start_with(single).await?, 1), (Cluster::start_with(many).await?, SHARDS)];

    let mut rates = [Vec::new(), Vec::new()];
    for _ in 0..options.rounds {
        for ((cluster, groups), rates) in clusters.iter().zip(&mut rates) {
            let links = cluster.links()?;
            (0..cluster.members.len()).for_each(|node| links.limit(node, Some(NODE_RATE)));
            let leaders = match groups {
                1 => vec![cluster.leader().await?],
                _ => leaders(cluster, *groups).await?,
            };

            let mut writers = Writers::default();
            for (number, leader) in (0..).zip(leaders) {
                let prefix = founding_key(number, *groups);
                writers.add(&cluster.members[leader], WRITERS, &prefix).await?;
            }
            let (rate, bytes) = writers.rate(options.window, || links.sent().iter().sum()).await?;
            print_line(&format!("  {groups} groups: {rate:.0}/s, {bytes:.0} bytes each"))?;
            rates.push(rate);
        }
    }

    let [single, many] = rates.map(|rates| median(rates.into_iter()));
    let what =
        format!("writes with {} kB/s at each node, {WRITERS} clients a group", NODE_RATE / 1000);
    Ok(vec![
        Line::alone(format!("{what}: 1 group of 3 nodes"), single, "/s"),
        Line::alone(format!("{what}: {SHARDS} shards on {} nodes", 3 * SHARDS), many, "/s"),
        Line::alone(format!("{what}: {SHARDS} shards beside 1 group"), many / single, "×"),
    ])
}

async fn idle(options: &Options) -> Result<Vec<Line>> {
    let cluster = Cluster::start_with(Layout { shards: IDLE_SHARDS, ..Layout::default() }).await?;
    leaders(&cluster, IDLE_SHARDS).await?;
    sleep(REST_TIME).await;
    let sample = || cluster.pids().iter().map(|pid| cpu::sample(&[*pid], &[])).collect();
    let before: Result<Vec<_>> = sample();
    sleep(options.window).await;
    let after: Result<Vec<_>> = sample();
    let mut lines = Vec::new();
    let leaders = leaders(&cluster, IDLE_SHARDS).await?;
    for (node, (before, after)) in before?.iter().zip(after?).enumerate() {
        let used = after.since(before);
        let led = leaders.iter().filter(|leader| **leader == node).count();
        let what = format!("{IDLE_SHARDS} idle groups: node {}, which leads {led}", node + 1);
        lines.push(Line::alone(what, used.servers_us as f64 / 1e4 / used.seconds, "% of a core"));
    }
    Ok(lines)
}

/// Waits until all shards have a leader, and returns the leaders in the order of the keys.
async fn leaders(cluster: &Cluster, shards: u32) -> Result<Vec<usize>> {
    let end = Instant::now() + START_TIMEOUT;
    while Instant::now() < end {
        let mut map = Vec::new();
        let mut leaders = BTreeMap::new();
        for (node, member) in cluster.members.iter().enumerate() {
            let mut client = ShardsClient::new(connect(member.client).await?);
            let list = client.list(ListShardsRequest::default()).await?.into_inner();
            leaders.extend(
                list.replicas
                    .iter()
                    .filter(|replica| replica.leads)
                    .map(|replica| (replica.group, node)),
            );
            map = list.shards;
        }
        let found: Vec<_> = map.iter().filter_map(|shard| leaders.remove(&shard.group)).collect();
        if found.len() == shards as usize {
            return Ok(found);
        }
        sleep(Duration::from_millis(100)).await;
    }
    Err(format!("not all of {shards} shards have a leader").into())
}
