//! Closed-loop clients, and the results of a measurement window.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::proto::kv_client::KvClient;
use cluster::proto::session_request::Call;
use cluster::proto::session_response::Answer as Answered;
use cluster::proto::{SessionRequest, SessionResponse};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use crate::Result;
use crate::client::{Client, System, acknowledged, connect, read};
use crate::cpu::{self, CpuUsage};
use crate::processes::Cluster;

/// The number of keys that are written and read.
const KEYS: u64 = 10_000;
/// The size of a value in bytes.
const VALUE_SIZE: usize = 256;
/// The number of connections that the unary clients share.
const CONNECTIONS: usize = 32;
/// The unmeasured warm-up at the start of each window, while connections, caches and batch sizes
/// settle.
pub(crate) const WARM_UP: Duration = Duration::from_secs(1);
/// The pause after a failed operation.
pub(crate) const FAILURE_PAUSE: Duration = Duration::from_millis(10);

/// The kind of load and its concurrency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Load {
    /// Unary writes from this many clients.
    Write(usize),
    /// Unary linearizable reads from this many clients.
    Read(usize),
    /// Linearizable reads on this many session streams, with this many outstanding operations on
    /// each.
    ReadStream(usize, usize),
}

/// The results of a measurement window.
#[derive(Clone)]
pub(crate) struct Window {
    pub(crate) used: CpuUsage,
    /// The latencies of the operations that ended in the window, in microseconds, in ascending
    /// order.
    latencies_us: Vec<u32>,
    pub(crate) failures: u64,
    /// The number of log syncs on all nodes, counted from shortly before the window to shortly
    /// after it. `None` for etcd, which does not report it.
    pub(crate) syncs: Option<u64>,
}

impl Window {
    pub(crate) fn per_second(&self) -> f64 {
        self.latencies_us.len() as f64 / self.used.seconds
    }

    /// Returns the total server CPU time per operation, in microseconds.
    pub(crate) fn servers_us(&self) -> f64 {
        self.used.servers_us as f64 / self.latencies_us.len().max(1) as f64
    }

    /// Returns a percentile of the latencies, in milliseconds.
    pub(crate) fn percentile(&self, percent: usize) -> f64 {
        let place = (self.latencies_us.len() * percent / 100).min(self.latencies_us.len() - 1);
        f64::from(self.latencies_us[place]) / 1e3
    }
}

/// Collects the results of the clients during a window.
#[derive(Default)]
pub(crate) struct Meter {
    recording: AtomicBool,
    results: Mutex<Results>,
}

#[derive(Default)]
struct Results {
    latencies_us: Vec<u32>,
    failures: u64,
    /// The number of failures for each error message.
    complaints: BTreeMap<String, u64>,
}

impl Meter {
    fn results(&self) -> MutexGuard<'_, Results> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a completed operation.
    fn record(&self, began: Instant, result: &Result<()>) {
        if !self.recording.load(Ordering::Relaxed) {
            return;
        }
        let mut results = self.results();
        match result {
            Ok(()) => {
                let took = began.elapsed().as_micros();
                results.latencies_us.push(u32::try_from(took).unwrap_or(u32::MAX));
            }
            Err(error) => {
                results.failures += 1;
                *results.complaints.entry(error.to_string()).or_default() += 1;
            }
        }
    }
}

/// A pseudorandom sequence of keys, the same for every cluster.
#[derive(Clone)]
pub(crate) struct Keys(pub(crate) u64);

impl Keys {
    pub(crate) fn next(&mut self) -> Bytes {
        // Knuth's MMIX generator. Its high bits are random enough to spread the load.
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        key((self.0 >> 33) % KEYS)
    }
}

fn key(number: u64) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

pub(crate) fn value() -> Bytes {
    Bytes::from_static(&[0x5a; VALUE_SIZE])
}

/// Writes every key once.
pub(crate) async fn fill(cluster: &Cluster) -> Result<()> {
    let client = cluster.members[cluster.leader().await?].connect(cluster.system).await?;
    let mut writers: JoinSet<Result<()>> = JoinSet::new();
    const WRITERS: u64 = 64;
    for first in 0..WRITERS {
        let mut client = client.clone();
        writers.spawn(async move {
            for number in (first..KEYS).step_by(WRITERS as usize) {
                client.put(key(number), value()).await?;
            }
            Ok(())
        });
    }
    while let Some(ended) = writers.join_next().await {
        ended??;
    }
    Ok(())
}

