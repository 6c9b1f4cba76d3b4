//! Clients that send random transactions to random nodes, one at a time, and retry them.

use bytes::Bytes;

use super::oracle::{Broken, Oracle};
use super::story::{self, Topic};
use super::world::{Observation, World};
use crate::kv::{Condition, KeyRange, Operation, RangeRead, Test, Transaction};
use crate::raft::NodeId;
use crate::shard::{SessionTag, TransactionEnd};
use crate::simulator::random::Random;
use crate::simulator::{MS, SECOND, Time};

const CLIENTS: u64 = 6;
/// The time limit of an attempt.
const DEADLINE: Time = SECOND;
/// How often an operation is sent, if its client has a session.
const ATTEMPTS: u32 = 4;

struct Client {
    /// 0 for the client without a session, which never retries.
    session: u64,
    /// When the client acts next, unless an outcome comes first.
    wake: Time,
    current: Option<Invocation>,
}

struct Invocation {
    number: u64,
    transaction: Transaction,
    attempts: u32,
    /// The tag of the attempt that has no outcome yet.
    awaited: Option<u64>,
    is_doubtful: bool,
}

pub(super) struct Clients {
    clients: Vec<Client>,
    oracle: Oracle,
    /// Numbers the operations and the attempts.
    counter: u64,
    /// The number of different keys, and the longest pause between two operations.
    keys: u64,
    pause: Time,
    /// If set, every operation reads all keys.
    pub(super) reads_everything: bool,
    /// The number of such reads that have succeeded.
    pub(super) full_reads: u64,
    random: Random,
}

impl Clients {
    pub(super) fn new(mut random: Random) -> Clients {
        Clients {
            clients: (0..CLIENTS)
                .map(|session| Client { session, wake: 0, current: None })
                .collect(),
            oracle: Oracle::default(),
            counter: 0,
            keys: random.one_of(&[5, 13, 26]),
            pause: random.one_of(&[100, 400, 800]) * MS,
            reads_everything: false,
            full_reads: 0,
            random,
        }
    }

    /// Returns one of the keys, which are spread over the alphabet.
    pub(super) fn key(&mut self) -> Bytes {
        Bytes::from(vec![b'a' + (self.random.below(self.keys) * 26 / self.keys) as u8])
    }

    /// Draws an operation. The first four of the twelve choices only read.
    fn operation(&mut self, may_write: bool) -> Operation {
        let key = self.key();
        let value = Bytes::from(format!("{},", self.counter));
        match self.random.below(if may_write { 12 } else { 4 }) {
            0 => {
                let end = if self.random.chance(300) { Bytes::new() } else { self.key() };
                let limit = self.random.one_of(&[0, 1, 3]) as u32;
                Operation::Range(RangeRead { range: KeyRange { start: key, end }, limit })
            }
            1..=3 => Operation::Read(key),
            4 => Operation::Delete(key),
            5 | 6 => Operation::Write { key, value, lease: 0 },
            _ => Operation::Append { key, value },
        }
    }

    /// Draws a transaction. Chances are per thousand.
    fn transaction(&mut self) -> Transaction {
        if self.reads_everything {
            let range = KeyRange { start: Bytes::new(), end: Bytes::new() };
            let then = vec![Operation::Range(RangeRead { range, limit: 0 })];
            return Transaction { then, ..Transaction::default() };
        }
        let may_write = self.random.chance(700);
        let size = self.random.one_of(&[1, 1, 2, 2, 3, 4]);
        let then = (0..size).map(|_| self.operation(may_write)).collect();
        let mut transaction = Transaction { then, ..Transaction::default() };
        while self.random.chance(200) {
            let test = Test::Exists(self.random.chance(700));
            transaction.conditions.push(Condition { key: self.key(), test });
            transaction.otherwise.push(self.operation(may_write));
        }
        transaction
    }

    pub(super) fn next_wake(&self) -> Time {
        self.clients.iter().map(|client| client.wake).min().unwrap_or(Time::MAX)
    }

