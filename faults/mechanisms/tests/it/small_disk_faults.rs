//! Tests one late operation, and the files of a first start, on a real mount.

use crate::lab::eventually;
use crate::mounted_disk::{Mounted, with_mounts};
use faults::disk::{DiskCommand, OperationKind, Promises, Torn, WatchCommand};
use std::fs;
use std::io::Write;
use std::process::{Child, Command, Stdio};

fn start(mounted: &Mounted, script: &str) -> Child {
    let mut shell = Command::new("sh");
    shell.args(["-c", script]).current_dir(mounted.path(""));
    shell.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap()
}

#[test]
fn one_write_is_late_while_others_overtake_it() {
    with_mounts(|| {
        let mut mounted = Mounted::with(Promises::Ext4, |mount, _| mount);
        mounted.watch(&WatchCommand::HoldNext(OperationKind::Write));
        let mut late = start(&mounted, "echo 1 >>late");
        eventually(|| mounted.tell(DiskCommand::Look).unwrap().figures.held == 1);

        fs::write(mounted.path("other"), "2").unwrap();
        assert!(late.try_wait().unwrap().is_none(), "the held write still waits");

        assert_eq!(
            mounted.tell(DiskCommand::Heal).unwrap().figures.held,
            1,
            "only one write was held"
        );
        assert!(late.wait().unwrap().success());
        assert_eq!(fs::read(mounted.path("late")).unwrap(), b"1\n");
    });
}

/// `tee` is the server. The shell either becomes it or waits for it.
#[test]
fn a_first_start_loses_the_files_of_the_server_but_not_those_of_its_script() {
    with_mounts(|| {
        for server in ["exec tee own", "tee own; true"] {
            let mut mounted = Mounted::with(Promises::Posix, |mount, _| mount);
            let script = format!("mkdir etc; echo 1 >etc/id; cp etc/id copy; {server}");
            let mut node = start(&mounted, &script);
            node.stdin.as_mut().unwrap().write_all(b"2").unwrap();
            eventually(|| fs::read(mounted.path("own")).is_ok_and(|own| own == b"2"));

            mounted.watch(&WatchCommand::EndSetUp);
            node.wait().unwrap();
            mounted.tell(DiskCommand::Lose { torn: Torn::Nothing, seed: 1 }).unwrap();

            let read = |name| fs::read_to_string(mounted.path(name)).unwrap();
            assert_eq!(["etc/id", "copy"].map(read), ["1\n"; 2], "{server}");
            let can_tell = fs::exists("/proc/thread-self/children").unwrap();
            assert_eq!(read("own").is_empty(), can_tell, "{server}");
        }
    });
}
