//! Says where Jepsen's checkers may judge an export differently than the original.

use super::Layout;
use history::{Event, Kind};

/// Returns a sentence for each thing that the format cannot say.
pub(super) fn warnings(layout: &Layout<'_>) -> Vec<String> {
    let history = layout.history;
    let header = &layout.history.header;
    let mut warnings = Vec::new();

    if layout.invents_order {
        warnings.push(
            "some operations have equal times or none, but EDN orders all events by line: other checkers see a \
             real-time order that was not observed, so use them only for levels without real time"
                .to_owned(),
        );
    }

    if has_own_notation(layout) {
        let workload = &header.workload;
        warnings
            .push(format!("the checkers of Jepsen do not know these operations of `{workload}`"));
    } else if layout.keys.len() > 1 {
        warnings.push(format!(
            "the history has {} keys, which Knossos would take for one object: check it with \
             `jepsen.independent`, or export one key with `--key KEY`",
            layout.keys.len()
        ));
    }

    if layout.is_register {
        warnings.extend(register_warnings(layout));
    } else if !header.initial.is_null() || !header.initial_values.is_empty() {
        warnings.push("EDN has no initial value: give it to other checkers yourself".to_owned());
    }
    if let Some(level) = &header.consistency {
        warnings.push(format!("EDN does not name a promise: ask other checkers for `{level}`"));
    }

    let mut marks = layout.events.iter().filter_map(|event| layout.marks(event)).flatten();
    if marks.any(|mark| mark.as_str().is_some_and(|mark| mark.contains("replica"))) {
        warnings
            .push("other checkers do not know that the reads of replicas may be stale".to_owned());
    }

    if history.left_out {
        warnings.push("the last line of the history may have been cut, and is left out".to_owned());
    }
    warnings
}

/// Returns whether Jepsen has no workload with these operations.
fn has_own_notation(layout: &Layout<'_>) -> bool {
    let any = |is: fn(&Event) -> bool| layout.events.iter().any(is);
    match layout.history.header.workload.as_str() {
        "watch" | "porcupine-kv" => true,
        "kafka" => any(|event| event.key.is_some() || event.f == "poll" && event.value.is_object()),
        // Knossos has a mutex, without leases and fencing tokens.
        "lock" => {
            any(|event| event.f == "grant" || event.f == "acquire" && event.value.is_number())
        }
        _ => false,
    }
}

/// Returns the warnings about initial values, reads of nil and failed compare-and-sets.
fn register_warnings(layout: &Layout<'_>) -> Vec<String> {
    let count = |is: fn(&Event) -> bool| layout.events.iter().filter(|event| is(event)).count();
    let mut warnings = Vec::new();
    if !layout.initial_writes().is_empty() {
        warnings
            .push("EDN has no initial value, so the export begins with a write of it".to_owned());
    }
    let nils = count(|event| event.kind == Kind::Ok && event.f == "read" && event.value.is_null());
    if nils > 0 && !layout.history.null_reads_are_unknown {
        warnings.push(format!(
            "{nils} of the reads returned nil, which Knossos accepts whatever the register holds: \
             it can miss a lost write"
        ));
    }
    let mismatches = count(|event| event.error.as_deref() == Some(workloads::MISMATCH));
    if mismatches > 0 {
        warnings.push(format!(
            "{mismatches} of the compare-and-sets found another value, and Knossos ignores failed operations: \
             it can miss a wrong refusal"
        ));
    }
    warnings
}
