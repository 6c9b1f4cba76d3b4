//! Compiles the `.proto` files that a system file names, and finds their methods.

use crate::systems::described::file::client::ClientKey;
use crate::systems::described::standard::ProtocolSettings;
use prost_reflect::{MessageDescriptor, MethodDescriptor};
use protox::file::{File, FileResolver, GoogleFileResolver};
use protox::{Compiler, Error};
use records::values::settings_file::read_settings;
use std::path::{Path, PathBuf};

/// The keys of the table `client` that only gRPC has.
pub(in super::super) const KEYS: [&str; 2] = ["proto", "include"];

/// The compiled files.
pub(in super::super) struct Protos {
    methods: Vec<MethodDescriptor>,
    /// The files that were read, including the imported ones.
    pub(in super::super) files: Vec<PathBuf>,
}

impl Protos {
    pub(in super::super) fn compile(settings: &ProtocolSettings<'_>) -> Result<Self, String> {
        let key = settings.table.require("proto", "\"kv.proto\"")?;
        let named = paths(key, settings)?;
        let include = settings.table.get("include").map(|key| paths(key, settings));
        let mut folders = include.transpose()?.unwrap_or_default();
        folders.extend(named.iter().filter_map(|file| file.parent()).map(Path::to_owned));
        let folders = Folders(folders);
        let mut compiler = Compiler::with_file_resolver(folders.clone());
        for file in &named {
            let Some(name) = folders.name_of(file) else {
                let why = "is a folder, or another file of that name hides it; check `include`";
                return Err(key.wrong(&format!("{} {why}", file.display())));
            };
            compiler.open_file(name).map_err(|error| key.wrong(&explain(&error)))?;
        }
        let mut methods = Vec::new();
        for service in compiler.descriptor_pool().services() {
            methods.extend(service.methods());
        }
        if methods.is_empty() {
            return Err(key.wrong("there is no `rpc` in it; name the file with the `service`"));
        }
        let files = compiler.files().filter_map(|file| folders.find(file.name().as_ref()));
        Ok(Self { methods, files: files.collect() })
    }

    /// Returns the method that `key` names, as in `Get`, `KV/Get` or `store.KV/Get`.
    pub(in super::super) fn method(&self, key: &ClientKey) -> Result<MethodDescriptor, String> {
        let name = key.text()?;
        let suffix = format!(".{}", name.trim_start_matches('/').replace('/', "."));
        let mut found = self.methods.clone();
        found.retain(|method| format!(".{}", method.full_name()).ends_with(&suffix));
        let why = match &found[..] {
            [method] if !method.is_client_streaming() => {
                return Ok(method.clone());
            }
            [_] => format!(
                "`{name}` takes a stream; name a method with one request, or write a client program"
            ),
            [] => format!("unknown method `{name}`; there are {}", names(&self.methods)),
            _ => format!("several services have `{name}`; write one of {}", names(&found)),
        };
        Err(key.wrong(&why))
    }

    /// Returns the messages that the methods answer with.
    pub(in super::super) fn outputs(&self) -> impl Iterator<Item = MessageDescriptor> {
        self.methods.iter().map(MethodDescriptor::output)
    }

    /// Returns the name of a method on the wire, such as `store.KV/Get`.
    pub(in super::super) fn wire_name(method: &MethodDescriptor) -> String {
        format!("{}/{}", method.parent_service().full_name(), method.name())
    }
}

fn names(methods: &[MethodDescriptor]) -> String {
    Vec::from_iter(methods.iter().map(Protos::wire_name)).join(", ")
}

/// Returns the paths under a key. A relative path begins at the folder of the system file.
fn paths(key: &ClientKey, settings: &ProtocolSettings<'_>) -> Result<Vec<PathBuf>, String> {
    let values = settings.lifecycle.file_values();
    let mut paths = Vec::new();
    for item in key.items() {
        let path = Path::new(&values.fill("{here}")).join(values.fill(item.text()?));
        if let Err(error) = path.metadata() {
            return Err(item.wrong(&format!("cannot read {}: {error}", path.display())));
        }
        paths.push(path);
    }
    Ok(paths)
}

fn explain(error: &Error) -> String {
    let remedy = "; list the folder in which that path begins under `client.include`";
    // Only the debug format has the file and the line.
    format!("{error:?}{}", if error.is_file_not_found() { remedy } else { "" })
}

/// The folders in which imports are searched, in order. The well-known types come after them.
#[derive(Clone)]
struct Folders(Vec<PathBuf>);

impl Folders {
    fn find(&self, name: &Path) -> Option<PathBuf> {
        self.0.iter().map(|folder| folder.join(name)).find(|path| path.is_file())
    }

    /// Returns the name by which other files would import `file`.
    fn name_of<'a>(&self, file: &'a Path) -> Option<&'a Path> {
        let mut names = self.0.iter().filter_map(|folder| file.strip_prefix(folder).ok());
        names.find(|name| !name.starts_with("..") && self.find(name).as_deref() == Some(file))
    }
}

impl FileResolver for Folders {
    fn open_file(&self, name: &str) -> Result<File, Error> {
        let Some(path) = self.find(name.as_ref()) else {
            return GoogleFileResolver::new().open_file(name);
        };
        // protox itself refuses a byte order mark.
        let unreadable = |why| Error::new(format!("cannot read {}: {why}", path.display()));
        File::from_source(name, &read_settings(&path).map_err(unreadable)?)
    }
}
