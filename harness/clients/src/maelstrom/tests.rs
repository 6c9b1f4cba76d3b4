//! Tests of the selection of programs, and of the command line of a bridge.

use super::*;
use clap::Parser;
use history::NodeId;
use systems::{self, NodeSettings};

fn selection(program: Option<&str>) -> Selection {
    Selection {
        isolation: None,
        name: NAME.to_owned(),
        program: program.map(PathBuf::from),
        arguments: vec!["--stale".to_owned(), "x y".to_owned()],
    }
}

fn refused(result: Result<(), Failure>) -> String {
    result.expect_err("refused").message
}

#[test]
fn a_program_is_needed_and_must_be_one() {
    let none = Maelstrom::new(&selection(None)).check_prerequisites().map(drop);
    assert_eq!(refused(none), "system `maelstrom` needs the program of its nodes");
    let machine =
        |path: &str| Maelstrom::new(&selection(Some(path))).check_prerequisites().map(drop);
    assert_eq!(
        refused(machine("/nowhere/node")),
        "`--bin /nowhere/node`: No such file or directory (os error 2)"
    );
    assert_eq!(refused(machine("/tmp")), "`--bin /tmp`: it is not a file");
    let file = tempfile::NamedTempFile::new().expect("a file");
    let path = file.path().display().to_string();
    assert_eq!(refused(machine(&path)), format!("`--bin {path}`: it is not executable"));
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o700)).expect("own file");
    assert_eq!(machine(&path), Ok(()));
}

#[derive(Parser)]
enum Command {
    Maelstrom(bridge::Args),
}

#[test]
fn a_bridge_understands_its_command_line() {
    let system = Maelstrom::new(&selection(Some("node")));
    let command = system.command(&NodeSpec {
        peers: [
            (NodeId(1), ([127, 0, 0, 1], 7001).into()),
            (NodeId(3), ([127, 0, 0, 1], 7003).into()),
        ]
        .into(),
        data: "/tmp/data".into(),
        settings: NodeSettings {
            companion: Some(([127, 0, 0, 1], 7009).into()),
            token: "f00d".to_owned(),
            ..NodeSettings::default()
        },
        ..systems::samples::spec(2)
    });

    let words = std::iter::once("harness".to_owned()).chain(command.args);
    let Command::Maelstrom(args) = Command::try_parse_from(words).expect("its own flags");
    assert_eq!((args.id, args.nodes, args.ready_fd), (NodeId(2), 3, Some(READY_FD)));
    assert_eq!(args.peers[1], (NodeId(3), ([127, 0, 0, 1], 7003).into()));
    assert_eq!(args.services, Some(([127, 0, 0, 1], 7009).into()));
    assert_eq!(args.token, "f00d");
    assert_eq!(args.bin, std::env::current_dir().expect("a folder").join("node"));
    assert_eq!((args.data, args.arguments), ("/tmp/data".into(), selection(None).arguments));
}
