//! The harness's end of the connection to one agent.
//!
//! Any number of calls may be open at a time. One thread reads the replies and everything else that the agent sends.
//! Another asks for the host's time, which also tells the agent that the harness is alive.

use super::clock::HostClock;
use super::protocol::{self, FromAgent, HOST_SILENCE_LIMIT, Pipe, Refusal, Request, ToAgent};
use super::ssh::{self, Ssh};
use crate::launcher::LaunchError;
use parking_lot::Mutex;
use recording::ring::machine_time;
use recording::stall::Stalls;
use records::values::exit::Failure;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{self, BufReader};
use std::net::IpAddr;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// The timeout of a call, beyond the time that it asks the agent to wait. A lost host is noticed sooner.
pub(super) const CALL_LIMIT: Duration = Duration::from_secs(30);
/// The timeout of a call that moves or syncs all files of a node.
pub(super) const TRANSFER_LIMIT: Duration = Duration::from_secs(1_800);
const CLOCK_INTERVAL: Duration = Duration::from_millis(200);
/// How often the host's time is asked for before anything else.
const FIRST_SAMPLES: usize = 5;
/// How often a waiting call checks whether it is still wanted.
const CANCEL_INTERVAL: Duration = Duration::from_millis(20);

/// Takes what an agent sends on its own.
pub(super) trait Listener: Send + Sync {
    /// An error ends the connection.
    fn take(&self, message: FromAgent, bytes: &[u8]) -> io::Result<()>;

    /// Is told that the connection has ended, unless the harness has ended it.
    fn lost(&self);
}

/// See the [module](self).
pub(super) struct Connection {
    pub(super) host: String,
    /// The host's address as this machine knows it.
    pub(super) address: Option<IpAddr>,
    pub(super) clock: Mutex<HostClock>,
    /// When the last request for the time was answered.
    answered: Mutex<Instant>,
    /// The worst delays and the lost time of the host that have not been recorded yet.
    stalls: Mutex<(Stalls, Duration)>,
    pub(super) listener: OnceLock<Box<dyn Listener>>,
    pub(super) ssh: Ssh,
    to_agent: Mutex<Option<Pipe>>,
    calls: Mutex<Calls>,
}

type Reply = Result<Value, Refusal>;

struct Calls {
    last_id: u64,
    /// The calls that wait for a reply. `None` once all calls fail.
    open: Option<BTreeMap<u64, SyncSender<Reply>>>,
    /// Why the connection has ended.
    ended: Option<String>,
}

/// A call whose reply has not been read.
pub(super) struct Call<'a> {
    connection: &'a Connection,
    id: u64,
    reply: Receiver<Reply>,
}

impl Connection {
    /// Starts the agent of a host, a thread that reads its messages, and a thread that keeps sampling its clock.
    pub(super) fn open(host: &str) -> Result<Arc<Self>, Failure> {
        let (ssh, mut to_agent, mut from_agent) = Ssh::start(host)?;
        to_agent.limit = HOST_SILENCE_LIMIT;
        from_agent.get_mut().limit = HOST_SILENCE_LIMIT;
        let connection = Arc::new(Self {
            host: host.to_owned(),
            address: ssh::configured_address(host),
            clock: Mutex::default(),
            answered: Mutex::new(Instant::now()),
            stalls: Mutex::default(),
            listener: OnceLock::new(),
            ssh,
            to_agent: Mutex::new(Some(to_agent)),
            calls: Mutex::new(Calls { last_id: 0, open: Some(BTreeMap::new()), ended: None }),
        });

        let thread = |name: &str| std::thread::Builder::new().name(name.to_owned());
        let reader = Arc::clone(&connection);
        let sampler = Arc::clone(&connection);
        let no_thread =
            |error| Failure::environment(format!("a thread cannot be started: {error}"));
        thread("host").spawn(move || reader.read(from_agent)).map_err(no_thread)?;

        for _ in 0..FIRST_SAMPLES {
            connection.sample_clock(CALL_LIMIT);
        }

        let keep_sampling = move || {
            while sampler.ended().is_none() {
                std::thread::sleep(CLOCK_INTERVAL);
                sampler.sample_clock(5 * CLOCK_INTERVAL);
            }
        };
        thread("host-clock").spawn(keep_sampling).map_err(no_thread)?;

        Ok(connection)
    }

