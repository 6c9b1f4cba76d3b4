//! What the machine of a node keeps in memory: its boot id, and its own `/run`, `/tmp` and `/dev/shm`.
//!
//! The files of all machines lie in one tmpfs in the holder's mount namespace, so they outlive every process of a node
//! and end with the run. This process writes them through `/proc/HOLDER/root`. A process that enters a host visits the
//! holder's namespace, clones the mounts of its machine there, and attaches them in its own namespace.
//!
//! An own folder hides the real one, in which programs and the run folder may lie. Needed folders are therefore bound into
//! it. `/tmp` is also an overlay of the real one where the kernel allows that: a node reads the other entries, and changes
//! only copies of them.

use faults::PowerEffect;
use faults::disk::Confined;
use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, OFlag, open};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::stat::Mode;
use nix::unistd::{chroot, fchdir, geteuid, mkdir};
use nix::{NixPath, libc};
use serde::{Deserialize, Serialize};
use std::fs::{self, Permissions};
use std::io;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};

/// The folders that a machine loses with its power.
pub const VOLATILE_FOLDERS: [&str; 3] = ["/run", TMP, "/dev/shm"];
const EFFECTS: [PowerEffect; 3] =
    [PowerEffect::EmptyRun, PowerEffect::EmptyTmp, PowerEffect::EmptyShm];
const TMP: &str = "/tmp";
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
/// Where the holder mounts the tmpfs. The folder exists everywhere, and the holder needs nothing in it.
const STORE: &str = "/dev";
const TRIAL: &str = "/dev/trial";
const NONE: Option<&str> = None;

/// The boot id and the own folders of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// The holder's mount namespace and its root, as paths below `/proc`.
    namespace: PathBuf,
    root: PathBuf,
    /// The folder with everything of this machine, and the file with its boot id, in that namespace.
    store: PathBuf,
    boot_id: PathBuf,
    folders: Vec<OwnFolder>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct OwnFolder {
    path: PathBuf,
    /// Where its content lies in the holder's namespace.
    source: PathBuf,
    overlay: Option<Overlay>,
    /// The paths of the subfolders that stay shared.
    needed: Vec<PathBuf>,
}

/// Shows the real folder beneath an own one. The paths are in the holder's namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Overlay {
    place: PathBuf,
    work: PathBuf,
    /// The mount options for root, and those for a user namespace.
    options: [String; 2],
}

impl Machine {
    /// Describes a machine with these `own` folders, in which the `needed` paths stay visible.
    pub(super) fn new(holder: i32, name: &str, own: &[&str], needed: &[PathBuf]) -> Self {
        let store = Path::new(STORE).join(name);
        let is_folder = |path: &&Path| fs::symlink_metadata(path).is_ok_and(|about| about.is_dir());
        let own = VOLATILE_FOLDERS.into_iter().filter(|path| own.contains(path));
        let folders = own.map(Path::new).filter(is_folder);
        Self {
            namespace: format!("/proc/{holder}/ns/mnt").into(),
            root: format!("/proc/{holder}/root").into(),
            folders: folders.map(|path| OwnFolder::new(path, &store, needed)).collect(),
            boot_id: store.join("boot_id"),
            store,
        }
    }

    /// Gives the machine a new boot id and new folders, and returns these effects.
    pub(super) fn boot(&self) -> io::Result<Vec<PowerEffect>> {
        let store = below(&self.root, &self.store);
        let id = fs::read_to_string("/proc/sys/kernel/random/uuid")?;

        if store.exists() {
            for overlay in self.folders.iter().filter_map(|folder| folder.overlay.as_ref()) {
                // Removing a mount point of another namespace unmounts it there.
                Confined::entry(&below(&self.root, &overlay.place)).remove_empty_folder()?;
            }
            let old = Confined::entry(&store.with_extension(id.trim()));
            Confined::entry(&store).rename(&old)?;
            // What remains ends with the run.
            let _ = old.remove();
        }

        let boot_id = below(&self.root, &self.boot_id);
        fs::create_dir(&store)?;
        Confined::entry(&boot_id).write(id)?;
        fs::set_permissions(boot_id, Permissions::from_mode(0o444))?;
        for folder in &self.folders {
            folder.create(&self.root)?;
        }

        let is_own = |path: &str| self.folders.iter().any(|own| own.path == Path::new(path));
        let mut effects = Vec::new();
        for (path, emptied) in VOLATILE_FOLDERS.into_iter().zip(EFFECTS) {
            if is_own(path) {
                effects.push(emptied);
            }
        }
        effects.push(PowerEffect::NewBootId);
        Ok(effects)
    }

