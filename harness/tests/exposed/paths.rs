//! Follows imports, to find the paths under which a crate shows its own items and those of others.

use crate::declarations::{Declaration, Declarations, Visibility};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The definition that a name leads to.
struct Definition {
    path: String,
    /// The visibility of the definition, together with the imports on the way to it.
    visibility: Visibility,
    file: PathBuf,
}

impl Definition {
    fn is_function(&self) -> bool {
        self.path.ends_with("()")
    }
}

/// Returns the released paths of a crate, each with the file that defines the item.
///
/// A path through a deprecated alias is included only if the item has no current path.
pub(crate) fn released_paths(declarations: Declarations, name: &str) -> BTreeMap<String, PathBuf> {
    let Declarations { mut scopes, impls } = declarations;
    for block in impls {
        if let Some(scope) = Resolver::new(&scopes).scope_at(&block.module, &block.type_path) {
            scopes.entry(scope).or_default().extend(block.members);
        }
    }
    let mut found = Resolver::new(&scopes).released_definitions(name);
    let is_current = |definition: &Definition| definition.visibility == Visibility::Public;
    let current = found.values().filter(|definition| is_current(definition));
    let current = BTreeSet::from_iter(current.map(|definition| definition.path.clone()));
    found.retain(|_, definition| is_current(definition) || !current.contains(&definition.path));
    found.into_iter().map(|(path, definition)| (path, definition.file)).collect()
}

struct Resolver<'a> {
    scopes: &'a BTreeMap<String, Vec<Declaration>>,
    /// The imports that are being followed, because `use run::run` and globs can lead back to themselves.
    following: Vec<&'a Declaration>,
}

impl<'a> Resolver<'a> {
    fn new(scopes: &'a BTreeMap<String, Vec<Declaration>>) -> Self {
        Self { scopes, following: Vec::new() }
    }

    /// Returns what each released path of a crate leads to.
    fn released_definitions(&mut self, name: &str) -> BTreeMap<String, Definition> {
        let mut found = BTreeMap::new();
        let mut pending = vec![(name.to_owned(), name.to_owned(), Visibility::Public)];
        while let Some((public_path, scope, of_scope)) = pending.pop() {
            for name in self.public_names(&scope) {
                for definition in self.look_up(&scope, name) {
                    let visibility = of_scope.and(definition.visibility);
                    if visibility.is_released() {
                        let suffix = if definition.is_function() { "()" } else { "" };
                        let path = format!("{public_path}::{name}{suffix}");
                        pending.push((path.clone(), definition.path.clone(), visibility));
                        found.insert(path, Definition { visibility, ..definition });
                    }
                }
            }
        }
        found
    }

    fn members(&self, scope: &str) -> &'a [Declaration] {
        self.scopes.get(scope).map_or(&[], Vec::as_slice)
    }

    fn public_names(&mut self, scope: &str) -> BTreeSet<&'a str> {
        let mut names = BTreeSet::new();
        for member in
            self.members(scope).iter().filter(|member| member.visibility != Visibility::Private)
        {
            if member.name != "*" {
                names.insert(member.name.trim_end_matches("()"));
            } else if let Some(source) = self.scope_at(scope, &member.import) {
                names.extend(self.public_names(&source));
            }
        }
        names
    }

    /// Returns the module, type or trait that `path` names in `module`, if it is in the crates that were read.
    fn scope_at(&mut self, module: &str, path: &[String]) -> Option<String> {
        let mut scope = module.to_owned();
        for segment in path {
            scope = match segment.as_str() {
                "::" => String::new(),
                "self" => scope,
                "crate" => scope.split("::").next()?.into(),
                "super" => scope.rsplit_once("::")?.0.into(),
                name => {
                    let local = self.look_up(&scope, name).into_iter().map(|found| found.path);
                    let as_crate = name.to_owned();
                    local.chain([as_crate]).find(|path| self.scopes.contains_key(path))?
                }
            };
        }
        Some(scope)
    }

    /// Returns what `name` means in `scope`. That can be a function as well as a module or a field.
    fn look_up(&mut self, scope: &str, name: &str) -> Vec<Definition> {
        let members = self.members(scope);
        let mut found = Vec::new();
        for member in members.iter().filter(|member| member.name.trim_end_matches("()") == name) {
            match member.import.split_last() {
                Some((original, source)) => {
                    found.extend(self.follow(scope, member, source, original))
                }
                None => found.push(Definition {
                    path: format!("{scope}::{}", member.name),
                    visibility: member.visibility,
                    file: member.file.clone(),
                }),
            }
        }

        // A glob adds a name unless the scope has its own of that sort. Functions have their own namespace.
        for glob in members.iter().filter(|member| member.name == "*") {
            for imported in self.follow(scope, glob, &glob.import, name) {
                let is_shadowed =
                    found.iter().any(|own| own.is_function() == imported.is_function());
                if !is_shadowed {
                    found.push(imported);
                }
            }
        }
        found
    }

    /// Returns what an `import` in `module` finds under `name` in `source`.
    fn follow(
        &mut self,
        module: &str,
        import: &'a Declaration,
        source: &[String],
        name: &str,
    ) -> Vec<Definition> {
        if self.following.iter().any(|followed| std::ptr::eq(*followed, import)) {
            return Vec::new();
        }
        self.following.push(import);
        let source = self.scope_at(module, source);
        let mut found = source.map(|scope| self.look_up(&scope, name)).unwrap_or_default();
        self.following.pop();
        for definition in &mut found {
            definition.visibility = definition.visibility.and(import.visibility);
        }
        found
    }
}
