//! Serializes faults as a schedule file, one line per fault. The schedule repeats whenever the cluster is healthy.

use super::NO_FAULTS;
use faults::{Entry, Trigger};
use records::values::duration::text;
use serde_json::{Value, json};
use workloads::api::Script;

/// Returns the contents of the file. Entry ids must be numbered from 1.
pub fn schedule_text(entries: &[Entry]) -> String {
    if entries.is_empty() {
        return format!("{NO_FAULTS}\n");
    }
    let lines: String = entries.iter().map(|entry| format!("  {},\n", line(entry))).collect();
    format!("entry = [\n{lines}]\n")
}

/// Returns the lines that follow the entries if the run has scripts.
pub fn scripts_text(scripts: &[Script]) -> String {
    if scripts.is_empty() {
        return String::new();
    }
    let mut lines = String::new();
    for script in scripts {
        // A literal string of TOML cannot hold these two characters.
        let json = json!(script).to_string().replace('\'', r"\u0027").replace('\x7f', r"\u007f");
        lines += &format!("  '{json}',\n");
    }
    format!("scripts = [\n{lines}]\n")
}

/// Formats an entry as an inline table.
fn line(entry: &Entry) -> String {
    let (on, from, after, until) = match entry.trigger {
        Trigger::At { time } => ("healthy", None, time, None),
        Trigger::OnLeaderChange { armed, after, latest } => {
            ("leader-change", Some(armed), after, Some(latest))
        }
    };

    // The file has keys for the aim. The kind and the load stay in `how`.
    let aim = entry.aim();
    let mut plain = entry.clone();
    plain.set_aim(None);

    let fields = [
        ("on", json!(on)),
        ("from", json!(from.map(text))),
        ("after", json!(text(after))),
        ("until", json!(until.map(text))),
        ("moment", json!(aim.as_ref().and_then(|aim| aim.any_of.first()))),
        ("within", json!(aim.as_ref().map(|aim| text(aim.within)))),
        ("in_restart", json!(aim.filter(|aim| aim.in_restart).map(|_| true))),
        ("fault", json!(entry.fault)),
        ("target", json!(entry.target)),
        ("same_as", json!(entry.same_as)),
        ("for", json!(text(entry.duration))),
        ("shape", json!(entry.shape)),
        ("heal", json!(entry.heal)),
        ("how", plain.how),
    ];
    inline_table(&mut fields.iter().map(|(name, value)| (*name, value)))
}

/// Formats a TOML inline table. A schedule's strings, numbers and arrays have the same syntax in JSON and TOML; only
/// tables differ.
fn inline_table(fields: &mut dyn Iterator<Item = (&str, &Value)>) -> String {
    let fields = fields.filter(|(_, value)| !value.is_null()).map(|(name, value)| match value {
        Value::Object(inner) => format!(
            "{name} = {}",
            inline_table(&mut inner.iter().map(|(name, value)| (name.as_str(), value)))
        ),
        _ => format!("{name} = {value}"),
    });
    format!("{{ {} }}", fields.collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedule_file::parse;

    #[test]
    fn a_schedule_without_faults_says_so() {
        assert!(parse(&schedule_text(&[])).unwrap().wants_no_faults);
    }

    #[test]
    fn scripts_are_read_back() {
        let step = json!({"name": "it's", "args": {"a": null, "b": "\"\\'\n\x7f"}});
        let scripts = [serde_json::from_value(json!({"kind": "k", "steps": [step]})).unwrap()];
        let written = schedule_text(&[]) + &scripts_text(&scripts);
        assert_eq!(parse(&written).unwrap().scripts, scripts);
    }
}
