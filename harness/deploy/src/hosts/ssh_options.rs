//! The options of every `ssh` that a run starts, also of those that reach jump hosts.
//!
//! `ssh` passes no option on to a jump host. `ProxyJump` is therefore replaced by the `ProxyCommand` that it stands
//! for, with the options added.

use std::process::Command;
use std::time::Duration;
use systems::call;

/// Options that override the user's. A prompt cannot be answered, and `ssh` must end by itself if it outlives both the
/// harness and its host. It uses a master of the user, but never becomes one: the end of the run would end the user's
/// sessions too.
const OPTIONS: [&str; 8] = [
    "-T",
    "-oBatchMode=yes",
    "-oControlMaster=no",
    "-oClearAllForwardings=yes",
    "-oRemoteCommand=none",
    "-oConnectTimeout=10",
    "-oServerAliveInterval=3",
    "-oServerAliveCountMax=3",
];
/// How many jump hosts are followed. A configuration may name them in a circle.
const MAX_JUMPS: usize = 5;
/// How long `ssh` may take to answer a question that needs no network.
const LOCAL_LIMIT: Duration = Duration::from_secs(10);

/// Returns the arguments of `ssh` up to and including the host.
pub(super) fn arguments(host: &str) -> Vec<String> {
    with_options(&["--".to_owned(), host.to_owned()], None, MAX_JUMPS, &configured_jumps)
}

/// Returns the user's configuration for a destination, as `ssh -G` prints it.
pub(super) fn configuration(destination: &[String]) -> Option<String> {
    Some(call::capture(Command::new("ssh").arg("-G").args(destination), LOCAL_LIMIT).ok()?.stdout)
}

/// Returns the `ProxyJump` of a destination, unless a master of the user is connected to it already.
fn configured_jumps(destination: &[String]) -> Option<String> {
    let printed = configuration(destination)?;
    let jumps = printed.lines().find_map(|line| line.strip_prefix("proxyjump "))?;
    let check = call::capture(Command::new("ssh").arg("-Ocheck").args(destination), LOCAL_LIMIT);
    let has_master = check.ok()?.status.success();
    (!has_master).then(|| jumps.to_owned())
}

/// Returns the arguments with which `ssh` reaches `destination`: the options, a proxy if needed, and the destination.
///
/// `jumps` is a comma-separated list of jump hosts. Without it, `configured_jumps` looks them up. The proxy is an `ssh` to
/// the last jump host, built in the same way. After `depth` such levels, the rest is passed by a plain `-J`.
fn with_options(
    destination: &[String],
    jumps: Option<&str>,
    depth: usize,
    configured_jumps: &dyn Fn(&[String]) -> Option<String>,
) -> Vec<String> {
    let jumps = jumps.map(str::to_owned).or_else(|| configured_jumps(destination));
    let proxy = jumps.map(|jumps| {
        let Some(depth) = depth.checked_sub(1) else { return format!("-J{jumps}") };
        let (earlier, last) = match jumps.rsplit_once(',') {
            Some((earlier, last)) => (Some(earlier), last),
            None => (None, jumps.as_str()),
        };
        let words = with_options(&jump_host(last), earlier, depth, configured_jumps);
        // `ssh` expands each `%` in the command, but those of an inner command are meant for the inner `ssh`.
        let quote = |word: &String| {
            let word = if word.starts_with("-o") { word.replace('%', "%%") } else { word.clone() };
            format!("'{}'", word.replace('\'', r"'\''"))
        };
        let words = Vec::from_iter(words.iter().map(quote)).join(" ");
        format!("-oProxyCommand=ssh -W '[%h]:%p' {words}")
    });
    OPTIONS.map(str::to_owned).into_iter().chain(proxy).chain(destination.to_vec()).collect()
}

/// Converts `[ssh://][user@]host[:port]` to arguments.
fn jump_host(jump: &str) -> Vec<String> {
    let jump = jump.trim_prefix("ssh://");
    let (host, port) = jump.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).unzip();
    let host = host.unwrap_or(jump).replace(['[', ']'], "");
    port.map(|port| format!("-p{port}")).into_iter().chain(["--".to_owned(), host]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_hop_gets_the_options() {
        let jumps_of = |words: &[String]| match words.last()?.as_str() {
            "db" => Some("outer,ada@[::1]:2222".to_owned()),
            "circle" => Some("circle".to_owned()),
            _ => None,
        };
        let of = |host: &str| with_options(&[host.to_owned()], None, 2, &jumps_of).join(" ");

        assert_eq!(
            of("near").matches("ControlMaster=no").count(),
            1,
            "a host without jumps is one hop"
        );
        let far = of("db");

        // The two jump hosts and `db` are three hops.
        assert_eq!(far.matches("ControlMaster=no").count(), 3, "{far}");
        assert!(far.contains("[%%h]:%%p") && far.ends_with(" '-p2222' '--' 'ada@::1' db"), "{far}");
        assert!(of("circle").contains("-Jcircle"), "a circle of jumps is left to `ssh` in the end");
    }
}
