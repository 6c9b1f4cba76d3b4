//! Tests of valid files, and of the error message for each mistake.

use super::keys::{self, KEYS, Key, Rule};
use super::{Description, ToleratedFailures, Version, parse};
use crate::described::ClientKind;
use crate::described::command::Command;
use faults::Capability;
use faults::disk::Promises;
use std::assert_matches;
use std::path::Path;
use std::time::Duration;

const LEAST: &str = r#"name = "tiny"
about = "one register"
start = ["node", "{data}"]
client = "exec client"
ports = { peers = [7000], client = 7001 }
"#;

fn read(text: &str) -> Result<Description, String> {
    parse(text, Path::new("/here"), ClientKind::Program)
}

/// Reads `text`, followed by the required keys except the one that it begins with.
pub(super) fn read_with(text: &str) -> Result<Description, String> {
    let others = LEAST.lines().filter(|line| line.split(' ').next() != text.split(' ').next());
    read(&format!("{text}\n{}", Vec::from_iter(others).join("\n")))
}

fn row_in_manual(key: &Key) -> String {
    assert!(!key.meaning.is_empty(), "`{}` needs a meaning", key.name);
    let required = if key.has(Rule::Required) { " (required)" } else { "" };
    let with_compose = match key.why_not_for_containers() {
        Some(_) => "refused",
        None if key.has(Rule::NeedsOwnClient) => "needs `client`",
        None => "yes",
    };
    format!("\n| `{}`{required} | {} | {with_compose} |", key.name, key.meaning)
}

#[test]
fn the_manual_has_the_row_of_each_key() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/test/system-file.md");
    let mut page = std::fs::read_to_string(path).unwrap();
    for (owner, is_of_kind) in [("the system", false), ("a kind", true)] {
        let mut keys = Vec::from_iter(KEYS.iter().filter(|key| key.is_of_kind() == is_of_kind));
        keys.sort_by_key(|key| (!key.has(Rule::Required), key.name));
        let head = format!("| key of {owner} | meaning | with Compose |\n|---|---|---|");
        let start = page.find(&head).expect("the head of the table") + head.len();
        let end = start + page[start..].find("\n\n").unwrap();
        page.replace_range(start..end, &String::from_iter(keys.into_iter().map(row_in_manual)));
    }

    if std::env::var("INSTA_UPDATE").is_ok_and(|update| update == "always") {
        std::fs::write(path, &page).unwrap();
    }
    let is_current = std::fs::read_to_string(path).unwrap() == page;
    assert!(is_current, "{path} is stale; edit keys.rs and run this test with INSTA_UPDATE=always");
}

#[test]
fn each_key_answers_a_wrong_type_with_its_line_and_example() {
    for Key { name, example, .. } in keys::known() {
        assert!(example.starts_with(name), "`{name}` needs an example");
        let error = read_with(&format!("{name} = 1.5")).unwrap_err();
        assert!(error.starts_with(&format!("line 1: `{name}`: ")), "{error}");
        assert!(error.ends_with(example), "{error}");
    }
}

#[test]
fn a_new_key_takes_no_name_from_the_variables_of_existing_files() {
    let reserved = keys::known().filter(|key| !key.has(Rule::MayNameVariable));
    assert_eq!(reserved.count(), 43, "a new key needs the rule `MayNameVariable`");
}

#[test]
fn a_failover_is_a_duration_within_limits() {
    assert_eq!(read_with("failover = '2.5s'").unwrap().failover, Some(Duration::from_millis(2500)));
    assert_eq!(read_with("").unwrap().failover, None);
    let none = read_with("failover = 'none'\nudp = true").unwrap();
    assert!(none.failover.is_none() && none.is_leaderless && none.uses_udp);

    for (value, why) in [("'0s'", "out of range"), ("'soon'", "not a duration"), ("5", "\"5s\"")] {
        let error = read_with(&format!("failover = {value}")).unwrap_err();
        assert!(error.starts_with("line 1: `failover`: ") && error.contains(why), "{error}");
    }
}

