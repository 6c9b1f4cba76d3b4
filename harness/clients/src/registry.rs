//! The lists of built-in systems and protocols, and the choice of a system by name or file.

use crate::etcd::Etcd;
use crate::maelstrom::Maelstrom;
use crate::standard;
use parking_lot::Mutex;
use records::values::exit::Failure;
use records::values::secrets::finder::Finder;
use records::values::secrets::{Secrets, arguments};
use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::LazyLock;
use systems::described::protocol::CreateProtocol;
use systems::described::{self, ClientKind};
use systems::{Catalog, Selection, SharedSystem, System, compose, is_file};

/// Creates a system with the program, the arguments and the isolation level of a selection.
type Create = fn(&Selection) -> Result<Box<dyn System + Send>, Failure>;

/// The built-in systems.
const BUILT_IN: &[Create] = &[
    #[cfg(feature = "reference")]
    crate::reference::Reference::create,
    Etcd::create,
    #[cfg(feature = "postgres")]
    |selection| Ok(Box::new(crate::postgres::Postgres::new(selection, false))),
    #[cfg(feature = "postgres")]
    |selection| Ok(Box::new(crate::postgres::Postgres::new(selection, true))),
    |selection| Ok(Box::new(Maelstrom::new(selection))),
];

/// The protocols that a system file can name under `client`.
const PROTOCOLS: &[(&str, CreateProtocol)] = &[
    ("redis", standard::redis::create),
    #[cfg(feature = "postgres")]
    ("postgres", crate::postgres::protocol::create),
    ("etcd", crate::etcd::protocol::create),
    ("http", standard::http::create),
    ("grpc", standard::http::create_grpc),
];

/// Returns every built-in system, with its default program and arguments.
#[must_use]
pub fn all() -> &'static [&'static dyn System] {
    static ALL: LazyLock<[&dyn System; BUILT_IN.len()]> = LazyLock::new(|| {
        std::array::from_fn(|index| {
            SharedSystem::Owned(
                BUILT_IN[index](&Selection::default()).expect("defaults are valid").into(),
            )
            .leak()
        })
    });
    &*ALL
}

/// Returns the built-in system of this name. Unlike [`select`], it never reads a file.
pub fn built_in(name: &str) -> Option<&'static dyn System> {
    all().iter().copied().find(|system| system.name() == name)
}

/// Returns what the files of systems can use of the drivers.
pub fn catalog() -> Catalog {
    Catalog { systems: all(), protocols: PROTOCOLS, raft_layout: standard::http::raft_layout }
}

/// Creates the selected system. This reads its file, and calls Docker for a compose file.
pub fn load(selection: &Selection, client: ClientKind) -> Result<SharedSystem, Failure> {
    Secrets::keep_path_readable(selection.name.as_ref());
    selection.program.iter().for_each(|program| Secrets::keep_path_readable(program));
    arguments::find(&selection.arguments).make_known();
    let mut finder = Finder::new(&[]);
    let mut words = selection.arguments.clone();
    words.extend(selection.program.iter().map(|program| program.display().to_string()));
    finder.add_named_files(&words, &[".".into()]);
    Secrets::new(finder.finish()).make_known();

    let name = selection.name.as_str();
    let system = if compose::starts_containers(name) {
        compose::create_with(&compose::Programs::default(), selection, client, catalog())?
    } else if is_file(name) {
        described::create_for(selection, client, catalog())?
    } else {
        find(name)?(selection)?
    };
    let has_own_client = client == ClientKind::Program || !is_file(name);
    if has_own_client
        && selection.isolation.is_some()
        && system.profile().clients.isolation.is_none()
    {
        let message = format!("`--isolation`: system `{name}` does not support this option");
        return Err(Failure::usage(message)
            .hint("`--consistency LEVEL` names the level by which a run is judged"));
    }
    let system = SharedSystem::Owned(system.into());
    // The check of the installation may already quote a secret.
    system.make_secrets_known();
    Ok(system)
}

/// Returns the selected system. Equal selections return the same value until this process ends. No run uses this.
///
/// # Errors
/// The name is unknown, or the system accepts no program, arguments or isolation level.
pub fn select(selection: &Selection) -> Result<&'static dyn System, Failure> {
    static SELECTED: Mutex<BTreeMap<Selection, &dyn System>> = Mutex::new(BTreeMap::new());
    Ok(match SELECTED.lock().entry(selection.clone()) {
        Entry::Occupied(known) => *known.get(),
        Entry::Vacant(new) => *new.insert(load(selection, ClientKind::Program)?.leak()),
    })
}

fn find(name: &str) -> Result<Create, Failure> {
    let known: Vec<&str> = all().iter().map(|system| system.name()).collect();
    known.iter().position(|candidate| *candidate == name).map(|index| BUILT_IN[index]).ok_or_else(
        || {
            Failure::unknown_name("system", name, "--system", &known)
                .hint("or the path of a file that describes one: `harness help system-file`")
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checks_know_every_built_in_system() {
        for system in all() {
            let known = records::plan::built_in::find(system.name()).unwrap();
            let profile = system.profile();
            assert_eq!(known.has_revisions, profile.clients.has_revisions, "{}", known.name);
            assert_eq!(known.names, profile.nodes.names, "{}", known.name);
            assert_eq!(known.has_protocol_check, (profile.nodes.protocol_marks)("").is_some());
        }
    }

    #[test]
    fn a_file_is_read_once() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("my.toml");
        let text = "name = \"one\"\nabout = \"a b\"\nstart = [\"sh\"]\nclient = [\"sh\"]\n\
        ports = { peers = [1], client = 2 }\nversion = [\"echo\", \"v1\"]\n";
        std::fs::write(&path, text).unwrap();
        let selection = Selection::named(path.to_str().unwrap());
        let first = select(&selection).unwrap();
        assert_eq!(first.name(), "one");
        assert_eq!(first.check_prerequisites().unwrap().version.as_deref(), Some("v1"));
        let program = Selection { program: Some("x".into()), ..selection.clone() };
        let refused = select(&program).err().unwrap();
        assert!(refused.message.starts_with("`--bin`: what `"), "{refused}");
        std::fs::write(&path, "nonsense").unwrap();
        assert_eq!(select(&selection).unwrap().name(), "one");
    }
}
