//! Measures the CPU time of the servers, of this process, and of all other processes.

use std::fs;
use std::time::Instant;

use nix::unistd::{SysconfVar, sysconf};

use crate::Result;

/// The CPU time used so far, in microseconds, and when it was measured.
#[derive(Clone, Copy)]
pub(crate) struct CpuSample {
    at: Instant,
    servers: u64,
    client: u64,
    /// The CPU time of the other cluster, which is idle during a measurement.
    idle: u64,
    everyone: u64,
}

/// The CPU time used between two samples.
#[derive(Clone, Copy)]
pub(crate) struct CpuUsage {
    pub(crate) seconds: f64,
    pub(crate) servers_us: u64,
    pub(crate) client_cores: f64,
    pub(crate) others_cores: f64,
}

/// Takes a sample.
pub(crate) fn sample(servers: &[u32], idle: &[u32]) -> Result<CpuSample> {
    let sum = |pids: &[u32]| pids.iter().map(|pid| process(&pid.to_string())).sum::<Result<u64>>();
    Ok(CpuSample {
        at: Instant::now(),
        servers: sum(servers)?,
        client: process("self")?,
        idle: sum(idle)?,
        everyone: machine()?,
    })
}

impl CpuSample {
    /// Returns the CPU time used since an earlier sample.
    pub(crate) fn since(&self, earlier: &CpuSample) -> CpuUsage {
        let seconds = (self.at - earlier.at).as_secs_f64();
        let servers = self.servers - earlier.servers;
        let client = self.client - earlier.client;
        let own = servers + client + (self.idle - earlier.idle);
        let others = (self.everyone - earlier.everyone).saturating_sub(own);
        let cores = |micros: u64| micros as f64 / 1e6 / seconds;
        let client_cores = cores(client);
        let others_cores = cores(others);
        CpuUsage { seconds, servers_us: servers, client_cores, others_cores }
    }
}

fn tick_us() -> Result<u64> {
    let ticks = sysconf(SysconfVar::CLK_TCK)?.ok_or("the length of a tick is not known")?;
    Ok(1_000_000 / u64::try_from(ticks)?.max(1))
}

/// Returns the user and system time of all threads of a process.
fn process(pid: &str) -> Result<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The process name is in parentheses and can contain any character. The first field after it is
    // the process state.
    let (_, fields) = stat.rsplit_once(')').ok_or("a line of /proc has no name")?;
    let fields: Vec<&str> = fields.split_whitespace().collect();
    let [user, system] = [11, 12].map(|place| fields.get(place).copied().unwrap_or_default());
    Ok((user.parse::<u64>()? + system.parse::<u64>()?) * tick_us()?)
}

/// Returns the total CPU time of the machine. Interrupt time is excluded, because the measured load
/// causes the interrupts.
fn machine() -> Result<u64> {
    let stat = fs::read_to_string("/proc/stat")?;
    let line = stat.lines().next().ok_or("/proc/stat is empty")?;
    let fields = line.split_whitespace().skip(1).take(3).map(str::parse::<u64>);
    Ok(fields.sum::<std::result::Result<u64, _>>()? * tick_us()?)
}
