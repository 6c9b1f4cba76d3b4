//! The module `verdict`, through which 0.5.0 exported all of `reader::verdicts::judging`.
//!
//! The items that are declared here have successors of the same names, which can grow.

pub use reader::verdicts::Verdict as Ruling;
pub use reader::verdicts::{
    Blocked, Check, Coverage, Dependency, Earlier, EventPositions, Explanation, Facts,
    FaultCoverage, HarnessFacts, Injection, Mark, NodeRole, OperationRow, OutcomeCounts,
    OutcomeKind, Overlap, Seconds, ShardComparison, Step, UnknownKey, Verdict, VerdictDocument,
    Violation, can_fail_from_missing_file, clients, coverage, crashes, detail, injection,
    injections, is_handover, isolation, name_known_bug, name_lease_bug, planted, power, protocol,
    recovery, replicas, revisions, unsuccessful, workload,
};

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CheckName {
    Linearizable,
    Isolation,
    Watches,
    Assertions,
    Programs,
    Crashes,
    Recovery,
    Coverage,
    Power,
    Replicas,
    Restores,
    States,
    Clients,
    Protocol,
    Revisions,
    Planted,
    Messages,
    Shards,
    Promises,
    History,
    Run,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    RefusedChange,
    UnwrittenState,
    ContradictedChange,
    IllegalOrder,
    WrongAnswer,
    NodeBehind,
    StuckChange,
    StuckKey,
    StuckTransaction,
    StuckHandover,
    StuckShard,
    NotServed,
    DifferentStates,
    WrongData,
    EndedEarly,
    UnmatchedAnswers,
    MissingFiles,
    #[serde(skip)]
    Broken(workloads::Rule),
}

pub mod explanation {
    pub use reader::released::scene;
    pub use reader::verdicts::explanation::{Scene, headline, promise};
}

pub mod judging {
    use crate::released::parts::judging::declare_judging;
    pub use reader::verdicts::judging::{
        CheckOptions, STDIN, certificate, crash_states, error_document, is_finished, locate,
        model_flag, original_directory, read_verdict, resident_bytes, threads, try_model,
    };
    use records::plan::{OwnWorkload, PlanRecord as Plan};

    const KEEPS_DAMAGE: bool = false;

    declare_judging! {
        {
            pub statements: Vec<records::Statement>,
            pub waits: Option<Vec<records::recovery::WaitRecord>>,
            pub model: Option<&'static workloads::ExternalModel>,
        }
        { further: Default::default(), }
    }

    impl CheckInput {
        pub fn of_history(name: String, history: history::History) -> Self {
            judging::CheckInput::of_history(name, history).into()
        }
    }

    pub fn judge_folder_of(
        folder: &RunFolder,
        own: OwnWorkload,
        options: &CheckOptions,
    ) -> Result<CheckOutput, Failure> {
        judging::judge_folder_of(folder, own, options).map(CheckOutput::from)
    }

    pub fn read_cluster_events(
        folder: &RunFolder,
    ) -> (Vec<faults::Receipt>, Vec<records::released::Observation>) {
        let (receipts, observations) = judging::read_cluster_events(folder);
        (receipts, records::released::converted(&observations))
    }

    pub mod failover {
        pub const FAILOVER_EVIDENCE: &str = "failover_ms";

        pub fn measured(receipt: &faults::Receipt) -> Option<std::time::Duration> {
            receipt.failover()
        }
    }

    pub mod shortfall {
        use reader::verdicts::judging::shortfall as successor;

        pub struct Shortfall {
            pub remedy: Remedy,
            pub text: String,
        }

        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Remedy {
            Patience,
            Round(Option<String>),
            Operations,
        }

        /// Returns only the shortfalls that would make the verdict unknown.
        pub fn find(
            folder: &records::RunFolder,
            own: records::plan::OwnWorkload,
            waiting_since: Option<history::Nanos>,
            are_links_unused: bool,
        ) -> Vec<Shortfall> {
            let found = successor::find(folder, own, waiting_since, are_links_unused);
            found.into_iter().filter_map(required).collect()
        }

        fn required(shortfall: successor::Shortfall) -> Option<Shortfall> {
            let remedy = match shortfall.remedy {
                successor::Remedy::Patience => Remedy::Patience,
                successor::Remedy::Round(class) => Remedy::Round(class),
                successor::Remedy::Operations => Remedy::Operations,
                successor::Remedy::OptionalRound(_) => return None,
            };
            Some(Shortfall { remedy, text: shortfall.text })
        }
    }
}