#[test]
fn five_words_are_a_system() {
    let said = read(LEAST).unwrap();
    assert_eq!((said.name.as_str(), said.about.as_str()), ("tiny", "one register"));
    assert_eq!(said.main().start, Command::Words(vec!["node".to_owned(), "{data}".to_owned()]));
    assert_eq!(said.client, Some(Command::Line("exec client".to_owned())));
    assert_eq!((&said.main().ports.peers[..], said.main().ports.client), (&[7000][..], Some(7001)));

    // All else has its default.
    assert_eq!(
        (&said.version, said.main().survives),
        (&Version::Unknown, ToleratedFailures::Minority)
    );
    assert_eq!(said.capabilities, [Capability::Cut, Capability::Kill, Capability::Pause]);
    assert_eq!(said.file_system, Promises::Ext4);
    assert_eq!((said.recovery_limit, said.claims_recovery), (Duration::from_secs(30), false));
    assert_eq!((&said.workloads, &said.operations), (&vec!["kv", "register"], &None));
    assert!(said.main().probe.is_none() && said.main().stop.is_none() && said.crashes.is_empty());
}

#[test]
fn the_other_words_say_more() {
    let said = read(&format!(
        r#"{LEAST}
        version = ["node", "--version"]
        needs = {{ node = "its-package" }}
        stop = ["kill", "-INT", "{{pid}}"]
        probe = ["role", "{{probe}}"]
        environment = {{ A = "b" }}
        powers = ["disk", "kill"]
        file_system = "posix"
        survives = 1
        does_not_survive = ["disk-full"]
        recovery_limit = "1m"
        workloads = ["register"]
        operations = ["write", "read", "cas", "read"]
        crashes = ["PANIC"]
        "#
    ))
    .unwrap();

    assert_matches!(said.version, Version::Command(_));
    assert_eq!(said.needs["node"], "its-package");
    assert!(said.main().stop.is_some() && said.main().probe.is_some());
    assert_eq!(said.main().environment["A"], "b");
    assert_eq!(
        (said.capabilities.clone(), said.file_system),
        (vec![Capability::Disk, Capability::Kill], Promises::Posix)
    );
    assert_eq!(
        (said.main().survives, said.recovery_limit),
        (ToleratedFailures::Nodes(1), Duration::from_secs(60))
    );
    // A stated `recovery_limit` is also a claim.
    assert!(said.claims_recovery);
    assert_eq!(said.does_not_survive, ["disk-full"]);
    // Operations come in a fixed order, and the second `read` is dropped.
    assert_eq!(said.operations, Some(vec!["read", "write", "cas"]));
    assert_eq!((said.workloads, said.crashes), (vec!["register"], vec!["PANIC".to_owned()]));
}

#[test]
fn a_file_names_other_workloads_and_what_it_promises() {
    let with = |more: &str| read(&format!("{LEAST}workloads = ['set']\n{more}"));
    let single = with("operations = ['add', 'read']\nconsistency = 'causal'\nnodes = 1").unwrap();
    assert_eq!(
        (single.budget(1).down, with("").unwrap().budget(1).down),
        (1, 0),
        "the only node may go down if the file says `nodes = 1`, and not otherwise"
    );
    assert_eq!(
        (single.operations, single.consistency),
        (Some(vec!["read", "add"]), Some("causal"))
    );
    assert!(with("operations = ['read']").unwrap_err().contains("there is no `add`"));
    assert!(with("consistency = 'strong'").unwrap_err().contains("line 7: `consistency`: unknown"));
}

