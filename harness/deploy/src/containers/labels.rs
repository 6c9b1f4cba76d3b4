//! The labels on everything that a run creates. They say which run it belongs to, and which process owns that run.

use nix::net::if_::if_nametoindex;
use recording::ProcessStat;
use std::os::unix::fs::MetadataExt;
use std::{fmt, fs};

/// The label whose value is the name of the run's project.
pub(super) const RUN: &str = "harness.run";
/// The label whose value is an [`Owner`].
pub(super) const OWNER: &str = "harness.owner";

/// A process, identified so that no later process can be mistaken for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Owner {
    /// The kernel's random ID of this boot.
    boot: String,
    /// The inode of the namespace in which `pid` is valid.
    namespace: u64,
    pid: i32,
    /// When the process started, in clock ticks since the boot.
    started: u64,
    /// The inode of a network namespace, and the name of a device in it that exists only while the run does. If the
    /// owner is in another PID namespace, a missing device shows that the run has ended.
    device: Option<(u64, String)>,
}

/// What this process can tell about the owner of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Liveness {
    Alive,
    Dead,
    /// The owner ran before the last boot, or runs on another machine that uses the same engine.
    OtherBoot,
    /// The owner is in another PID namespace, or the label cannot be read.
    Unknown,
}

impl Owner {
    /// Returns the current process.
    pub(super) fn current() -> std::io::Result<Self> {
        let pid = nix::unistd::getpid().as_raw();
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned();
        let namespace = fs::metadata("/proc/self/ns/pid")?.ino();
        let stat = ProcessStat::read(pid);
        let started =
            stat.ok_or_else(|| std::io::Error::other("/proc lacks this process"))?.started;
        Ok(Self { boot, namespace, pid, started, device: None })
    }

    /// Adds a device of the run, if it is in this process's network namespace.
    pub(super) fn with_device(&self, name: Option<&String>) -> Self {
        let name = name.filter(|name| if_nametoindex(name.as_str()).is_ok());
        Self { device: network_namespace().zip(name.cloned()), ..self.clone() }
    }

    /// Parses what `Display` writes: `BOOT/NAMESPACE/PID/STARTED[/NETWORK/DEVICE]`.
    fn parse(label: &str) -> Option<Self> {
        let fields: Vec<&str> = label.split('/').collect();
        let [boot, namespace, pid, started, rest @ ..] = &fields[..] else { return None };
        let device = match rest {
            [network, name] => Some((network.parse().ok()?, (*name).to_owned())),
            _ => None,
        };
        let boot = (*boot).to_owned();
        let namespace = namespace.parse().ok()?;
        let pid = pid.parse().ok().filter(|pid| *pid > 0)?;
        Some(Self { boot, namespace, pid, started: started.parse().ok()?, device })
    }

    /// Returns whether the process that `label` names is alive, as seen from this process.
    pub(super) fn liveness_of(&self, label: &str) -> Liveness {
        let Some(other) = Self::parse(label) else { return Liveness::Unknown };
        if other.boot != self.boot {
            return Liveness::OtherBoot;
        } else if other.namespace != self.namespace {
            // A process ID means nothing in another PID namespace. But the run's network device exists
            // only while the run does, so its absence shows the end.
            let is_gone = other.device.is_some_and(|(network, name)| {
                network_namespace() == Some(network)
                    && if_nametoindex(name.as_str()) == Err(nix::errno::Errno::ENODEV)
            });
            return if is_gone { Liveness::Dead } else { Liveness::Unknown };
        }
        let exists = || nix::sys::signal::kill(nix::unistd::Pid::from_raw(other.pid), None);
        match ProcessStat::read(other.pid) {
            Some(stat) if stat.state != 'Z' && stat.started == other.started => Liveness::Alive,
            // `/proc` may hide the processes of other users.
            None if exists() != Err(nix::errno::Errno::ESRCH) => Liveness::Unknown,
            _ => Liveness::Dead,
        }
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}/{}", self.boot, self.namespace, self.pid, self.started)?;
        self.device.iter().try_for_each(|(network, name)| write!(f, "/{network}/{name}"))
    }
}

fn network_namespace() -> Option<u64> {
    Some(fs::metadata("/proc/thread-self/ns/net").ok()?.ino())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owner_is_dead_only_if_its_process_is_known_to_be_gone() {
        let own = Owner::current().unwrap();
        let seen = |other: Owner| own.liveness_of(&other.to_string());
        assert_eq!(seen(own.clone()), Liveness::Alive);
        assert_eq!(seen(Owner { started: own.started + 1, ..own.clone() }), Liveness::Dead);
        assert_eq!(seen(Owner { pid: i32::MAX, ..own.clone() }), Liveness::Dead);
        assert_eq!(seen(Owner { pid: i32::MAX, namespace: 1, ..own.clone() }), Liveness::Unknown);
        assert_eq!(seen(Owner { boot: "other".to_owned(), ..own.clone() }), Liveness::OtherBoot);
        let hidden = |network, name: &str| {
            seen(Owner { namespace: 1, device: Some((network, name.to_owned())), ..own.clone() })
        };
        let here = network_namespace().unwrap();
        assert_eq!(hidden(here, "no-such-device"), Liveness::Dead);
        assert_eq!([hidden(here, "lo"), hidden(1, "no-such-device")], [Liveness::Unknown; 2]);
        assert_eq!(own.liveness_of("somebody"), Liveness::Unknown);
    }
}