    /// Moves this process into a new mount namespace with the machine's boot id and folders. Makes only system calls, so
    /// it can be used between fork and exec.
    pub(super) fn enter(&self) -> nix::Result<()> {
        leave_mounts()?;
        let (boot_id, clones) = visit(&self.namespace, || {
            let mut clones = [const { None }; VOLATILE_FOLDERS.len()];
            for (clone, folder) in clones.iter_mut().zip(&self.folders) {
                *clone = Some(clone_mounts(AT_FDCWD, folder.content()?)?);
            }
            Ok((clone_mounts(AT_FDCWD, &self.boot_id)?, clones))
        })?;
        attach(&boot_id, Path::new(BOOT_ID))?;
        let mut folders = self.folders.iter().zip(clones.iter().flatten());
        folders.try_for_each(|(folder, clone)| folder.cover(clone))
    }
}

impl OwnFolder {
    /// Describes a machine's own version of the folder `path`, with its files in `store`.
    fn new(path: &Path, store: &Path, needed: &[PathBuf]) -> Self {
        // The subfolder of `path` that contains a needed path: `/tmp/a` for `/tmp/a/b`.
        let entry = |needed: &PathBuf| {
            let name = needed.strip_prefix(path).ok()?.iter().next()?.to_str()?;
            let is_folder = fs::symlink_metadata(path.join(name)).ok()?.is_dir();
            (is_folder && name != "..").then(|| path.join(name))
        };
        let mut needed: Vec<_> = needed.iter().filter_map(entry).collect();
        needed.sort();
        needed.dedup();
        let source = store.join(path.file_name().unwrap_or_default());
        let overlay = (path == Path::new(TMP)).then(|| {
            let place = store.join("overlay");
            let work = store.join("work");
            let layers =
                format!("lowerdir={TMP},upperdir={},workdir={}", source.display(), work.display());
            // The mount tries these alternatives in turn.
            let options = ["redirect_dir=on", "userxattr"].map(|more| format!("{layers},{more}"));
            Overlay { place, work, options }
        });
        Self { path: path.to_owned(), source, overlay, needed }
    }

    /// Returns what a process mounts over the real folder. The first process after a boot mounts the overlay. Runs in the
    /// holder's namespace, and makes only system calls.
    fn content(&self) -> nix::Result<&Path> {
        let Some(Overlay { place, work, options }) = &self.overlay else { return Ok(&self.source) };
        let lock = fs::File::from(open(&self.source, OFlag::O_CLOEXEC, Mode::empty())?);
        lock.lock().map_err(|_| Errno::last())?;
        let kind = Some("overlay");
        let try_mount = |options: &String| {
            mount(kind, place, kind, MsFlags::MS_NOSUID, Some(options.as_str())).is_ok()
        };
        // Only the first process can create `work`. If no overlay is allowed, it binds the own
        // folder.
        if mkdir(work, Mode::S_IRWXU).is_ok() && !options.iter().any(try_mount) {
            mount(Some(&self.source), place, NONE, MsFlags::MS_BIND, NONE)?;
        }
        Ok(place)
    }

    /// Creates the folder below the holder's `root`, as it is after a boot. Of the real folder's entries it gets a
    /// mount point for each needed one, the links of root and of this user, and, except in `/tmp`, an empty copy of
    /// each subfolder.
    fn create(&self, root: &Path) -> io::Result<()> {
        let folder = below(root, &self.source);
        create_like(&folder, &self.path)?;
        if let Some(overlay) = &self.overlay {
            fs::create_dir(below(root, &overlay.place))?;
        }

        for entry in fs::read_dir(&self.path)?.flatten() {
            let real = entry.path();
            let name = entry.file_name();
            let copy = folder.join(&name);
            let metadata = entry.metadata();
            // An error means that another program has just removed the entry.
            let _ = match metadata {
                _ if self.needed.contains(&real) => fs::create_dir(copy),
                // A copy would evade the kernel's protection against the links of other users.
                Ok(metadata)
                    if metadata.is_symlink()
                        && [0, geteuid().as_raw()].contains(&metadata.uid()) =>
                {
                    fs::read_link(real).and_then(|to| symlink(to, copy))
                }
                _ if self.path == Path::new(TMP) => Ok(()),
                // Packages expect folders such as `/run/mysqld`, which a machine creates when it boots.
                Ok(metadata) if metadata.is_dir() => create_like(&copy, &real),
                _ => Ok(()),
            };
        }
        Ok(())
    }

