//! Checks that no item of `records`, `runner` or `reader` is released by accident.
//!
//! These crates make items public for each other, and `harness` re-exports some of their types and modules. So a new
//! method, field, variant or function there is released unless it is hidden. `items.txt` lists those that are meant to be.
//! A module with a deprecated alias releases even its hidden functions and types, because `.ci/released` counts them.
//!
//! The test reads the sources, because rustdoc's JSON needs an unstable option and a build: `tokens` splits them,
//! `declarations` finds the names, and `paths` follows the imports. It does not see what most macros declare, implementations of
//! traits, the fields of tuples and variants, or the members behind a type alias.

mod declarations;
mod paths;
mod tokens;

use declarations::Declarations;
use paths::released_paths;
use std::collections::BTreeSet;
use std::path::Path;

const CRATES: [&str; 8] = [
    "records",
    "runner/recording",
    "runner/systems",
    "runner/drivers",
    "runner/deployment",
    "runner",
    "reader",
    "harness",
];
const LIST: &str = "harness/tests/exposed/items.txt";

#[test]
fn harness_exposes_only_the_listed_items_of_its_parts() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace");
    let mut declarations = Declarations::default();
    for path in CRATES {
        let name = path.trim_start_matches("runner/");
        let folder = root.join(path).join("src");
        declarations.read_file(name, &folder.join("lib.rs"), &folder);
    }
    let exposed = released_paths(declarations, "harness");
    let list = std::fs::read_to_string(root.join(LIST)).expect("the list");
    let listed: BTreeSet<&str> = list.lines().collect();

    let mut added = Vec::new();
    for (path, file) in &exposed {
        let file = file.strip_prefix(root).expect("under the root");
        if !file.starts_with("harness") && !listed.contains(path.as_str()) {
            added.push(format!("{path} in {}", file.display()));
        }
    }
    assert!(
        added.is_empty(),
        "The next release would have to keep these items for good:\n\n{}\n\n\
         Make each `pub(crate)`, or `#[doc(hidden)]` if another crate needs it. \
         If it is hidden already, its path is a deprecated alias: move it to a module without one. \
         If it is meant for users, add its path to {LIST}.",
        added.join("\n")
    );

    let lost = Vec::from_iter(list.lines().filter(|path| !exposed.contains_key(*path)));
    assert!(
        lost.is_empty(),
        "`harness` no longer shows these items:\n\n{}\n\n\
         Keep each at its path with a re-export. If it was never released, or stays as a deprecated alias, remove it from {LIST}.",
        lost.join("\n")
    );
}

#[test]
fn items_are_found_through_imports_unless_they_are_hidden() {
    let source = r##"
        pub use inner::{Plan as Renamed, open::*};
        mod check {}
        mod inner {
            pub struct Plan<T> { pub seed: Map<u8, T>, private: u8, #[doc(hidden)] pub hidden: u8 }
            pub struct Unreachable;
            pub mod open {
                use super::Plan;
                pub fn check() {}
                pub enum Mode { Fast { by: u8 }, #[doc(hidden)] Hidden }
                pub trait Sink { fn send(&self); }
                impl<'a, T: Fn() -> u8> Plan<T> {
                    pub(crate) fn internal() { ('}', "\"}", r#""}"#); } // }
                    pub const fn seed() {}
                    #[cfg(test)] pub fn sample() {}
                }
                #[doc(hidden)] impl Mode { pub fn hidden() {} }
            }
        }
    "##;
    assert_eq!(
        paths_in(source),
        [
            "a::Mode",
            "a::Mode::Fast",
            "a::Renamed",
            "a::Renamed::seed",
            "a::Renamed::seed()",
            "a::Sink",
            "a::Sink::send()",
            "a::check()"
        ]
    );
}

#[test]
fn a_deprecated_alias_releases_hidden_items_but_no_hidden_members() {
    let source = r#"
        #[doc(hidden)] #[deprecated(note = "use `new`")] pub use new as old;
        pub mod new {
            pub fn shown() {}
            #[doc(hidden)] pub struct Settings { pub seed: u8, #[doc(hidden)] pub hidden: u8 }
            pub(crate) fn internal() {}
        }
    "#;
    assert_eq!(
        paths_in(source),
        ["a::new", "a::new::shown()", "a::old::Settings", "a::old::Settings::seed"]
    );
}

/// Returns the released paths of a crate `a` with this source.
fn paths_in(mut source: &str) -> Vec<String> {
    let mut declarations = Declarations::default();
    let nowhere = Path::new("");
    declarations.read_module("a", &tokens::take_group(&mut source), nowhere, nowhere);
    released_paths(declarations, "a").into_keys().collect()
}
