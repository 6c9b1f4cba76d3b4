//! Checks that datagrams pass between all machines of a run, before it starts and while it lasts.
//!
//! A failed path would be an unplanned partition, and a correct system could be accused of it.

use super::agent::PORTS;
use super::fleet::Fleet;
use super::protocol::{HOST_SILENCE_LIMIT, Request};
use faults::EnvironmentError;
use mechanisms::packets::{
    MAIN_PART, OtherParts, PacketNetwork, PartReply, PartRequest, Reception,
};
use records::values::exit::Failure;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use std::{fmt, io};

/// How long the first datagrams may take.
const FIRST_LIMIT: Duration = Duration::from_secs(3);
/// A path is open if a datagram has passed it within this time.
const FRESH: Duration = Duration::from_secs(1);
const WATCH_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// The agents, as the other parts of the packet network.
pub(super) struct Agents(pub(super) Arc<Fleet>);

impl fmt::Debug for Agents {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Agents")
    }
}

impl OtherParts for Agents {
    fn ask(&self, request: &PartRequest) -> Result<Vec<PartReply>, EnvironmentError> {
        let replies = self.0.ask_all(|_| Request::Network(request.clone()));
        replies.map_err(|error| EnvironmentError(error.to_string()))
    }
}

/// A path on which nothing arrives: the numbers of the sending and the receiving part.
struct Path {
    from: u16,
    to: u16,
}

/// Waits until every path has carried a datagram. `ports` are those of the agents.
///
/// # Errors
/// A path is blocked. The failure says what the firewall must allow.
pub(super) fn check(
    fleet: &Fleet,
    network: &PacketNetwork,
    ports: &[SocketAddr],
) -> Result<(), Failure> {
    let blocked = await_open(fleet, network, FIRST_LIMIT)?;
    if blocked.is_empty() {
        return Ok(());
    }
    let port =
        |(host, at): (&super::fleet::Host, _)| format!("{} listens on {at}", host.connection.host);
    let (first, last) = (PORTS.start(), PORTS.end());
    Err(Failure::usage(format!("no UDP datagrams arrive {}", describe(fleet, &blocked)))
        .details(fleet.hosts.iter().zip(ports).map(port))
        .hint(format!(
            "each host must accept UDP on the ports {first} to {last}, from this machine and from the other hosts; `harness help platforms`"
        )))
}

/// Starts a thread that fails the run as soon as a path has been silent for too long, until the network is dropped.
pub(super) fn watch(fleet: &Arc<Fleet>, network: &Arc<PacketNetwork>) -> io::Result<()> {
    let fleet: Weak<Fleet> = Arc::downgrade(fleet);
    let network = Arc::downgrade(network);
    let watch = move || {
        loop {
            std::thread::sleep(WATCH_INTERVAL);
            let Some((fleet, network)) = fleet.upgrade().zip(network.upgrade()) else { return };
            match silent(&fleet, &network, HOST_SILENCE_LIMIT) {
                Ok(paths) if paths.is_empty() => {}
                Ok(paths) => return lose(&fleet, &paths),
                Err(_) => return,
            }
        }
    };
    std::thread::Builder::new().name("host-paths".to_owned()).spawn(watch).map(drop)
}

/// Waits until every path is seen to be open at this moment, and loses the run otherwise.
pub(super) fn confirm(fleet: &Fleet, network: &PacketNetwork) -> Result<(), Failure> {
    let paths = await_open(fleet, network, HOST_SILENCE_LIMIT)?;
    if !paths.is_empty() {
        lose(fleet, &paths);
    }
    fleet.loss().map_or(Ok(()), Err)
}

fn lose(fleet: &Fleet, paths: &[Path]) {
    let paths = describe(fleet, paths);
    fleet.lose(Failure::environment(format!(
        "a host was lost: UDP datagrams no longer arrive {paths}"
    )));
}

/// Waits until all paths are open, and returns those that are not after `limit`.
fn await_open(
    fleet: &Fleet,
    network: &PacketNetwork,
    limit: Duration,
) -> Result<Vec<Path>, Failure> {
    let deadline = Instant::now() + limit;
    loop {
        let paths = silent(fleet, network, FRESH)?;
        if paths.is_empty() || Instant::now() >= deadline {
            return Ok(paths);
        }
        std::thread::sleep(RETRY_INTERVAL);
    }
}

/// Returns the paths on which nothing has arrived within `max_silence`, and notes delays and dropped datagrams.
///
/// Each machine reports a reception, which says for each sender how long it has been silent, or `None` if nothing has
/// ever arrived from it.
fn silent(
    fleet: &Fleet,
    network: &PacketNetwork,
    max_silence: Duration,
) -> Result<Vec<Path>, Failure> {
    let receptions = network.receptions().map_err(|error| Failure::environment(error.0))?;
    note_delays_and_drops(fleet, &receptions);
    let mut paths = Vec::new();
    for reception in &receptions {
        for (from, silence) in &reception.silences {
            if silence.is_none_or(|duration| duration > max_silence) {
                paths.push(Path { from: *from, to: reception.part });
            }
        }
    }
    Ok(paths)
}

/// Notes for each host its dropped datagrams, and the delays on the paths to it and from it to this machine.
fn note_delays_and_drops(fleet: &Fleet, receptions: &[Reception]) {
    let Some((own_reception, host_receptions)) = receptions.split_first() else { return };
    for (host, reception) in fleet.hosts.iter().zip(host_receptions) {
        host.dropped.fetch_max(reception.dropped, Ordering::Relaxed);
        let to_host = reception.silences.iter();
        let from_host = own_reception.silences.iter().filter(|(from, _)| *from == reception.part);
        for (_, silence) in to_host.chain(from_host) {
            if let Some(silence) = *silence
                && silence > FRESH
            {
                host.connection.note_delay(silence);
            }
        }
    }
}

/// Names the host that receives from the fewest others. A host answers this machine only after it has heard from it, so
/// this machine is named only if all hosts receive.
fn describe(fleet: &Fleet, paths: &[Path]) -> String {
    // Part 0 is this machine, and the hosts are numbered from 1.
    let name = |part: u16| match fleet.hosts.get(usize::from(part).wrapping_sub(1)) {
        Some(host) => host.connection.host.as_str(),
        None => "this machine",
    };
    let senders =
        |to: u16| paths.iter().filter(move |path| path.to == to).map(|path| name(path.from));
    // Name the host that misses the most senders, and this machine only if no host misses any.
    let rank = |to: &u16| (*to != MAIN_PART, senders(*to).count());
    let worst = paths.iter().map(|path| path.to).max_by_key(rank).unwrap_or(MAIN_PART);
    format!("at {} from {}", name(worst), Vec::from_iter(senders(worst)).join(", "))
}
