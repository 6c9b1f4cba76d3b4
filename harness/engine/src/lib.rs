//! Executes one run, from a plan to a verdict.
//!
//! [`execute`] takes a resolved [`Plan`](plans::Plan) and an empty run folder, and returns when everything that it started has
//! ended. It reports progress as [events](records::event::Event) and writes everything that the checks need to the
//! folder as it happens. If the harness is killed at any moment, `harness check` can therefore still judge the folder.
//!
//! The phases are deploy → elect → work → heal → settle → final reads → stop → check → report. Read `run` first,
//! which shows them in one function. Their modules are in `phases`:
//!
//! 1. The nodes start behind their proxies (`start`), and the run waits until they can take work (`opening`)
//!    and have all joined (`formation`).
//! 2. The clients work while the nemesis plays the schedule (`work`), if need be for longer (`extension`). After each
//!    recovery, the cluster is asked for the keys that rest (`read_back`). If the load alone is too much for the system
//!    (`overload`), the work ends before the first fault, and `attempts` starts the seed again with a gentler plan.
//! 3. All faults are healed, and the system has to recover within its limit (`load::settle`). If the
//!    workload only promises that the nodes agree after a delay, the run then waits for that long.
//! 4. Every key is read through every node (`load::final_reads`), and every node is asked for digests of
//!    its own state (`replicas`), and for those of its shards.
//! 5. The nodes stop (`stop`). Only then are the files judged, as `harness check` would judge them (`judge`).
//!
//! The user's own programs run in steps 1, 2 and 4, beside the clients or in their place (`programs`). `load` has all
//! that differs between a run with clients and one with only programs.
//!
//! The phases share a `context`. Beside them, each `worker` is a client, the `observer` follows the leader, `nemesis`
//! connects the faults with the run, and `crash_states` starts second servers on what a power loss would have left.
//!
//! A signal ends a run early, and with `--fail-fast` so does the first violation (`monitors`). The run then heals,
//! stops and judges what it has; after a wrong answer, it first makes a last read-back. Otherwise a node that has
//! crashed is started again, and so is a stuck cluster (`monitors::cure`). A system that stays stuck ends steps 3 and 4.
//!
//! Every wait has a limit. If something outside the system under test fails, the run
//! returns a [`Failure`](records::values::exit::Failure), which names the node if there is one, and the verdict
//! document says `error`. The history recorded before the failure is still judged, because a violation in it is real.
//! Nothing is judged if nodes connected to each other without the proxies, if a host of the nodes was lost
//! (`monitors::audits`), or if a node crashed and none has ever served (`opening`).

#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod attempts;
mod context;
pub mod crash_states;
mod execution;
pub mod live_view;
mod load;
mod monitors;
mod nemesis;
pub mod observer;
mod phases;
mod programs;
mod read_back;
mod replicas;
mod run;
mod signals;
#[cfg(any(test, feature = "simulation"))]
pub mod simulation;
mod waiting;
pub(crate) mod worker;

pub use execution::{execute, execute_embedded};
pub use phases::start::settings as start_settings;
use records::values::exit::Exit;
pub use signals::{Signals, StopHandlers};
use std::sync::Arc;
use std::time::Duration;
use systems::{ClientObservers, ClientSettings};
use verdict::VerdictDocument;
use verdict::judging::CheckOptions;
use workloads::KvClient;

/// Options that affect how a run is judged or shown, but not what it does. They are not part of the plan.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// Whether the run ends at the first violation.
    pub fail_fast: bool,
    /// Whether violations are planted into copies of a valid history.
    pub prove: bool,
    /// The time limit of the search.
    pub budget: Duration,
    /// The memory limit of the search, in bytes.
    pub memory_bytes: u64,
    /// Whether the packet network writes its packets to a file.
    pub capture: bool,
    /// The file that carries moments from run to run.
    pub moments: Option<std::path::PathBuf>,
    /// How long clients work at most, in a replay of only the start of a plan.
    pub work_limit: Option<Duration>,
    /// Whether the plan has the default rate, so that the work ends if that overloads the system.
    pub may_lower_rate: bool,
    /// The failed crash states of an earlier run, which this run tries in place of its work.
    pub kept_states: Option<Arc<crash_states::KeptStateTrials>>,
}

impl Default for RunOptions {
    fn default() -> Self {
        let CheckOptions { prove, budget, memory_bytes, .. } = CheckOptions::default();
        Self {
            fail_fast: false,
            prove,
            budget,
            memory_bytes,
            capture: false,
            moments: None,
            work_limit: None,
            may_lower_rate: false,
            kept_states: None,
        }
    }
}

/// Creates a client in place of the system's own.
pub type NewClient =
    Arc<dyn Fn(&ClientSettings, &ClientObservers) -> Box<dyn KvClient> + Send + Sync>;

/// The program that hosts a run.
enum Host {
    /// The `harness` program.
    Harness,
    /// A user's test, which shares the process with other tests and may bring a client.
    Test(Option<NewClient>),
}

impl Host {
    fn is_test(&self) -> bool {
        matches!(self, Self::Test(_))
    }

    fn client(&self) -> Option<NewClient> {
        match self {
            Self::Harness => None,
            Self::Test(client) => client.clone(),
        }
    }
}

/// The result of a run that was not aborted by a failure.
#[derive(Clone, Debug)]
pub struct RunResult {
    /// The exit code.
    pub exit: Exit,
    /// The verdict document.
    pub verdict: VerdictDocument,
}

/// Why the work ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EndReason {
    /// The planned time is over.
    Complete,
    /// A signal arrived.
    Interrupted,
    /// The run has found a violation.
    Violated,
    /// The run has found a violation, and must ask the cluster what became of the changes that answers have missed.
    WrongAnswer,
    /// The system has missed its recovery limit.
    Stuck,
}

#[cfg(test)]
mod tests;
