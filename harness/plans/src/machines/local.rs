//! Checks that this machine can run the nodes of a system.
//!
//! The check runs when a plan is made and when a plan is loaded, so a missing capability is reported before anything
//! starts. The report is a usage error that names what the kernel forbids. The packet network is probed by
//! creating its parts. Nodes that listen on one known address ([`Addressing::OneAddress`]) get that network if
//! possible. Otherwise they share this machine's network, if the system supports that and the kernel reports which
//! process owns a connection.

use deploy::{check_caller_search, containers};
use mechanisms::netns::{self, NamespaceError};
use records::values::exit::Failure;
use std::sync::LazyLock;
use systems::{Addressing, System};

/// Checks that this machine has the networks that the nodes of `system` need. If the nodes need network namespaces but have to
/// share a network, returns the reason.
///
/// # Errors
/// When a requirement is missing. The error says what to do about it.
pub(crate) fn check(system: &dyn System) -> Result<Option<String>, Failure> {
    let mut addressing = system.profile().nodes.addressing.clone();
    if let Addressing::OneAddress { unshared, .. } = &mut addressing
        && system.profile().uses_udp
    {
        unshared.get_or_insert_with(|| "their UDP would pass every partition".to_owned());
    }
    check_networks(system.name(), &addressing)
}

/// Checks that the harness can reach this system's data folders, to damage them or to put them on its simulated disks.
/// The error says why not.
pub(crate) fn check_disks(system: &dyn System) -> Result<(), String> {
    if system.profile().nodes.containers.is_some() {
        // Each class of disk faults asks, and the answer takes a call of the engine.
        static OBSTACLE: LazyLock<Option<String>> = LazyLock::new(containers::disk_obstacle);
        return OBSTACLE.clone().map_or(Ok(()), Err);
    }
    Ok(())
}

/// Checks that this user may change the clocks of this system's nodes. The error says why not.
pub(crate) fn check_clocks(system: &dyn System) -> Result<(), String> {
    if system.profile().nodes.containers.is_some() && !nix::unistd::geteuid().is_root() {
        return Err("only root can change the clocks of containers".to_owned());
    }
    Ok(())
}

/// Returns whether this system runs on the packet network where the machine allows that.
pub(crate) fn can_use_packets(system: &dyn System) -> bool {
    matches!(system.profile().nodes.addressing, Addressing::OneAddress { .. })
}

/// Checks that the nodes of this system are connected by packets. The error says why not.
pub(crate) fn check_packets(system: &dyn System) -> Result<(), String> {
    if !can_use_packets(system) {
        return Err(format!("the proxies of system `{}` carry no single packets", system.name()));
    }
    packets()
        .as_ref()
        .map_err(|error| format!("it needs the packet network, and {}", error.reason()))
        .copied()
}

/// Returns whether this machine allows the packet network. The probe takes some ten milliseconds, so it runs once.
pub(crate) fn packets() -> &'static Result<(), NamespaceError> {
    static PROBED: LazyLock<Result<(), NamespaceError>> = LazyLock::new(mechanisms::packets::probe);
    &PROBED
}

/// Returns why the nodes must share this machine's network, if they must. Fails if they cannot do that either.
fn check_networks(name: &str, addressing: &Addressing) -> Result<Option<String>, Failure> {
    let Addressing::OneAddress { unshared, .. } = addressing else { return Ok(None) };
    // Nothing is shared if this machine allows the packet network.
    let Err(error) = packets() else { return Ok(None) };
    // `unshared` is the system's own reason why its nodes cannot share a network.
    let shared = match unshared {
        Some(why) => Err(why.clone()),
        None => check_caller_search(),
    };
    match shared {
        Ok(()) => Ok(Some(error.reason())),
        Err(why) => {
            let needs = netns::NEEDS;
            Err(Failure::usage(format!(
                "the nodes of system `{name}` need {needs}: {error}; nor can they share the network of this machine: {why}"
            ))
            .hint("`--system reference` needs none"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::check_networks;
    use mechanisms::netns;
    use nix::fcntl::{OFlag, open};
    use nix::sched::{CloneFlags, unshare};
    use nix::sys::stat::Mode;
    use records::values::exit::Exit;
    use std::io::Write;
    use std::os::unix::process::CommandExt;
    use std::process::Command;
    use systems::Addressing;

    /// The environment variable that tells a copy of this test program to run without permission to create network
    /// namespaces.
    const FORBIDDEN: &str = "MACHINE_TEST_FORBIDDEN";

    fn addressing(unshared: Option<&str>) -> Addressing {
        let unshared = unshared.map(str::to_owned);
        Addressing::OneAddress { peers: vec![2380], client: 2379, unshared }
    }

    #[test]
    fn what_the_kernel_forbids_is_told_as_bad_arguments() {
        if let Err(why) = netns::probe() {
            return writeln!(std::io::stderr().lock(), "skipped: {why}").unwrap();
        }

        let user = nix::unistd::geteuid();
        let group = nix::unistd::getegid();
        // In its own user namespace a process can set the limit of network namespaces to zero.
        let files = [
            ("/proc/self/setgroups", "deny".to_owned()),
            ("/proc/self/uid_map", format!("{user} {user} 1")),
            ("/proc/self/gid_map", format!("{group} {group} 1")),
            ("/proc/sys/user/max_net_namespaces", "0".to_owned()),
        ];
        let forbid = move || {
            unshare(CloneFlags::CLONE_NEWUSER)?;
            for (file, text) in &files {
                let file = open(*file, OFlag::O_WRONLY, Mode::empty())?;
                nix::unistd::write(file, text.as_bytes())?;
            }
            Ok(())
        };

        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", "machines::local::tests::forbidden", "--ignored", "--nocapture"]);
        command.env(FORBIDDEN, "");
        // SAFETY: only system calls run between fork and exec; the strings are allocated beforehand.
        unsafe { command.pre_exec(forbid) };
        let said = String::from_utf8(command.output().unwrap().stdout).unwrap();

        let wanted = "254 the nodes of system `pond` need network namespaces: entering a network namespace is not possible here";
        assert!(said.contains(wanted) && said.contains("run as root, or allow"), "{said}");
        let wanted = "; nor can they share the network of this machine: they name themselves";
        assert!(said.contains(wanted), "{said}");
        let wanted = "shared: entering a network namespace is not possible here (ENOSPC";
        assert!(said.contains(wanted), "{said}");
    }

    /// Not a test: a subprocess of another test, which prints the error from the machine check.
    #[test]
    #[ignore = "a program that another test starts"]
    fn forbidden() {
        if std::env::var(FORBIDDEN).is_err() {
            return;
        }
        let failure =
            check_networks("pond", &addressing(Some("they name themselves"))).unwrap_err();
        assert_eq!(failure.exit, Exit::Usage);
        assert_eq!(check_networks("pond", &Addressing::Pairs), Ok(None));
        println!("{} {failure}", failure.exit.code());
        println!("shared: {}", check_networks("pond", &addressing(None)).unwrap().unwrap());
    }
}
