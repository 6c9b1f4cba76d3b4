//! Compares the proxy with haproxy and with a direct connection, by added latency for a 1 KiB round trip, throughput and
//! CPU time. Also measures how closely a slow link matches its configured pace, and how long bytes keep arriving after
//! a request to hold their link.
//!
//! Run it with `cargo benchmark faults --bench haproxy`. The client and the
//! echo server have a thread each and are the same for all three paths. The paths take turns in every round, so that
//! other activity on the machine affects them equally. If haproxy is not installed, its rows are skipped with a
//! message.
//!
//! The benchmark deliberately has no assertions, because machines differ.

#![expect(clippy::print_stdout, reason = "a benchmark that prints its own table")]

use faults::proxy::{Proxies, Upstream};
use faults::{Heal, Link, LinkRule, NetworkPlan, Pace};
use history::NodeId;
use std::future::Future;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const MESSAGE_BYTES: usize = 1024;
const CONNECTIONS: [usize; 3] = [1, 64, 256];
const ROUNDS: usize = 7;
/// How long one path is measured in each round.
const SPAN: Duration = Duration::from_millis(700);
/// Time limit for one bulk transfer of a few megabytes.
const BULK_LIMIT: Duration = Duration::from_secs(60);
const CALLS: u64 = 1000;

fn alone<T>(doing: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    tokio::task::LocalSet::new().block_on(&runtime, doing)
}

/// Starts a server that sends every message back.
fn echo() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    listener.set_nonblocking(true).expect("a socket option");
    std::thread::spawn(move || {
        alone(async move {
            let listener = tokio::net::TcpListener::from_std(listener).expect("a reactor");
            while let Ok((mut stream, _)) = listener.accept().await {
                let _ = stream.set_nodelay(true);
                tokio::task::spawn_local(async move {
                    let mut message = [0; MESSAGE_BYTES];
                    while stream.read_exact(&mut message).await.is_ok()
                        && stream.write_all(&message).await.is_ok()
                    {}
                });
            }
        });
    });
    address
}

/// A path from the client to the echo server: direct, through the proxy or through haproxy.
struct Path {
    name: &'static str,
    address: SocketAddr,
    /// The `schedstat` files of the path's threads. The first field of each is the CPU time in nanoseconds.
    clocks: Vec<std::path::PathBuf>,
}

impl Path {
    fn spent(&self) -> u64 {
        let read = |path: &std::path::PathBuf| -> Option<u64> {
            std::fs::read_to_string(path).ok()?.split(' ').next()?.parse().ok()
        };
        self.clocks.iter().filter_map(read).sum()
    }
}

fn threads(pid: &str, named: Option<&str>) -> Vec<std::path::PathBuf> {
    let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let chosen = tasks.filter(|task| {
        let name = std::fs::read_to_string(task.path().join("comm")).unwrap_or_default();
        named.is_none_or(|wanted| name.trim() == wanted)
    });
    chosen.map(|task| task.path().join("schedstat")).collect()
}

/// A haproxy process with one thread, like the proxy. The process is killed on drop.
struct Haproxy {
    child: Child,
    _folder: tempfile::TempDir,
}

impl Drop for Haproxy {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn haproxy(to: SocketAddr) -> Result<(Haproxy, Path), String> {
    let free = TcpListener::bind("127.0.0.1:0").and_then(|socket| socket.local_addr());
    let address = free.map_err(|error| error.to_string())?;
    let folder = tempfile::tempdir().map_err(|error| error.to_string())?;
    let config = folder.path().join("haproxy.cfg");
    let text = format!(
        "global\n nbthread 1\n maxconn 4000\ndefaults\n mode tcp\n timeout connect 5s\n timeout client 60s\n \
         timeout server 60s\nfrontend in\n bind {address}\n default_backend out\nbackend out\n server echo {to}\n"
    );
    faults::disk::Confined::entry(&config).write(text).map_err(|error| error.to_string())?;

    let mut command = Command::new("haproxy");
    command.arg("-db").arg("-f").arg(&config).stdout(Stdio::null()).stderr(Stdio::null());
    let child = command.spawn().map_err(|error| format!("haproxy does not start: {error}"))?;
    let pid = child.id().to_string();
    let haproxy = Haproxy { child, _folder: folder };

    let deadline = Instant::now() + Duration::from_secs(5);
    while std::net::TcpStream::connect(address).is_err() {
        if Instant::now() > deadline {
            return Err("haproxy does not listen".to_owned());
        }
        std::thread::sleep(Duration::from_millis(20));
    }

