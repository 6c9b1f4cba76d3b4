//! The released command line. Its types parse with their successors.

use crate::args;
pub use crate::args::{
    CheckArgs, FormatArg, GenerateArgs, GeneratedFile, HelpArgs, HuntArgs, ListArgs, ListTopic,
    MergeArgs, NightArgs, NightlyArgs, OutputArgs, ReportArgs, ReportKind, ServeArgs, Shard,
    ShrinkArgs, SimulateArgs,
};
use clap::{ArgMatches, Command, CommandFactory, Error, FromArgMatches, Subcommand};
use history::NodeId;
use records::values::exit::Failure;
use records::values::seed::Seed;
use runner::deployment::{disk_server, supervisor};
use runner::plans::Request;
use runner::systems::{Isolation, maelstrom};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// Declares `RunArgs`, whose fields are divided between the request and the flags of the command itself.
macro_rules! run_args {
    (request { $($asked:ident: $asked_type:ty,)* } own { $($own:ident: $own_type:ty,)* }) => {
        #[derive(Clone, Debug)]
        pub struct RunArgs {
            $(pub $asked: $asked_type,)*
            $(pub $own: $own_type,)*
        }

        impl From<RunArgs> for args::RunArgs {
            fn from(old: RunArgs) -> Self {
                let mut request = Request::default();
                $(request.$asked = old.$asked;)*
                // A released replay ignores `time`, and plays its whole plan.
                request.min_time = old.replay.is_some().then_some(request.time);
                let exact = Default::default();
                Self { request, capture: false, moments: None, jobs: 1, exact, $($own: old.$own,)* }
            }
        }

        impl From<args::RunArgs> for RunArgs {
            fn from(new: args::RunArgs) -> Self {
                let time = new.request.least_time();
                Self { time, ..Self { $($asked: new.request.$asked,)* $($own: new.$own,)* } }
            }
        }
    };
}

run_args! {
    request {
        system: String,
        bin: Option<PathBuf>,
        workload: Option<String>,
        isolation: Option<Isolation>,
        consistency: Option<String>,
        faults: Option<String>,
        nodes: Option<u16>,
        clients: usize,
        rate: Option<u32>,
        time: Duration,
        seed: Option<Seed>,
        bug: Option<String>,
        keys: usize,
        attempt: Option<Duration>,
        slow_node: Option<NodeId>,
        snapshot_every: Option<u64>,
        lease_drift: Option<u32>,
        heartbeat: Option<Duration>,
        election: Option<Duration>,
        pre_vote: Option<bool>,
        schedule: Option<PathBuf>,
        arguments: Vec<String>,
    } own {
        replay: Option<PathBuf>,
        count: Option<u64>,
        until_failure: bool,
        fail_fast: bool,
        prove: bool,
        results: PathBuf,
        output: OutputArgs,
    }
}

