//! Computes how much memory a search may use, so that the whole process stays within `--memory` and its own limits.

use records::values::memory::allowed_bytes;

/// The minimum memory for a search, unless the limit itself is smaller. The loaded history may already exceed the
/// limit, and a search without memory cannot decide anything.
const MIN_SEARCH_BYTES: u64 = 64 << 20;

/// Returns how many bytes of `limit` this process has not used yet, but at least
/// [`MIN_SEARCH_BYTES`] if `limit` allows it.
pub(super) fn remaining(limit: u64) -> u64 {
    let used = resident().unwrap_or(0);
    remaining_after(limit, used).min(allowed_bytes().saturating_sub(used))
}

fn remaining_after(limit: u64, used: u64) -> u64 {
    limit.saturating_sub(used).max(limit.min(MIN_SEARCH_BYTES))
}

/// Returns whether this process needs more than `limit` bytes.
pub(super) fn exceeds(limit: u64) -> bool {
    let limit = limit.min(allowed_bytes());
    let is_above = || resident().is_some_and(|used| used > limit);
    // The allocator may hold on to the memory of a history that was checked earlier. Release it, and measure again.
    #[cfg(target_env = "gnu")]
    if is_above() {
        // SAFETY: `malloc_trim` has no preconditions, and only releases memory that is free.
        unsafe { libc::malloc_trim(0) };
    }
    is_above()
}

/// Returns the resident size of this process in bytes, or `None` if the operating system does not report it.
#[cfg(not(target_os = "macos"))]
pub fn resident() -> Option<u64> {
    records::values::memory::status_bytes("VmRSS:")
}

/// Returns the resident size of this process in bytes, or `None` if the operating system does not report it.
#[cfg(target_os = "macos")]
pub fn resident() -> Option<u64> {
    let mut task = std::mem::MaybeUninit::<libc::proc_taskinfo>::zeroed();
    let size = size_of::<libc::proc_taskinfo>() as libc::c_int;
    // SAFETY: the call writes at most `size` bytes, and the struct is valid with any bytes.
    unsafe {
        let pid = libc::getpid();
        let buffer = task.as_mut_ptr().cast();
        let written = libc::proc_pidinfo(pid, libc::PROC_PIDTASKINFO, 0, buffer, size);
        (written == size).then(|| task.assume_init().pti_resident_size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_counts_and_a_search_always_has_some() {
        let mib = |count: u64| count << 20;
        for (limit, used, expected) in [
            // The search gets what the process has not used yet.
            (2048, 0, 2048),
            (2048, 900, 1148),
            // It gets at least 64 MiB.
            (2048, 2040, 64),
            (2048, 9000, 64),
            // It never gets more than the limit.
            (10, 0, 10),
            (10, 9, 10),
        ] {
            assert_eq!(remaining_after(mib(limit), mib(used)), mib(expected), "{limit} {used}");
        }
    }

    #[test]
    fn this_process_has_a_size() {
        let size = resident().unwrap();
        assert!((1 << 20..1 << 40).contains(&size), "{size}");
    }
}
