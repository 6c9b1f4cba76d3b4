//! Compiles the `.proto` files that a system file names, and finds their methods.

use super::source;
use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{MessageDescriptor, MethodDescriptor};
use protox::file::{File, FileResolver, GoogleFileResolver};
use protox::{Compiler, Error};
use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use systems::described::ClientKey;
use systems::described::protocol::ProtocolSettings;

/// The keys of the table `client` that only gRPC has.
pub(crate) const KEYS: [&str; 2] = ["proto", "include"];

/// The compiled files.
pub(crate) struct Protos {
    pub(super) methods: Vec<MethodDescriptor>,
    /// The files that were read, including the imported ones.
    pub(crate) files: Vec<PathBuf>,
}

impl Protos {
    pub(crate) fn compile(settings: &ProtocolSettings<'_>) -> Result<Self, String> {
        let key = settings.table.require("proto", "\"kv.proto\"")?;
        let named = paths(key, settings)?;
        let include = settings.table.get("include").map(|key| paths(key, settings));
        let mut folders = include.transpose()?.unwrap_or_default();
        folders.extend(named.iter().filter_map(|file| file.parent()).map(Path::to_owned));
        let here = settings.lifecycle.file_values().fill("{here}").into();
        let folders = Folders { folders, here, imports: Rc::default() };

        let mut compiler = Compiler::with_file_resolver(folders.clone());
        for file in &named {
            let Some(name) = folders.name_of(file) else {
                let why = "is a folder, or another file of that name hides it; check `include`";
                return Err(key.wrong(&format!("{} {why}", file.display())));
            };
            let explain = |error| key.wrong(&folders.explain(&error, &settings.table.name));
            compiler.open_file(name).map_err(explain)?;
        }

        let mut methods = Vec::new();
        for service in compiler.descriptor_pool().services() {
            methods.extend(service.methods());
        }
        if methods.is_empty() {
            return Err(key.wrong("there is no `rpc` in it; name the file with the `service`"));
        }

        let files = compiler.files().filter_map(|file| folders.path_of(file.name()));
        Ok(Self { methods, files: files.collect() })
    }

    /// Like [`Self::any_method`], for a method that a client can call.
    pub(crate) fn method(&self, key: &ClientKey) -> Result<MethodDescriptor, String> {
        let method = self.any_method(key)?;
        if method.is_client_streaming() {
            let remedy = "name a method with one request, or write a client program";
            return Err(key.wrong(&format!("`{}` takes a stream; {remedy}", key.text()?)));
        }
        Ok(method)
    }

    /// Returns the method that `key` names, as in `Get`, `KV/Get` or `store.KV/Get`.
    pub(super) fn any_method(&self, key: &ClientKey) -> Result<MethodDescriptor, String> {
        let name = key.text()?;
        let suffix = format!(".{}", name.trim_start_matches('/').replace('/', "."));
        let mut found = self.methods.clone();
        found.retain(|method| format!(".{}", method.full_name()).ends_with(&suffix));
        let why = match &found[..] {
            [method] => return Ok(method.clone()),
            [] => format!("unknown method `{name}`; there are {}", names(&self.methods)),
            _ => format!("several services have `{name}`; write one of {}", names(&found)),
        };
        Err(key.wrong(&why))
    }

    /// Returns the messages that the methods answer with.
    pub(crate) fn outputs(&self) -> impl Iterator<Item = MessageDescriptor> {
        self.methods.iter().map(MethodDescriptor::output)
    }

    /// Returns the name of a method on the wire, such as `store.KV/Get`.
    pub(crate) fn wire_name(method: &MethodDescriptor) -> String {
        format!("{}/{}", method.parent_service().full_name(), method.name())
    }
}

pub(super) fn names(methods: &[MethodDescriptor]) -> String {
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

/// Finds the files that others import.
#[derive(Clone)]
struct Folders {
    /// The folders that are searched first, in order. The well-known types come after them.
    folders: Vec<PathBuf>,
    /// The folder of the system file.
    here: PathBuf,
    imports: Rc<RefCell<Imports>>,
}

#[derive(Default)]
struct Imports {
    /// The files that were read, each with its first name.
    found: Vec<(String, PathBuf)>,
    /// The names of the files that were not found. They count as empty, which is enough if they only define options.
    absent: Vec<String>,
}

impl Folders {
    fn find(&self, name: &Path) -> Option<PathBuf> {
        self.folders.iter().map(|folder| folder.join(name)).find(|path| path.is_file())
    }

    /// Searches an import above the files that were read, where the author's build probably begins.
    ///
    /// The name may begin with that of the repository or of its Go module, which the checkout need not have.
    fn guess(&self, name: &str) -> Option<PathBuf> {
        let imports = self.imports.borrow();
        let above = imports.found.iter().flat_map(|(_, path)| path.ancestors().skip(1));
        let mut folders = above.chain([self.here.as_path()]);
        let ends = name.match_indices('/').map(|(slash, _)| &name[slash + 1..]);
        // The name of a file alone is too weak a sign, and Google's files are not the repository's own.
        let ends = ends.filter(|end| end.contains('/') && !name.starts_with("google/"));
        let names = Vec::from_iter([name].into_iter().chain(ends));
        folders.find_map(|folder| {
            names.iter().map(|name| folder.join(name)).find(|path| path.is_file())
        })
    }

    /// Returns the name by which other files would import `file`.
    fn name_of<'a>(&self, file: &'a Path) -> Option<&'a Path> {
        let mut names = self.folders.iter().filter_map(|folder| file.strip_prefix(folder).ok());
        names.find(|name| !name.starts_with("..") && self.find(name).as_deref() == Some(file))
    }

    fn path_of(&self, name: &str) -> Option<PathBuf> {
        let imports = self.imports.borrow();
        imports.found.iter().find(|(found, _)| found == name).map(|(_, path)| path.clone())
    }

    fn explain(&self, error: &Error, table: &str) -> String {
        // Only the debug format has the file and the line.
        let error = format!("{error:?}");
        let absent = self.imports.borrow().absent.join("', '");
        if absent.is_empty() || !error.contains("is not defined") {
            return error;
        }
        let remedy = format!("list the folder in which that path begins under `{table}.include`");
        format!("{error}; import '{absent}' not found; {remedy}")
    }
}

impl FileResolver for Folders {
    fn open_file(&self, name: &str) -> Result<File, Error> {
        let listed = self.find(name.as_ref());
        if listed.is_none()
            && let Ok(well_known) = GoogleFileResolver::new().open_file(name)
        {
            return Ok(well_known);
        }

        let path = listed.or_else(|| self.guess(name));
        let mut imports = self.imports.borrow_mut();
        let empty = FileDescriptorProto { name: Some(name.to_owned()), ..Default::default() };
        let Some(path) = path else {
            imports.absent.push(name.to_owned());
            return Ok(empty.into());
        };

        let real_path = path.canonicalize().ok();
        let earlier =
            imports.found.iter().find(|(_, other)| other.canonicalize().ok() == real_path);
        // Under a second name, a file would define everything twice.
        if let Some((first_name, _)) = earlier {
            let dependency = vec![first_name.clone()];
            return Ok(
                FileDescriptorProto { dependency, public_dependency: vec![0], ..empty }.into()
            );
        }

        let file = source::read(name, &path)?;
        imports.found.push((name.to_owned(), path));
        Ok(file.into())
    }
}
