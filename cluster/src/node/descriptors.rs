//! Divides the file descriptors of the process among its ports.
//!
//! A node that cannot create its next log segment must stop. Each port therefore has a share, and
//! the rest is a reserve for the node's files and for the connections that it opens to its peers.
//! Callers of one port can use up neither the reserve nor the share of another port.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The most descriptors that Linux allows a process by default.
const LIMIT_MAX: u64 = 1 << 20;
/// The usual soft limit, which is assumed if the limit cannot be read.
const USUAL_LIMIT: u64 = 1024;
/// Enough for the files that wait to be freed, and for all links to 25 peers.
const RESERVE: usize = 256;
/// The maximum number of connections to the port for metrics.
pub(super) const METRICS_CONNECTIONS_MAX: usize = 32;

/// How many connections each port may have open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shares {
    pub(super) clients: usize,
    pub(super) peers: usize,
    pub(super) metrics: usize,
}

impl Shares {
    /// Divides the soft limit of this process.
    pub(super) fn of_process() -> Shares {
        let limit = getrlimit(Resource::RLIMIT_NOFILE).map_or(USUAL_LIMIT, |(soft, _)| soft);
        Shares::of(limit.min(LIMIT_MAX) as usize)
    }

    fn of(limit: usize) -> Shares {
        let reserve = RESERVE.clamp(limit / 8, limit / 2);
        let peers = limit / 8;
        let metrics = METRICS_CONNECTIONS_MAX.min(limit / 16);
        Shares { clients: limit - reserve - peers - metrics, peers, metrics }
    }
}

/// Raises the soft limit on open files to the hard limit.
pub(super) fn raise_limit() -> nix::Result<()> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, hard.min(LIMIT_MAX).max(soft), hard)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ports_leave_a_reserve() {
        for (limit, reserve, why) in [
            (128, 64, "half of a small limit"),
            (1024, 256, "all that a large cluster needs"),
            (65_536, 8192, "an eighth of a large limit"),
        ] {
            let Shares { clients, peers, metrics } = Shares::of(limit);
            assert_eq!(limit - clients - peers - metrics, reserve, "{why}");
            assert!(clients > peers && peers > metrics && metrics > 0, "{limit}");
        }
    }
}
