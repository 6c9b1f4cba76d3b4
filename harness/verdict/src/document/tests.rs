//! Generates `docs/reference/verdict.schema.json` from the types of the document, and tests that the file is current.
//!
//! The figures of checks have no types, so `figures.txt` describes them, each as `name | check | meaning`. A field whose
//! type is a struct of another crate is only described too.

use super::publish::{CRASH_POINTS, PublishedDocument};
use records::values::verdict::Verdict;
use schemars::Schema;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use serde_json::{Value, json};
use std::path::Path;

const FIGURES: &str = include_str!("figures.txt");
const ABOUT: &str = "The contents of `verdict.json`, and the output of `--json`. Later versions may add fields. \
    A field that is not required may be missing or null if it is empty, does not apply or was not measured. \
    Times are nanoseconds on the clock of the history, unless the name of the field has another unit. \
    An operation is named by the `index` of its invocation in the history. \
    Messages, titles and other sentences are written for people, and may change. Scripts should read ids and codes. \
    In `harness simulate`, the check `coverage` has a further field for each kind of event, with its count.";

fn schema() -> Value {
    let settings = SchemaSettings::draft2020_12().with_transform(RecursiveTransform(simplify));
    let mut schema =
        settings.into_generator().into_root_schema_for::<PublishedDocument>().to_value();
    schema["title"] = "verdict.json".into();
    schema["description"] = ABOUT.into();

    let verdicts = json!([Verdict::Valid, Verdict::Unknown, Verdict::Error, Verdict::Invalid]);
    schema["required"] = json!(["format", "verdict", "checks"]);
    schema["properties"]["verdict"]["enum"] = verdicts.clone();
    let check = &mut schema["$defs"]["PublishedCheck"];
    check["required"] = json!(["name", "verdict"]);
    check["properties"]["verdict"]["enum"] = verdicts;

    let fields = &mut schema["$defs"]["PublishedCheck"]["properties"];
    let [own_name, published_name] = CRASH_POINTS;
    let crash_points = fields.as_object_mut().unwrap().remove(own_name).unwrap();
    add_meaning(&mut fields[published_name], crash_points);
    for line in FIGURES.lines() {
        let [name, check, meaning] = Vec::from_iter(line.split(" | "))[..] else {
            panic!("{line}")
        };
        let place = match check {
            "any" => "any check".to_owned(),
            "workload" => "the workload's check".to_owned(),
            name => format!("`{name}`"),
        };
        add_meaning(&mut fields[name], json!({"description": format!("In {place}: {meaning}.")}));
    }
    schema
}

/// Drops what the format does not promise, and turns a comment of Rust into a description of JSON.
fn simplify(schema: &mut Schema) {
    for keyword in ["required", "default", "format"] {
        schema.remove(keyword);
    }
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text = text.replace("\n\n", " ").replace('\n', " ").replace("`None`", "`null`");
    }
}

/// Adds a `meaning` to a field. Several checks can have a field of one name.
fn add_meaning(field: &mut Value, meaning: Value) {
    *field = match field.take() {
        Value::Null => meaning,
        first => json!({"anyOf": [first, meaning]}),
    };
}

#[test]
fn the_published_schema_is_current() {
    let text = format!("{:#}\n", schema());
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference");
    let path = folder.join("verdict.schema.json");
    if std::env::var("INSTA_UPDATE").is_ok_and(|update| update == "always") {
        #[expect(clippy::disallowed_methods, reason = "the file is our own, and has no secrets")]
        std::fs::write(&path, &text).unwrap();
    }
    let is_current = std::fs::read_to_string(&path).is_ok_and(|published| published == text);
    assert!(is_current, "{} is stale; run this test with INSTA_UPDATE=always", path.display());
}