    /// Mounts `own` over the real folder. Makes only system calls.
    fn cover(&self, own: &OwnedFd) -> nix::Result<()> {
        let real = open(&self.path, OFlag::O_PATH | OFlag::O_CLOEXEC, Mode::empty())?;
        attach(own, &self.path)?;
        for path in &self.needed {
            let name = Path::new(path.file_name().unwrap_or_default());
            match clone_mounts(&real, name).and_then(|shared| attach(&shared, path)) {
                // The folder has been removed since the run began.
                Ok(()) | Err(Errno::ENOENT) => {}
                failed => return failed,
            }
        }
        Ok(())
    }
}

/// Mounts the tmpfs for all machines in a new namespace, and tries the calls that [`Machine::enter`] needs. Runs in the
/// holder, and makes only system calls.
pub(super) fn create_store() -> nix::Result<OwnedFd> {
    leave_mounts()?;
    mount(Some("tmpfs"), STORE, Some("tmpfs"), MsFlags::MS_NOSUID, Some("mode=700"))?;
    let trial = Path::new(TRIAL);
    mkdir(trial, Mode::S_IRWXU)?;
    let clone = visit(Path::new("/proc/self/ns/mnt"), || clone_mounts(AT_FDCWD, trial))?;
    attach(&clone, trial).map(|()| clone)
}

/// Enters a copy of the mount namespace, from which no mount spreads back.
fn leave_mounts() -> nix::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE)
}

/// Calls `work` in another mount namespace, and returns to the same root and working directory.
fn visit<T>(namespace: &Path, work: impl FnOnce() -> nix::Result<T>) -> nix::Result<T> {
    let hold = |path: &Path, flags| open(path, flags | OFlag::O_CLOEXEC, Mode::empty());
    let home = hold(Path::new("/proc/self/ns/mnt"), OFlag::O_RDONLY)?;
    let root = hold(Path::new("/"), OFlag::O_PATH)?;
    let folder = hold(Path::new("."), OFlag::O_PATH);
    setns(hold(namespace, OFlag::O_RDONLY)?, CloneFlags::CLONE_NEWNS)?;
    let done = work();
    setns(home, CloneFlags::CLONE_NEWNS)?;
    fchdir(root).and_then(|()| chroot("."))?;
    // A working directory that the user may not enter is of no use to the process.
    let _ = folder.and_then(fchdir);
    done
}

/// Returns a copy of the mounts at and below `path` in `folder`, which belongs to no namespace yet.
fn clone_mounts(folder: impl AsFd, path: &Path) -> nix::Result<OwnedFd> {
    const OPEN_TREE_CLONE: libc::c_int = 1;
    const AT_RECURSIVE: libc::c_int = 0x8000;
    let flags = OPEN_TREE_CLONE | AT_RECURSIVE | libc::O_CLOEXEC;
    // SAFETY: the path is a C string that outlives the call.
    let fd = path.with_nix_path(|path| unsafe {
        libc::syscall(libc::SYS_open_tree, folder.as_fd().as_raw_fd(), path.as_ptr(), flags)
    })?;
    // SAFETY: the kernel has just created this descriptor, and nothing else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(Errno::result(fd)? as RawFd) })
}

fn attach(mounts: &OwnedFd, at: &Path) -> nix::Result<()> {
    const MOVE_MOUNT_F_EMPTY_PATH: libc::c_int = 4;
    let from = mounts.as_raw_fd();
    let flags = MOVE_MOUNT_F_EMPTY_PATH;
    // SAFETY: both paths are C strings that outlive the call.
    let done = at.with_nix_path(|at| unsafe {
        libc::syscall(libc::SYS_move_mount, from, c"".as_ptr(), libc::AT_FDCWD, at.as_ptr(), flags)
    })?;
    Errno::result(done).map(drop)
}

/// Creates an empty folder with the mode of `model`, and with its owner if this user may give files away.
fn create_like(folder: &Path, model: &Path) -> io::Result<()> {
    let about = fs::metadata(model)?;
    fs::create_dir(folder)?;
    let _ = chown(folder, Some(about.uid()), Some(about.gid()));
    fs::set_permissions(folder, Permissions::from_mode(about.mode() | 0o700))
}

fn below(root: &Path, path: &Path) -> PathBuf {
    root.join(path.trim_prefix("/"))
}
