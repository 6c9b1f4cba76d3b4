//! Follows `cluster/docs/operations.md`: its commands succeed in their order, and print what the page shows.
//!
//! The ports are those of the page, on a loopback address that only this test uses. Clients get a long timeout, and
//! are repeated until they print the right lines, as an operator would repeat them during an election.

use crate::command::{Background, Left, Place, code_blocks};
use crate::wait::PATIENCE;
use nix::sys::signal::Signal;
use regex::Regex;
use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

const PAGE: &str = include_str!("../../../cluster/docs/operations.md");

/// The part of a shell that the page uses.
struct Shell {
    /// The commands in the background, by the name of their variable.
    jobs: BTreeMap<String, Background>,
    place: Place,
    host: String,
}

impl Shell {
    fn execute(&mut self, command: &str, shown: &[&str]) {
        let (verb, rest) = command.split_once(' ').unwrap();
        let names = rest.split(' ').filter_map(|word| word.strip_prefix('$'));
        match verb {
            "harness" => self.harness(rest, shown),
            "kill" => {
                let signal = if rest.contains("-KILL") { Signal::SIGKILL } else { Signal::SIGTERM };
                names.for_each(|name| self.jobs[name].signal(signal));
            }
            "wait" => {
                for name in names {
                    let job = self.jobs.remove(name).unwrap();
                    assert_prints(&job, shown);
                    assert_matches!(job.wait(), Some(0) | None, "{name} failed");
                }
            }
            "rm" => {
                for path in rest.split(' ').skip(1) {
                    std::fs::remove_dir_all(self.place.directory.path().join(path)).unwrap();
                }
            }
            // The next command is repeated instead.
            "sleep" => {}
            _ => panic!("the test does not know `{command}`"),
        }
    }

    fn harness(&mut self, line: &str, shown: &[&str]) {
        // A line that ends with `& NAME=$!` starts a job in the background.
        let (words, job) = line.split_once(" & ").map_or((line, None), |(a, b)| (a, Some(b)));
        let words = words.split(" 2>>").next().unwrap();
        let host = &self.host;
        let words = match words.split_once(' ').unwrap() {
            ("node", _) => format!("{words} --parent-death-signal"),
            ("client", rest) => {
                format!("client --timeout 60s --nodes {host}:7001,{host}:7002,{host}:7003 {rest}")
            }
            _ => words.to_owned(),
        };

        if let Some(job) = job {
            let started = Background::start(&self.place, &words);
            assert_prints(&started, shown);
            self.jobs.insert(job.replace("=$!", ""), started);
            return;
        }

        // The cluster may need time to reach the state that the page shows, so a client's command is repeated.
        let deadline = Instant::now() + PATIENCE;
        loop {
            let left = self.place.harness(&words);
            if is_as_shown(&left, shown) {
                return;
            }
            let may_repeat = words.starts_with("client") && left.code != 254;
            assert!(may_repeat && Instant::now() < deadline, "{words}: {left:?}\n{shown:#?}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

fn assert_prints(job: &Background, shown: &[&str]) {
    shown.iter().for_each(|line| assert_eq!(job.line(), *line));
}

/// The parts of the output that depend on elections.
static VARYING: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"(term|revision|index) [0-9]+|[0-9]+ in |leader  |following|(silent).*|[0-9](\.[0-9]+){2}$| ",
    )
    .unwrap()
});

/// Compares a command's output with the page, apart from [`VARYING`]. A page may omit all output.
fn is_as_shown(left: &Left, shown: &[&str]) -> bool {
    let constant = |line: &str| VARYING.replace_all(line, "$1").into_owned();
    // The command must exit with 1 if the page shows that no leader answered, and otherwise with 0.
    let code = i32::from(shown.iter().any(|line| line.ends_with("no leader answered")));
    let is_same = left.stdout.lines().map(constant).eq(shown.iter().copied().map(constant));
    left.code == code && (is_same || shown.is_empty())
}

#[test]
fn a_lost_disk_and_a_lost_majority_are_survived() {
    // The process id makes the loopback address unique, and the high bit keeps it away from 127.0.0.1.
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let host = format!("127.{}.{middle}.{low}", high | 0x80);
    let page = PAGE.replace("127.0.0.1", &host);
    let mut shell = Shell { jobs: BTreeMap::new(), place: Place::new(), host };

    let session = format!("\n{}", code_blocks(&page, "console").concat());
    for step in session.split("\n$ ").skip(1) {
        let lines: Vec<&str> = step.lines().collect();
        lines[0].split("; ").for_each(|command| shell.execute(command, &lines[1..]));
    }
    assert!(shell.jobs.is_empty(), "the page leaves nodes running");
}
