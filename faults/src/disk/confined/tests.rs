//! Tries every destructive call on a user's file behind links and mounts.

use super::*;
use nix::libc;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use std::os::unix::fs::symlink;

const FILE: &str = "node/data/wal/file";
const NONE: Option<&str> = None;

/// Lets `plant` make each part of a run's path lead to the same part of a user's path.
fn the_users_file_survives(parts: usize, plant: fn(&Path, &Path)) {
    for part in Path::new(FILE).ancestors().take(parts) {
        let folder = tempfile::tempdir().unwrap();
        let [run, user] = ["run", "user"].map(|name| Confined::entry(&folder.path().join(name)));
        for tree in [&run, &user] {
            tree.join("node/data/wal").create_folder().unwrap();
            tree.join(FILE).write("keep").unwrap();
        }
        plant(&user.join(part).path(), &run.join(part).path());
        let data = run.join("node/data");
        let file = run.join(FILE);
        assert_eq!(data.edit(Path::new("wal/file")).unwrap_err().kind(), ErrorKind::CrossesDevices);
        let _ = [file.write("new"), file.rename(&data.join("moved")), file.remove()];
        let _ = [data.clear(&[]), data.remove(), run.remove()];
        assert_eq!(fs::read(user.join(FILE).path()).unwrap(), b"keep", "{part:?}");
        let _ = umount2(&run.join(part).path(), MntFlags::MNT_DETACH);
        run.remove().unwrap();
        assert!(!run.path().exists());
    }
}

fn try_links_and_mounts() {
    the_users_file_survives(4, |to, at| Confined::entry(at).remove().and(symlink(to, at)).unwrap());
    the_users_file_survives(1, |to, at| fs::remove_file(at).and(fs::hard_link(to, at)).unwrap());
    if unshare(CloneFlags::CLONE_NEWNS).is_err() {
        return eprintln!("skipped: bind mounts need root");
    }
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE).unwrap();
    the_users_file_survives(4, |to, at| mount(Some(to), at, NONE, MsFlags::MS_BIND, NONE).unwrap());
}

/// Makes `openat2` fail in this thread.
fn forbid_openat2() {
    let step = |code: u32, jf, k| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    let mut steps = [
        step(libc::BPF_LD | libc::BPF_ABS, 0, 0),
        step(libc::BPF_JMP | libc::BPF_JEQ, 1, libc::SYS_openat2 as u32),
        step(libc::BPF_RET, 0, libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32),
        step(libc::BPF_RET, 0, libc::SECCOMP_RET_ALLOW),
    ];
    let filter = libc::sock_fprog { len: 4, filter: steps.as_mut_ptr() };
    nix::sys::prctl::set_no_new_privs().unwrap();
    // SAFETY: the filter outlives the call.
    assert_eq!(unsafe { libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &filter) }, 0);
}

#[test]
fn nothing_behind_a_link_or_mount_changes_with_or_without_openat2() {
    let thread = std::thread::spawn(|| {
        try_links_and_mounts();
        forbid_openat2();
        try_links_and_mounts();
    });
    thread.join().unwrap();
}

#[test]
fn the_root_may_be_a_link_and_a_file_may_have_two_names_inside() {
    let folder = tempfile::tempdir().unwrap();
    symlink(folder.path(), folder.path().join("results")).unwrap();
    let data = Confined::new(&folder.path().join("results/run/data"), 2);
    data.create_folder().and(data.join("a").write("a")).unwrap();

    fs::hard_link(data.join("a").path(), data.join("b").path()).unwrap();
    data.edit(Path::new("a")).unwrap();

    // A path with `..` and an absolute path are refused, even though both lead back inside.
    for outside in [Path::new("../data/a"), &data.join("a").path()] {
        assert_eq!(data.join(outside).remove().unwrap_err().kind(), ErrorKind::CrossesDevices);
    }

    data.clear(&[data.join("b").path()]).unwrap();
    assert_eq!(data.names().unwrap(), ["b"], "`clear` keeps the paths that it is given");
}
