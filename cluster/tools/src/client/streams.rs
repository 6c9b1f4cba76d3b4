//! The commands that run until interrupted: `watch` and `lock`.

use super::printer::{Printer, entry_json, entry_line};
use super::shell::ShellClient;
use engine::StopHandlers;
use nix::poll::{PollFd, PollFlags, poll};
use records::values::exit::{Exit, Failure};
use report::terminal::to_stderr;
use serde_json::json;
use std::os::fd::AsFd;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};
use workloads::{COMPACTED, StoreStep};

/// The retry interval for acquiring a lock or resuming a watch.
const PAUSE: Duration = Duration::from_millis(200);

/// Prints changes. After an error, resumes after the last revision that was printed.
pub(super) async fn watch(
    client: &mut ShellClient<'_>,
    printer: Printer,
    prefix: &str,
    from: Option<u64>,
) -> Result<Exit, Failure> {
    let mut from = match from {
        Some(from) => from,
        None => {
            // Any read returns the current revision.
            let read = vec![StoreStep::Read(format!("{prefix}/"))];
            let committed = client.read(|store| store.transact(Vec::new(), read)).await?;
            committed.map_or(0, |committed| committed.revision) + 1
        }
    };
    to_stderr(&format!("watching from revision {from}; Ctrl-C ends\n"));

    let mut was_answered = true;
    while !is_output_closed() {
        match client.store().watch(prefix.to_owned(), from).await {
            Ok(batch) => {
                for change in &batch.changes {
                    printer.print(&entry_line(change), &entry_json(change))?;
                }
                from = batch.through.saturating_add(1);
                was_answered = true;
            }
            Err(error) if error.code == COMPACTED => {
                let failure =
                    Failure::environment(format!("revision {from} is too old to be watched"));
                return Err(failure.details([error.message]).hint("use a later `--from`, or none"));
            }
            Err(error) if error.code == "malformed" => {
                return Err(Failure::usage("the watch was refused").details([error.message]));
            }
            Err(error) => {
                // An outage is announced only once.
                if was_answered {
                    was_answered = false;
                    to_stderr(&format!(
                        "no answer ({}); trying to resume at revision {from}\n",
                        error.code
                    ));
                }
                sleep(PAUSE).await;
            }
        }
    }
    Ok(Exit::Valid)
}

/// Returns whether standard output is a broken pipe, as in `watch | head`.
fn is_output_closed() -> bool {
    let output = std::io::stdout();
    // No event is requested, so the descriptor is reported only after an error or a hang-up.
    poll(&mut [PollFd::new(output.as_fd(), PollFlags::empty())], 0_u8) == Ok(1)
}

/// Acquires a lock and holds it until a signal arrives or the lease ends.
pub(super) async fn lock(
    client: &mut ShellClient<'_>,
    printer: Printer,
    name: &str,
    ttl: Duration,
) -> Result<Exit, Failure> {
    let mut signals = StopHandlers::install()
        .map_err(|e| Failure::environment(format!("cannot handle signals: {e}")))?;

    let start = Instant::now();
    let lease =
        client.change(|store| store.grant(ttl.as_millis().try_into().unwrap_or(u32::MAX))).await?;

    tokio::select! {
        held = hold(client, printer, name, lease, ttl, start) => {
            held?;
            let text = format!("lost the lease for {}: it was not renewed in time\n", name.escape_debug());
            return printer.deny(&text, &json!({"lock": name, "state": "lost"}));
        }
        _ = signals.next() => {}
    }

    client.change(|store| store.revoke(lease)).await?;
    printer.print("", &json!({"lock": name, "state": "released"})).map(|()| Exit::Valid)
}

/// Waits for the lock and renews its lease. Returns once the lease may have expired.
///
/// The lease lasts for `ttl` from `renewed`, the time at which it was last requested.
async fn hold(
    client: &mut ShellClient<'_>,
    printer: Printer,
    name: &str,
    lease: u64,
    ttl: Duration,
    mut renewed: Instant,
) -> Result<(), Failure> {
    let mut token = None;
    let mut has_announced_wait = false;

    loop {
        if token.is_none() {
            token = client.change(|store| store.acquire(name.to_owned(), lease)).await?;
            match token {
                Some(token) => {
                    let text = format!("holding {} with token {token}\n", name.escape_debug());
                    printer
                        .print(&text, &json!({"lock": name, "state": "held", "token": token}))?;
                }
                None if !has_announced_wait => {
                    has_announced_wait = true;
                    to_stderr("another client holds the lock; waiting\n");
                    printer.print("", &json!({"lock": name, "state": "waiting"}))?;
                }
                None => {}
            }
        }

        // Renewing four times in each `ttl` leaves time to retry.
        let renewal_interval = ttl / 4;
        sleep(if token.is_some() { renewal_interval } else { PAUSE.min(renewal_interval) }).await;

        let asked = Instant::now();
        let expiry = renewed + ttl;
        let Ok(renewal) = timeout_at(expiry, client.store().renew(lease)).await else {
            return Ok(());
        };
        match renewal {
            // The lease was renewed no earlier than the request was sent.
            Ok(true) => renewed = asked,
            // The request has failed, but the lease lasts for another attempt.
            Err(_) if asked < expiry => {}
            Ok(false) | Err(_) => return Ok(()),
        }
    }
}