/// Applies a load to the leader for one window. `idle` is the other cluster, which gets no load.
pub(crate) async fn window(
    cluster: &Cluster,
    idle: Option<&Cluster>,
    load: Load,
    length: Duration,
) -> Result<Window> {
    let leader = &cluster.members[cluster.leader().await?];
    let servers = cluster.pids();
    let idle = idle.map(Cluster::pids).unwrap_or_default();
    let syncs = cluster.syncs().await?;

    let meter = Arc::new(Meter::default());
    let mut clients = JoinSet::new();
    match load {
        Load::Write(count) | Load::Read(count) => {
            let mut connected = Vec::new();
            for _ in 0..count.min(CONNECTIONS) {
                connected.push(leader.connect(cluster.system).await?);
            }
            for number in 0..count {
                let client = connected[number % connected.len()].clone();
                clients.spawn(unary(client, load, Keys(number as u64), Arc::clone(&meter)));
            }
        }
        Load::ReadStream(streams, outstanding) => {
            for number in 0..streams {
                let client = KvClient::new(connect(leader.client).await?);
                let keys = Keys(number as u64);
                let meter = Arc::clone(&meter);
                clients.spawn(async move {
                    if let Err(error) = session(client, outstanding, keys, &meter).await {
                        meter.results().complaints.insert(error.to_string(), 1);
                    }
                });
            }
        }
    }

    sleep(WARM_UP).await;
    let before = cpu::sample(&servers, &idle)?;
    meter.recording.store(true, Ordering::Relaxed);
    sleep(length).await;
    meter.recording.store(false, Ordering::Relaxed);
    let used = cpu::sample(&servers, &idle)?.since(&before);
    clients.shutdown().await;

    let after = cluster.syncs().await?;
    let Results { mut latencies_us, failures, complaints } = std::mem::take(&mut *meter.results());
    if latencies_us.is_empty() {
        return Err(
            format!("{:?} {load:?}: nothing was done: {complaints:?}", cluster.system).into()
        );
    }
    latencies_us.sort_unstable();

    let syncs = after.zip(syncs).map(|(after, before)| after - before);
    if matches!(load, Load::Write(_)) && syncs == Some(0) {
        return Err("writes were acknowledged and nothing was synced".into());
    }
    Ok(Window { used, latencies_us, failures, syncs })
}

/// Runs a closed-loop client with one outstanding operation.
async fn unary(mut client: Client, load: Load, mut keys: Keys, meter: Arc<Meter>) {
    loop {
        let key = keys.next();
        let began = Instant::now();
        let result = match load {
            Load::Read(_) => client.get(key).await,
            _ => client.put(key, value()).await,
        };
        meter.record(began, &result);
        if result.is_err() {
            sleep(FAILURE_PAUSE).await;
        }
    }
}

/// Runs a client with a session stream and a constant number of outstanding operations.
async fn session(
    mut kv: KvClient<Channel>,
    outstanding: usize,
    mut keys: Keys,
    meter: &Meter,
) -> Result<()> {
    let (sender, calls) = mpsc::channel(outstanding);
    let mut next = |id| SessionRequest { id, call: Some(Call::Execute(read(keys.next()))) };

    let mut began = vec![Instant::now(); outstanding];
    for id in 0..outstanding as u64 {
        sender.send(next(id)).await?;
    }

    let mut answers = kv.session(ReceiverStream::new(calls)).await?.into_inner();
    while let Some(SessionResponse { id, answer }) = answers.message().await? {
        let began = began.get_mut(id as usize).ok_or("an answer to nothing")?;
        let result = match answer {
            Some(Answered::Execute(response)) => acknowledged(response),
            other => Err(format!("{other:?}").into()),
        };
        meter.record(*began, &result);
        *began = Instant::now();
        sender.send(next(id)).await?;
    }
    Err("the stream ended".into())
}

/// A series of measurement windows with the same cluster and load.
#[derive(Clone, Copy)]
pub(crate) struct Series {
    pub(crate) system: System,
    pub(crate) load: Load,
}