/// Mistakes that are added to a minimal valid file.
const ADDED_MISTAKES: &[&str] = &[
    "colour = 1",
    r#"faults.a = { inject = "x", evidence = "y" }"#,
    r#"faults.wipe = { caught_up = "x", heal = "y" }"#,
    r#"faults.kill = { inject = "x", evidence = "y", loses_node = true }"#,
    r#"faults."a,b" = { inject = "x", evidence = "y", loses_node = true }"#,
    r#"faults.a = { inject = "x", evidence = "y", loses_node = true, target = "all" }"#,
    "version = 7",
    "version = \" \"",
    "version = [\"v\", \"{node}\"]",
    "stop = []",
    "stop = \"\"",
    "probe = [\"p\", \"{pid}\"]",
    "environment = { HARNESS_X = \"1\" }",
    "environment = { A = 1 }",
    "powers = [\"clock\"]",
    "powers = \"kill\"",
    "file_system = \"xfs\"",
    "file_system = true",
    "survives = \"most\"",
    "survives = -1",
    "does_not_survive = [\"flood\"]",
    "recovery_limit = \"soon\"",
    "recovery_limit = \"1h\"",
    "recovery_limit = 30",
    "recovery_limt = \"30s\"",
    "workloads = [\"stack\"]",
    "nodes = 0",
    "operations = [\"read\", \"append\"]",
    "operations = [\"read\", \"cas\", \"delete\"]",
    "operations = [\"write\"]",
    "operations = \"read\"",
    "crashes = [\"\"]",
    "needs = [\"x\"]",
    "ready = 0",
    "start_limit = \"1h\"",
    "setup = [\"s\", \"{peers:{node}}\"]",
    "files = { \"../x\" = \"\" }",
    "files = { x = \"{w:1}\" }",
    "variables = { data = 1 }",
    "variables = { a = [[1]] }",
    "variables = { nodes = 3 }",
    "node.first.first_args = []",
    "node.n1.variables = { a = 1 }",
    "name = \"again\"",
    "start",
];

/// Each mistake is one line. It is added to a minimal valid file, or replaces a line of that file.
#[test]
fn every_mistake_is_told_with_its_line_and_what_was_expected() {
    let mut told = String::new();
    let mut tell = |line: &str, text: &str| {
        told.push_str(&format!("{line}\n    {}\n", read(text).unwrap_err()));
    };
    for line in ADDED_MISTAKES {
        tell(line, &format!("{LEAST}{line}"));
    }

    let (others, ports) = LEAST.split_at(LEAST.find("ports").unwrap());
    assert!(ports.starts_with("ports"));
    for line in [
        "",
        "ports = 7",
        "ports = { peers = [], client = 1 }",
        "ports = { peers = [1, 1], client = 1 }",
        "ports = { peers = [1], client = 0 }",
        "ports = { peers = [70000], client = 1 }",
        "ports = { peers = [1], client = 70010 }",
        "ports = { peers = 1, client = 2 }",
        "ports = { peers = [1], client = 2, others = [3] }",
        "ports = { peers = [1] }",
    ] {
        tell(line, &format!("{others}{line}"));
    }

    for (word, other) in
        [("\"tiny\"", "\"Tiny\""), ("{data}", "{dat}"), ("\"one register\"", "\"\"")]
    {
        tell(&format!("{other} for {word}"), &LEAST.replace(word, other));
    }

    let expected = include_str!("mistakes.txt");
    assert!(told == expected, "testdata is not what is told now:\n{told}");
}

