//! The help texts that several commands share.

use records::values::exit::Exit;

/// The help template, which shows the examples first.
pub const TEMPLATE: &str = "\
{about}

{before-help}{usage-heading} {usage}

{all-args}{after-help}
";

/// Examples for `harness check --help`.
pub(crate) const CHECK_EXAMPLES: &str = "\
Examples:
  harness check                                       the latest run, again
  harness check results/latest/counterexample.jsonl   only the proof
  harness check history.edn                           from Jepsen, also as .gz
  harness check store/*/history.edn                   several, a line for each
  zcat log.gz | harness check - --initial 0           from standard input";

/// The last line of a short help.
pub const SEE_HELP: &str = "`--help` shows all flags, the exit codes and the files.";

/// Returns the last section of the long help, with the exit codes and the files.
pub fn exit_codes_and_files() -> String {
    let mut text = "Exit codes (of several runs, the worst):\n".to_owned();
    for exit in Exit::ALL {
        text.push_str(&format!("  {:>3}  {}\n", exit.code(), exit.sentence()));
    }
    text.push_str(
        "\nFiles, in results/<start>-<workload>-<seed>/ (see `harness help output`):
  plan.json              what was to be done; the same for the same seed
  deployment.json        ports, process ids, versions, the time of the start
  history.jsonl          what every client saw
  faults.jsonl           every fault, with the evidence of its effect
  cluster.jsonl          roles, terms, exits, and how the harness itself fared
  verdict.json           the verdict document, as `--json` prints it
  counterexample.jsonl   the smallest proof, if the verdict is invalid
  report.html            all of it on one page
  nodes/n1/log           the log of node n1

NO_COLOR turns colours off; RUST_BACKTRACE=1 locates an internal error.",
    );
    text
}
