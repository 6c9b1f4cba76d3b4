//! The commit that a night tests.

use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

const GIT_LIMIT: Duration = Duration::from_secs(30);
const DIRTY: &str = "-dirty";

/// Returns the commit of the working directory, with `-dirty` if tracked files differ from it. Without Git or a
/// repository, returns the commit that the CI service names.
pub(super) fn current() -> Option<String> {
    // With all tags excluded, `describe` prints the full hash.
    git(&["describe", "--always", "--dirty", "--abbrev=64", "--exclude=*"]).or_else(|| {
        let mut named = ["GITHUB_SHA", "CI_COMMIT_SHA"].iter().flat_map(std::env::var);
        named.find(|commit| !commit.is_empty())
    })
}

/// Returns how the tracked files differ from the commit.
pub(super) fn changes() -> String {
    git(&["diff", "--no-ext-diff", "--no-textconv", "HEAD", "--"]).unwrap_or_default()
}

fn git(arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    git.args(arguments);
    // A thread waits for Git, because `output` has no time limit.
    let (sender, receiver) = mpsc::sync_channel(1);
    std::thread::spawn(move || sender.send(git.stdin(Stdio::null()).output()));
    let output = receiver.recv_timeout(GIT_LIMIT).ok()?.ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

pub(super) fn short(commit: &str) -> String {
    let suffix = if commit.ends_with(DIRTY) { DIRTY } else { "" };
    commit.chars().take(8).collect::<String>() + suffix
}
