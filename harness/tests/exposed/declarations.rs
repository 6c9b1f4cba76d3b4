//! Collects the names that each module, type and trait declares or imports.

use crate::tokens::{Token, take_group};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Who may rely on a name.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Visibility {
    Private,
    /// Public, with `#[doc(hidden)]`.
    Hidden,
    Public,
    /// Public and deprecated. Such an alias is released even if it is hidden.
    Deprecated,
}

impl Visibility {
    /// Returns the visibility of a path with these two steps.
    ///
    /// As in cargo-semver-checks, a deprecated step outweighs a hidden one.
    pub(crate) fn and(self, other: Self) -> Self {
        let by_weight = [Self::Private, Self::Deprecated, Self::Hidden];
        by_weight.into_iter().find(|step| [self, other].contains(step)).unwrap_or(Self::Public)
    }

    pub(crate) fn is_released(self) -> bool {
        matches!(self, Self::Public | Self::Deprecated)
    }
}

/// A name in a module, a type or a trait.
pub(crate) struct Declaration {
    /// The name of a function ends in `()`, because a module or a field may share it. That of a glob import is `*`.
    pub(crate) name: String,
    /// The path that a `use` names. Empty for a definition.
    pub(crate) import: Vec<String>,
    pub(crate) visibility: Visibility,
    pub(crate) file: PathBuf,
}

/// An `impl` without a trait.
pub(crate) struct Impl {
    pub(crate) module: String,
    pub(crate) type_path: Vec<String>,
    pub(crate) members: Vec<Declaration>,
}

#[derive(Default)]
pub(crate) struct Declarations {
    /// The members of each module, type and trait, by the path of its definition.
    pub(crate) scopes: BTreeMap<String, Vec<Declaration>>,
    pub(crate) impls: Vec<Impl>,
}

impl Declarations {
    /// Reads a module and its submodules, whose files are in `folder`.
    pub(crate) fn read_file(&mut self, module: &str, file: &Path, folder: &Path) {
        let text = fs::read_to_string(file).unwrap_or_else(|error| panic!("{file:?}: {error}"));
        let mut rest = text.as_str();
        let tokens = take_group(&mut rest);
        assert!(rest.is_empty(), "{file:?}: the brackets do not match");
        self.read_module(module, &tokens, file, folder);
    }

    pub(crate) fn read_module(
        &mut self,
        module: &str,
        tokens: &[Token],
        file: &Path,
        folder: &Path,
    ) {
        let mut declared = Vec::new();
        for item in items(tokens, ITEM_ENDS) {
            let item = item.predecessor().unwrap_or(item);
            let name = item.name();
            let path = format!("{module}::{name}");

            match item.tokens[0].text {
                "use" => {
                    for (name, import) in imports(&item.tokens[1..], &[]) {
                        declared.push(Declaration { name, import, ..item.declaration(file) });
                    }
                    continue;
                }
                "impl" => {
                    if let Some(type_path) = item.extended_type() {
                        let members = item.members(file);
                        self.impls.push(Impl { module: module.into(), type_path, members });
                    }
                    continue;
                }
                "mod" => {
                    let folder = folder.join(name);
                    let index = folder.join("mod.rs");
                    match item.body() {
                        Some(body) => self.read_module(&path, body, file, &folder),
                        None if index.exists() => self.read_file(&path, &index, &folder),
                        None => self.read_file(&path, &folder.with_extension("rs"), &folder),
                    }
                }
                "struct" | "enum" | "trait" => {
                    self.scopes.entry(path).or_default().extend(item.members(file));
                }
                _ if item.is_public => {}
                _ => continue,
            }

            declared.push(item.declaration(file));
        }
        self.scopes.entry(module.into()).or_default().extend(declared);
    }
}

const ITEM_ENDS: &[&str] = &[";", "{"];

/// An item, a field or a variant.
struct Item<'a> {
    is_public: bool,
    is_hidden: bool,
    is_deprecated: bool,
    /// What follows the attributes and the visibility. Never empty.
    tokens: &'a [Token<'a>],
}