#[test]
fn a_mistake_in_a_table_blames_its_own_key() {
    let (others, _) = LEAST.split_at(LEAST.find("ports").unwrap());
    for (lines, told) in [
        ("ports.client = 1\nnodes = 3\nports.peers = 2", "line 7: `ports`: "),
        ("nodes = 3\n[ports]\npeers = [2]", "line 6: `ports`: there is no `client`"),
        ("ports.client = 1\n[[environment]]\nA = 'b'", "line 6: `environment`: "),
        ("[node.n1]\n[ports]\nclient = 1\n[node.n2]\nfirst_args = 1", "line 9: `node`: "),
        ("ports.client = 1\nnode.n2.start = ['{dat}']", "line 6: `node.n2.start`: "),
        (
            "[ports]\nclient = 1\nnodes = 3",
            "line 7: `nodes` is a key of the file, but stands in `[ports]`",
        ),
        ("ports.client = 1\n[needs]\ndurable = true", "line 7: `durable` is a key of the file"),
        ("ports.client = 1\n[node.n1]\nready = 1", "line 7: `ready` is a key of the file"),
        ("[ports]\nclient = 1\nclient = ['c']", "line 7: duplicate key; the command `client`"),
    ] {
        let error = read(&format!("{others}{lines}")).unwrap_err();
        assert!(error.starts_with(told), "{lines}: {error}");
    }

    let unclosed = read(&LEAST.replace("{data}\"]", "{data}\"")).unwrap_err();
    assert!(unclosed.contains("the value of `start` from line 3"), "{unclosed}");
    assert!(
        read(&format!("{LEAST}[environment]\nname = 'a'\nuser = 'b'")).is_ok(),
        "a variable may have the name of a key"
    );
}

#[test]
fn a_mistake_in_a_kind_names_that_kind() {
    for (lines, told) in [
        ("[kind.a]\nnodes = 1", "line 6: `kind.a`: there is no `start`"),
        ("[kind.a]\nstart = 'x'\ndurable = true", "line 8: `kind.a`: `durable` holds for all"),
        ("[kind.a]\nstart = 'x'\nprob = 'y'", "line 8: `kind.a`: unknown word `prob`"),
        ("[kind.a]\nstart = ['{all.b:{node}}']", "line 7: `kind.a`: `start`: there is no kind `b`"),
        ("[kind.a]\nstart = 'x'\nnodes = 7", "line 6: `kind.a`: that makes 10 nodes"),
        ("[kind.a]\nstart = 1", "line 7: `kind.a`: `start`: expected a list"),
        ("[kind.tiny]\nstart = 'x'", "line 6: `kind.tiny`: the keys at the top"),
    ] {
        let error = read(&format!("{LEAST}{lines}")).unwrap_err();
        assert!(error.starts_with(told), "{lines}: {error}");
    }
    assert!(
        read(&format!("{LEAST}variables = {{ kind = 1, shared = 2 }}")).is_ok(),
        "a variable may have the name of a key or a placeholder"
    );
}

/// Checks the errors that depend on the number of nodes.
#[test]
fn what_so_few_nodes_cannot_be_is_told_with_its_line() {
    let said = |more: &str| read(&format!("{LEAST}{more}")).unwrap();
    let named = said("probe = [\"p\", \"{address:n2}\", \"{address:n7}\"]");
    assert_eq!(named.check_nodes(7), Ok(()));
    let told = "line 6: `probe`: `{address:n7}` refers to a node that does not exist; with `--nodes 3` there are n1 to n3";
    assert_eq!(named.check_nodes(3).unwrap_err(), told);
    let alone = named.check_nodes(1).unwrap_err();
    assert!(alone.ends_with(
        "`{address:n2}` refers to a node that does not exist; with `--nodes 1` there is only n1"
    ));
    let survives = said("survives = 2");
    assert_eq!(survives.check_nodes(3), Ok(()));
    let told = "line 6: `survives`: with `--nodes 2` at most 1 can be down while the others continue, not 2";
    assert_eq!(survives.check_nodes(2).unwrap_err(), told);
    assert_eq!(said("survives = 0").check_nodes(1), Ok(()));
    assert_eq!(said("").check_nodes(1), Ok(()), "a minority of one is nobody");
}

#[test]
fn kinds_must_be_able_to_start_in_some_order() {
    let awaiting = |awaited: &str| {
        read(&format!(
            "start_after = ['a']\nkind.a = {{ start = 'x', start_after = [{awaited}] }}\n{LEAST}"
        ))
    };
    assert!(awaiting("").is_ok());
    assert!(awaiting("'b'").unwrap_err().contains("there is no kind `b`; there are tiny, a"));
    assert!(awaiting("'tiny'").unwrap_err().contains("kinds wait for each other"));
}
