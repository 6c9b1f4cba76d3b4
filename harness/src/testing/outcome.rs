//! The result of a test's run, as a value and as the message of a failed assertion.

use engine::RunResult;
use faults::disk::Confined;
use plans::Plan;
use records::RunFolder;
use records::values::exit::Failure;
use records::values::seed::Seed;
use report::terminal::style::Style;
use report::terminal::summary;
use serde_json::{Value, json};
use std::path::Path;
use std::{fmt, fs};
use verdict::{Verdict, VerdictDocument, judging};

/// The width of the explanation. It does not depend on a terminal, because test output is captured.
const COLUMNS: usize = 100;

/// The result of a run. It displays as the summary of `harness run`, without colours.
#[derive(Debug)]
#[must_use = "a violation goes unnoticed unless the outcome is checked"]
pub struct Outcome {
    document: VerdictDocument,
    text: String,
    seed: Option<Seed>,
    folder: Option<RunFolder>,
}

impl Outcome {
    /// Returns the outcome of a run that could not start.
    pub(super) fn refused(failure: Failure) -> Self {
        let mut lines = vec![format!("error: {}", failure.message)];
        lines.extend(failure.details.iter().map(|line| format!("  {line}")));
        lines.extend(failure.hints.iter().map(|hint| format!("  hint: {hint}")));
        let document = judging::error_document("", &failure);
        Self {
            document,
            text: with_flags_explained(lines.join("\n") + "\n"),
            seed: None,
            folder: None,
        }
    }

    /// Returns the outcome of a run, and removes its folder if it is valid.
    pub(super) fn new(plan: &Plan, folder: RunFolder, ended: Result<RunResult, Failure>) -> Self {
        let mut outcome = match ended {
            Ok(RunResult { verdict: document, .. }) => {
                let context = summary::SummaryContext {
                    workload: plan.workload.clone(),
                    ..Default::default()
                };
                let style = Style { columns: Some(COLUMNS), ..Style::default() };
                let text = with_flags_explained(summary::render(&document, &context, &style));
                Self { document, text, seed: None, folder: None }
            }
            Err(failure) => Self::refused(failure),
        };
        outcome.seed = Some(plan.seed);
        outcome.add_line("Seed", format!("{}   fixes the plan, not the timing", plan.seed));
        if outcome.verdict() == Verdict::Valid {
            remove(&folder);
        } else {
            outcome.keep(folder);
        }
        outcome
    }

    /// Lists the files that help to understand a failed run.
    fn keep(&mut self, folder: RunFolder) {
        // Errors of clients are normal during faults, but they are the usual reason why a run shows nothing.
        if self.document.totals().ok == 0
            && let Ok(log) = fs::read_to_string(folder.clients_log())
        {
            self.add_line("First error", log.lines().next().unwrap_or_default());
        }
        let paths = [
            ("Report", folder.report()),
            ("Evidence", folder.counterexample()),
            ("Folder", folder.root().to_owned()),
        ];
        for (label, path) in paths.iter().filter(|(_, path)| path.exists()) {
            self.add_line(label, path.display());
        }
        self.folder = Some(folder);
    }

    /// Adds a line that is never wrapped, so that a path in it can be copied.
    fn add_line(&mut self, label: &str, text: impl fmt::Display) {
        self.text += &format!("{label:>12} {text}\n");
    }

    /// Returns the verdict. [`Verdict::Error`] means that a setting is wrong, or that the run itself failed.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        self.document.verdict
    }

    /// Returns the checks, violations and counts, as in `verdict.json`.
    #[must_use]
    pub fn document(&self) -> Value {
        json!(self.document)
    }

    /// Returns the seed, or `None` if the run could not start.
    #[must_use]
    pub fn seed(&self) -> Option<Seed> {
        self.seed
    }

    /// Returns the folder of the run, or `None` if the run was valid or could not start.
    #[must_use]
    pub fn folder(&self) -> Option<&Path> {
        self.folder.as_ref().map(RunFolder::root)
    }

    /// Asserts that the system kept its promises.
    ///
    /// # Panics
    /// With the explanation, if the verdict is invalid, unknown or an error.
    #[track_caller]
    pub fn assert_valid(self) {
        self.assert(Verdict::Valid);
    }

    /// Asserts that the run found a violation, and then removes its folder.
    ///
    /// # Panics
    /// With the summary, if the verdict is valid, unknown or an error.
    #[track_caller]
    pub fn assert_invalid(self) {
        self.assert(Verdict::Invalid);
        self.folder.iter().for_each(remove);
    }

    #[track_caller]
    fn assert(&self, expected: Verdict) {
        let verdict = self.verdict();
        assert!(verdict == expected, "the verdict is {verdict}, not {expected}\n{self}");
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Messages are shared with the command line, and name its flags.
fn with_flags_explained(mut text: String) -> String {
    if text.contains("`--") {
        text.push_str("  note: in a test, a flag such as `--time` is the method `.time(…)`, or a field in `.configure(…)`\n");
    }
    text
}

/// Removes the folder of a run, and the link `latest` if it points there. Errors do not affect the verdict.
fn remove(folder: &RunFolder) {
    let latest = folder.root().with_file_name("latest");
    if fs::read_link(&latest).is_ok_and(|target| target == Path::new(&folder.name())) {
        let _ = Confined::entry(&latest).remove();
    }
    let _ = Confined::entry(folder.root()).remove();
}