/// Splits `tokens` after each of the `ends`, and omits what only tests compile.
fn items<'a>(tokens: &'a [Token<'a>], ends: &[&str]) -> Vec<Item<'a>> {
    tokens.split_inclusive(|token| ends.contains(&token.text)).filter_map(Item::parse).collect()
}

impl<'a> Item<'a> {
    fn parse(tokens: &'a [Token<'a>]) -> Option<Self> {
        let start = tokens
            .iter()
            .position(|token| !["#", "!", "[", "pub", "(", ";"].contains(&token.text))?;
        let (prefix, tokens) = tokens.split_at(start);
        let has_attribute = |name, argument| {
            prefix.iter().any(|token| match &token.inner[..] {
                [first, arguments] => first.text == name && texts(&arguments.inner) == [argument],
                _ => false,
            })
        };
        if has_attribute("cfg", "test") {
            return None;
        }
        let is_public = prefix.last().is_some_and(|token| token.text == "pub");
        let is_deprecated =
            prefix.iter().any(|token| texts(&token.inner).starts_with(&["deprecated"]));
        Some(Self { is_public, is_hidden: has_attribute("doc", "hidden"), is_deprecated, tokens })
    }

    /// Returns the struct that a call of `predecessor!` declares. It may shadow its successor.
    fn predecessor(&self) -> Option<Self> {
        let [.., "predecessor", "!", "{"] = texts(self.tokens)[..] else { return None };
        Some(Self { is_public: true, ..Self::parse(self.body()?)? })
    }

    fn name(&self) -> String {
        let mut words = &texts(self.tokens)[..];
        loop {
            match words {
                ["fn", name, ..] => return format!("{name}()"),
                ["async" | "const" | "extern" | "mut" | "static" | "unsafe", rest @ ..] => {
                    words = rest
                }
                ["enum" | "mod" | "struct" | "trait" | "type", name, ..] | [name, ..] => {
                    return name.to_string();
                }
                [] => return String::new(),
            }
        }
    }

    fn body(&self) -> Option<&'a [Token<'a>]> {
        self.tokens.last().filter(|token| token.text == "{").map(|token| &token.inner[..])
    }

    fn declaration(&self, file: &Path) -> Declaration {
        let visibility = match self {
            Self { is_public: false, .. } => Visibility::Private,
            Self { is_deprecated: true, .. } => Visibility::Deprecated,
            Self { is_hidden: true, .. } => Visibility::Hidden,
            _ => Visibility::Public,
        };
        Declaration { name: self.name(), import: Vec::new(), visibility, file: file.into() }
    }

    /// Returns the fields, variants, methods or constants in the body. No alias releases a hidden member.
    fn members(&self, file: &Path) -> Vec<Declaration> {
        let keyword = self.tokens[0].text;
        let ends = if matches!(keyword, "struct" | "enum") { &[","] } else { ITEM_ENDS };
        let mut members = items(self.body().unwrap_or_default(), ends);
        for member in &mut members {
            member.is_public |= matches!(keyword, "enum" | "trait");
            member.is_hidden |= keyword == "impl" && self.is_hidden;
            member.is_public &= member.is_deprecated || !member.is_hidden;
        }
        members.iter().map(|member| member.declaration(file)).collect()
    }

    /// Returns the path of the type of an `impl`, unless it implements a trait.
    fn extended_type(&self) -> Option<Vec<String>> {
        let mut path = Vec::new();
        let mut open_angles = 0;
        for token in &self.tokens[1..] {
            match token.text {
                "<" => open_angles += 1,
                ">" => open_angles -= 1,
                _ if open_angles > 0 => {}
                "for" => return None,
                "where" | "{" => break,
                "::" | "dyn" => {}
                segment => path.push(segment.into()),
            }
        }
        Some(path)
    }
}

fn texts<'a>(tokens: &[Token<'a>]) -> Vec<&'a str> {
    tokens.iter().map(|token| token.text).collect()
}

/// Returns each name that the tree of a `use` binds, with its path. A leading `::` is a segment.
fn imports(tree: &[Token], prefix: &[String]) -> Vec<(String, Vec<String>)> {
    let mut path = prefix.to_vec();
    for (index, token) in tree.iter().enumerate() {
        match token.text {
            "{" => {
                let branches = token.inner.split_inclusive(|token| token.text == ",");
                return branches.flat_map(|branch| imports(branch, &path)).collect();
            }
            "*" => return vec![("*".into(), path)],
            "as" => return vec![(tree[index + 1].text.into(), path)],
            "::" | "self" | "," | ";" if !path.is_empty() => {}
            segment => path.push(segment.into()),
        }
    }
    vec![(path.last().expect("a `use` names a path").clone(), path)]
}
