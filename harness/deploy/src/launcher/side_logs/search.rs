//! Finds the files that receive a node's error output, by looking at its processes in `/proc`.
//!
//! These are a redirected standard error, the files at the end of a pipe, and the files that a sanitizer's option
//! `log_path` names. No other file is read, and nothing that was there before, so an old or quoted report accuses no node.
//!
//! Files and folders are held by `O_PATH`. They thus stay reachable when the node's mounts have ended with it, and a
//! simulated disk does not count them as open.

use super::{NodeLog, Offsets};
use records::logs::sanitizer_log_path;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use systems::OWN_PROGRAM;

/// The most files, and the most folders, that are held for one node.
const HELD_LIMIT: usize = 32;
/// The times of files come from a coarse clock.
const FILE_TIME_ERROR: Duration = Duration::from_millis(10);

/// A file that receives error output.
pub(super) struct SideFile {
    /// The path as the node sees it.
    pub(super) path: PathBuf,
    handle: File,
    /// Where the output of this start of the node begins.
    pub(super) start: u64,
    /// Where the next line begins.
    pub(super) offset: u64,
    /// How many further lines belong to the last report.
    pub(super) lines_to_copy: usize,
}

impl SideFile {
    /// Keeps the time of access if it may, because that time tells whether a node has read the file.
    pub(super) fn open(&self) -> io::Result<File> {
        let link = link_to(&self.handle);
        open_with(&link, libc::O_NOATIME).or_else(|_| File::open(&link))
    }
}

/// The search for one start of a node.
pub(in super::super) struct FileSearch {
    pub(super) log: NodeLog,
    /// The files by device and inode.
    pub(super) files: BTreeMap<(u64, u64), SideFile>,
    pub(super) earlier_offsets: Offsets,
    /// The folder to which only this node writes.
    own_folder: PathBuf,
    began: SystemTime,
    /// The values of `log_path` in the node's command. A server may overwrite its environment in `/proc`.
    log_paths: Vec<PathBuf>,
    /// Each absolute `log_path`, with its folder.
    folders: BTreeMap<PathBuf, File>,
    /// The IDs of the processes, as they know them.
    pids: BTreeSet<String>,
}

impl FileSearch {
    /// Call this before the node starts, with its data folder and the variables of its command.
    pub(in super::super) fn new(log: NodeLog, data: &Path, env: &[(String, String)]) -> Self {
        let log_paths = env.iter().filter_map(|(name, value)| sanitizer_log_path(name, value));
        Self {
            log,
            files: BTreeMap::new(),
            earlier_offsets: Offsets::new(),
            own_folder: data.parent().unwrap_or(data).to_owned(),
            began: SystemTime::now() - FILE_TIME_ERROR,
            log_paths: log_paths.map(PathBuf::from).collect(),
            folders: BTreeMap::new(),
            pids: BTreeSet::new(),
        }
    }

    pub(super) fn into_offsets(self) -> Offsets {
        self.files.into_values().map(|file| (file.path, file.offset)).collect()
    }

    /// Adds the new files. Errors are ignored, because a process may end at any time.
    pub(super) fn look(&mut self, pids: &[i32]) {
        let mut processes =
            Vec::from_iter(pids.iter().map(|pid| PathBuf::from(format!("/proc/{pid}"))));
        // The forks of the supervisor that enclose a sandbox may see the files of the live node.
        let own_program = fs::read_link(OWN_PROGRAM).ok();
        processes.retain(|process| fs::read_link(process.join("exe")).ok() != own_program);
        let outputs =
            processes.iter().flat_map(|process| ["fd/1", "fd/2"].map(|fd| process.join(fd)));
        let pipes =
            BTreeSet::from_iter(outputs.flat_map(fs::read_link).filter(|to| to.is_relative()));
        for process in &processes {
            let _ = self.add_folders(process);
            let _ = self.add_output(&process.join("fd/2"));
            for output in outputs_of_reader(process, &pipes) {
                let _ = self.add_output(&output);
            }
        }
        for (path, link) in self.sanitizer_files() {
            if let Ok(handle) = open_with(&link, libc::O_PATH) {
                let _ = self.add(path, handle, 0);
            }
        }
    }

    /// Notes the ID of a process, and the folders to which its sanitizers write.
    fn add_folders(&mut self, process: &Path) -> io::Result<()> {
        let environment = fs::read(process.join("environ"))?;
        let environment = String::from_utf8_lossy(&environment);
        let variables = environment.split('\0').filter_map(|entry| entry.split_once('='));
        let own = variables.filter_map(|(name, value)| sanitizer_log_path(name, value));
        for log_path in own.map(PathBuf::from).chain(self.log_paths.clone()) {
            self.pids.extend(last_value(&process.join("status"), "NSpid:"));
            let log_path = fs::read_link(process.join("cwd"))?.join(log_path);
            // Reach the folder through the root of the process, whose mounts may differ from those here.
            let mut folder = process.join("root");
            folder.extend(log_path.parent().into_iter().flatten().skip(1));
            if self.folders.len() < HELD_LIMIT
                && let Ok(handle) = open_with(&folder, libc::O_PATH)
            {
                self.folders.insert(log_path, handle);
            }
        }
        Ok(())
    }

