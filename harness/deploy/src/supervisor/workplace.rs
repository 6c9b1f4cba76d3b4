//! Moves a node into its working directory, as its user, between fork and exec.
//!
//! A run folder often lies below a folder that other users may not enter, such as `/root`. In a mount namespace of the
//! node's own, an empty file system then covers that folder, and only the folders that the node needs appear in it,
//! under their usual paths. No permission of the machine changes.

use mechanisms::disk::namespace::IdMaps;
use nix::mount::{MsFlags, mount};
use nix::sys::stat::{Mode, umask};
use nix::unistd::{self, Gid, Uid};
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use systems::{Account, Workplace};

const NONE: Option<&str> = None;

/// Enters a workplace. This allocates memory, so only the child of a process with one thread may call it.
pub(super) fn enter(workplace: &Workplace) -> io::Result<()> {
    let Workplace { folder, account, needed } = workplace;
    if let Some(account) = account {
        reveal(needed, account)?;
        let groups: Vec<Gid> = account.groups.iter().copied().map(Gid::from_raw).collect();
        unistd::setgroups(&groups)?;
        unistd::setgid(Gid::from_raw(account.gid))?;
        unistd::setuid(Uid::from_raw(account.uid))?;
    }
    std::env::set_current_dir(folder)
}

/// Explains why a node may have failed to enter its workplace, as the end of a sentence.
pub(super) fn explain(workplace: &Workplace) -> String {
    let Some(account) = &workplace.account else { return String::new() };
    let user = &account.name;
    let closed = closed_ancestor(&workplace.folder, account);
    let closed = closed.map_or(String::new(), |closed| {
        let closed = closed.display();
        format!("; without mount namespaces, it also needs `--results` outside of {closed}")
    });
    format!("; it runs as `{user}`, who must be allowed to run this program{closed}")
}

/// Lets `account` reach each of the `needed` folders. In a new mount namespace, covers each ancestor that the account
/// may not enter with an empty file system, and mounts the needed folders back at their paths.
fn reveal(needed: &[PathBuf], account: &Account) -> io::Result<()> {
    // If a path leads through a symbolic link, the target of the link must be reachable too.
    let resolved = needed.iter().filter_map(|path| fs::canonicalize(path).ok());
    let mut paths: Vec<PathBuf> = needed.iter().cloned().chain(resolved).collect();
    paths.retain(|path| closed_ancestor(path, account).is_some());
    if paths.is_empty() {
        return Ok(());
    }

    paths.sort();
    paths.dedup();
    IdMaps::new().enter()?;
    // The folders are opened first, because the mounts below hide them.
    let folders = paths.iter().map(File::open).collect::<io::Result<Vec<File>>>()?;

    let old_umask = umask(Mode::from_bits_truncate(0o022));
    for (path, folder) in paths.iter().zip(folders) {
        if let Some(closed) = closed_ancestor(path, account) {
            mount(Some("tmpfs"), closed, Some("tmpfs"), MsFlags::empty(), Some("mode=755"))?;
        }
        if !path.exists() {
            fs::create_dir_all(path)?;
            let source = format!("/proc/self/fd/{}", folder.as_raw_fd());
            mount(Some(&*source), path, NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE)?;
        }
    }
    umask(old_umask);
    Ok(())
}

/// Returns the highest folder above `path` that the user may not enter.
fn closed_ancestor<'a>(path: &'a Path, account: &Account) -> Option<&'a Path> {
    path.ancestors().skip(1).filter(|folder| account.is_locked_out_of(folder)).last()
}
