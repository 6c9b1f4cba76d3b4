//! `harness client bench`: measures throughput and latency.
//!
//! Each client has its own connection to the leader, and sends its next operation when the last one is answered. Rounds
//! alternate between the clusters, so that a change in the speed of the machine affects both. The table shows the round
//! with the median throughput. Only successful operations count. The keys have a random prefix, so that no key of the user
//! is overwritten.

use super::args::BenchArgs;
use super::endpoints::Endpoints;
use super::printer::Printer;
use parking_lot::Mutex;
use records::values::exit::{Exit, Failure};
use records::values::histogram::Histogram;
use records::values::seed::Seed;
use report::terminal::{to_stderr, to_stdout};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use systems::Role;
use tokio::task::JoinSet;
use tokio::time::Instant;
use workloads::{Guard, KvClient, KvOperation, StoreStep};

const ROUNDS: usize = 3;
/// The position of the median among the sorted rounds.
const MEDIAN: usize = ROUNDS / 2;
const KEYS: u64 = 10_000;
/// The stride between a client's keys. It is prime, so every client visits every key.
const KEY_STEP: u64 = 7919;

/// What clients do in a round.
#[derive(Clone, Copy)]
enum BenchOperation {
    Write,
    Read,
    /// One condition, two reads and two writes.
    Transaction,
}

const OPERATIONS: [(&str, BenchOperation); 3] = [
    ("write", BenchOperation::Write),
    ("read", BenchOperation::Read),
    ("transaction", BenchOperation::Transaction),
];

impl BenchOperation {
    /// Performs the operation, and returns whether it succeeded. `number` chooses its keys, and is the value to write.
    async fn perform(
        self,
        client: &mut dyn KvClient,
        prefix: &str,
        number: u64,
        timeout: Duration,
    ) -> bool {
        let key = |offset| format!("{prefix}{}", (number + offset) % KEYS);
        let operation = match self {
            Self::Write => KvOperation::Write { key: key(0), value: number.cast_signed() },
            Self::Read => KvOperation::Read { key: key(0) },
            Self::Transaction => {
                let write = |offset| StoreStep::Write(key(offset), number.to_string());
                let steps =
                    vec![StoreStep::Read(key(0)), StoreStep::Read(key(1)), write(0), write(1)];
                let store = client.store(timeout).expect("the system is a store");
                // The benchmark never writes this key, so the guard holds.
                let guards = vec![Guard::Absent(format!("{prefix}absent"))];
                return matches!(store.transact(guards, steps).await, Ok(Some(_)));
            }
        };
        client.call(&operation, timeout).await.is_ok()
    }
}

#[derive(Default)]
struct BenchRound {
    latencies: Histogram,
    errors: u64,
    per_second: f64,
}

/// A cluster with its connected clients.
struct BenchTarget {
    leader: Endpoints,
    /// How the keys begin.
    prefix: String,
    clients: Vec<Box<dyn KvClient>>,
}

impl BenchTarget {
    /// Finds the leader, and connects this many clients to it.
    async fn connect(endpoints: &Endpoints, clients: u16, prefix: &str) -> Result<Self, Failure> {
        for address in &endpoints.addresses {
            let status = endpoints.system.probe(None, *address).status(endpoints.attempt()).await;
            if status.is_ok_and(|status| status.role == Role::Leader) {
                let leader = Endpoints { addresses: vec![*address], ..endpoints.clone() };
                let clients = (0..clients).map(|_| leader.client()).collect();
                let mut target = Self { leader, prefix: prefix.to_owned(), clients };
                // Warm up: each client writes once to open its connection and its session.
                target.round(BenchOperation::Write, Duration::ZERO).await?;
                return Ok(target);
            }
        }
        Err(endpoints.failure(&format!("no leader of `{}` was found", endpoints.system.name())))
    }

