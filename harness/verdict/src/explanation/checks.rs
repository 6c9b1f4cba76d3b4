//! Prepares the checks of a verdict for a reader. `verdict.json` keeps them as they are.

use crate::{Check, CheckName, Doubt, Reason, Verdict};

/// The checks as the terminal and the report list them.
pub struct ShownChecks {
    /// The checks that get a row, without their violations.
    pub rows: Vec<Check>,
    /// The warnings of checks that get no row.
    pub warnings: Vec<String>,
    /// One line for the checks that could not run, because a failed run ended early or the system was stuck.
    pub skipped: Option<String>,
}

impl ShownChecks {
    /// Makes a row of each check. Checks that are unknown only because the run ended early share the line `skipped`.
    pub fn new(checks: &[Check]) -> Self {
        let mut shown = Self { rows: Vec::new(), warnings: Vec::new(), skipped: None };
        let cause = why_cut_short(checks);
        let mut skipped_names = Vec::new();
        for check in checks {
            let is_only_untested = check.verdict() == Verdict::Unknown
                && check.doubts.iter().all(|doubt| doubt.subject().is_some());
            if cause.is_none() || !is_only_untested {
                shown.rows.push(row(check));
                continue;
            }

            skipped_names.push(check.title());
            // The warnings of `power` only explain its verdict.
            if !check.is(CheckName::Power) {
                shown.warnings.extend_from_slice(&check.warnings);
            }
        }

        if let Some(cause) = cause
            && !skipped_names.is_empty()
        {
            shown.skipped =
                Some(format!("Not judged, because {cause}: {}", skipped_names.join(", ")));
        }
        shown
    }

    /// Returns the warnings of all checks.
    pub fn all_warnings(&self) -> impl Iterator<Item = &String> {
        self.rows.iter().flat_map(|check| &check.warnings).chain(&self.warnings)
    }
}

impl Check {
    /// Returns the message, or a shorter text if exhibits show the details.
    pub fn headline(&self) -> &str {
        self.details.headline.as_deref().unwrap_or(&self.message)
    }

    pub fn set_headline(&mut self, headline: String) {
        self.details.headline = Some(headline);
    }

    /// Returns the doubts that the message does not state, each text once.
    pub fn further_doubts(&self) -> Vec<&Doubt> {
        let mut doubts = Vec::from_iter(&self.doubts);
        doubts.retain(|doubt| !self.message.contains(&doubt.text));
        doubts.dedup_by_key(|doubt| &doubt.text);
        doubts
    }

    /// Returns the name that the terminal and the report show. Programs find the check by `name`.
    pub fn title(&self) -> &str {
        match self.known_name() {
            _ if self.weaker_promise().is_some() => "consistency",
            Some(CheckName::Coverage) => "fault coverage",
            Some(CheckName::Power) => "operation coverage",
            // Like `linearizable`, the title names what is valid.
            Some(CheckName::Crashes) => "crash-free",
            _ => &self.name,
        }
    }
}

/// Says why a failed run did not reach its regular end. Returns `None` if it did, or if nothing failed.
fn why_cut_short(checks: &[Check]) -> Option<&'static str> {
    let failed = || checks.iter().filter(|check| check.verdict() == Verdict::Invalid);
    if failed().any(|check| check.is(CheckName::Recovery)) {
        return Some("the system was stuck");
    }
    let has_failed = failed().next().is_some();
    let has_ended_early = checks.iter().any(|check| check.reason() == Some(Reason::EndedEarly));
    (has_failed && has_ended_early).then_some("the run ended early")
}

/// Returns a copy of a check for display: with its headline, and without its violations.
fn row(check: &Check) -> Check {
    let staleness =
        super::levels::staleness(check).map_or(String::new(), |text| format!("; {text}"));
    // `note_last_strike` has put a warning first in such a check. It is skipped, because the origin names the faults.
    let has_strike = check.violations.is_empty()
        && check.details.last_strike.is_some()
        && check.details.origin.is_some();
    Check {
        message: check.headline().to_owned() + &staleness,
        warnings: check.warnings.iter().skip(usize::from(has_strike)).cloned().collect(),
        violations: Vec::new(),
        ..check.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Doubt, Subject};

    /// Shows four stored checks: `isolation` with the verdict `first`, two untested ones, and a valid one.
    /// `reason` is that of the untested `coverage`.
    fn checks(first: Verdict, reason: Option<Reason>) -> ShownChecks {
        let untested = |name, text| Check::doubted(name, Doubt::untested(Subject::Work, text, ""));
        let mut coverage = untested(CheckName::Coverage, "too little was tested");
        coverage.set_reason(reason);
        coverage.warnings.push("n1 was killed".to_owned());
        let checks = vec![
            Check::new("isolation", first, "not serializable: G1a; 2 appends seem lost"),
            untested(CheckName::Recovery, "no write was tried"),
            coverage,
            Check::new("power", Verdict::Valid, "up to 3 open"),
        ];
        let stored = crate::VerdictDocument::of("old", checks);
        ShownChecks::new(
            &serde_json::from_value::<Vec<Check>>(serde_json::json!(stored.checks)).unwrap(),
        )
    }

    #[test]
    fn checks_that_a_failure_cut_short_are_one_line() {
        let shown = checks(Verdict::Invalid, Some(Reason::EndedEarly));
        let rows: Vec<&str> = shown.rows.iter().map(|check| check.message.as_str()).collect();
        assert_eq!(
            rows,
            [
                // Loading the check has put plain words before `G1a`.
                "not serializable: a failed write was read (G1a); 2 appends seem lost",
                "up to 3 open"
            ]
        );
        assert_eq!(shown.warnings, ["n1 was killed"]);
        assert!(shown.skipped.unwrap().ends_with("early: recovery, fault coverage"));
    }

    #[test]
    fn unknown_checks_stay_without_a_failure_or_an_early_end() {
        for shown in
            [checks(Verdict::Valid, Some(Reason::EndedEarly)), checks(Verdict::Invalid, None)]
        {
            assert_eq!(
                (shown.rows.len(), shown.all_warnings().count(), &shown.skipped),
                // All four checks keep their rows, the warning remains, and nothing is skipped.
                (4, 1, &None)
            );
        }
    }
}
