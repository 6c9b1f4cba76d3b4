//! Tests of the lifecycle that a system file describes.

use super::super::{ClientKind, file};
use super::*;
use crate::samples::spec;

pub(super) fn lifecycle(more: &str, words: &[&str]) -> Lifecycle {
    let text = format!("name = 'a'\nabout = 'b'\nclient = 'c'\nports.client = 1\n{more}");
    let description = file::parse(&text, Path::new("/here"), ClientKind::Program).unwrap();
    let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
    let variant = Variant::parse(&words, None, &description.lifecycle.variables).unwrap();
    Lifecycle::new(description, variant, None)
}

#[test]
fn only_the_first_start_of_one_node_gets_its_first_args() {
    let text = "start = ['go', '{node}']\nnode.n1.first_args = ['--new']";
    let plain = lifecycle(text, &["-v"]);
    assert_eq!(plain.start(&spec(1)).args, ["n1", "--new", "-v"]);
    assert_eq!(plain.start(&spec(2)).args, ["n2", "-v"]);
    assert_eq!(plain.restart(&spec(1)).args, ["n1", "-v"]);
    let more = "restart = ['go', '{args}', 'again']\nnode.n2.restart = ['go', 'own']";
    let again = lifecycle(&format!("{text}\n{more}"), &["-v"]);
    assert_eq!(again.restart(&spec(1)).args, ["-v", "again"]);
    assert_eq!(again.restart(&spec(2)).args, ["own", "-v"]);
}

#[test]
fn the_command_line_overrides_a_node_and_a_node_overrides_the_default() {
    let text = "start = ['go']\nfiles.c = '{a} {b} {c} {args}'\nvariables = { a = 1, b = true, c = 'x' }\n\
            node.n2.variables = { a = 2, b = false }";
    let chosen = lifecycle(text, &["a=3", "-v"]);
    assert_eq!(chosen.files(&spec(1))[0].text, "3 true x -v");
    assert_eq!(chosen.files(&spec(2))[0].text, "3 false x -v");
    assert!(chosen.start(&spec(1)).args.is_empty(), "the file has taken the arguments");
    assert!(
        chosen
            .file_values()
            .environment()
            .any(|variable| variable == ("HARNESS_A".into(), "3".into()))
    );
}

#[test]
fn a_file_without_these_keys_keeps_the_working_directory() {
    for (more, has_folder) in [
        ("", false),
        ("start_limit = '5m'", false),
        // A node gets a folder once the file has a step of the lifecycle or uses `{folder}`.
        ("ready = 1", true),
        ("setup = 'x'", true),
        ("environment.HOME = '{folder}'", true),
    ] {
        let lifecycle = lifecycle(&format!("start = ['./go']\n{more}"), &[]);
        assert_eq!(lifecycle.has_folders(), has_folder, "{more}");
        assert_eq!(lifecycle.start(&spec(1)).program.is_absolute(), has_folder, "{more}");
    }
}

#[test]
fn the_environment_is_filled_whatever_other_keys_a_file_has() {
    for (value, expected) in [
        ("{node}", Some("n1")),
        ("http://{node}", Some("http://n1")),
        ("{here}/{all:{node}:1}", Some("/here/n1:1,n2:1,n3:1")),
        // Unknown names stay, and double braces escape.
        ("{level} {{w:1}}", Some("{level} {w:1}")),
        // No process ID exists before the start, so the variable is left out.
        ("{pid}.log", None),
    ] {
        for more in ["", "ready = 1"] {
            let file = lifecycle(&format!("start = 'go'\nenvironment.A = '{value}'\n{more}"), &[]);
            let environment = BTreeMap::from_iter(file.start(&spec(1)).env);
            assert_eq!(environment.get("A").map(String::as_str), expected, "{value} {more}");
        }
    }
}

#[test]
fn names_are_found_in_words_and_in_lines() {
    let text = "start = 'go wal $A_TOKEN'\nready = ['grep', 'up', 'logs/{node}.log']\n\
            probe = 'tail <$HARNESS_FOLDER/roles'";
    let file = lifecycle(text, &[]);
    assert_eq!(file.polled_names(&spec(2)), ["tail", "roles", "grep", "up", "n2.log"]);
    assert!(file.mentions("A_TOKEN"));
}

#[test]
fn every_text_for_a_node_or_a_command_is_searched_for_secrets() {
    for (keys, name) in [
        ("start = ['go', '--password', 'wolf']", "password"),
        ("start = 'go'\nsetup = 'PGPASSWORD=wolf sql'", "PGPASSWORD"),
        ("start = 'go'\nprobe = ['ask', 'db://ada:wolf@host']", "password"),
        ("start = 'go'\nfiles.'db.conf' = 'requirepass wolf'", "requirepass"),
        ("start = 'go'\nnode.n2.first_args = ['--join-token=wolf']", "join-token"),
        ("start = ['go', '--token={a}']\nvariables.a = ''\nnode.n2.variables.a = 'wolf'", "token"),
    ] {
        let secrets = lifecycle(keys, &[]).secrets();
        let found =
            Vec::from_iter(secrets.all().iter().map(|secret| (&*secret.name, &*secret.value)));
        assert_eq!(found, [(name, "wolf")], "{keys}");
    }

    let typed = lifecycle("start = ['go', '--token={a}']\nvariables.a = ''", &["a=wolf"]);
    assert_eq!(typed.secrets().all()[0].name, "a", "the plan hides a typed variable by its name");
}