/// Declares `Verb` with the variants that are the same in its successor, and two that are not.
macro_rules! verb {
    ($($(#[$feature:meta])? $name:ident($args:ty),)* ; $($last:ident($last_args:ty),)*) => {
        #[derive(Debug)]
        pub enum Verb {
            Run(Box<RunArgs>),
            $($(#[$feature])? $name($args),)*
            Guardian(supervisor::Args),
            $($last($last_args),)*
        }

        impl From<args::Command> for Verb {
            fn from(command: args::Command) -> Self {
                match command {
                    args::Command::Run(args) => Self::Run(Box::new((*args).into())),
                    // The released enum cannot grow, so a command that it lacks can only be explained.
                    args::Command::Init(_) => Self::Help(HelpArgs { topic: Some("init".to_owned()) }),
                    args::Command::Clean(_) => Self::Help(HelpArgs { topic: Some("clean".to_owned()) }),
                    args::Command::Logs(_) => Self::Help(HelpArgs { topic: Some("logs".to_owned()) }),
                    args::Command::Retest(_) => Self::Help(HelpArgs { topic: Some("retest".to_owned()) }),
                    #[cfg(feature = "reference")]
                    args::Command::Backup(_) => Self::Help(HelpArgs { topic: Some("backup".to_owned()) }),
                    #[cfg(feature = "reference")]
                    args::Command::Playground => Self::Help(HelpArgs { topic: Some("playground".to_owned()) }),
                    args::Command::Guest
                    | args::Command::Agent { .. } | args::Command::Uplinks { .. } => Self::Help(HelpArgs { topic: None }),
                    args::Command::Supervisor(args) => Self::Guardian(args),
                    $($(#[$feature])? args::Command::$name(args) => Self::$name(args.into()),)*
                    $(args::Command::$last(args) => Self::$last(args),)*
                }
            }
        }
    };
}

impl From<SimulateArgs> for args::LayeredSimulateArgs {
    fn from(base: SimulateArgs) -> Self {
        Self { base, relays: None, shards: None }
    }
}

impl From<args::LayeredSimulateArgs> for SimulateArgs {
    fn from(new: args::LayeredSimulateArgs) -> Self {
        new.base
    }
}

impl From<args::ShrinkFailureArgs> for ShrinkArgs {
    fn from(new: args::ShrinkFailureArgs) -> Self {
        new.base
    }
}

verb! {
    Check(CheckArgs),
    List(ListArgs),
    Shrink(ShrinkArgs),
    Nightly(NightlyArgs),
    Merge(MergeArgs),
    Hunt(HuntArgs),
    #[cfg(feature = "reference")]
    Simulate(SimulateArgs),
    Report(ReportArgs),
    Serve(ServeArgs),
    Help(HelpArgs),
    Generate(GenerateArgs),
    #[cfg(feature = "reference")]
    Node(super::node::Args),
    #[cfg(feature = "reference")]
    Client(crate::commands::client::ClientArgs),
    Maelstrom(maelstrom::bridge::Args),
    #[cfg(feature = "postgres")]
    Postgres(runner::systems::postgres::node::Args),
    ;
    Disk(disk_server::Args),
}

#[derive(Debug)]
pub struct Cli {
    pub verb: Verb,
}

impl From<args::Cli> for Cli {
    fn from(new: args::Cli) -> Self {
        Self { verb: new.command.into() }
    }
}

pub fn parse(
    arguments: impl IntoIterator<Item = OsString>,
) -> Result<Result<Cli, String>, Failure> {
    Ok(args::parse(arguments)?.map(Cli::from))
}

/// Implements clap's traits for `$old` by those of `$new`. Each of the `$method`s adds arguments to a command.
macro_rules! parsed_as {
    ($old:ty, $new:ty, $trait:path { $($method:ident),* } $($more:item)*) => {
        impl FromArgMatches for $old {
            fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
                <$new>::from_arg_matches(matches).map(Self::from)
            }

            fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
                Self::from_arg_matches(matches).map(|new| *self = new)
            }
        }

        impl $trait for $old {
            $(fn $method(command: Command) -> Command {
                <$new as $trait>::$method(command)
            })*
            $($more)*
        }
    };
}

parsed_as!(RunArgs, args::RunArgs, clap::Args { augment_args, augment_args_for_update });
#[cfg(feature = "reference")]
parsed_as!(
    super::node::Args,
    crate::commands::node::Args,
    clap::Args { augment_args, augment_args_for_update }
);
parsed_as!(Cli, args::Cli, clap::Args { augment_args, augment_args_for_update });
parsed_as! {
    Verb, args::Command, Subcommand { augment_subcommands, augment_subcommands_for_update }
    fn has_subcommand(name: &str) -> bool {
        args::Command::has_subcommand(name)
    }
}

impl CommandFactory for Cli {
    fn command() -> Command {
        args::command()
    }

    fn command_for_update() -> Command {
        args::Cli::command_for_update()
    }
}

impl clap::Parser for Cli {}
