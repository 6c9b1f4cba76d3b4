//! Compares this cluster with etcd, on the same disk and under the same load from the same client.
//!
//! ```text
//! cargo benchmark cluster --bench compare                        all rows, some minutes
//! cargo benchmark cluster --bench compare -- writes reads        these rows
//! cargo benchmark cluster --bench compare -- --seconds 10 --rounds 5
//! ```
//!
//! Each cluster consists of three processes on the loopback interface, with their data in the
//! system's temporary directory. `TMPDIR` chooses the disk; the results are meaningless on an
//! in-memory file system. Both clusters sync every write, send heartbeats every 100 ms and use an
//! election timeout of one second, which are etcd's defaults. All other settings are the defaults
//! of each cluster. The clients run in this process, on one thread, and connect to the leader. The
//! measurement windows of both clusters alternate. The first second of each window is dropped, and
//! each result is the median over all windows.
//!
//! The benchmark also measures the CPU time of all other programs. If they used more than a tenth
//! of a core during a window, the window is marked "disturbed". Its rates and latencies then mean
//! little, but the CPU time per operation can still be compared.
//!
//! The rows `relays` and `shards` start larger clusters of their own, without etcd. Their nodes
//! reach each other through proxies in this process, which count bytes and limit rates (`links`).
//!
//! If `etcd` is not installed, only this cluster is measured. The exit code is 1 if the measurement
//! failed.

mod client;
mod cpu;
mod etcd;
mod grpc;
mod links;
mod load;
mod processes;
mod relays;
mod rows;
mod shards;
mod table;
mod writers;

use std::process::ExitCode;
use std::time::Duration;
use std::{env, fs};

use client::System;
use processes::{Cluster, ELECTION, HEARTBEAT};
use rows::{Pair, ROWS};
use table::print_line;
use tokio::signal::unix::{SignalKind, signal};

type Result<T, E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;

/// The options from the command line.
struct Options {
    rows: Vec<String>,
    window: Duration,
    rounds: usize,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let result = match &arguments[..] {
        [first, rest @ ..] if first == processes::NODE => processes::serve_node(rest),
        [first, rest @ ..] if first == processes::ETCD => processes::serve_etcd(rest),
        _ => parse_arguments(&arguments).and_then(|options| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(until_stopped(compare(&options)))
        }),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // In a child process, stderr is the log file. If writing to stderr fails, there is no
            // other place to report the error.
            drop(std::io::Write::write_fmt(&mut std::io::stderr(), format_args!("{error}\n")));
            ExitCode::FAILURE
        }
    }
}

/// Runs `work` until it ends or the process gets a SIGINT or SIGTERM. In each case, all child
/// processes and temporary files are removed.
async fn until_stopped(work: impl Future<Output = Result<()>>) -> Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        result = work => result,
        _ = interrupt.recv() => Err("interrupted".into()),
        _ = terminate.recv() => Err("stopped".into()),
    }
}

fn parse_arguments(arguments: &[String]) -> Result<Options> {
    let window = Duration::from_secs(5);
    let rounds = 3;
    let mut options = Options { rows: Vec::new(), window, rounds };

    let mut arguments = arguments.iter();
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().ok_or(format!("{argument} needs a value"));
        match argument.as_str() {
            // Cargo passes this argument to every benchmark.
            "--bench" => {}
            "--seconds" => options.window = Duration::from_secs(value()?.parse::<u64>()?.max(1)),
            "--rounds" => options.rounds = value()?.parse::<usize>()?.max(1),
            row if ROWS.contains(&row) => options.rows.push(row.to_owned()),
            other => {
                return Err(
                    format!("{other} is neither a row ({}) nor a flag", ROWS.join(", ")).into()
                );
            }
        }
    }

    if options.rows.is_empty() {
        options.rows = ROWS.map(str::to_owned).into();
    }
    Ok(options)
}

async fn compare(options: &Options) -> Result<()> {
    let version = processes::etcd_version();
    let ours = env!("CARGO_PKG_VERSION");
    let window = options.window.as_secs();
    let rounds = options.rounds;
    let etcd = version.as_ref().map_or("no etcd here".to_owned(), |v| format!("etcd {v}"));
    let setting = format!(
        "cluster {ours}, {etcd}; 3 nodes each on one disk, every write synced, heartbeat {} ms, election timeout \
         {} ms; values of 256 bytes, 10,000 keys; windows of {window} s in turns, {rounds} of each, medians; \
         load average at the start {}",
        HEARTBEAT.as_millis(),
        ELECTION.as_millis(),
        load_average(),
    );
    print_line(&setting)?;
    if version.is_none() {
        print_line("etcd is not on the path: only this cluster is measured")?;
    }

    let pair = Pair {
        ours: Cluster::start(System::Ours).await?,
        etcd: match version {
            Some(_) => Some(Cluster::start(System::Etcd).await?),
            None => None,
        },
    };
    let mut lines = Vec::new();
    for row in &options.rows {
        print_line(&format!("{row}:"))?;
        lines.extend(rows::measure(row, &pair, options).await?);
    }

    let table = table::markdown(&lines);
    Ok(print_line(&format!("\n{table}"))?)
}

fn load_average() -> String {
    let text = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split(' ').next().unwrap_or("unknown").to_owned()
}
