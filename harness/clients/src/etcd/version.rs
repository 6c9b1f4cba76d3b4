//! Detects the version of the etcd binary.
//!
//! The program is asked once, before anything starts, with a timeout: a program that does not
//! answer is not etcd. The answer is deliberately trusted. A program that reports a wrong version
//! is used anyway, and the plan records the reported version.

use records::values::exit::Failure;
use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use systems::call;

/// The timeout of `etcd --version`.
const LIMIT: Duration = Duration::from_secs(5);
/// The prefix of the line that contains the version.
const VERSION_PREFIX: &str = "etcd Version: ";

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
    fn what_is_no_etcd_is_named() {
        let said = |program: &str| {
            let failure = read_version(Path::new(program)).unwrap_err();
            assert_eq!(failure.exit, records::values::exit::Exit::Usage);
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
