//! Detects the version of the etcd binary.
//!
//! The program is asked once, before anything starts, with a timeout: a program that does not
//! answer is not etcd. The answer is deliberately trusted. A program that reports a wrong version
//! is used anyway, and the plan records the reported version.

use crate::systems::call;
use crate::values::exit::Failure;
use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// The timeout of `etcd --version`.
const LIMIT: Duration = Duration::from_secs(5);
/// The prefix of the line that contains the version.
const VERSION_PREFIX: &str = "etcd Version: ";
/// The release series whose errors were classified from their source code (see `answer`).
const CLASSIFIED_VERSIONS: [&str; 3] = ["3.4.", "3.5.", "3.6."];

/// The releases that can return stale reads after a member was paused, by series: the first release with the bug,
/// and the first without it. The affected releases retry a read-index request under the same ID, so the answer to
/// the first request can be mistaken for the answer to the retry. etcd's changelog calls the bug "Stale reads caused
/// by process pausing".
const STALE_READS: [(&str, u32, u32); 3] = [("3.4.", 20, 42), ("3.5.", 0, 28), ("3.6.", 0, 9)];

/// The releases in which a deposed leader still revokes the leases that it considers expired. etcd's changelog calls
/// the bug "leases wrongly revoked by the leader".
const WRONG_REVOCATIONS: [(&str, u32, u32); 2] = [("3.4.", 0, 31), ("3.5.", 0, 13)];

/// Asks `program` for its version.
///
/// # Errors
/// The program is missing, cannot be run, does not answer, or does not report an etcd version.
pub(super) fn read_version(program: &Path) -> Result<String, Failure> {
    let name = program.display();
    let said = match call::capture(Command::new(program).arg("--version"), LIMIT) {
        Ok(printed) => match (parse(&printed.stdout), printed.stdout.lines().next()) {
            (Some(version), _) => return Ok(version.to_owned()),
            (None, Some(line)) => format!("said `{}`", line.chars().take(100).collect::<String>()),
            (None, None) => "said nothing".to_owned(),
        },
        Err(error) if error.kind() == ErrorKind::TimedOut => format!("gave {error}"),
        Err(error) if error.kind() == ErrorKind::NotFound => return Err(missing(program)),
        Err(error) => return Err(Failure::usage(format!("`{name}` cannot be run: {error}"))),
    };
    Err(Failure::usage(format!("`{name}` is not etcd: asked for its version, it {said}"))
        .hint("`--bin PATH` names the program of the members"))
}

fn missing(program: &Path) -> Failure {
    let name = program.display();
    let message = if program.components().count() == 1 {
        format!("there is no `{name}` on the path")
    } else {
        format!("there is no `{name}`")
    };
    Failure::usage(message)
        .hint("on Debian and Ubuntu: `apt-get install etcd-server`")
        .hint("or get a release of etcd from its project, and name the program with `--bin PATH`")
}

/// Extracts `3.4.23` from `etcd Version: 3.4.23`.
fn parse(text: &str) -> Option<&str> {
    let version = text.lines().find_map(|line| line.strip_prefix(VERSION_PREFIX))?.trim();
    let begins = version.starts_with(|c: char| c.is_ascii_digit());
    (begins && version.len() <= 40).then_some(version)
}

/// Returns a warning if the errors of this version have not been classified.
pub(super) fn warning(version: &str) -> Option<String> {
    if CLASSIFIED_VERSIONS.iter().any(|known| version.starts_with(known)) {
        return None;
    }
    let read = CLASSIFIED_VERSIONS.map(|known| known.trim_end_matches('.')).join(", ");
    Some(format!(
        "etcd {version} is not a version whose errors were reviewed ({read}): its errors may prove less than the harness assumes"
    ))
}

/// Describes the stale-read bug after a pause, if this version is affected.
pub(super) fn stale_read_bug(version: &str) -> Option<String> {
    let fixed = fixed_in(&STALE_READS, version)?;
    Some(format!("etcd {version} can return stale reads after a pause, {fixed} does not"))
}

/// Describes the bug that revokes leases early, if this version is affected.
pub(super) fn lease_bug(version: &str) -> Option<String> {
    let fixed = fixed_in(&WRONG_REVOCATIONS, version)?;
    Some(format!(
        "a deposed leader of etcd {version} can revoke leases, see the changelog of {fixed}"
    ))
}

