//! Tests with shell scripts as probes.

use super::*;
use std::path::PathBuf;

const LEADER: &str = r#"echo '{"role":"leader","term":2}'"#;
const FOLLOWER: &str = r#"echo '{"role":"follower"}'"#;

/// A script in a folder of its own, which counts how often it was started.
struct Script {
    folder: tempfile::TempDir,
    command: NodeCommand,
    answers: Answers,
}

impl Script {
    fn new(line: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let wait = "wait_for() { while [ ! -e $1 ]; do $2; sleep 0.05; done; }";
        let line = format!("cd {}; echo x >> starts; {wait}; {line}", folder.path().display());
        let args = vec!["-c".to_owned(), line];
        let command = NodeCommand { program: PathBuf::from("/bin/sh"), args, env: Vec::new() };
        Self { folder, command, answers: Answers::default() }
    }

    fn starts(&self) -> u64 {
        std::fs::read_to_string(self.folder.path().join("starts")).unwrap().lines().count() as u64
    }

    fn touch(&self, name: &str) {
        std::fs::write(self.folder.path().join(name), "").unwrap();
    }

    /// Keeps asking for `time`, which passes at once.
    async fn skip(&self, time: Duration) {
        tokio::time::pause();
        let end = Instant::now() + time;
        while Instant::now() < end {
            self.until("").await;
            tokio::time::sleep(TICK).await;
        }
        tokio::time::resume();
    }

    /// Asks until the role or the error contains `part`. Like the observer, it does not keep its probes.
    async fn until(&self, part: &str) {
        let begin = Instant::now();
        loop {
            let mut probe = CommandProbe::new(self.command.clone().into(), &self.answers);
            let status = probe.status(Duration::ZERO).await;
            let text = status.map_or_else(|why| why, |status| format!("is {}", status.role));
            if text.contains(part) {
                return;
            }
            assert!(begin.elapsed() < Duration::from_secs(30), "no `{part}` in {text}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

#[test]
fn a_probe_prints_a_role_and_perhaps_a_term() {
    let told = parse("{\"role\":\"leader\",\"term\":7}\n").unwrap();
    assert_eq!((told.status(), told.state()), (NodeStatus::of(Role::Leader, 7), None));
    assert_eq!(
        parse(r#"{"role":"leader"}"#).unwrap().status(),
        NodeStatus::of(Role::Leader, 0),
        "the term defaults to 0"
    );
    // No JSON, an unknown role, or no role.
    for bad in ["", "leader", r#"{"role":"master"}"#, r#"{"term":1}"#, r#"{"role":"unknown"}"#] {
        assert!(parse(bad).unwrap_err().starts_with("the probe printed `"), "{bad}");
    }
}

#[test]
fn a_digest_belongs_to_an_index() {
    let with = |more: &str| parse(&format!("{{\"role\":\"leader\",\"term\":7{more}}}"));
    let state = with(r#","applied":812,"digest":"9f3c""#).unwrap().state().unwrap();
    assert_eq!((state.index, state.digests["data"].as_str()), (812, "9f3c"));
    for half in [r#","applied":812"#, r#","digest":"9f3c""#] {
        assert!(with(half).unwrap_err().ends_with("need each other"), "{half}");
    }
}

#[tokio::test]
async fn a_command_that_ends_may_be_slow_and_may_print_several_lines() {
    let script = Script::new(r#"wait_for go :; printf '{\n"role":\n"leader"}'"#);
    script.skip(SILENCE_LIMIT + PERIOD).await;
    script.until("has not answered yet").await;
    script.touch("go");
    script.until("is leader").await;
}

/// A missing program fails at once, so each start leaves an answer with the time of that start.
#[tokio::test(start_paused = true)]
async fn a_command_is_started_no_more_than_once_a_second() {
    let mut script = Script::new("");
    let begin = Instant::now();
    let mut starts: Vec<Duration> = Vec::new();
    script.command.program = PathBuf::from("/absent/probe");

    for _ in 0..25 {
        script.until("").await;
        tokio::time::sleep(TICK).await;
        let last = script.answers.of(&script.command);
        starts.extend(last.lock().answer.as_ref().map(|(_, at)| *at - begin));
    }

    starts.dedup();
    assert_eq!(
        Vec::from_iter(starts.iter().map(Duration::as_secs)),
        [0, 1, 2],
        "one start in each second"
    );
}

#[tokio::test]
async fn one_process_reports_each_change_and_leaves_no_role_when_it_ends() {
    let roles = format!("a() {{ {FOLLOWER}; }}; b() {{ {LEADER}; }}");
    let script = Script::new(&format!("{roles}; a; wait_for elected a; b; wait_for ended b"));
    script.until("is follower").await;
    script.touch("elected");
    script.until("is leader").await;
    assert_eq!(script.starts(), 1, "one process reported both roles");
    script.touch("ended");
    script.until("the probe ended with exit code 0").await;
}

#[tokio::test]
async fn a_silent_process_is_replaced_and_its_role_expires() {
    let script = Script::new(&format!("[ -e once ] || {{ : > once; {LEADER}; }}; sleep 1000"));
    script.until("is leader").await;
    script.skip(MAX_AGE).await;
    script.until("printed nothing").await;
    while script.starts() < 2 {
        script.until("printed nothing").await;
        tokio::time::sleep(TICK).await;
    }
}

#[tokio::test]
async fn a_process_that_keeps_finding_no_role_is_replaced() {
    let unknown = r#"lost() { echo '{"role":"unknown"}'; }"#;
    let first = "[ -e once ] || { : > once; wait_for never lost; }";
    Script::new(&format!("{unknown}; {first}; {FOLLOWER}")).until("is follower").await;
}

#[tokio::test]
async fn a_failure_quotes_standard_error() {
    let script = Script::new(&format!("{LEADER}; echo 'no such module' >&2; exit 3"));
    script.until("ended with exit code 3; its standard error ends with `no such module`").await;
}
