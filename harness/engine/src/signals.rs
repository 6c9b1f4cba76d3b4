//! Handles Ctrl-C, SIGTERM and SIGHUP. The first signal asks a run to heal, stop and judge what it has. The second ends
//! the command at once. SIGHUP never counts as a second signal, because a closing terminal and its shell each send one,
//! and a service manager may send one together with SIGTERM.
//!
//! One [`Signals`] exists for the whole command, from before the first run until the last one has ended. Signals are
//! therefore counted in every phase and also between two runs. The handlers only count; the phases read the count.

use nix::errno::Errno;
use records::values::exit::Failure;
use std::sync::mpsc;
use std::{io, thread};
use tokio::runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

/// Counts the signals that arrived. It is shared by everything that must end early.
#[derive(Clone, Debug)]
pub struct Signals {
    pub(super) count: watch::Receiver<u32>,
}

impl Signals {
    /// Starts a thread that counts signals. From then on, they do not end the process by themselves.
    ///
    /// # Errors
    /// When the operating system refuses to create a thread or a handler.
    pub fn listen() -> Result<Self, Failure> {
        let refused = |e: io::Error| Failure::environment(format!("signals cannot be caught: {e}"));
        let (counted, count) = watch::channel(0);
        let (ready, listening) = mpsc::channel();
        thread::Builder::new()
            .name("signals".to_owned())
            .spawn(move || {
                // Ignore the error: the receiver may have been dropped.
                let _ = match runtime::Builder::new_current_thread().enable_all().build() {
                    Ok(runtime) => runtime.block_on(listen(&ready, &counted)),
                    Err(error) => ready.send(Err(error)),
                };
            })
            .map_err(refused)?;
        match listening.recv() {
            Ok(Ok(())) => Ok(Self { count }),
            Ok(Err(error)) => Err(refused(error)),
            Err(_) => Err(refused(io::Error::other("the thread that listens ended"))),
        }
    }

    /// Returns a count that stays zero. No handler is installed.
    pub fn none() -> Self {
        Self { count: watch::channel(0).1 }
    }

    /// Returns whether at least one signal arrived.
    #[must_use]
    pub fn any(&self) -> bool {
        *self.count.borrow() > 0
    }

    /// Completes when `wanted` signals have arrived.
    pub fn reached(&self, wanted: u32) -> impl Future<Output = ()> + Send + use<> {
        let mut count = self.count.clone();
        async move {
            if count.wait_for(|count| *count >= wanted).await.is_err() {
                // The counting thread has ended, so the count never changes again.
                std::future::pending::<()>().await;
            }
        }
    }
}

/// Completes with the first failure that is sent. Never completes if the sender is dropped before.
pub(super) async fn first_failure(mut failures: watch::Receiver<Option<Failure>>) -> Failure {
    match failures.wait_for(Option::is_some).await.map(|failure| failure.clone()) {
        Ok(Some(failure)) => failure,
        _ => std::future::pending().await,
    }
}

/// Reports on `ready` that the handlers are installed, then counts signals for ever.
async fn listen(
    ready: &mpsc::Sender<io::Result<()>>,
    counted: &watch::Sender<u32>,
) -> Result<(), mpsc::SendError<io::Result<()>>> {
    let mut handlers = match StopHandlers::install() {
        Ok(handlers) => handlers,
        Err(error) => return ready.send(Err(error)),
    };
    ready.send(Ok(()))?;

    let mut requests = 0;
    loop {
        if handlers.next().await != SignalKind::hangup() {
            requests += 1;
        }
        counted.send_replace(requests.max(1));
    }
}

/// The handlers of the signals that ask a command to stop.
pub struct StopHandlers {
    interrupt: Signal,
    terminate: Signal,
    /// `None` if SIGHUP is ignored, as under `nohup`.
    hangup: Option<Signal>,
}

impl StopHandlers {
    /// Installs the handlers. Must be called in an async runtime.
    pub fn install() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: if ignores_hangup()? { None } else { Some(signal(SignalKind::hangup())?) },
        })
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) -> SignalKind {
        let hung_up = async { self.hangup.as_mut()?.recv().await };
        tokio::select! {
            _ = self.interrupt.recv() => SignalKind::interrupt(),
            _ = self.terminate.recv() => SignalKind::terminate(),
            Some(()) = hung_up => SignalKind::hangup(),
        }
    }
}

fn ignores_hangup() -> io::Result<bool> {
    // SAFETY: all zeros are a valid `sigaction`.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    // SAFETY: without a new action, the call only writes the current one to `action`.
    Errno::result(unsafe { libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut action) })?;
    Ok(action.sa_sigaction == libc::SIG_IGN)
}