    /// Returns the new files that are named like `LOG_PATH.PID`: each path, and a link by which it can be opened.
    fn sanitizer_files(&self) -> Vec<(PathBuf, PathBuf)> {
        let mut found = Vec::new();
        for (log_path, folder) in &self.folders {
            let prefix = format!("{}.", log_path.file_name().unwrap_or_default().display());
            // Other nodes and other runs may write to any other folder.
            let is_own_pid = |part: &str| {
                self.pids.contains(part)
                    || (log_path.starts_with(&self.own_folder) && part.parse::<u32>().is_ok())
            };
            for entry in fs::read_dir(link_to(folder)).into_iter().flatten().flatten() {
                let name = entry.file_name().to_string_lossy().into_owned();
                if name.strip_prefix(&prefix).is_some_and(|rest| rest.split('.').any(is_own_pid))
                    && let Ok(modified) = entry.metadata().and_then(|about| about.modified())
                    && modified >= self.began
                {
                    found.push((log_path.with_file_name(name), entry.path()));
                }
            }
        }
        found
    }

    /// Adds the file behind a descriptor of a process.
    fn add_output(&mut self, descriptor: &Path) -> io::Result<()> {
        let handle = open_with(descriptor, libc::O_PATH)?;
        let path = fs::read_link(link_to(&handle))?;
        let about = handle.metadata()?;
        let earlier = self.earlier_offsets.get(&path).copied();
        let is_new = match about.created() {
            Ok(created) => created >= self.began,
            // A simulated disk does not tell when a file was created.
            Err(_) => earlier.is_none() && path.starts_with(&self.own_folder),
        };
        let offset = if is_new || is_overwriting(descriptor) {
            0
        } else {
            earlier.unwrap_or(u64::MAX).min(about.len())
        };
        self.add(path, handle, offset)
    }

    /// Adds a file unless it is known, is the log, or is no regular file.
    fn add(&mut self, path: PathBuf, handle: File, offset: u64) -> io::Result<()> {
        let id = |about: &Metadata| (about.dev(), about.ino());
        let about = handle.metadata()?;
        let is_log = id(&about) == id(&fs::metadata(&self.log.path)?);
        if about.is_file() && !is_log && self.files.len() < HELD_LIMIT {
            let file = SideFile { path, handle, start: offset, offset, lines_to_copy: 0 };
            self.files.entry(id(&about)).or_insert(file);
        }
        Ok(())
    }
}

/// Returns the descriptors to which a process only writes, if it reads one of the `pipes`, as `tee` does.
fn outputs_of_reader(process: &Path, pipes: &BTreeSet<PathBuf>) -> Vec<PathBuf> {
    let mut outputs = Vec::new();
    if pipes.is_empty() {
        return outputs;
    }
    let mut is_reader = false;
    for entry in fs::read_dir(process.join("fd")).into_iter().flatten().flatten() {
        // The permissions of the link show how the descriptor was opened.
        match entry.metadata().map(|about| about.mode() & (libc::S_IRUSR | libc::S_IWUSR)) {
            Ok(libc::S_IWUSR) => outputs.push(entry.path()),
            Ok(libc::S_IRUSR) => {
                is_reader |= fs::read_link(entry.path()).is_ok_and(|to| pipes.contains(&to));
            }
            _ => {}
        }
    }
    if is_reader { outputs } else { Vec::new() }
}

/// Returns whether a descriptor is known to be opened as by a shell's `>`, and not by `>>`.
fn is_overwriting(descriptor: &Path) -> bool {
    let info = descriptor.to_string_lossy().replace("/fd/", "/fdinfo/");
    let flags = last_value(Path::new(&info), "flags:").unwrap_or_default();
    i32::from_str_radix(&flags, 8).is_ok_and(|flags| flags & libc::O_APPEND == 0)
}

/// Returns the last word of the line that begins with `key` in a file of `/proc`.
fn last_value(path: &Path, key: &str) -> Option<String> {
    let text = fs::read_to_string(path).ok()?;
    let line = text.lines().find(|line| line.starts_with(key))?;
    line.split_whitespace().next_back().map(str::to_owned)
}

fn open_with(path: &Path, flags: i32) -> io::Result<File> {
    File::options().read(true).custom_flags(flags).open(path)
}

fn link_to(handle: &File) -> PathBuf {
    format!("/proc/self/fd/{}", handle.as_raw_fd()).into()
}
