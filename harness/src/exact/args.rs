//! The flags of an exact run, and what a replay takes from the run that it repeats.

use super::record::{ExactOptions, Original, Record};
use plans::Request;
use records::RunFolder;
use records::values::duration;
use records::values::exit::Failure;
use report::page::PageInputs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use systems::compose::starts_containers;
use verdict::judging;

/// How long before a crash or an assertion a replay stops. The harness learns of these only afterwards.
const OBSERVATION_DELAY: Duration = Duration::from_millis(50);

/// The flags of `harness run` for exact replay.
#[derive(Clone, Debug, Default, clap::Args)]
#[group(id = "exact_replay")]
#[command(next_help_heading = "Exact replay")]
pub(crate) struct Args {
    /// Run in an emulated machine, so that `--replay` is exact; `harness help shrinking`
    #[arg(id = "exact", long = "exact")]
    pub(crate) is_on: bool,
    /// More files or folders for the machine, separated by commas
    #[arg(long, value_name = "PATHS", value_delimiter = ',')]
    pub(super) exact_files: Vec<PathBuf>,
    /// The Linux kernel of the machine [default: one in /boot]
    #[arg(long, value_name = "FILE")]
    pub(super) kernel: Option<PathBuf>,
    /// Stop an exact replay at a time, or before the `violation`, and keep data and core files
    #[arg(long, value_name = "TIME|violation", value_parser = stop_point)]
    #[arg(requires = "replay", conflicts_with_all = ["count", "until_failure"])]
    stop_at: Option<StopPoint>,
    /// Draw a new timing for the plan of `--replay`; a series passes this to its child processes
    #[arg(long, hide = true, requires = "replay")]
    pub(crate) new_timing: bool,
    /// The exact run that is repeated.
    #[arg(skip)]
    pub(super) original: Option<Arc<Original>>,
    /// The time of the run at which the machine stops.
    #[arg(skip)]
    pub(super) stop: Option<Duration>,
    #[arg(skip)]
    pub(crate) options: ExactOptions,
}

#[derive(Clone, Copy, Debug)]
enum StopPoint {
    Time(Duration),
    Violation,
}

fn stop_point(text: &str) -> Result<StopPoint, String> {
    if text == "violation" {
        return Ok(StopPoint::Violation);
    }
    let wrong = |_| format!("`{text}` is neither `violation` nor a time such as `5.3s`");
    duration::parse(text).map(StopPoint::Time).map_err(wrong)
}

impl Args {
    /// Returns whether the run repeats an exact run, with its timing and with its plan as it is.
    pub(crate) fn is_repetition(&self) -> bool {
        self.original.is_some()
    }

    /// Adds what follows from the run that `replay` names, and checks the flags. Points `replay` at the original run.
    pub(crate) fn complete(
        &mut self,
        replay: &mut Option<PathBuf>,
        request: &Request,
        is_series: bool,
    ) -> Result<(), Failure> {
        // A series of replays with the same timing would be one sample.
        if self.is_on && is_series && replay.is_some() {
            self.new_timing = true;
        }

        let original = match replay.as_deref().map(RunFolder::open) {
            Some(Ok(folder)) => find_original(folder)?,
            // The caller reports a folder that cannot be opened.
            Some(Err(_)) => return Ok(()),
            None => None,
        };
        if let Some(original) = original {
            // The replay of an exact run is exact even without the flag.
            self.new_timing |= is_series;
            *replay = Some(original.folder.root().to_owned());
            self.inherit(original)?;
        }

        if self.stop_at.is_some() && !self.is_repetition() {
            return Err(Failure::usage(
                "`--stop-at` needs `--replay` of a run that was made with `--exact`",
            )
            .hint(
                "`harness run --replay RUN --exact --until-failure` makes one from a failed run",
            ));
        }

        if self.is_on {
            check_system(&request.system, request.hosts.is_some())?;
        } else if self.kernel.is_some() || !self.exact_files.is_empty() {
            let flag = if self.kernel.is_some() { "--kernel" } else { "--exact-files" };
            return Err(Failure::usage(format!("`{flag}` needs `--exact`")));
        }
        Ok(())
    }

    /// Takes the kernel of `original`. A run with a new timing also takes its named files. Any other run repeats it with
    /// its options, and may add none.
    fn inherit(&mut self, original: Original) -> Result<(), Failure> {
        let setup = &original.record.setup;
        self.is_on = true;
        if self.kernel.is_none() && original.record.kernel.is_file() {
            self.kernel = Some(original.record.kernel.clone());
        }

        if self.new_timing {
            self.exact_files.extend(original.record.named.iter().cloned());
            return Ok(());
        }

        let typed = self.options;
        let recorded = setup.options;
        for (flag, is_new) in [
            ("--fail-fast", typed.fail_fast && !recorded.fail_fast),
            ("--prove", typed.prove && !recorded.prove),
            ("--capture", typed.capture && !recorded.capture),
        ] {
            if is_new {
                return Err(Failure::usage(format!(
                    "`{flag}` would change the run that is replayed"
                ))
                .hint("leave it out, or add `--until-failure` to try new timings"));
            }
        }

        self.options = recorded;
        self.stop = self.stop_at.map(|point| stop_time(point, &original.folder)).transpose()?;
        self.original = Some(Arc::new(original));
        Ok(())
    }
}

