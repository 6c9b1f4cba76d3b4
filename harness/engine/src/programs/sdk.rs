//! Parses the JSON lines that the Antithesis SDKs write to the file that `ANTITHESIS_SDK_LOCAL_OUTPUT` names.

use deploy::assertions::GAP_KEY;
use records::values::secrets::Secrets;
use records::{Assertion, AssertionKind};
use serde::Deserialize;
use serde_json::Value;
use std::time::Duration;

/// How many characters of a message, a location or the details are kept.
const TEXT_LIMIT: usize = 2000;
/// The longest quiet period, in seconds. No run is that long.
const QUIET_LIMIT_SECONDS: f64 = 1e8;

/// What a line says.
#[derive(Debug, PartialEq)]
pub(super) enum Line {
    Assertion(Assertion),
    /// The system is ready for its workload.
    SetupComplete,
    /// The program `ANTITHESIS_STOP_FAULTS` asks for a quiet period.
    Quiet {
        length: Duration,
        ticket: u32,
        execution: Option<u64>,
    },
    /// The reader of the file says why lines may be missing.
    Gap(String),
    /// The version of the SDK, guidance for a fuzzer, or an event of the program.
    Other,
}

/// The SDKs write every field. The defaults are for lines that a script prints.
#[derive(Deserialize)]
struct Fields {
    assert_type: String,
    message: String,
    id: Option<String>,
    condition: Option<bool>,
    hit: Option<bool>,
    must_hit: Option<bool>,
    #[serde(default)]
    location: Value,
    #[serde(default)]
    details: Value,
}

#[derive(Deserialize)]
struct QuietFields {
    seconds: String,
    ticket: u32,
    execution: Option<u64>,
}

/// Parses one line.
///
/// # Errors
/// Says what is wrong with the line.
pub(super) fn parse(line: &[u8], secrets: &Secrets) -> Result<Line, String> {
    let mut line: Value = serde_json::from_slice(line)
        .or_else(|_| serde_json::from_str(&super::repair::repaired(line)))
        .map_err(|_| "it is not JSON".to_owned())?;
    if let Some(why) = line[GAP_KEY].as_str() {
        return Ok(Line::Gap(masked_and_cut(why, secrets)));
    }
    if let Some(fields) = line.get("harness_quiet") {
        return quiet(fields).ok_or_else(|| "it is no request for a quiet period".to_owned());
    }
    if line["antithesis_setup"]["status"] == "complete" {
        return Ok(Line::SetupComplete);
    }
    let Some(fields) = line.get_mut("antithesis_assert") else { return Ok(Line::Other) };
    let fields = Fields::deserialize(fields.take()).map_err(|error| error.to_string())?;
    to_assertion(&fields, secrets).map(Line::Assertion)
}

/// Interprets the fields of an `antithesis_assert` line.
fn to_assertion(fields: &Fields, secrets: &Secrets) -> Result<Assertion, String> {
    let cut = |text: &str| masked_and_cut(text, secrets);
    let must_hit = fields.must_hit.unwrap_or(true);
    let (kind, holds) = match (fields.assert_type.as_str(), must_hit) {
        ("always", true) => (AssertionKind::Always, fields.condition),
        ("always", false) => (AssertionKind::AlwaysOrUnreachable, fields.condition),
        ("sometimes", _) => (AssertionKind::Sometimes, fields.condition),
        // These have no condition: reaching the line fulfils the first kind, and breaks the second.
        ("reachability", true) => (AssertionKind::Reachable, Some(true)),
        ("reachability", false) => (AssertionKind::Unreachable, Some(false)),
        _ => return Err("`assert_type` is not always, sometimes or reachability".to_owned()),
    };

    // A line with `hit: false` only declares the assertion, and has no result.
    let holds = match fields.hit {
        Some(false) => None,
        _ => Some(holds.ok_or("missing field `condition`")?),
    };

    let is_empty = fields.details.is_null() || fields.details == serde_json::json!({});
    Ok(Assertion {
        id: cut(fields.id.as_ref().unwrap_or(&fields.message)),
        message: cut(&fields.message),
        kind,
        holds,
        location: cut(&location(&fields.location)),
        details: if is_empty { String::new() } else { cut(&fields.details.to_string()) },
    })
}