/// Returns the release that fixes a bug, if `version` is among the affected ones.
fn fixed_in(affected: &[(&str, u32, u32)], version: &str) -> Option<String> {
    affected.iter().find_map(|(series, first, fixed)| {
        let patch = version.strip_prefix(series)?;
        let digits = patch.split(|c: char| !c.is_ascii_digit()).next()?;
        (*first..*fixed).contains(&digits.parse::<u32>().ok()?).then(|| format!("{series}{fixed}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::PathBuf;

    /// Creates a shell script with these lines. Another process writes the file. If this process
    /// wrote it, a child that another test forks at that moment could inherit the open file, and
    /// the kernel would refuse to run the script.
    fn program(folder: &tempfile::TempDir, lines: &str) -> PathBuf {
        let path = folder.path().join("etcd");
        let made = Command::new("sh")
            .args(["-c", "printf '#!/bin/sh\n%s\n' \"$2\" > \"$1\" && chmod +x \"$1\"", "sh"])
            .args([path.as_os_str(), lines.as_ref()])
            .status();
        assert!(made.unwrap().success());
        path
    }

    #[test]
    fn the_version_stands_in_its_line() {
        let debian =
            "etcd Version: 3.4.23\nGit SHA: Not provided (use ./build)\nGo Version: go1.19.8\n";
        assert_eq!(parse(debian), Some("3.4.23"));
        assert_eq!(parse("warning: x\netcd Version: 3.6.0-rc.1\n"), Some("3.6.0-rc.1"));
        for nothing in ["", "etcd Version: \n", "etcd Version: x", "etcdctl version: 3.4.23"] {
            assert_eq!(parse(nothing), None, "{nothing}");
        }
    }

    #[test]
    fn a_version_that_was_not_read_has_a_warning() {
        for version in ["3.4.23", "3.5.0", "3.6.13"] {
            assert_eq!(warning(version), None);
        }
        for version in ["3.3.27", "3.7.0", "3.40.1", "4.0.0"] {
            let text = warning(version).unwrap();
            assert!(text.starts_with(&format!("etcd {version} is not a version")), "{text}");
        }
    }

    #[test]
    fn stale_reads_after_a_pause_are_known_of_some_releases() {
        for (version, fixed) in [
            ("3.4.20", "3.4.42"),
            ("3.4.23", "3.4.42"),
            ("3.4.41", "3.4.42"),
            ("3.5.0", "3.5.28"),
            ("3.5.0-rc.1", "3.5.28"),
            ("3.5.27", "3.5.28"),
            ("3.6.0", "3.6.9"),
            ("3.6.8+git", "3.6.9"),
        ] {
            let wanted =
                format!("etcd {version} can return stale reads after a pause, {fixed} does not");
            assert_eq!(stale_read_bug(version), Some(wanted));
        }
        for version in
            ["3.3.27", "3.4.19", "3.4.42", "3.5.28", "3.6.9", "3.6.10", "3.7.0", "3.40.20", "3.5."]
        {
            assert_eq!(stale_read_bug(version), None, "{version}");
        }
    }

    #[test]
    fn only_old_releases_revoke_leases_wrongly() {
        assert!(lease_bug("3.4.23").unwrap().ends_with("3.4.31"));
        assert_eq!(["3.4.31", "3.5.13", "3.6.0"].map(lease_bug), [None, None, None]);
    }

    #[test]
    fn what_is_no_etcd_is_named() {
        let said = |program: &str| {
            let failure = read_version(Path::new(program)).unwrap_err();
            assert_eq!(failure.exit, crate::values::exit::Exit::Usage);
            (failure.message, failure.hints.join(" "))
        };
        let (message, hints) = said("no-such-program-of-ours");
        assert_eq!(message, "there is no `no-such-program-of-ours` on the path");
        assert!(hints.contains("apt-get install etcd-server"), "{hints}");
        assert_eq!(said("/nowhere/etcd").0, "there is no `/nowhere/etcd`");
        assert!(said("/etc/passwd").0.starts_with("`/etc/passwd` cannot be run: "));
        let folder = tempfile::tempdir().unwrap();
        for (lines, wanted) in [("", "said nothing"), ("echo etcd 3.4", "said `etcd 3.4`")] {
            let path = program(&folder, lines).display().to_string();
            let wanted = format!("`{path}` is not etcd: asked for its version, it {wanted}");
            assert_eq!(said(&path).0, wanted);
        }
    }

    #[test]
    fn a_program_that_says_a_version_is_believed() {
        let folder = tempfile::tempdir().unwrap();
        let path = program(&folder, "echo 'etcd Version: 9.8.7'");
        assert_eq!(read_version(&path), Ok("9.8.7".to_owned()));
    }
}
