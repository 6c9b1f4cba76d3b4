//! The checks of a run for CI services: JUnit XML and GitHub's annotations. An unknown verdict is never a pass.

use crate::failure_lines;
use crate::junit::{self, TestCase};
use crate::page::content::Page;
use records::plan::PlanRecord;
use records::values::text::printable;
use verdict::explanation::{Origin, ShownChecks};
use verdict::{Check, Verdict};

/// Returns a test for each check, and one for the run as a whole if no check has its verdict.
fn cases(page: &Page) -> Vec<TestCase> {
    let checks = page.checks.iter().enumerate();
    let mut cases: Vec<_> = checks.map(|(number, check)| case(page, number, check)).collect();
    if !cases.iter().any(|case| case.verdict == page.verdict) {
        let lines = page.notes.clone();
        cases.push(TestCase { lines, ..TestCase::new("run", page.verdict, &page.headline) });
    }
    cases
}

/// Returns the test for the check at index `number`, with its explanation and the warnings of all checks.
fn case(page: &Page, number: usize, check: &Check) -> TestCase {
    // Only the workload's check, which comes first, has counterexamples.
    let violation = if number == 0 && check.verdict() == Verdict::Invalid {
        page.violations.first()
    } else {
        None
    };

    let (message, mut lines) = match violation {
        Some(violation) => {
            let explanation = &violation.explanation;
            let mut lines = vec![format!("Broken promise: {}", explanation.promise)];
            lines.extend(
                Origin::lines(&page.checks).iter().map(|(name, text)| format!("{name}: {text}")),
            );
            lines.extend(
                violation.drawing.bars.iter().map(|bar| format!("{}  {}", bar.caller, bar.text)),
            );
            lines.extend(explanation.reasons.iter().chain(&explanation.circumstances).cloned());
            (&explanation.headline, lines)
        }
        None => {
            let mut lines = Vec::new();
            for (name, text) in Origin::lines(std::slice::from_ref(check)) {
                lines.push(format!("{name}: {text}"));
            }
            lines.extend(check.remedies().into_iter().map(str::to_owned));
            (&check.message, lines)
        }
    };

    for failure in check.failures().iter().take(failure_lines::LISTED) {
        lines.push(format!("Failure: {}", failure_lines::one_line(failure)));
    }
    lines.extend(check.further_doubts().iter().map(|doubt| format!("Doubt: {}", doubt.text)));
    // A warning of any check may cast doubt on a violation.
    lines.extend(ShownChecks::new(&page.checks).all_warnings().cloned());
    TestCase { lines, ..TestCase::new(&check.name, check.verdict(), message) }
}

/// Renders a JUnit test suite. Invalid checks become failures, and unknown checks become errors.
///
/// The suite of a run is named after its settings, without the time and the seed, so that CI can follow each test.
pub(crate) fn junit(page: &Page, plan: Option<&PlanRecord>) -> String {
    let mut cases = cases(page);
    let Some(plan) = plan else { return junit::suite(&page.workload, &page.run, &cases) };
    cases.iter_mut().for_each(|case| case.lines.push(format!("Run: {}", page.run)));
    let system = plan.system.rsplit('/').next().unwrap_or_default();
    let mut words = vec![format!("{system} nodes={}", plan.nodes)];
    words.extend(plan.shards.map(|shards| format!("shards={shards}")));
    words.extend(plan.isolation.map(|level| level.sql().to_owned()));
    words.extend(plan.consistency.iter().chain(&plan.bug).cloned());
    // The classes of `swarm` and `all` depend on the seed, so they are not listed.
    let faults = if !plan.swarm.is_empty() {
        "swarm".to_owned()
    } else if !plan.omitted.is_empty() {
        // Apart from `swarm`, only `--faults all` omits classes.
        "all".to_owned()
    } else if plan.faults.is_empty() {
        "none".to_owned()
    } else {
        plan.faults.join(",")
    };
    words.push(format!("faults={faults}"));
    junit::suite(&page.workload, &words.join(" "), &cases)
}

/// Renders a GitHub workflow command for each check that decided the verdict. A valid run has none.
pub(crate) fn annotations(page: &Page) -> String {
    let escape = |text: &str| printable(text).replace('%', "%25").replace("##[", "##\\[");
    let level = if page.verdict == Verdict::Unknown { "warning" } else { "error" };
    let mut annotations = String::new();
    for case in cases(page) {
        if case.verdict != page.verdict || case.verdict == Verdict::Valid {
            continue;
        }
        let title = escape(&format!("{} is {} in {}", case.name, case.verdict, page.run));
        let title = title.replace(':', "%3A").replace(',', "%2C");
        let lines: String = case.lines.iter().map(|line| format!("%0A{}", escape(line))).collect();
        annotations += &format!("::{level} title={title}::{}{lines}\n", escape(&case.message));
    }
    annotations
}
