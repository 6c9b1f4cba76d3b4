//! Runs a node as an operating-system process: signals, the readiness notification, the runtime.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::fd::{FromRawFd, OwnedFd, RawFd};
use std::sync::Arc;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::prctl;
use nix::sys::signal::{SigHandler, Signal, signal as set_handler};
use serde::{Deserialize, Serialize};
use tokio::signal::unix::{SignalKind, signal};

use super::{Config, Listeners, Listening, NodeError, Options, descriptors, serve_with};
use crate::log::{info, warning};
use crate::wal::{Directory, Disk};

/// How long threads may take to finish after the node has stopped.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The addresses that every ready line has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addresses {
    /// The address for other nodes.
    pub peer: SocketAddr,
    /// The address for clients and operators.
    pub client: SocketAddr,
}

/// Calls [`run_with`] with the default [`Options`].
///
/// # Errors
/// Returns the errors of [`run_with`].
pub fn run(config: Config) -> Result<(), NodeError> {
    run_with(config, Options::default())
}

/// Runs a node until SIGTERM, SIGHUP or an error. On a signal it stops serving, finishes writing
/// its log and returns.
///
/// # Errors
/// A [`NodeError`] says why the node has stopped.
pub fn run_with(config: Config, options: Options) -> Result<(), NodeError> {
    config.validate()?;
    if config.parent_death_signal {
        prctl::set_pdeathsig(Signal::SIGKILL).map_err(io::Error::from)?;
    }

    // With SIGXFSZ ignored, exceeding the file size limit makes the write fail instead of killing
    // the process.
    // SAFETY: the signal is only ignored. No handler is installed that could run at an unsafe time.
    unsafe { set_handler(Signal::SIGXFSZ, SigHandler::SigIgn) }.map_err(io::Error::from)?;

    if let Err(error) = descriptors::raise_limit() {
        warning!("the limit on open files cannot be raised: {error}");
    }

    let directory = Arc::new(Directory::open(&config.data)?);
    let disk = Arc::clone(&directory) as Arc<dyn Disk>;
    let was_ready = Cell::new(false);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(async {
        let stop = stop_signal()?;
        let listeners = Listeners::bind(config.listen_peer, config.listen_client).await?;
        let addresses = Addresses {
            peer: listeners.peer.local_addr()?,
            client: listeners.client.local_addr()?,
        };

        info!("node {} in {}", config.id, config.data.display());
        info!("listening for nodes on {}, for clients on {}", addresses.peer, addresses.client);
        for bug in config.bugs.names() {
            info!("deliberate bug switched on: {bug}");
        }

        let ready_fd = config.ready_fd;
        let ready = |listening: &Listening| {
            was_ready.set(true);
            if let Some(address) = listening.metrics {
                info!("serving http://{address}/metrics and /ready");
            }
            exposures(listening).for_each(|exposure| warning!("{exposure}"));
            ready_fd.map_or(Ok(()), |fd| announce(fd, listening))
        };
        serve_with(config, options, disk, listeners, ready, stop).await
    });

    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    if !was_ready.get() {
        // A failed start leaves no new lock file or empty directory behind.
        directory.remove_created();
    }
    result
}

/// Handles SIGTERM from now on, and SIGHUP unless it is ignored, as under `nohup`. The future
/// completes at the first of them.
fn stop_signal() -> io::Result<impl Future<Output = ()>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let hangup = if ignores_hangup()? { None } else { Some(signal(SignalKind::hangup())?) };
    Ok(async move {
        let hung_up = async { hangup?.recv().await };
        tokio::select! {
            _ = terminate.recv() => info!("stopping on SIGTERM"),
            Some(()) = hung_up => info!("stopping on SIGHUP"),
        }
    })
}

fn ignores_hangup() -> io::Result<bool> {
    // SAFETY: all zeros are a valid `sigaction`.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    // SAFETY: without a new action, the call only writes the current one to `action`.
    Errno::result(unsafe { libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut action) })?;
    Ok(action.sa_sigaction == libc::SIG_IGN)
}

/// Returns a warning for each address that other machines may reach.
fn exposures(listening: &Listening) -> impl Iterator<Item = String> {
    let ports = [
        ("--listen-peer", Some(listening.peer), "act as a member"),
        ("--listen-client", Some(listening.client), "read and change all data and the members"),
        ("--listen-metrics", listening.metrics, "read the metrics"),
    ];
    ports.into_iter().filter_map(|(flag, address, power)| {
        let address = address.filter(|address| !address.ip().to_canonical().is_loopback())?;
        Some(format!(
            "{flag} {address} has no authentication and no encryption: anyone who reaches it can \
             {power}; keep it on a private network"
        ))
    })
}

/// Writes the ready line to a descriptor, and closes the descriptor.
fn announce(fd: RawFd, listening: &Listening) -> io::Result<()> {
    // SAFETY: the process that started this node opened the descriptor for this purpose. Nothing
    // else in this process uses it, and it is closed here.
    let pipe = unsafe { OwnedFd::from_raw_fd(fd) };
    let mut line = serde_json::to_string(listening)?;
    line.push('\n');
    File::from(pipe).write_all(line.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_beyond_loopback_are_warned_of() {
        let warned = |addresses: [&str; 3]| {
            let [peer, client, metrics] = addresses.map(|address| address.parse().unwrap());
            let listening = Listening { peer, client, metrics: Some(metrics) };
            let flag = |warning: String| warning.split(' ').next().unwrap().to_owned();
            exposures(&listening).map(flag).collect::<Vec<_>>()
        };
        assert!(warned(["127.0.0.2:1", "[::1]:2", "[::ffff:127.0.0.1]:3"]).is_empty());
        assert_eq!(warned(["127.0.0.1:1", "0.0.0.0:2", "[::1]:3"]), ["--listen-client"]);
        assert_eq!(
            warned(["10.0.0.1:1", "[::1]:2", "[::]:3"]),
            ["--listen-peer", "--listen-metrics"]
        );
    }
}
