//! Reports tests that cannot run here. CONTRIBUTING.md says which of them CI accepts.

use std::io::Write;

/// Prints a line even if the test runner captures the output.
pub(crate) fn say(text: &str) {
    std::io::stderr().write_all(format!("{text}\n").as_bytes()).unwrap();
}

/// Reports that a test cannot run without something that CI cannot install: `root`, `docker`, `kernel` or `histories`.
pub(crate) fn skip_without(need: &str, why: &str) {
    say(&format!("skipped [{need}]: {why}"));
}

/// Returns whether the tests run as root. If not, reports that the test is skipped.
pub(crate) fn has_root(why: &str) -> bool {
    let is_root = nix::unistd::geteuid().is_root();
    if !is_root {
        skip_without("root", why);
    }
    is_root
}

/// Returns whether a program is installed. If not, reports that the test is skipped.
pub(crate) fn has_program(name: &str) -> bool {
    let version = std::process::Command::new(name).arg("--version").output();
    version.inspect_err(|why| say(&format!("skipped: no {name}: {why}"))).is_ok()
}

/// Returns whether network namespaces are available. If not, reports that the test is skipped.
pub(crate) fn has_namespaces() -> bool {
    mechanisms::netns::probe().inspect_err(|why| say(&format!("skipped: {why}"))).is_ok()
}

/// Returns whether this machine allows clock faults. If not, reports that the test is skipped.
pub(crate) fn has_clocks() -> bool {
    let prerequisites = mechanisms::check_machine(faults::Capability::Clock);
    prerequisites.inspect_err(|why| say(&format!("skipped: {why}"))).is_ok()
}

/// Returns whether disks can be mounted here. If not, reports that the test is skipped.
pub(crate) fn has_disks() -> bool {
    // Some distributions let only root open `/dev/fuse`.
    mechanisms::disk::namespace::probe().inspect_err(|why| skip_without("root", why)).is_ok()
}

/// Returns whether the kernel tells the status of a process that its parent has reaped. If not, says so.
pub(crate) fn keeps_exit_statuses() -> bool {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
    let is_recent = release.split('.').map_while(|number| number.parse::<u32>().ok()).ge([6, 15]);
    if !is_recent {
        skip_without("kernel", "the status of a server behind a wrapper needs Linux 6.15");
    }
    is_recent
}