fn quiet(fields: &Value) -> Option<Line> {
    let QuietFields { seconds, ticket, execution } = QuietFields::deserialize(fields).ok()?;
    let seconds = seconds.parse::<f64>().ok()?.min(QUIET_LIMIT_SECONDS);
    Some(Line::Quiet { length: Duration::try_from_secs_f64(seconds).ok()?, ticket, execution })
}

fn location(location: &Value) -> String {
    match (location["file"].as_str(), location["begin_line"].as_u64()) {
        (Some(file), Some(line @ 1..)) => format!("{file}:{line}"),
        (file, _) => file.unwrap_or_default().to_owned(),
    }
}

/// Masks secrets and then shortens the text. A secret that was cut first could not be recognised.
fn masked_and_cut(text: &str, secrets: &Secrets) -> String {
    let mut text = text.to_owned();
    secrets.mask(&mut text);
    match text.char_indices().nth(TEXT_LIMIT) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::values::secrets::Secret;

    fn parse(line: &[u8]) -> Result<Line, String> {
        let token = Secret::new("TOKEN", "k7-Qx91-canary");
        super::parse(line, &Secrets::new(vec![token]))
    }

    fn assertion(fields: &str) -> Result<Assertion, String> {
        let line = format!(r#"{{"antithesis_assert": {{"message": "m", {fields}}}}}"#);
        match parse(line.as_bytes())? {
            Line::Assertion(assertion) => Ok(assertion),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn each_kind_is_told_by_its_type_and_by_whether_it_must_be_hit() {
        for (kind, must_hit, hit, condition, expected) in [
            ("always", true, true, false, (AssertionKind::Always, Some(false))),
            // A line that was not hit only declares the assertion.
            ("always", true, false, false, (AssertionKind::Always, None)),
            ("always", false, true, true, (AssertionKind::AlwaysOrUnreachable, Some(true))),
            ("sometimes", true, true, false, (AssertionKind::Sometimes, Some(false))),
            // For reachability, the condition is ignored: only the hit counts.
            ("reachability", true, true, false, (AssertionKind::Reachable, Some(true))),
            ("reachability", false, true, true, (AssertionKind::Unreachable, Some(false))),
            ("reachability", false, false, false, (AssertionKind::Unreachable, None)),
        ] {
            let fields = format!(
                r#""assert_type": "{kind}", "must_hit": {must_hit}, "hit": {hit}, "condition": {condition}"#
            );
            let found = assertion(&fields).unwrap();
            assert_eq!((found.kind, found.holds), expected, "{fields}");
        }
    }

    #[test]
    fn a_cut_leaves_no_part_of_a_secret() {
        // With the opening quote and the space, the secret begins 10 characters before the cut. It must be masked
        // first, so that the cut falls into the mask.
        let details = format!("{} k7-Qx91-canary", "x".repeat(TEXT_LIMIT - 12));
        let fields =
            format!(r#""assert_type": "always", "condition": false, "details": "{details}""#);
        assert!(assertion(&fields).unwrap().details.ends_with("x [masked TO…"));
    }

    #[test]
    fn details_and_location_are_kept() {
        // The bare `NaN` is not JSON, and is repaired into a string. The `NaN` inside the key must stay as it is.
        let found = assertion(
            r#""assert_type": "always", "condition": false, "details": {"a\"NaN": NaN},
               "location": {"file": "a.py", "begin_line": 4}"#,
        );
        let found = found.unwrap();
        assert_eq!((&*found.details, &*found.location), (r#"{"a\"NaN":"NaN"}"#, "a.py:4"));
    }

    #[test]
    fn an_assertion_that_is_not_understood_is_an_error() {
        assert!(assertion(r#""assert_type": "always""#).unwrap_err().contains("condition"));
        assert!(assertion(r#""assert_type": "never", "condition": true"#).is_err());
        assert!(parse(b"always: true").is_err());
        assert_eq!(parse(br#"{"antithesis_sdk": {}}"#), Ok(Line::Other));
        let setup = br#"{"antithesis_setup": {"status": "complete"}}"#;
        assert_eq!(parse(setup), Ok(Line::SetupComplete));
    }
}