    /// Sends a request, and does not wait for the reply yet.
    pub(super) fn begin(&self, request: Request) -> Call<'_> {
        let (sender, reply) = mpsc::sync_channel(1);
        let mut calls = self.calls.lock();
        calls.last_id += 1;
        let id = calls.last_id;
        // `open` is `None` once the connection has ended. The sender is then dropped.
        calls.open.as_mut().map(move |open| open.insert(id, sender));
        drop(calls);
        // After an error the connection has ended, which the wait for the reply reports.
        let _ = self.send(&ToAgent::Call(id, request), &[]);
        Call { connection: self, id, reply }
    }

    pub(super) fn send(&self, message: &ToAgent, bytes: &[u8]) -> io::Result<()> {
        let sent = match &mut *self.to_agent.lock() {
            Some(pipe) => protocol::send(pipe, message, bytes),
            None => Err(io::ErrorKind::BrokenPipe.into()),
        };
        sent.inspect_err(|error| self.fail(error))
    }

    /// Returns why the connection has ended, if it has.
    pub(super) fn ended(&self) -> Option<String> {
        self.calls.lock().ended.clone()
    }

    /// Returns the failure of a run that has lost this host.
    pub(super) fn loss(&self) -> Option<Failure> {
        let failure =
            Failure::environment(format!("the host {} was lost: {}", self.host, self.ended()?));
        Some(failure.details(self.ssh.errors(CLOCK_INTERVAL)))
    }

    /// Notes that the host, or the way to it, has stood still for this long.
    pub(super) fn note_delay(&self, delay: Duration) {
        self.note_stalls(Stalls::from_silence(delay), Duration::ZERO);
    }

    fn note_stalls(&self, stalls: Stalls, lost: Duration) {
        let mut unrecorded = self.stalls.lock();
        let (worst, lost_before) = *unrecorded;
        *unrecorded = (worst.worst(stalls), (lost_before + lost).max(stalls.longest()));
    }

    /// Returns the worst delays and the lost time since the last call.
    pub(super) fn take_stalls(&self) -> (Stalls, Duration) {
        std::mem::take(&mut self.stalls.lock())
    }

    /// Fails all calls, and tells the agent to end.
    pub(super) fn close(&self) {
        self.end("the harness has closed the connection".to_owned());
        self.calls.lock().open = None;
        *self.to_agent.lock() = None;
    }

    /// Ends the connection because of something on the host or on the way to it.
    pub(super) fn lose(&self, why: String) {
        if self.end(why) {
            // Tell the listener first, so that the loss is recorded before any call fails.
            self.listener.get().inspect(|listener| listener.lost());
            self.calls.lock().open = None;
            self.ssh.end(Duration::ZERO);
        }
    }

    fn gone(&self) -> LaunchError {
        LaunchError::Gone(format!("the host {} was lost", self.host))
    }

    fn fail(&self, error: &io::Error) {
        self.lose(match error.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::BrokenPipe => {
                "its agent or its connection has ended".to_owned()
            }
            _ => error.to_string(),
        });
    }

    /// Returns whether the connection was still open.
    fn end(&self, why: String) -> bool {
        let mut calls = self.calls.lock();
        let was_open = calls.ended.is_none();
        calls.ended.get_or_insert(why);
        was_open
    }

    fn forget(&self, id: u64) -> Option<SyncSender<Reply>> {
        self.calls.lock().open.as_mut()?.remove(&id)
    }

    /// Dispatches the agent's messages until the connection fails.
    fn read(&self, mut from_agent: BufReader<Pipe>) {
        let mut take_one = || match protocol::receive(&mut from_agent)? {
            (FromAgent::Reply(id, reply), _) => {
                // The caller may have given up.
                let _ = self.forget(id).map(|caller| caller.try_send(reply));
                Ok(())
            }
            (FromAgent::Heartbeat(stalls, lost), _) => {
                self.note_stalls(Stalls::from_host(stalls), lost);
                Ok(())
            }
            (other, bytes) => {
                self.listener.get().map_or(Ok(()), |listener| listener.take(other, &bytes))
            }
        };
        loop {
            if let Err(error) = take_one() {
                return self.fail(&error);
            }
        }
    }

    /// Asks for the host's time, and adds the answer to its clock. A late or missing answer counts as a delay.
    fn sample_clock(&self, limit: Duration) {
        let asked = machine_time();
        let own_wall = wall_time();
        let deadline = Instant::now() + limit;
        let answer =
            self.begin(Request::Time).wait_unless::<(u64, i64)>(&|| Instant::now() >= deadline);
        let answered = machine_time();
        // `self.answered` is the time of the previous answer, and `usual` the gap between answers.
        let usual = CLOCK_INTERVAL + self.clock.lock().round_trip();
        self.note_delay(self.answered.lock().elapsed().saturating_sub(usual));
        let Some(Ok((host, wall))) = answer else { return };
        *self.answered.lock() = Instant::now();
        let half_round_trip = ((answered - asked) / 2).cast_signed();
        let wall_ahead = wall - own_wall - half_round_trip;
        self.clock.lock().add(asked, host, answered, wall_ahead);
    }
}

/// Returns this machine's wall clock, in nanoseconds since 1970.
pub(super) fn wall_time() -> i64 {
    jiff::Timestamp::now().as_nanosecond() as i64
}

impl Call<'_> {
    /// Waits for the result. After a timeout the state of the host is unknown, so the host counts as lost.
    pub(super) fn wait<T: DeserializeOwned>(self, limit: Duration) -> Result<T, LaunchError> {
        let connection = self.connection;
        let deadline = Instant::now() + limit;
        self.wait_unless(&|| Instant::now() >= deadline).unwrap_or_else(|| {
            connection.lose(format!("a request has had no reply for {} s", limit.as_secs()));
            Err(connection.gone())
        })
    }

    /// Waits for the result. Returns `None`, and cancels the call, as soon as `is_over` returns true.
    pub(super) fn wait_unless<T: DeserializeOwned>(
        self,
        is_over: &dyn Fn() -> bool,
    ) -> Option<Result<T, LaunchError>> {
        let Self { connection, id, reply } = self;
        let reply = loop {
            // The nemesis calls this on the runtime, so the wait must not block other tasks.
            match tokio::task::block_in_place(|| reply.recv_timeout(CANCEL_INTERVAL)) {
                Ok(reply) => break reply,
                Err(RecvTimeoutError::Disconnected) => return Some(Err(connection.gone())),
                Err(RecvTimeoutError::Timeout) if !is_over() => {}
                Err(RecvTimeoutError::Timeout) => {
                    connection.forget(id);
                    let _ = connection.send(&ToAgent::Cancel(id), &[]);
                    return None;
                }
            }
        };

        let unreadable = |error| Refusal::Broken(format!("its reply cannot be read: {error}"));
        let reply = reply.and_then(|value| serde_json::from_value(value).map_err(unreadable));
        Some(reply.map_err(|refusal| match refusal {
            Refusal::Refused(why) => LaunchError::Refused(why),
            Refusal::Late(what, limit) => LaunchError::Timeout { what, limit },
            Refusal::Broken(why) => {
                connection.lose(why);
                connection.gone()
            }
        }))
    }
}
