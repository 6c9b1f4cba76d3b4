//! The checks of a run for CI services: JUnit XML and GitHub's annotations. An unknown verdict is never a pass.

use crate::report::page::Page;
use crate::text::{escape, printable};
use crate::verdict::{Check, Ruling};

/// A check as a CI service shows it.
struct TestCase<'a> {
    name: &'a str,
    verdict: Ruling,
    message: &'a str,
    lines: Vec<String>,
}

fn cases(page: &Page) -> Vec<TestCase<'_>> {
    if page.checks.is_empty() {
        let lines = page.notes.clone();
        return vec![TestCase {
            name: "run",
            verdict: page.verdict,
            message: &page.headline,
            lines,
        }];
    }
    page.checks.iter().enumerate().map(|(number, check)| case(page, number, check)).collect()
}

fn case<'a>(page: &'a Page, number: usize, check: &'a Check) -> TestCase<'a> {
    // Only the workload's check, which comes first, has counterexamples.
    let (message, mut lines) = match page.violations.first().filter(|_| number == 0) {
        Some(violation) => {
            let explanation = &violation.explanation;
            let mut lines = vec![format!("Broken promise: {}", explanation.promise)];
            lines.extend(
                violation.drawing.bars.iter().map(|bar| format!("{}  {}", bar.caller, bar.text)),
            );
            lines.extend(explanation.reasons.iter().chain(&explanation.circumstances).cloned());
            (&explanation.headline, lines)
        }
        None => (&check.message, check.hints.clone()),
    };
    // A warning of any check may cast doubt on a violation.
    lines.extend(page.checks.iter().flat_map(|check| &check.warnings).cloned());
    TestCase { name: &check.name, verdict: check.verdict, message, lines }
}

/// Renders a JUnit test suite. Invalid checks become failures, and unknown checks become errors.
pub(super) fn junit(page: &Page) -> String {
    let (cases, run) = (cases(page), escape(&page.run));
    let count = |verdict| cases.iter().filter(|case| case.verdict == verdict).count();
    let (failures, errors) =
        (count(Ruling::Invalid), count(Ruling::Error) + count(Ruling::Unknown));
    let mut xml = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n<testsuite name=\"{run}\" tests=\"{}\" \
         failures=\"{failures}\" errors=\"{errors}\">\n",
        cases.len()
    );
    for case in &cases {
        let message = escape(case.message);
        let lines: Vec<String> = case.lines.iter().map(|line| escape(line)).collect();
        let element = |tag| format!("<{tag} message=\"{message}\">{}</{tag}>", lines.join("\n"));
        let result = match case.verdict {
            Ruling::Valid => format!("<system-out>{message}</system-out>"),
            Ruling::Invalid => element("failure"),
            Ruling::Error | Ruling::Unknown => element("error"),
        };
        let (class, name) = (escape(&page.workload), escape(case.name));
        xml += &format!(
            "<testcase classname=\"harness.{class}\" name=\"{name}\">{result}</testcase>\n"
        );
    }
    xml + "</testsuite>\n</testsuites>\n"
}

/// Renders a GitHub workflow command for each check that decided the verdict. A valid run has none.
pub(super) fn annotations(page: &Page) -> String {
    let data = |text: &str| printable(text).replace('%', "%25");
    let level = if page.verdict == Ruling::Unknown { "warning" } else { "error" };
    let annotation = |case: &TestCase<'_>| {
        let title = data(&format!("{} is {} in {}", case.name, case.verdict, page.run));
        let title = title.replace(':', "%3A").replace(',', "%2C");
        let lines: String = case.lines.iter().map(|line| format!("%0A{}", data(line))).collect();
        format!("::{level} title={title}::{}{lines}\n", data(case.message))
    };
    let decides =
        |case: &&TestCase<'_>| case.verdict == page.verdict && case.verdict != Ruling::Valid;
    cases(page).iter().filter(decides).map(annotation).collect()
}
