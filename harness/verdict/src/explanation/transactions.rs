//! Takes the diagnosis of an anomaly from its workload.

use super::proof::Diagnosis;
use crate::document::Violation;
use workloads::AnomalySummary;

/// Converts the workload's summary of an anomaly into a diagnosis.
///
/// A cycle lacks a summary if it is explained after it was loaded from a file.
pub(super) fn diagnose(
    violation: &Violation,
    summary: Option<&AnomalySummary>,
) -> Option<Diagnosis> {
    let Some(summary) = summary else {
        let count = violation.operations.len();
        let headline = format!("No order of these {count} transactions explains what they read");
        return (!violation.cycle.is_empty()).then(|| Diagnosis::new(headline));
    };
    Some(Diagnosis {
        contradicted: summary.contradicted,
        objection: summary.culprit.map(|_| summary.objection.clone()),
        reasons: summary.reasons.clone(),
        ..Diagnosis::new(summary.headline.clone())
    })
}
