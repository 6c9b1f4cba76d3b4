//! The output of `harness check` for several files: a few lines for each, and a count of the
//! verdicts.

use super::program;
use super::style::Style;
use super::summary::INDENT;
use records::values::exit::Failure;
use records::values::text::{counted, printable};
use verdict::{Verdict, VerdictDocument, explanation};

/// The result for one of several files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileResult {
    /// The file was judged.
    Judged(Verdict),
    /// The file cannot be read or is not a history.
    Refused,
}

/// Returns the lines for a file that was judged: verdict, name, size, violations and warnings.
#[must_use]
pub fn judged(name: &str, workload: &str, document: &VerdictDocument, style: &Style) -> String {
    let word = style.verdict(document.verdict);
    let operations = counted(document.totals().total(), "operation");
    let style = style.unbroken_in_pipes();
    let mut lines =
        vec![style.labelled(&word, &format!("{} · {workload} · {operations}", style.path(name)))];
    let mut say = |text: &str| lines.push(style.hanging(INDENT, text));
    if let Some((_, explanation)) = explanation::first(document) {
        say(&explanation.headline);
    }
    for check in &document.checks {
        if check.verdict() != Verdict::Valid {
            say(&format!("{}: {}", check.name, printable(&check.message)));
        }
        for warning in &check.warnings {
            say(&format!("{} {}", style.uncertain("warning:"), printable(warning)));
        }
    }
    lines.join("\n") + "\n"
}

/// Returns the lines for a file that could not be judged: the reason and the hints.
#[must_use]
pub fn refused(name: &str, failure: &Failure, style: &Style) -> String {
    let word = style.bad(&format!("{:>12}", "REFUSED"));
    let style = style.unbroken_in_pipes();
    let mut lines =
        vec![style.labelled(&word, &style.path(name)), style.hanging(INDENT, &failure.message)];
    for line in super::detail_lines(failure) {
        lines.push(style.hanging(&format!("{INDENT}  "), &style.dim(&line)));
    }
    for hint in &failure.hints {
        lines.push(style.hanging(&format!("{INDENT}{} ", style.path("hint:")), hint));
    }
    lines.join("\n") + "\n"
}

/// Returns the last lines: how many files had which result, and where to find more.
#[must_use]
pub fn totals(endings: &[FileResult], may_be_parts: bool, style: &Style) -> String {
    let kinds = [
        (FileResult::Judged(Verdict::Valid), "valid"),
        (FileResult::Judged(Verdict::Invalid), "invalid"),
        (FileResult::Judged(Verdict::Unknown), "unknown"),
        (FileResult::Judged(Verdict::Error), "error"),
        (FileResult::Refused, "refused"),
    ];
    let of = |kind: FileResult| endings.iter().filter(|ending| **ending == kind).count();
    let parts = kinds.into_iter().map(|(kind, word)| (of(kind), word));
    let parts: Vec<String> =
        parts.filter(|(number, _)| *number > 0).map(|(n, word)| format!("{n} {word}")).collect();
    let files = counted(endings.len() as u64, "file");
    let mut text = format!("────────────\n{:>12} {files}: {}\n", "Summary", parts.join(", "));
    if of(FileResult::Judged(Verdict::Invalid)) > 0 {
        let proof = style.path(&program::in_command("harness check FILE"));
        text.push_str(&format!("{:>12} {proof}   one file alone shows its proof\n", "Proof"));
    }
    if may_be_parts {
        let note = "the files were judged separately; `--join` checks them as one history";
        text.push_str(&format!("{:>12} {note}\n", "Note"));
    }
    style.plain(&text)
}
