//! The row `metrics`: this cluster with metrics, scraped once a second, beside the same without.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{interval, timeout};

use crate::client::System;
use crate::load::{Load, Window, window};
use crate::processes::Cluster;
use crate::rows::print_window;
use crate::table::{Line, median};
use crate::{Options, Result};

/// How often every node is scraped.
const SCRAPE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a scrape may take.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);

/// Measures two new clusters, because one that has served other rows has a longer log.
pub(crate) async fn measure(options: &Options) -> Result<Vec<Line>> {
    let with = Cluster::start_with_metrics().await?;
    let without = Cluster::start(System::Ours).await?;
    let mut lines = Vec::new();
    for (load, how) in [
        (Load::Write(256), "256 clients, unary"),
        (Load::WriteStream(4, 64), "4 session streams of 64"),
    ] {
        let mut scraped = Vec::new();
        let mut plain = Vec::new();
        // The order is ABBA, so that a machine that slows down favours neither cluster.
        for turn in 0..2 * options.rounds {
            if matches!(turn % 4, 0 | 3) {
                let seen = tokio::select! {
                    seen = window(&with, Some(&without), load, options.window) => seen?,
                    failed = scrape_forever(&with) => failed?,
                };
                print_window("with   ", load, &seen)?;
                scraped.push(seen);
            } else {
                let seen = window(&without, Some(&with), load, options.window).await?;
                print_window("without", load, &seen)?;
                plain.push(seen);
            }
        }

        let rate = |windows: &[Window]| median(windows.iter().map(Window::per_second));
        let line = |what: &str, ours, unit| Line {
            what: format!("writes, {how}: {what}"),
            ours,
            etcd: None,
            unit,
        };
        lines.extend([
            line("without metrics", rate(&plain), "/s"),
            line("with metrics, scraped once a second", rate(&scraped), "/s"),
            line("with metrics, of the rate without", 100.0 * rate(&scraped) / rate(&plain), "%"),
        ]);
    }
    Ok(lines)
}

/// Scrapes all nodes at every interval. Returns only if a scrape fails.
async fn scrape_forever<T>(cluster: &Cluster) -> Result<T> {
    let mut ticks = interval(SCRAPE_INTERVAL);
    loop {
        ticks.tick().await;
        for address in cluster.members.iter().filter_map(|member| member.metrics) {
            timeout(SCRAPE_TIMEOUT, scrape(address)).await??;
        }
    }
}

async fn scrape(address: SocketAddr) -> Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: node\r\n\r\n").await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    if !answer.contains("cluster_request_duration_seconds_count") {
        return Err(format!("{address} answered a scrape without metrics: {answer}").into());
    }
    Ok(())
}
