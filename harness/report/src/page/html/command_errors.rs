//! The section on the errors of the commands of faults. Such an error is no violation, but may be the only sign of a bug.

use crate::page::markup::table;
use faults::Receipt;
use history::Nanos;
use maud::{Html, html};
use records::values::text::{printable, thousands};
use std::collections::BTreeMap;
use verdict::failures::without_details;

/// The maximum number of rows.
const ROW_LIMIT: usize = 100;

/// The errors of one class of faults that differ only in numbers, nodes and folders.
struct Row<'a> {
    class: &'a str,
    first_time: Nanos,
    first_error: &'a str,
    count: u64,
}

/// Returns the table of the distinct errors, or nothing if no command has failed.
pub(super) fn section(receipts: &[Receipt]) -> Html {
    let rows = rows(receipts);
    let cells = html! {
        @for row in rows.iter().take(ROW_LIMIT) {
            tr {
                td { (printable(row.class)) }
                td { (thousands(row.count)) }
                td { (format!("{:.1} s", row.first_time.as_seconds())) }
                td { code { (printable(row.first_error)) } }
            }
        }
    };

    html! {
        @if !rows.is_empty() {
            section id="command-errors" {
                h2 { "Failed commands" }
                p class="note" {
                    "These commands of faults failed. A sound command also fails if another fault has hit its node."
                    @if rows.len() > ROW_LIMIT { " faults.jsonl has " (rows.len() - ROW_LIMIT) " more." }
                }
                (table(&["fault", "count", "first at", "first error"], cells))
            }
        }
    }
}

/// Groups the errors, the earliest first.
fn rows(receipts: &[Receipt]) -> Vec<Row<'_>> {
    let mut rows = BTreeMap::new();
    for receipt in receipts {
        for error in receipt.command_errors() {
            let class = receipt.fault.as_str();
            let first = Row { class, first_time: receipt.injected, first_error: error, count: 0 };
            // The cause of a long error is often at its end, which a single signature would cut off.
            let shape = Vec::from_iter(error.split(": ").map(without_details));
            rows.entry((class, shape)).or_insert(first).count += 1;
        }
    }

    let mut rows = Vec::from_iter(rows.into_values());
    rows.sort_by_key(|row| row.first_time);
    rows
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn receipt(second: u64, failure: &str, earlier: &[&str]) -> Receipt {
        let time = second * 1_000_000_000;
        let commands = json!([{"node": "n1", "failure": failure, "earlier_failures": earlier}]);
        let receipt = json!({"id": second, "fault": "vacuum", "target": "all", "nodes": ["n1"], "injected": time,
            "in_effect": time, "healed": time, "evidence": {"commands": commands}, "effective": true, "reason": ""});
        serde_json::from_value(receipt).unwrap()
    }

    #[test]
    fn each_distinct_error_has_one_row() {
        let receipts = [
            receipt(1, "`inject` for n1: missing chunk 7", &[]),
            receipt(2, "`inject` for n2: missing chunk 9", &["`inject` for n2: <lock> timeout"]),
        ];
        let rows = Vec::from_iter(rows(&receipts).iter().map(|row| (row.count, row.first_error)));
        let expected =
            [(2, "`inject` for n1: missing chunk 7"), (1, "`inject` for n2: <lock> timeout")];
        assert_eq!(rows, expected, "numbers make no new row, and an earlier turn counts");

        assert!(section(&receipts).into_string().contains("&lt;lock&gt; timeout"));
        assert_eq!(section(&[]).into_string(), "", "no errors, no section");
    }
}
