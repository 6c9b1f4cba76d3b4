//! Follows imports, to find the paths under which a crate shows its own items and those of others.

use crate::declarations::{Declaration, Declarations};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The definition that a name leads to.
struct Definition {
    path: String,
    /// Whether the definition, and each import on the way to it, is visible.
    is_visible: bool,
    file: PathBuf,
}

impl Definition {
    fn is_function(&self) -> bool {
        self.path.ends_with("()")
    }
}

/// Returns each visible path of a crate, with the file that defines the item.
pub(crate) fn visible_paths(declarations: Declarations, name: &str) -> BTreeMap<String, PathBuf> {
    let Declarations { mut scopes, impls } = declarations;
    for block in impls {
        if let Some(scope) = Resolver::new(&scopes).scope_at(&block.module, &block.type_path) {
            scopes.entry(scope).or_default().extend(block.members);
        }
    }
    let mut resolver = Resolver::new(&scopes);
    let mut found = BTreeMap::new();
    let mut pending = vec![(name.to_owned(), name.to_owned())];
    while let Some((public_path, scope)) = pending.pop() {
        for name in resolver.visible_names(&scope) {
            for definition in resolver.look_up(&scope, name) {
                if definition.is_visible {
                    let suffix = if definition.is_function() { "()" } else { "" };
                    let path = format!("{public_path}::{name}{suffix}");
                    found.insert(path.clone(), definition.file);
                    pending.push((path, definition.path));
                }
            }
        }
    }
    found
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

    fn members(&self, scope: &str) -> &'a [Declaration] {
        self.scopes.get(scope).map_or(&[], Vec::as_slice)
    }

    fn visible_names(&mut self, scope: &str) -> BTreeSet<&'a str> {
        let mut names = BTreeSet::new();
        for member in self.members(scope).iter().filter(|member| member.is_visible) {
            if member.name != "*" {
                names.insert(member.name.trim_end_matches("()"));
            } else if let Some(source) = self.scope_at(scope, &member.import) {
                names.extend(self.visible_names(&source));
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
                    is_visible: member.is_visible,
                    file: member.file.clone(),
                }),
            }
        }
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
            definition.is_visible &= import.is_visible;
        }
        found
    }
}
