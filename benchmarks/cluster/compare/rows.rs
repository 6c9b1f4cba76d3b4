//! The rows of the comparison table. The measurement windows of the two clusters alternate.

use crate::client::System;
use crate::load::{Load, Series, Window, fill, window};
use crate::processes::Cluster;
use crate::table::{Line, median, print_line};
use crate::{Options, Result};

/// The names of the rows.
pub(crate) const ROWS: [&str; 4] = ["writes", "reads", "relays", "shards"];

/// The CPU usage allowed for other programs, in cores. Above this, the measured rates and latencies
/// mean little.
const OTHER_CORES_MAX: f64 = 0.1;

/// The two clusters that are compared.
pub(crate) struct Pair {
    pub(crate) ours: Cluster,
    pub(crate) etcd: Option<Cluster>,
}

impl Pair {
    fn of(&self, system: System) -> Option<(&Cluster, Option<&Cluster>)> {
        match system {
            System::Ours => Some((&self.ours, self.etcd.as_ref())),
            System::Etcd => self.etcd.as_ref().map(|etcd| (etcd, Some(&self.ours))),
        }
    }

    /// Measures several series, interleaving their windows.
    async fn alternate(&self, options: &Options, series: &[Series]) -> Result<Vec<Vec<Window>>> {
        let mut windows = vec![Vec::new(); series.len()];
        for _ in 0..options.rounds {
            for (series, windows) in series.iter().zip(&mut windows) {
                let Some((cluster, idle)) = self.of(series.system) else { continue };
                let seen = window(cluster, idle, series.load, options.window).await?;
                let system = match series.system {
                    System::Ours => "ours",
                    System::Etcd => "etcd",
                };
                print_window(system, series.load, &seen)?;
                windows.push(seen);
            }
        }
        Ok(windows)
    }
}

/// Prints the results of one window of the cluster that is called `system`.
fn print_window(system: &str, load: Load, window: &Window) -> Result<()> {
    let load = format!("{load:?}");
    let syncs = window.syncs.map_or(String::new(), |syncs| format!(", {syncs} syncs"));
    let others = window.used.others_cores;
    let failures = window.failures;
    let failed = if failures > 0 { format!(", {failures} FAILED") } else { String::new() };
    let mark = if others > OTHER_CORES_MAX { " (disturbed)" } else { "" };
    Ok(print_line(&format!(
        "  {system} {load:<18} {:>8.0}/s  {:>7.1} µs servers  p50 {:>7.3} ms  p99 {:>7.3} ms  \
         servers {:.2} client {:.2} others {others:.2} cores{syncs}{failed}{mark}",
        window.per_second(),
        window.servers_us(),
        window.percentile(50),
        window.percentile(99),
        window.used.servers_us as f64 / 1e6 / window.used.seconds,
        window.used.client_cores,
    ))?)
}

/// Creates a line of the table. The values of this cluster and of etcd are medians over all
/// windows.
fn line(
    what: String,
    unit: &'static str,
    (ours, etcd): (&[Window], &[Window]),
    figure: impl Fn(&Window) -> f64,
) -> Line {
    let of = |windows: &[Window]| median(windows.iter().map(&figure));
    let etcd = (!etcd.is_empty()).then(|| of(etcd));
    Line { what, ours: of(ours), etcd, unit }
}

const MICROSECONDS: &str = "µs";
const PER_SECOND: &str = "/s";
const MILLISECONDS: &str = "ms";

/// Measures one row.
pub(crate) async fn measure(row: &str, pair: &Pair, options: &Options) -> Result<Vec<Line>> {
    match row {
        "writes" => writes(pair, options).await,
        "reads" => reads(pair, options).await,
        "relays" => crate::relays::measure(options).await,
        _ => crate::shards::measure(options).await,
    }
}

/// Measures this cluster and etcd under the same load.
async fn both(pair: &Pair, options: &Options, load: Load) -> Result<(Vec<Window>, Vec<Window>)> {
    let series = [System::Ours, System::Etcd].map(|system| Series { system, load });
    let mut windows = pair.alternate(options, &series).await?.into_iter();
    Ok((windows.next().unwrap_or_default(), windows.next().unwrap_or_default()))
}

async fn writes(pair: &Pair, options: &Options) -> Result<Vec<Line>> {
    let (ours, etcd) = both(pair, options, Load::Write(256)).await?;
    let both = (&ours[..], &etcd[..]);
    let what = |what: &str| format!("writes, 256 clients, unary: {what}");
    Ok(vec![
        line(what("servers' CPU a write"), MICROSECONDS, both, Window::servers_us),
        line(what("writes"), PER_SECOND, both, Window::per_second),
        line(what("p50"), MILLISECONDS, both, |w| w.percentile(50)),
        line(what("p99"), MILLISECONDS, both, |w| w.percentile(99)),
    ])
}

async fn reads(pair: &Pair, options: &Options) -> Result<Vec<Line>> {
    fill(&pair.ours).await?;
    if let Some(etcd) = &pair.etcd {
        fill(etcd).await?;
    }
    let unary = Series { system: System::Ours, load: Load::Read(64) };
    let etcd = Series { system: System::Etcd, load: Load::Read(64) };
    let stream = Series { system: System::Ours, load: Load::ReadStream(4, 16) };
    let windows = pair.alternate(options, &[unary, etcd, stream]).await?;
    let mut lines = Vec::new();
    for (place, how) in [(0, "64 clients, unary"), (2, "4 streams of 16 (etcd: 64, unary)")] {
        let both = (&windows[place][..], &windows[1][..]);
        let what = |what: &str| format!("linearizable reads, {how}: {what}");
        lines.extend([
            line(what("reads"), PER_SECOND, both, Window::per_second),
            line(what("servers' CPU a read"), MICROSECONDS, both, Window::servers_us),
            line(what("p50"), MILLISECONDS, both, |w| w.percentile(50)),
        ]);
    }
    Ok(lines)
}