/// Returns the exact run in `folder`. A replay that was stopped stands for its original, which goes on further.
fn find_original(folder: RunFolder) -> Result<Option<Original>, Failure> {
    let Some(record) = Record::read(&folder)? else { return Ok(None) };
    if record.stop.is_some()
        && let Some(replay) = &record.replay
        && let Ok(folder) = RunFolder::open(&replay.of)
        && let Some(record) = Record::read(&folder)?
    {
        return Ok(Some(Original { folder, record }));
    }
    Ok(Some(Original { folder, record }))
}

/// Returns when a replay stops. For a violation, that is the invocation of the operation that reveals it, or else
/// shortly before it was observed.
fn stop_time(point: StopPoint, folder: &RunFolder) -> Result<Duration, Failure> {
    if let StopPoint::Time(time) = point {
        return Ok(time);
    }
    let inputs = PageInputs::load(folder);
    let scene = inputs.scene().ok_or_else(|| {
        Failure::usage(format!("the verdict of {} names no time of a violation", folder.name()))
            .hint("give a time, as in `--stop-at 5.3s`")
    })?;
    let verdict = judging::read_verdict(folder);
    let violations = verdict.iter().flat_map(|verdict| verdict.violations());
    let mut operations = violations.flat_map(|violation| &violation.operations);
    // The revealing operation is the one that ends where the scene of the violation ends.
    let revealing =
        operations.find(|operation| operation.completed.unwrap_or(operation.invoked) == scene.to);
    Ok(match revealing {
        Some(operation) => Duration::from_nanos(operation.invoked.0),
        None => Duration::from_nanos(scene.to.0).saturating_sub(OBSERVATION_DELAY),
    })
}

/// Refuses what cannot run in the machine.
pub(crate) fn check_system(system: &str, has_hosts: bool) -> Result<(), Failure> {
    let refuse =
        |why: String, hint: &str| Err(Failure::usage(format!("`--exact` {why}")).hint(hint));
    if std::env::consts::ARCH != "x86_64" {
        let why = format!("needs x86-64, and this machine is {}", std::env::consts::ARCH);
        refuse(why, "leave it out, or use an x86-64 machine")
    } else if has_hosts {
        refuse(
            "cannot use `--hosts`".to_owned(),
            "leave one out: an exact run has all nodes in one machine",
        )
    } else if starts_containers(system) {
        let why = format!("cannot run the containers of {system}");
        refuse(why, "describe the servers in a system file; `harness help system-file`")
    } else {
        Ok(())
    }
}

#[cfg(target_arch = "x86_64")]
#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{self, Command, RunArgs};
    use crate::exact::record::{Replay, Stop};
    use std::path::Path;

    fn completed(line: &str) -> Result<RunArgs, Failure> {
        let words = format!("harness run {line}");
        match args::parse(words.split(' ').map(Into::into))?.unwrap().command {
            Command::Run(args) => args.completed(),
            _ => unreachable!(),
        }
    }

    fn run_in(top: &Path, name: &str, record: Option<Record>) -> String {
        let folder = RunFolder::at(&top.canonicalize().unwrap().join(name));
        std::fs::create_dir(folder.root()).unwrap();
        std::fs::write(folder.plan_json(), "").unwrap();
        if let Some(record) = record {
            record.write(&folder).unwrap();
        }
        folder.root().display().to_string()
    }

    #[test]
    fn a_replay_keeps_the_timing_unless_it_searches_for_a_failure() {
        let top = tempfile::tempdir().unwrap();
        let mut record = Record::example();
        record.setup.options.fail_fast = true;
        let exact = run_in(top.path(), "exact", Some(record));
        for (flags, is_repetition) in [
            // A single replay repeats the timing and the options of its original.
            ("--quiet", true),
            ("--exact", true),
            // A series, or the flag itself, asks for a new timing.
            ("--count 3", false),
            ("--exact --until-failure", false),
            ("--exact --new-timing", false),
        ] {
            let args = completed(&format!("--replay {exact} {flags}")).unwrap().exact;
            assert!(args.is_on, "{flags}");
            assert_eq!(
                [args.is_repetition(), args.options.fail_fast],
                [is_repetition; 2],
                "{flags}"
            );
        }

        // The replay of a stopped replay repeats the original run, and may stop at another time.
        let (changed, is_exact, difference) = Default::default();
        let replay = Some(Replay { of: exact.clone().into(), changed, is_exact, difference });
        let record = Record { replay, stop: Some(Stop::default()), ..Record::example() };
        let stopped = run_in(top.path(), "stopped", Some(record));
        let args = completed(&format!("--replay {stopped} --stop-at 2s")).unwrap();
        assert_eq!(
            (args.replay, args.exact.stop),
            (Some(exact.into()), Some(Duration::from_secs(2)))
        );
    }

    #[test]
    fn what_cannot_be_exact_is_refused_by_name() {
        let top = tempfile::tempdir().unwrap();
        let native = run_in(top.path(), "native", None);
        let exact = run_in(top.path(), "exact", Some(Record::example()));
        for (line, named) in [
            ("--exact --hosts a,b".to_owned(), "cannot use `--hosts`"),
            ("--exact --system compose.yaml".to_owned(), "the containers of compose.yaml"),
            ("--kernel k".to_owned(), "`--kernel` needs `--exact`"),
            (format!("--replay {native} --exact --stop-at 1s"), "made with `--exact`"),
            (format!("--replay {exact} --stop-at violation"), "no time of a violation"),
            (format!("--replay {exact} --capture"), "`--capture` would change"),
        ] {
            let message = completed(&line).unwrap_err().message;
            assert!(message.contains(named), "{line}: {message}");
        }
    }
}
