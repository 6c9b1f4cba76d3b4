//! Judges the stored runs, nights and series of `testdata/corpus`, whose README says how each was made.
//!
//! The tests use only commands and their JSON, so they outlast changes of inner types. The expected outputs are in
//! `testdata/corpus/expected`. A change in a file of codes is a change that users' scripts notice. A file of sentences
//! changes with every rewording.

mod formats;
mod nights;
mod retests;
mod runs;
mod schema;

use crate::command::Place;
use flate2::read::GzDecoder;
use serde_json::Value;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

fn corpus() -> PathBuf {
    repository().join("harness/testdata/corpus")
}

/// Returns the sorted names in a folder.
fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap().map(Result::unwrap);
    let mut names = Vec::from_iter(entries.map(|entry| entry.file_name().into_string().unwrap()));
    names.sort();
    names
}

/// Unpacks the archive `name`, such as `runs/bank`, into the folder of that name.
fn unpack(place: &Place, name: &str) -> PathBuf {
    let archive = File::open(corpus().join(format!("{name}.tar.gz"))).unwrap();
    tar::Archive::new(GzDecoder::new(archive)).unpack(place.directory.path()).unwrap();
    place.directory.path().join(name)
}

/// Unpacks all stored runs into the folder `runs`, and returns their names.
fn unpack_runs(place: &Place) -> Vec<String> {
    for archive in names(&corpus().join("runs")) {
        unpack(place, &format!("runs/{}", archive.trim_end_matches(".tar.gz")));
    }
    names(&place.directory.path().join("runs"))
}

/// Returns the items of a list. A missing list is empty.
fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the field at a path such as `signature/kind`. `levels/*/verdict` is the list of all items' verdicts.
fn select(value: &Value, path: &str) -> Value {
    match path.split_once("/*/") {
        Some((list, rest)) => {
            items(&select(value, list)).iter().map(|item| select(item, rest)).collect()
        }
        None => value.pointer(&format!("/{path}")).cloned().unwrap_or_default(),
    }
}

/// Returns a line with the fields at `paths`, which spaces separate. Empty fields are left out, like missing ones.
fn row(label: &str, value: &Value, paths: &str) -> String {
    let mut line = label.to_owned();
    for path in paths.split_whitespace() {
        let field = select(value, path).to_string().replace('"', "");
        if !["null", "", "[]", "{}"].contains(&field.as_str()) {
            line += &format!(" {path}={field}");
        }
    }
    line + "\n"
}

/// Returns a line for each text at `paths`, which spaces separate.
fn sentences(value: &Value, paths: &str) -> String {
    fn lines(path: &str, field: &Value) -> String {
        match field {
            Value::String(text) => format!("  {path}: {text}\n"),
            list => items(list).iter().map(|item| lines(path, item)).collect(),
        }
    }

    paths.split_whitespace().map(|path| lines(path, &select(value, path))).collect()
}

fn assert_expected(name: &str, actual: &str) {
    insta::with_settings!({
        snapshot_path => "../../../testdata/corpus/expected",
        prepend_module_to_snapshot => false,
        omit_expression => true,
    }, { insta::assert_snapshot!(name, actual) });
}
