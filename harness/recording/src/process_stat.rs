//! Reads the state of a process or a thread from `/proc/PID/stat`.

use std::fs::File;
use std::io::Read;
use std::time::Duration;

/// The fields of a `stat` line that the harness uses.
#[derive(Debug, PartialEq, Eq)]
pub struct ProcessStat {
    /// A letter such as `R`, `S`, `D`, `T` or `Z`.
    pub state: char,
    /// The id of the parent.
    pub parent: i32,
    /// The id of the process group.
    pub group: i32,
    /// The user and system time of all threads.
    pub cpu: Duration,
    /// When the process started, in clock ticks since boot.
    pub started: u64,
    /// The status that `waitpid` would return.
    pub wait_status: Option<i32>,
}

impl ProcessStat {
    /// Reads the line of a process or a thread. `id` names its folder below `/proc`. Returns `None` if it is gone.
    pub fn read(id: impl std::fmt::Display) -> Option<Self> {
        // This runs for every process of the machine, and `fs::read` would take several system calls.
        let mut line = [0; 2048];
        let length = File::open(format!("/proc/{id}/stat")).ok()?.read(&mut line).ok()?;
        Self::parse(&line[..length])
    }

    fn parse(line: &[u8]) -> Option<Self> {
        // The second field is the name in parentheses, which may hold any bytes.
        let after_name = line.rsplit(|byte| *byte == b')').next()?;
        let fields = Vec::from_iter(str::from_utf8(after_name).ok()?.trim().split(' '));
        // The numbers are those of proc(5).
        let field = |number: usize| fields.get(number - 3);

        let ticks = field(14)?.parse::<u64>().ok()? + field(15)?.parse::<u64>().ok()?;
        Some(Self {
            state: field(3)?.parse().ok()?,
            parent: field(4)?.parse().ok()?,
            group: field(5)?.parse().ok()?,
            // A tick is a hundredth of a second on every machine that Linux supports today.
            cpu: Duration::from_millis(10 * ticks),
            started: field(22)?.parse().ok()?,
            wait_status: field(52).and_then(|status| status.parse().ok()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fields_are_found_behind_any_name() {
        let line = b"7 (a) \xc3) S 1 8 9 0 -1 4194304 100 0 0 0 12 30 0 0 20 0 1 0 5 6 7\n";
        let stat = ProcessStat::parse(line).unwrap();
        assert_eq!((stat.state, stat.parent, stat.group, stat.started), ('S', 1, 8, 5));
        assert_eq!(stat.cpu, Duration::from_millis(420), "12 ticks of user and 30 of system time");
        assert_eq!(ProcessStat::parse(b"7 (a) S 1"), None, "the line is too short");
    }
}
