//! The list of built-in systems, and the choice of a system by name or file.

use clients::Create;
use records::values::exit::Failure;
use records::values::secrets::finder::Finder;
use records::values::secrets::{Secrets, arguments};
use std::sync::LazyLock;
use systems::described::{self, ClientKind};
use systems::{Catalog, Selection, SharedSystem, System, compose, is_file};

/// Returns the constructors of the built-in systems, in the order in which they are listed.
fn constructors() -> impl Iterator<Item = Create> {
    const REFERENCE: &[Create] = &[
        #[cfg(feature = "reference")]
        reference::Reference::create,
    ];
    REFERENCE.iter().chain(clients::SYSTEMS).copied()
}

/// Returns every built-in system, with its default program and arguments.
#[must_use]
pub fn all() -> &'static [&'static dyn System] {
    static ALL: LazyLock<Vec<&dyn System>> = LazyLock::new(|| {
        let systems =
            constructors().map(|create| create(&Selection::default()).expect("defaults are valid"));
        systems.map(|system| SharedSystem::Owned(system.into()).leak()).collect()
    });
    &ALL
}

/// Returns the built-in system of this name. Unlike [`load`], it never reads a file.
pub fn built_in(name: &str) -> Option<&'static dyn System> {
    all().iter().copied().find(|system| system.name() == name)
}

/// Returns what the files of systems can use of the built-in clients.
pub fn catalog() -> Catalog {
    clients::catalog(all())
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
        compose::create_with(&compose::ComposePrograms::default(), selection, client, catalog())?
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

fn find(name: &str) -> Result<Create, Failure> {
    let known = Vec::from_iter(all().iter().map(|system| system.name()));
    let found = known.iter().zip(constructors()).find(|(candidate, _)| **candidate == name);
    found.map(|(_, create)| create).ok_or_else(|| {
        Failure::unknown_name("system", name, "--system", &known)
            .hint("or the path of a file that describes one: `harness help system-file`")
    })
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
    fn a_file_that_names_its_own_program_refuses_another() {
        let file = tempfile::NamedTempFile::with_suffix(".toml").unwrap();
        let text = "name = 'one'\nabout = 'x'\nstart = ['sh']\nclient = ['sh']\nports.client = 2\n";
        std::fs::write(&file, text).unwrap();
        let selection = Selection::named(file.path().to_str().unwrap());
        assert_eq!(load(&selection, ClientKind::Program).unwrap().name(), "one");

        let with_program = Selection { program: Some("x".into()), ..selection };
        let refused = load(&with_program, ClientKind::Program).err().unwrap();
        assert!(refused.message.starts_with("`--bin`: what `"), "{refused}");
    }
}
