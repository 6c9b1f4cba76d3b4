//! How much memory the operating system allows this process, and how the process ends if it needs more.

use super::exit::Exit;
use nix::libc;
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit};
use std::alloc::{GlobalAlloc, Layout, System};
use std::fs;
use std::path::Path;
use std::sync::LazyLock;

/// Returns the resident size up to which this process is safe from `ulimit -v`, `ulimit -d` and the limit of its cgroup.
pub fn allowed_bytes() -> u64 {
    static ALLOWED: LazyLock<u64> = LazyLock::new(|| {
        let resident = status_bytes("VmRSS:").unwrap_or(0);
        // These limits also count what is reserved, and a growing vector reserves up to twice its size.
        let within = |resource, field| {
            let room = resource_limit(resource)?.saturating_sub(status_bytes(field).unwrap_or(0));
            Some(resident + room / 2)
        };
        // The kernel kills a process at the limit of its cgroup, so a quarter is left for other processes and for peaks.
        let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let of_cgroup =
            cgroup_limit(&groups, Path::new("/sys/fs/cgroup")).map(|limit| limit / 4 * 3);

        let limits = [
            within(Resource::RLIMIT_AS, "VmSize:"),
            within(Resource::RLIMIT_DATA, "VmData:"),
            of_cgroup,
        ];
        limits.into_iter().flatten().min().unwrap_or(u64::MAX)
    });
    *ALLOWED
}

fn resource_limit(resource: Resource) -> Option<u64> {
    let (soft, _) = getrlimit(resource).ok()?;
    (soft != RLIM_INFINITY).then_some(soft)
}

/// Returns a size in `/proc/self/status`, such as that of the field `VmRSS:`.
pub fn status_bytes(field: &str) -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    let kibibytes: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes << 10)
}

/// Returns the lowest memory limit of the `groups` in `/proc/self/cgroup` and of their parents.
fn cgroup_limit(groups: &str, mount: &Path) -> Option<u64> {
    let mut limits = Vec::new();
    for line in groups.lines() {
        let (top, group, file) = match Vec::from_iter(line.splitn(3, ':'))[..] {
            [_, "", group] => (mount.to_owned(), group, "memory.max"),
            [_, "memory", group] => (mount.join("memory"), group, "memory.limit_in_bytes"),
            _ => continue,
        };
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            let text = fs::read_to_string(top.join(group).join(file)).unwrap_or_default();
            limits.extend(text.trim().parse::<u64>());
        }
    }
    limits.into_iter().min()
}

/// The allocator of the programs. If the system refuses memory, it ends the process with an error instead of an abort.
///
/// A check stops at [`allowed_bytes`], but it measures only from time to time, and other work does not measure at all.
pub struct Allocator;

impl Allocator {
    /// Keeps threads from using up `ulimit -v`, as glibc reserves 64 MiB for each. Call this before any thread starts.
    pub fn limit_arenas() {
        #[cfg(target_env = "gnu")]
        if resource_limit(Resource::RLIMIT_AS).is_some() {
            // SAFETY: `mallopt` has no preconditions.
            unsafe { libc::mallopt(libc::M_ARENA_MAX, 1) };
        }
    }
}

fn or_exit(memory: *mut u8) -> *mut u8 {
    const MESSAGE: &str = "error: out of memory\n\
        hint: raise `ulimit -v` and `ulimit -d`, or set a lower `--memory` for a check\n";
    if memory.is_null() {
        // SAFETY: the message outlives the call. Neither call allocates.
        unsafe {
            libc::write(libc::STDERR_FILENO, MESSAGE.as_ptr().cast(), MESSAGE.len());
            libc::_exit(Exit::Error.code().into());
        }
    }
    memory
}

// SAFETY: each method passes its arguments on to the system's allocator, and returns its result.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same contract.
        or_exit(unsafe { System.alloc(layout) })
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same contract.
        or_exit(unsafe { System.alloc_zeroed(layout) })
    }

    unsafe fn realloc(&self, memory: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller keeps the same contract.
        or_exit(unsafe { System.realloc(memory, layout, size) })
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the same contract.
        unsafe { System.dealloc(memory, layout) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_a_cgroup_and_its_parents_counts() {
        let mount = tempfile::tempdir().unwrap();
        for (file, limit) in [
            ("ci/memory.max", "500\n"),
            ("ci/job/memory.max", "max\n"),
            ("memory/memory.limit_in_bytes", "300\n"),
        ] {
            let path = mount.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, limit).unwrap();
        }

        for (groups, expected, why) in [
            ("0::/ci/job", Some(500), "the parent has a limit"),
            ("0::/other", None, "no group has a limit"),
            (
                "5:cpu:/ci\n4:memory:/docker/1",
                Some(300),
                "a container of version 1 sees its group at the top",
            ),
        ] {
            assert_eq!(cgroup_limit(groups, mount.path()), expected, "{why}");
        }
    }
}
