//! Random histories of a small store.

use std::fmt::Write;

/// How the store treats transactions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Store {
    /// Transactions run one after the other.
    Correct,
    /// Some reads return an old state, and some failed transactions take effect.
    Faulty,
}

/// The events of a history: time, process, type and micro-operations.
pub(crate) struct Recorded {
    workload: &'static str,
    events: Vec<(u64, u64, &'static str, Vec<Micro>)>,
}

#[derive(Clone)]
struct Micro {
    is_write: bool,
    key: usize,
    /// The value of a write, or the full contents of the key for a read.
    values: Vec<u64>,
}

/// A small PRNG, so that a seed always gives the same history.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % limit
    }
}

const KEYS: usize = 3;
const PROCESSES: usize = 4;

impl Recorded {
    /// Records some transactions of a few processes.
    pub(crate) fn random(seed: u64, workload: &str, store: Store, count: u64) -> Self {
        let workload = if workload == "append" { "append" } else { "rw-register" };
        let mut random = Random(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1);
        random.below(2);
        let mut states = vec![vec![Vec::new(); KEYS]];
        let mut open: Vec<Option<Vec<Micro>>> = vec![None; PROCESSES];
        let mut processes: Vec<u64> = (0..PROCESSES as u64).collect();
        let mut events = Vec::new();
        let mut begun = 0;
        let mut time = 0;
        let mut value = 0;

        while begun < count || open.iter().any(Option::is_some) {
            time += random.below(3);
            let client = random.below(PROCESSES as u64) as usize;
            let process = processes[client];
            let Some(asked) = open[client].take() else {
                if begun < count {
                    begun += 1;
                    let micros = 1 + random.below(3);
                    let asked = (0..micros).map(|_| micro(&mut random, &mut value)).collect();
                    events.push((time, process, "invoke", Vec::clone(&asked)));
                    open[client] = Some(asked);
                }
                continue;
            };

            let kind = match random.below(12) {
                0 => "fail",
                1 => "info",
                _ => "ok",
            };
            let is_faulty = store == Store::Faulty && random.below(6) == 0;
            let is_applied = kind == "ok" || (kind == "info" && random.below(2) == 0) || is_faulty;
            let age = if is_faulty { random.below(3) as usize } else { 0 };
            let answered = apply(&mut states, asked, age, is_applied);
            if kind == "info" {
                processes[client] += PROCESSES as u64;
            }
            events.push((time, process, kind, answered));
        }

        Self { workload, events }
    }

    /// Returns the history in the format of this project.
    pub(crate) fn jsonl(&self) -> String {
        let mut text = format!("{{\"history\":1,\"workload\":\"{}\"}}\n", self.workload);
        for (index, (time, process, kind, micros)) in self.events.iter().enumerate() {
            let value = self.value(micros, *kind == "ok", ["[\"", "\",\"", "\",", "null"]);
            writeln!(
                text,
                "{{\"index\":{index},\"time\":{time},\"process\":{process},\"type\":\"{kind}\",\
                 \"f\":\"txn\",\"value\":{value},\"node\":\"n1\"}}"
            )
            .expect("a string takes everything");
        }
        text
    }

    /// Returns the history in the format of Jepsen.
    pub(crate) fn edn(&self, has_indexes: bool) -> String {
        let mut text = String::new();
        for (number, (time, process, kind, micros)) in self.events.iter().enumerate() {
            let value = self.value(micros, *kind == "ok", ["[:", " :", " ", "nil"]);
            let index = match has_indexes {
                true => format!(", :index {}", 10 * number),
                false => String::new(),
            };
            writeln!(
                text,
                "{{:type :{kind}, :f :txn, :value {value}, :process {process}, :time {time}{index}}}"
            )
            .expect("a string takes everything");
        }
        text
    }

    fn value(
        &self,
        micros: &[Micro],
        is_answer: bool,
        [open, key, end, null]: [&str; 4],
    ) -> String {
        let is_list = self.workload == "append";
        let micro = |micro: &Micro| {
            let f = match (micro.is_write, is_list) {
                (false, _) => "r",
                (true, true) => "append",
                (true, false) => "w",
            };
            let last = micro.values.last().map_or(null.to_owned(), u64::to_string);
            let value = match micro.is_write {
                true => last,
                false if !is_answer => null.to_owned(),
                false if is_list => format!("{:?}", micro.values),
                false => last,
            };
            format!("{open}{f}{key}k{}{end}{value}]", micro.key)
        };
        format!("[{}]", micros.iter().map(micro).collect::<Vec<_>>().join(","))
    }
}

fn micro(random: &mut Random, value: &mut u64) -> Micro {
    let is_write = random.below(2) == 0;
    *value += u64::from(is_write);
    let values = if is_write { vec![*value] } else { Vec::new() };
    Micro { is_write, key: random.below(KEYS as u64) as usize, values }
}

/// Executes a transaction. Its reads see the state from `age` versions ago.
fn apply(
    states: &mut Vec<Vec<Vec<u64>>>,
    asked: Vec<Micro>,
    age: usize,
    is_applied: bool,
) -> Vec<Micro> {
    let mut seen = states[states.len().saturating_sub(1 + age)].clone();
    let mut next = states.last().expect("there is a first state").clone();
    let mut answered = asked;
    for micro in &mut answered {
        if micro.is_write {
            seen[micro.key].extend(&micro.values);
            next[micro.key].extend(&micro.values);
        } else {
            micro.values.clone_from(&seen[micro.key]);
        }
    }
    if is_applied {
        states.push(next);
    }
    answered
}