    /// Lets each client that is due send a new transaction, retry its current one, or give up on
    /// it. Fails if the oracle finds that a refused transaction has taken effect.
    pub(super) fn act(&mut self, world: &mut World) -> Result<(), Broken> {
        for place in 0..self.clients.len() {
            if self.clients[place].wake > world.now {
                continue;
            }
            self.counter += 1;
            let mut invocation =
                self.clients[place].current.take().unwrap_or_else(|| self.invoke());
            // An attempt that never got an outcome may have taken effect.
            invocation.is_doubtful |= invocation.awaited.is_some();
            // Without a session (0), a retry could execute the transaction twice.
            let attempts_max = if self.clients[place].session == 0 { 1 } else { ATTEMPTS };
            if invocation.attempts == attempts_max {
                self.give_up(&invocation, world)?;
            } else {
                self.send_attempt(place, invocation, world);
            }
        }
        Ok(())
    }

    /// Draws a new transaction, and announces it to the oracle.
    fn invoke(&mut self) -> Invocation {
        let number = self.counter;
        let transaction = self.transaction();
        self.oracle.invoke(number, transaction.clone());
        Invocation { number, transaction, attempts: 0, awaited: None, is_doubtful: false }
    }

    /// Tells the oracle that a transaction ends with an unknown outcome, or was refused.
    fn give_up(&mut self, invocation: &Invocation, world: &mut World) -> Result<(), Broken> {
        if invocation.is_doubtful {
            world.count("unknown outcomes");
            self.oracle.abandon(invocation.number);
        } else {
            world.count("refusals");
            self.oracle.fail(invocation.number)?;
        }
        Ok(())
    }

    /// Sends the transaction of the client at `place` to a random voter, with `counter` as its tag.
    fn send_attempt(&mut self, place: usize, mut invocation: Invocation, world: &mut World) {
        let client = &mut self.clients[place];
        let voters: Vec<NodeId> = world.voters.iter().copied().collect();
        let sequence = invocation.number;
        let deadline = world.now + DEADLINE;
        let session = SessionTag { session: client.session, sequence, acknowledged: sequence - 1 };
        let node = self.random.one_of(&voters);
        let text = match invocation.attempts {
            0 => format!(
                "a client sends T{sequence} to n{node}: {}",
                story::describe(&invocation.transaction)
            ),
            _ => format!("the client sends T{sequence} again, to n{node}"),
        };
        world.note(Topic::Attempt(sequence), text);
        world.submit(node, self.counter, session, invocation.transaction.clone(), deadline);
        invocation.attempts += 1;
        invocation.awaited = Some(self.counter);
        client.current = Some(invocation);
        client.wake = deadline + 100 * MS;
    }

    /// Passes a commit, or the result of an attempt that a client still awaits, to the oracle. If
    /// the attempt brought no result, the client keeps its operation and retries it later.
    pub(super) fn observe(
        &mut self,
        observation: Observation,
        world: &mut World,
    ) -> Result<(), Broken> {
        let (tag, outcome) = match observation {
            Observation::Commit(group, index, tag) => {
                return self.oracle.commit((group, index), tag.sequence, world);
            }
            Observation::Outcome(tag, outcome) => (tag, outcome),
        };

        let awaits =
            |client: &&mut Client| client.current.as_ref().is_some_and(|i| i.awaited == Some(tag));
        let Some(client) = self.clients.iter_mut().find(awaits) else { return Ok(()) };
        let Some(invocation) = client.current.take() else { return Ok(()) };
        client.wake = world.now + self.random.below(self.pause);

        let number = invocation.number;
        match outcome {
            // 50 in 1000 answers are lost on their way to the client, and go to the next arm.
            TransactionEnd::Executed { result, replayed } if !self.random.chance(50) => {
                world.count(if replayed { "answers replayed" } else { "transactions" });
                // With `reads_everything`, `transaction` always returns the read of all keys.
                let is_full_read =
                    self.reads_everything && invocation.transaction == self.transaction();
                self.full_reads += u64::from(is_full_read);
                world.note(
                    Topic::Attempt(number),
                    format!("the client gets the result of T{number}"),
                );
                self.oracle.succeed(number, &result)
            }
            outcome => {
                let text = match outcome {
                    TransactionEnd::NotApplied(_) => {
                        format!("the client is told that T{number} had no effect")
                    }
                    _ => format!("the client does not learn the outcome of T{number}"),
                };
                world.note(Topic::Attempt(number), text);
                let is_doubtful =
                    invocation.is_doubtful || !matches!(outcome, TransactionEnd::NotApplied(_));
                client.current = Some(Invocation { awaited: None, is_doubtful, ..invocation });
                Ok(())
            }
        }
    }

    /// Makes the clients start no further operations.
    pub(super) fn stop(&mut self) {
        self.clients.clear();
    }
}
