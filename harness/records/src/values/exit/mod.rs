//! The exit codes, and the sentence that `--help` prints for each.
//!
//! The numbers are the same as Jepsen's. Scripts depend on them, so they do not change. Only `main` turns an outcome
//! into a code, and 2 always means unknown: the argument parser's own exit code 2 is remapped to 254.

mod failure;

pub use failure::{ErrorCategory, Failure, nearest};

use super::verdict::Verdict;
use std::process::ExitCode;

/// How a `harness` command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Everything that was judged is valid.
    Valid,
    /// A check found something a correct system cannot do.
    Invalid,
    /// No violation was found, but too little was observed to call the run valid.
    Unknown,
    /// Bad arguments or unreadable input: nothing ran.
    Usage,
    /// The harness or its environment failed, and no violation was found before that.
    Error,
    /// Stopped by SIGINT, SIGTERM or SIGHUP, and no violation was found in what was recorded.
    Interrupted,
}

impl Exit {
    /// Every exit code, in the order in which `--help` lists them.
    pub const ALL: [Self; 6] =
        [Self::Valid, Self::Invalid, Self::Unknown, Self::Usage, Self::Error, Self::Interrupted];

    /// Returns the exit code as a number.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Valid => 0,
            Self::Invalid => 1,
            Self::Unknown => 2,
            Self::Usage => 254,
            Self::Error => 255,
            Self::Interrupted => 130,
        }
    }

    /// Returns the sentence that `--help` prints for this code.
    #[must_use]
    pub const fn sentence(self) -> &'static str {
        match self {
            Self::Valid => "valid: every check passed",
            Self::Invalid => "invalid: a check failed; the counterexample is in the run folder",
            Self::Unknown => "unknown: nothing wrong seen, but too little to call it valid",
            Self::Usage => "bad arguments or unreadable input; nothing ran",
            Self::Error => "the harness or its environment failed; nothing was judged",
            Self::Interrupted => "interrupted, and no violation in what was recorded",
        }
    }

    /// Returns the worse of two outcomes, for commands with several runs. From worst to best: invalid, error, bad
    /// arguments, interrupted, unknown, valid. A violation is never hidden by an error, and an interruption outranks
    /// unknown because the remaining runs did not happen.
    #[must_use]
    pub fn worse(self, other: Self) -> Self {
        if other.rank() > self.rank() { other } else { self }
    }

    const fn rank(self) -> u8 {
        match self {
            Self::Valid => 0,
            Self::Unknown => 1,
            Self::Interrupted => 2,
            Self::Usage => 3,
            Self::Error => 4,
            Self::Invalid => 5,
        }
    }
}

impl From<Verdict> for Exit {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Valid => Self::Valid,
            Verdict::Unknown => Self::Unknown,
            Verdict::Error => Self::Error,
            Verdict::Invalid => Self::Invalid,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

#[cfg(test)]
mod tests {
    use super::Exit;

    #[test]
    fn worst_wins() {
        let order = [
            Exit::Valid,
            Exit::Unknown,
            Exit::Interrupted,
            Exit::Usage,
            Exit::Error,
            Exit::Invalid,
        ];
        for (low, better) in order.iter().enumerate() {
            for worse in &order[low..] {
                assert_eq!(better.worse(*worse), *worse);
                assert_eq!(worse.worse(*better), *worse);
            }
        }
    }
}
