//! Gives a process its own host name and its own `/etc/hosts`, without changing those of the machine.
//!
//! glibc may ask a service of the machine before it reads that file, through a Unix socket that no network namespace
//! hides. The process therefore sees no socket of `nscd`, and its `nsswitch.conf` names no `resolve` or the like.

use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::{Mode, fchmod};
use serde::{Deserialize, Serialize};
use std::fmt::Write;
use std::net::Ipv4Addr;

/// Written to the standard error of a process that cannot be given host names.
const NO_NAMES: &[u8] = b"harness: this machine does not allow mount namespaces, so host names such as n1 are unknown; use addresses\n";

const NAME_SERVICES: &str = "/etc/nsswitch.conf";
/// The folder with the socket of `nscd`. On most machines, both paths lead to it.
const NSCD_FOLDERS: [&str; 2] = ["/var/run/nscd", "/run/nscd"];
const NONE: Option<&str> = None;

/// The name of one host, and the names of all hosts that it can reach.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostNames {
    own: String,
    /// The content of `/etc/hosts`.
    hosts: String,
    /// The content of `/etc/nsswitch.conf`. `None` if the machine has no such file.
    services: Option<String>,
}

impl HostNames {
    pub(super) fn new(own: String, all: &[(Ipv4Addr, String)]) -> Self {
        let mut hosts = "127.0.0.1 localhost\n::1 localhost\n".to_owned();
        for (address, name) in all {
            let _ = writeln!(hosts, "{address} {name}");
        }
        let services = std::fs::read_to_string(NAME_SERVICES).ok();
        Self { own, hosts, services: services.as_deref().map(with_files_first) }
    }

    /// Applies the names to this process and its future children. Makes only system calls, so it can be used between
    /// fork and exec. A failure is only reported, because most systems work with addresses alone.
    pub(super) fn adopt(&self) {
        if self.try_adopt().is_err() {
            // SAFETY: the pointer and the length describe a constant.
            unsafe { libc::write(libc::STDERR_FILENO, NO_NAMES.as_ptr().cast(), NO_NAMES.len()) };
        }
    }

    /// Moves this process into new mount and host name namespaces, and installs the names there.
    fn try_adopt(&self) -> nix::Result<()> {
        unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWUTS)?;
        mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE)?;
        // The file lies in a file system in memory, so that it ends with the last process. Writing it needs a mount
        // point for a moment, and `/proc` is the only folder that is known to exist.
        mount(Some("tmpfs"), "/proc", Some("tmpfs"), MsFlags::empty(), NONE)?;
        let bound = replace("/etc/hosts", "/proc/hosts", &self.hosts);
        // The machine's own file is right on most machines, so a failure is no reason to give up the names.
        let _ = self.services.as_ref().map(|text| replace(NAME_SERVICES, "/proc/services", text));
        umount2("/proc", MntFlags::MNT_DETACH)?;
        for folder in NSCD_FOLDERS {
            // Most machines have no such folder.
            let _ = mount(Some("tmpfs"), folder, Some("tmpfs"), MsFlags::empty(), NONE);
        }
        // A host name that cannot be resolved would be worse than the machine's.
        bound.and_then(|()| nix::unistd::sethostname(&self.own))
    }
}

/// Writes `text` to the new file `source`, and mounts that over `target`.
fn replace(target: &str, source: &str, text: &str) -> nix::Result<()> {
    let mode = Mode::from_bits_truncate(0o644);
    let file = open(source, OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_CLOEXEC, mode)?;
    // The umask must not hide the file from a node that runs as another user.
    fchmod(&file, mode)?;
    nix::unistd::write(&file, text.as_bytes())?;
    mount(Some(source), target, NONE, MsFlags::MS_BIND, NONE)
}

/// Replaces the rule for host names in the text of an `nsswitch.conf`.
fn with_files_first(services: &str) -> String {
    let is_other = |line: &&str| line.split(':').next().map(str::trim) != Some("hosts");
    let lines = services.lines().filter(is_other).chain(["hosts: files dns\n"]);
    Vec::from_iter(lines).join("\n")
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_rule_for_hosts_is_replaced() {
        let machine = "passwd: files sss\n hosts : resolve [!UNAVAIL=return] files\ngroup: files";
        let own = "passwd: files sss\ngroup: files\nhosts: files dns\n";
        assert_eq!(super::with_files_first(machine), own);
    }
}