    /// Lets every client repeat `operation` for `time`, and at least once. Fails if no operation succeeds.
    async fn round(
        &mut self,
        operation: BenchOperation,
        time: Duration,
    ) -> Result<BenchRound, Failure> {
        let start = Instant::now();
        let timeout = self.leader.timeout;
        let shared = Arc::new(Mutex::new(BenchRound::default()));
        let mut tasks = JoinSet::new();

        // The clients start two keys apart. A transaction uses two neighbouring keys.
        for (mut number, mut client) in (0..).step_by(2).zip(self.clients.drain(..)) {
            let shared = Arc::clone(&shared);
            let prefix = self.prefix.clone();
            tasks.spawn(async move {
                loop {
                    number += KEY_STEP;
                    let sent = Instant::now();
                    let is_ok = operation.perform(client.as_mut(), &prefix, number, timeout).await;
                    let mut round = shared.lock();
                    match is_ok {
                        true => round.latencies.add(sent.elapsed()),
                        false => round.errors += 1,
                    }
                    if start.elapsed() >= time {
                        return client;
                    }
                }
            });
        }

        self.clients = tasks.join_all().await;
        let round = std::mem::take(&mut *shared.lock());
        match round.latencies.count() {
            0 => Err(self.leader.failure("no operation succeeded")),
            ok => Ok(BenchRound { per_second: ok as f64 / start.elapsed().as_secs_f64(), ..round }),
        }
    }
}

/// Benchmarks the cluster, and etcd too if its addresses were given. Prints each operation's rows as soon as they are
/// measured.
pub(super) async fn compare(
    endpoints: &Endpoints,
    printer: Printer,
    args: BenchArgs,
) -> Result<Exit, Failure> {
    let BenchArgs { etcd, clients, time } = args;
    let seed =
        Seed::draw().map_err(|e| Failure::environment(format!("cannot choose the keys: {e}")))?;
    let prefix = format!("bench-{seed}/");
    to_stderr(&format!(
        "{clients} clients, {ROUNDS} rounds of {} for each row, on the keys {prefix}N\n",
        records::values::duration::text(time)
    ));

    let mut targets = vec![BenchTarget::connect(endpoints, clients, &prefix).await?];
    if !etcd.is_empty() {
        let etcd = Endpoints::new("etcd", etcd, endpoints.timeout)?;
        targets.push(BenchTarget::connect(&etcd, clients, &prefix).await?);
    }

    if !printer.is_json {
        to_stdout("operation    system     per second    p50 ms    p99 ms  errors\n")?;
    }
    for (name, operation) in OPERATIONS {
        let mut rounds_by_target: Vec<Vec<BenchRound>> =
            targets.iter().map(|_| Vec::new()).collect();
        // The systems take turns, so that a change in the machine's load hits both.
        for _ in 0..ROUNDS {
            for (target, rounds) in targets.iter_mut().zip(&mut rounds_by_target) {
                rounds.push(target.round(operation, time).await?);
            }
        }

        for (target, rounds) in targets.iter().zip(&mut rounds_by_target) {
            rounds.sort_by(|a, b| a.per_second.total_cmp(&b.per_second));
            print_row(printer, name, target, rounds)?;
        }

        if let [ours, etcd] = &rounds_by_target[..]
            && !printer.is_json
        {
            let ratio = ours[MEDIAN].per_second / etcd[MEDIAN].per_second;
            to_stdout(&format!("{name:<13}{:<11}{ratio:>10.2}\n", "ratio"))?;
        }
    }
    Ok(Exit::Valid)
}

/// Prints the median round of the operation `name`, with the errors of all `rounds`, which are sorted by throughput.
fn print_row(
    printer: Printer,
    name: &str,
    target: &BenchTarget,
    rounds: &[BenchRound],
) -> Result<(), Failure> {
    let BenchRound { latencies, per_second, .. } = &rounds[MEDIAN];
    let latency_ms = |quantile| latencies.quantile(quantile).as_secs_f64() * 1e3;
    let p50 = latency_ms(0.5);
    let p99 = latency_ms(0.99);
    let errors: u64 = rounds.iter().map(|round| round.errors).sum();
    let system = target.leader.system.name();
    let text =
        format!("{name:<13}{system:<11}{per_second:>10.0}{p50:>10.2}{p99:>10.2}{errors:>8}\n");
    let json = json!({
        "operation": name,
        "system": system,
        "per_second": per_second,
        "p50_ms": p50,
        "p99_ms": p99,
        "errors": errors,
    });
    printer.print(&text, &json)
}
