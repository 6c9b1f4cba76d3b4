//! Writes JUnit XML for runs, histories and nights, in a form that GitLab shows completely.
//!
//! GitLab keeps only one of the tests that have the same class and name, even across files. It shows the body of a
//! failure, but not its `message`. So the class names the suite, equal names are numbered, and the body starts with
//! the message. An unknown verdict is an error, never a pass or a skipped test.

use records::values::text::{escape, escape_whole};
use std::collections::BTreeSet;
use verdict::Verdict;

/// One test of a suite.
pub struct TestCase {
    pub name: String,
    pub verdict: Verdict,
    /// The result in one line.
    pub message: String,
    /// The details of a test that did not pass.
    pub lines: Vec<String>,
    /// Whether the user has accepted this failure, which makes it a skipped test.
    pub is_known: bool,
}

impl TestCase {
    pub fn new(name: &str, verdict: Verdict, message: &str) -> Self {
        let name = name.to_owned();
        Self { name, verdict, message: message.to_owned(), lines: Vec::new(), is_known: false }
    }
}

/// Renders a test suite. `kind` is the workload, or `nightly`.
pub fn suite(kind: &str, name: &str, cases: &[TestCase]) -> String {
    let count = |verdict| cases.iter().filter(|case| case.verdict == verdict).count();
    let tests = cases.len();
    let skipped = cases.iter().filter(|case| case.is_known).count();
    // An accepted failure keeps its invalid verdict, but counts only as skipped.
    let failures = count(Verdict::Invalid) - skipped;
    let errors = count(Verdict::Error) + count(Verdict::Unknown);
    let kind = escape(kind);
    let name = escape_whole(name);
    let mut xml = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n<testsuite name=\"{name}\" tests=\"{tests}\" \
         failures=\"{failures}\" errors=\"{errors}\" skipped=\"{skipped}\">\n"
    );
    let mut taken = BTreeSet::new();
    for case in cases {
        let unique = unique_name(&escape_whole(&case.name), &mut taken);
        let result = result(case);
        xml += &format!(
            "<testcase classname=\"harness.{kind}.{name}\" name=\"{unique}\">{result}</testcase>\n"
        );
    }
    xml + "</testsuite>\n</testsuites>\n"
}

/// Returns the first of `name`, `name (2)`, `name (3)` … that is not `taken`, and takes it.
fn unique_name(name: &str, taken: &mut BTreeSet<String>) -> String {
    let mut unique = name.to_owned();
    let mut number = 1;
    while !taken.insert(unique.clone()) {
        number += 1;
        unique = format!("{name} ({number})");
    }
    unique
}

/// Renders the element inside a `testcase`. A known failure, which the user has accepted, counts as skipped.
fn result(case: &TestCase) -> String {
    let message = escape(&case.message);
    let tag = match case.verdict {
        Verdict::Valid => return format!("<system-out>{message}</system-out>"),
        Verdict::Invalid if case.is_known => "skipped",
        Verdict::Invalid => "failure",
        Verdict::Error | Verdict::Unknown => "error",
    };
    let lines: String = case.lines.iter().map(|line| format!("\n{}", escape(line))).collect();
    format!("<{tag} message=\"{message}\">{}: {message}{lines}</{tag}>", case.verdict)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_test_has_its_own_name_and_its_message_in_the_body() {
        let case = |name: &str, verdict| TestCase {
            lines: vec!["::why".to_owned()],
            ..TestCase::new(name, verdict, "a < b")
        };
        let cases = [
            case("x", Verdict::Valid),
            case("x (2)", Verdict::Unknown),
            case("x", Verdict::Invalid),
        ];
        let xml = suite("kv", "h.edn", &cases);

        for part in [
            "tests=\"3\" failures=\"1\" errors=\"1\"",
            "classname=\"harness.kv.h.edn\" name=\"x\"><system-out>",
            // An unknown verdict is an error. A leading `::` is escaped, because GitHub would take it for a command.
            "name=\"x (2)\"><error message=\"a &lt; b\">unknown: a &lt; b\n&#58;:why</error>",
            // Both `x` and `x (2)` are taken.
            "name=\"x (3)\"><failure message=\"a &lt; b\">invalid: a &lt; b\n",
        ] {
            assert!(xml.contains(part), "{part}: {xml}");
        }
    }
}