    let path = Path { name: "haproxy", address, clocks: threads(&pid, None) };
    Ok((haproxy, path))
}

/// Measurements of one path in one round.
#[derive(Clone, Copy, Default)]
struct PathMeasurement {
    /// The median latency of a round trip, in microseconds. `p99` has the same unit.
    p50: f64,
    p99: f64,
    per_second: f64,
    /// Processor time for each round trip, in microseconds.
    processor: f64,
}

fn measure(path: &Path, connections: usize) -> PathMeasurement {
    alone(async {
        let mut streams = Vec::new();
        for _ in 0..connections {
            let stream = TcpStream::connect(path.address).await.expect("the path is open");
            stream.set_nodelay(true).expect("a socket option");
            streams.push(stream);
        }

        let mut warm = Vec::new();
        drive(&mut streams, SPAN / 7, &mut warm).await;

        let spent = path.spent();
        let begin = Instant::now();
        let mut nanoseconds = Vec::new();
        drive(&mut streams, SPAN, &mut nanoseconds).await;
        let seconds = begin.elapsed().as_secs_f64();
        let spent = path.spent() - spent;

        nanoseconds.sort_unstable();
        let count = nanoseconds.len() as f64;
        let at = |share: f64| nanoseconds[(count * share) as usize] as f64 / 1000.0;
        PathMeasurement {
            p50: at(0.5),
            p99: at(0.99),
            per_second: count / seconds,
            processor: spent as f64 / 1000.0 / count,
        }
    })
}

/// Makes round trips on all connections concurrently for the given time, and adds their latencies to `into`.
async fn drive(streams: &mut Vec<TcpStream>, span: Duration, into: &mut Vec<u64>) {
    let end = Instant::now() + span;
    let mut tasks = Vec::new();
    for mut stream in streams.drain(..) {
        tasks.push(tokio::task::spawn_local(async move {
            let mut message = [1; MESSAGE_BYTES];
            let mut times = Vec::new();
            loop {
                let begin = Instant::now();
                if begin >= end {
                    return (stream, times);
                }
                stream.write_all(&message).await.expect("the path writes");
                stream.read_exact(&mut message).await.expect("the path answers");
                times.push(u64::try_from(begin.elapsed().as_nanos()).unwrap_or(u64::MAX));
            }
        }));
    }
    for task in tasks {
        let (stream, times) = task.await.expect("no task panics");
        streams.push(stream);
        into.extend(times);
    }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn compare(paths: &[Path]) {
    println!("medians of {ROUNDS} rounds; added: to the direct round trip of the same round");
    println!(
        "conns  path      p50 µs  added µs  p99 µs  requests/s  processor µs  load {}",
        load()
    );

    for connections in CONNECTIONS {
        let mut rounds: Vec<Vec<PathMeasurement>> = Vec::new();
        for _ in 0..ROUNDS {
            rounds.push(paths.iter().map(|path| measure(path, connections)).collect());
        }

        for (place, path) in paths.iter().enumerate() {
            let of = |figure: fn(&PathMeasurement) -> f64| {
                median(rounds.iter().map(|round| figure(&round[place])).collect())
            };
            let added =
                median(rounds.iter().map(|round| round[place].p50 - round[0].p50).collect());
            println!(
                "{connections:>5}  {:<8} {:>7.1} {added:>9.1} {:>7.0} {:>11.0} {:>13.2}",
                path.name,
                of(|f| f.p50),
                of(|f| f.p99),
                of(|f| f.per_second),
                of(|f| f.processor),
            );
        }
    }
}

fn load() -> String {
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    load.split(' ').next().unwrap_or_default().to_owned()
}

/// Measures how long bytes keep arriving after a call to hold their link. The sender and the receiver are separate
/// threads, and other connections keep the proxy busy.
fn calls(proxies: &Proxies, held: Link, through: SocketAddr, busy: SocketAddr) {
    let start = Instant::now();
    let clock = move || u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX);
    let last = Arc::new(AtomicU64::new(0));
    let stop = Arc::new(AtomicBool::new(false));

    let stream = std::net::TcpStream::connect(through).expect("the proxy listens");
    stream.set_nodelay(true).expect("a socket option");
    let mut writer = stream.try_clone().expect("a descriptor");
    let mut reader = stream;
    let arrived = Arc::clone(&last);
    let stopped = Arc::clone(&stop);
    // Only the replies of the echo server cross the held link, so only the replies are timed.
    let receiving = std::thread::spawn(move || {
        let mut message = [0; MESSAGE_BYTES];
        while reader.read_exact(&mut message).is_ok() {
            arrived.store(clock(), SeqCst);
        }
    });

    let sending = std::thread::spawn(move || {
        while !stopped.load(SeqCst) && writer.write_all(&[1; MESSAGE_BYTES]).is_ok() {
            std::thread::sleep(Duration::from_micros(100));
        }
        let _ = writer.shutdown(std::net::Shutdown::Both);
    });

    let idle = Arc::clone(&stop);
    let loading = std::thread::spawn(move || {
        alone(async move {
            let mut streams = Vec::new();
            for _ in 0..8 {
                streams.push(TcpStream::connect(busy).await.expect("the proxy listens"));
            }
            while !idle.load(SeqCst) {
                drive(&mut streams, Duration::from_millis(50), &mut Vec::new()).await;
            }
        });
    });

    let mut times = Vec::new();
    alone(async {
        for _ in 0..CALLS {
            let called = clock();
            proxies
                .apply(NetworkPlan::hold([held], Heal::Deliver))
                .await
                .expect("the proxy answers");
            tokio::time::sleep(Duration::from_millis(2)).await;
            times.push(last.load(SeqCst).saturating_sub(called) as f64 / 1e6);
            proxies.apply(NetworkPlan::default()).await.expect("the proxy answers");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    });

    stop.store(true, SeqCst);
    for thread in [receiving, sending, loading] {
        let _ = thread.join();
    }

    times.sort_by(f64::total_cmp);
    let at = |share: f64| times[(times.len() as f64 * share) as usize];
    println!(
        "fault call to the last byte that came back, {CALLS} calls under load: p50 {:.2} ms, p99 {:.2} ms, most {:.2} ms",
        at(0.5),
        at(0.99),
        times[times.len() - 1],
    );
}

/// Sends `bytes` to the echo server and back over a new connection. Returns the throughput in bytes per second.
async fn bulk(through: SocketAddr, bytes: usize) -> f64 {
    let stream = TcpStream::connect(through).await.expect("the proxy listens");
    let (mut reader, mut writer) = stream.into_split();
    let begin = Instant::now();
    let sending = async {
        for piece in vec![7; bytes].chunks(MESSAGE_BYTES) {
            writer.write_all(piece).await.expect("the path writes");
        }
    };
    let receiving = async {
        let mut back = vec![0; bytes];
        reader.read_exact(&mut back).await.expect("the path answers");
    };
    let both = async { tokio::join!(sending, receiving) };
    tokio::time::timeout(BULK_LIMIT, both).await.expect("the path carries it in time");
    bytes as f64 / begin.elapsed().as_secs_f64()
}

/// Measures how closely a slow link matches its pace in three cases: a rate limit, a latency, and a bulk transfer under
/// that latency.
fn paces(proxies: &Proxies, slow: Link, through: &Path) {
    // The echo server only replies to complete messages, so every transfer is a multiple of their size.
    const RATE: u64 = 1 << 20;
    const LATENCY: Duration = Duration::from_millis(20);
    let rule =
        |rule: LinkRule| NetworkPlan { rules: [(slow, rule)].into(), ..NetworkPlan::default() };
    let pace = Pace { bytes_per_second: RATE, ..Pace::default() };

    alone(async {
        let mut ratios: Vec<[f64; 3]> = Vec::new();
        for _ in 0..ROUNDS {
            proxies
                .apply(rule(LinkRule { pace, ..LinkRule::default() }))
                .await
                .expect("the proxy answers");
            let rate = bulk(through.address, RATE as usize).await / RATE as f64;

            proxies.apply(NetworkPlan::default()).await.expect("the proxy answers");
            let free = bulk(through.address, 4 << 20).await;
            proxies.apply(rule(LinkRule::delayed(LATENCY))).await.expect("the proxy answers");
            let late = bulk(through.address, 4 << 20).await;

            let mut streams =
                vec![TcpStream::connect(through.address).await.expect("the proxy listens")];
            let mut times = Vec::new();
            drive(&mut streams, SPAN, &mut times).await;
            proxies.apply(NetworkPlan::default()).await.expect("the proxy answers");
            let p50 = median(times.iter().map(|time| *time as f64 / 1e6).collect());
            ratios.push([rate, p50, late / free]);
        }

        let of = |place: usize| median(ratios.iter().map(|round| round[place]).collect());
        println!(
            "a rate of 1 MiB/s: {:.3} of it; a latency of {} ms: p50 of a round trip {:.2} ms; much data under it: {:.2} of \
             what goes through without",
            of(0),
            LATENCY.as_millis(),
            of(1),
            of(2),
        );
    });
}

fn main() {
    // `cargo test --benches` only checks that the benchmark starts.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }

    let echo = echo();
    let nodes = [NodeId(1), NodeId(2), NodeId(3)];
    let proxies = Proxies::start(&nodes).expect("the proxy starts");
    for node in nodes {
        proxies.set_upstream(node, Some(Upstream { peer: echo, client: echo }));
    }
    let port =
        |from: usize, to: usize| proxies.peer_address(nodes[from], nodes[to]).expect("two nodes");

    // The proxy's thread sets its own name after it starts, so it may take a moment until the name appears.
    let deadline = Instant::now() + Duration::from_secs(5);
    let mut clocks = threads("self", Some("proxies"));
    while clocks.is_empty() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(10));
        clocks = threads("self", Some("proxies"));
    }

    let mut paths = vec![
        Path { name: "direct", address: echo, clocks: Vec::new() },
        Path { name: "hub", address: port(0, 1), clocks },
    ];
    let other = match haproxy(echo) {
        Ok((haproxy, path)) => {
            paths.push(path);
            Some(haproxy)
        }
        Err(why) => {
            println!("skipped haproxy: {why} (Debian: apt-get install haproxy)");
            None
        }
    };

    compare(&paths);
    paces(&proxies, Link::new(nodes[0], nodes[1]), &paths[1]);
    calls(&proxies, Link::new(nodes[1], nodes[0]), port(0, 1), port(2, 1));
    drop(other);
}
