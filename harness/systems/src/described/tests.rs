//! Tests of how a system is loaded from its file, checked and stopped.

use super::*;
use std::net::SocketAddr;

#[test]
fn a_file_is_told_from_a_name() {
    // A file has a folder or ends in `.toml`.
    for (name, told) in [("reference", false), ("my.toml", true), ("./etcd", true), ("toml", false)]
    {
        assert_eq!(is_file(name), told, "{name}");
    }
}

#[test]
fn a_file_is_read_however_an_editor_saved_it() {
    let text = "# a store\nname = 'one'\nabout = 'grün'\nstart = '''\ncd x\nexec y\n'''\nclient = 'x'\n\
        ports = { peers = [1], client = 2 }\n";
    let windows = text.replace('\n', "\r\n");
    let marked = format!("\u{feff}{windows}");
    let little = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();

    for bytes in [windows.into_bytes(), marked.into_bytes(), little, big] {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, &bytes).unwrap();
        let read = read(file.path().to_str().unwrap(), ClientKind::Program).unwrap();
        assert_eq!(read.about, "grün", "{bytes:?}");
        assert_eq!(read.main().start, Command::Line("cd x\nexec y\n".to_owned()), "{bytes:?}");
    }
}

#[test]
fn what_is_missing_is_named_with_its_package() {
    let text = "name = \"one\"\nabout = \"a b\"\nclient = [\"sh\"]\nstart = [\"/absent/go\"]\n\
        ports = { peers = [1], client = 2 }\n";
    let written = |more: &str| {
        DescribedSystem::new(
            "my.toml",
            parse(&format!("{text}{more}"), Path::new("/"), ClientKind::Program).unwrap(),
            Variant::default(),
            None,
        )
    };
    let refused = written("").check_prerequisites().unwrap_err();
    assert_eq!(
        refused.message,
        "system `one` runs `/absent/go`, which is not an executable on this machine"
    );
    let refused =
        written("needs = { absent-program = \"its-package\" }").check_prerequisites().unwrap_err();
    let expected = "system `one` needs `absent-program`, which is not on the PATH";
    assert_eq!(refused.message, expected);
    assert_eq!(refused.hints, ["install the package `its-package`"]);
}

#[test]
fn a_claim_never_takes_all_nodes() {
    use super::file::ToleratedFailures;
    let down = |claim: ToleratedFailures, nodes| claim.budget(nodes).down;
    assert_eq!(
        (down(ToleratedFailures::Minority, 5), down(ToleratedFailures::Minority, 1)),
        (2, 0),
        "a majority must remain"
    );
    assert_eq!(
        (down(ToleratedFailures::Nodes(9), 3), down(ToleratedFailures::Nodes(0), 3)),
        (2, 0),
        "one node must remain, and a claim of none stays none"
    );
}

#[test]
fn a_stop_command_that_fails_or_is_cut_short_leaves_a_warning() {
    let warning = |stop: &str, seconds| {
        let text = format!(
            "name = 'one'\nabout = 'a b'\nclient = 'x'\nstart = 'x'\nstop = '{stop}'\nports = {{ peers = [1], client = 2 }}"
        );
        let file = parse(&text, Path::new("/"), ClientKind::Program).unwrap();
        let system = DescribedSystem::new("my.toml", file, Variant::default(), None);
        let address = SocketAddr::from(([127, 0, 0, 1], 2));
        system.stop(&crate::samples::spec(1), address, 1, Duration::from_secs(seconds));
        system.lifecycle.failed_stop.lock().take()
    };

    assert_eq!(warning("true", 30), None, "the command succeeded");
    assert!(warning("echo no such option; exit 2", 30).unwrap().ends_with(": no such option"));
    assert!(warning("sleep 30", 0).unwrap().ends_with("n1 was cut short after 0 s"));
}
