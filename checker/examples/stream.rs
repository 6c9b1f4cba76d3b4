//! Checks an endless stream of operations with the online checker.
//!
//! `cargo run --release -p checker --example stream -- 50000000` generates this many operations
//! from a fixed seed. 50 clients use 1,000 keys at a time. They read, write, compare-and-set (which
//! sometimes fails) and delete. One operation in a hundred has an unknown outcome. After 300
//! operations or 10 unknown outcomes, a new key replaces the old one. The stream is legal. After
//! each tenth of the stream, a line shows what the checker holds and how much memory the process
//! uses.
//!
//! The program fails if the verdict is not valid, or if the memory of the process grows by more than
//! 20 % over the last four fifths of the stream.

use checker::online::{Checker, Notice, Refusal};
use checker::specs::keyed::Keyed;
use checker::specs::register::{Op, Register, Ret};
use checker::{Limits, SequentialSpec, Verdict};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};
use std::error::Error;
use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

type Kv = Keyed<Register<u64>>;

const KEYS: u64 = 1_000;
const CLIENTS: u64 = 50;
const OPERATIONS_A_KEY: u64 = 300;
const UNKNOWN_A_KEY: u64 = 10;

/// A key that is in use.
struct Key {
    name: Arc<str>,
    state: Register<u64>,
    operations: u64,
    unknown: u64,
    open: u64,
    retired: bool,
}

impl Key {
    fn new(number: u64) -> Self {
        let state = Register(None);
        let name = format!("k{number}").into();
        Self { name, state, operations: 0, unknown: 0, open: 0, retired: false }
    }
}

/// The state of a client.
enum ClientState {
    Nothing,
    /// The client has called this operation on the key at this index. The operation has not taken
    /// effect yet.
    Waiting(usize, Op<u64>),
    /// The operation has taken effect, but the client has not received the answer yet.
    Answered(usize, Ret<u64>),
}

struct Stream {
    random: ChaCha8Rng,
    keys: Vec<Key>,
    clients: Vec<(u64, ClientState)>,
    time: u64,
    next_key: u64,
    next_process: u64,
    started: u64,
}

impl Stream {
    fn new() -> Self {
        Self {
            random: ChaCha8Rng::seed_from_u64(7),
            keys: (0..KEYS).map(Key::new).collect(),
            clients: (0..CLIENTS).map(|process| (process, ClientState::Nothing)).collect(),
            time: 0,
            next_key: KEYS,
            next_process: CLIENTS,
            started: 0,
        }
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.random.next_u64() % bound
    }

    /// Makes a random client take its next step: call an operation, let it take effect, or end it.
    fn step(&mut self, checker: &mut Checker<Kv>) -> Result<(), Refusal> {
        self.time += 1;
        let client = self.below(CLIENTS) as usize;
        match std::mem::replace(&mut self.clients[client].1, ClientState::Nothing) {
            ClientState::Nothing => self.call(client, checker),
            ClientState::Waiting(place, op) => {
                // Half of the calls of unknown outcome take effect.
                let unknown = self.below(100) == 0;
                if unknown && self.below(2) == 0 {
                    return self.give_up(client, place, checker);
                }
                let ret = self.keys[place].state.invoke(&op);
                if unknown {
                    return self.give_up(client, place, checker);
                }
                self.clients[client].1 = ClientState::Answered(place, ret);
                Ok(())
            }
            ClientState::Answered(place, ret) => {
                let process = self.clients[client].0;
                checker.push(Notice::Return { process, time: self.time, ret })?;
                self.ended(place, checker)
            }
        }
    }

    fn call(&mut self, client: usize, checker: &mut Checker<Kv>) -> Result<(), Refusal> {
        let mut place = self.below(KEYS) as usize;
        while self.keys[place].retired {
            place = self.below(KEYS) as usize;
        }
        let found = self.keys[place].state.0;
        // The first cas expects the current value. The second expects a value that was not written yet.
        let op = match self.below(100) {
            0..=39 => Op::Read,
            40..=69 => Op::Write(self.time),
            70..=86 => Op::Cas(found, self.time),
            87..=94 => Op::Cas(Some(self.time), self.time + 1),
            _ => Op::Delete,
        };
        let key = &mut self.keys[place];
        key.operations += 1;
        key.open += 1;
        self.started += 1;
        let process = self.clients[client].0;
        let time = self.time;
        let asked = (Arc::clone(&key.name), op.clone());
        self.clients[client].1 = ClientState::Waiting(place, op);
        checker.push(Notice::Invoke { index: self.started, process, time, op: asked })
    }

    fn give_up(
        &mut self,
        client: usize,
        place: usize,
        checker: &mut Checker<Kv>,
    ) -> Result<(), Refusal> {
        checker.push(Notice::Unknown { process: self.clients[client].0 })?;
        self.clients[client].0 = self.next_process;
        self.next_process += 1;
        self.keys[place].unknown += 1;
        self.ended(place, checker)
    }

    /// Records the completion of a call on a key. A key may be retired while it has open calls, and
    /// is replaced once they complete.
    fn ended(&mut self, place: usize, checker: &mut Checker<Kv>) -> Result<(), Refusal> {
        let key = &mut self.keys[place];
        key.open -= 1;
        let is_used_up = key.operations >= OPERATIONS_A_KEY || key.unknown >= UNKNOWN_A_KEY;
        if is_used_up && !key.retired {
            key.retired = true;
            checker.push(Notice::Retire { key: key.name.to_string() })?;
        }
        if key.retired && key.open == 0 {
            *key = Key::new(self.next_key);
            self.next_key += 1;
        }
        Ok(())
    }
}

/// Returns the memory of this process in KiB.
fn resident() -> Result<u64, Box<dyn Error>> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let number = line.and_then(|line| line.split_whitespace().next());
    Ok(number.ok_or("/proc/self/status names no VmRSS")?.parse()?)
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let operations: u64 = std::env::args().nth(1).map_or(Ok(50_000_000), |word| word.parse())?;
    let mut out = std::io::stdout();
    let mut stream = Stream::new();
    let mut checker = Checker::new(Keyed(Register(None)), Limits::default());

    let began = Instant::now();
    // The baseline for the growth of memory. It is taken late, so that the warm-up does not count.
    let mut at_a_fifth = 0;
    for tenth in 1..=10 {
        while stream.started < operations * tenth / 10 {
            stream.step(&mut checker)?;
        }

        let held = checker.held();
        let resident = resident()?;
        if tenth == 2 {
            at_a_fifth = resident;
        }
        writeln!(
            out,
            "{:>10} operations, {} live keys, {} retired, {} configurations, {} KiB held, {resident} KiB resident, {:.0} operations/s",
            stream.started,
            held.keys,
            stream.next_key - KEYS,
            held.configurations,
            held.bytes >> 10,
            stream.started as f64 / began.elapsed().as_secs_f64(),
        )?;
    }

    let growth = resident()? as f64 / at_a_fifth as f64 - 1.0;
    let summary = checker.finish();
    writeln!(
        out,
        "{:?}: {} of {} keys are legal; memory grew by {:.1} % from a fifth to the end",
        summary.ruling,
        summary.valid,
        summary.keys,
        100.0 * growth
    )?;

    let good = summary.ruling == Verdict::Valid && growth <= 0.2;
    Ok(if good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
