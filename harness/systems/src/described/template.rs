//! Texts with placeholders: the words of commands, and configuration files.
//!
//! | form | meaning |
//! |---|---|
//! | `{node}` | a value |
//! | `{all:TEXT}`, `{peers:TEXT}` | TEXT for every node of the own kind, or every other node, separated by commas |
//! | `{all(;):TEXT}`, `{peers(;):TEXT}` | the same with another separator |
//! | `{each:TEXT}`, `{each_peer:TEXT}` | the same as separate words of a command, or lines of a file |
//! | `{all.etcd:TEXT}`, `{each.etcd:TEXT}`, … | the same for the nodes of another kind |
//! | `{{w:1}}` | the text `{w:1}`, which would otherwise be an unknown name |
//!
//! Every other brace is text, so JSON and similar formats need no escapes. `values` fills the placeholders in.

use history::NodeId;
use records::values::exit::nearest;

/// Which placeholders a text may use. Each scope includes all scopes before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    /// Commands that precede a run may use only `{here}`, `{bin}`, `{args}` and the file's variables.
    File,
    /// Clients and the user's programs may also use the shared folder and the certificates of the clients.
    Run,
    /// The set-up command may also use the addresses of all nodes.
    Cluster,
    /// The command that starts a node may also use values that are known before the start, such as
    /// the node's address.
    Node,
    /// The probe command may also use the node's direct address, which bypasses the proxies.
    Probe,
    /// The command that stops a node may also use the node's process ID.
    Process,
}

/// The placeholders, with the smallest scope in which each can be used.
const PLACEHOLDERS: [(&str, Scope); 14] = [
    ("here", Scope::File),
    ("bin", Scope::File),
    ("args", Scope::File),
    ("node", Scope::Node),
    ("number", Scope::Node),
    ("data", Scope::Node),
    ("folder", Scope::Node),
    ("address", Scope::Node),
    ("known_as", Scope::Node),
    ("nodes", Scope::Cluster),
    (SHARED, Scope::Run),
    ("probe", Scope::Probe),
    ("probe_port", Scope::Probe),
    ("pid", Scope::Process),
];
/// The placeholders for the certificates and keys that a run makes.
pub(super) const CERTIFICATES: [(&str, Scope); 5] = [
    ("authority", Scope::Run),
    ("certificate", Scope::Node),
    ("private_key", Scope::Node),
    ("client_certificate", Scope::Run),
    ("client_key", Scope::Run),
];
/// The placeholder for the folder that all nodes and clients share.
pub(super) const SHARED: &str = "shared";
/// The placeholders that describe the listed node in the text of a list.
pub(super) const LISTED: [&str; 4] = ["node", "number", "address", "known_as"];
/// The prefix of a placeholder for the address of another node: `{address:n2}`.
const ADDRESS_OF: &str = "address:";

/// A part of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    Text(&'a str),
    /// `{name}`.
    Name(&'a str),
    /// `{{name}}`: the value in braces if the name has one, or else the name in braces.
    Doubled(&'a str),
    List(NodeList<'a>),
}

/// A text that is repeated for several nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeList<'a> {
    /// Whether the node that the command belongs to is left out.
    pub(super) is_of_peers: bool,
    /// The kind of the listed nodes. `None` means that of the own node, or else the main kind.
    pub(super) kind: Option<&'a str>,
    /// `None` for separate words or lines.
    pub(super) separator: Option<&'a str>,
    pub(super) item: &'a str,
}

impl NodeList<'_> {
    /// Returns whether the repeated text holds another list. Each further level would multiply the size of the result.
    pub(super) fn is_nested(&self) -> bool {
        pieces(self.item).iter().any(|piece| matches!(piece, Piece::List(_)))
    }
}

/// The names that a text may use.
#[derive(Clone, Copy, Debug)]
pub(super) struct Names<'a> {
    pub(super) scope: Scope,
    pub(super) variables: &'a [&'a str],
    pub(super) kinds: &'a [String],
}

impl Names<'_> {
    /// Checks that all placeholders in a text are known.
    ///
    /// # Errors
    /// Names the placeholder, and the known ones.
    pub(super) fn check(self, text: &str) -> Result<(), String> {
        self.check_with(text, &[])
    }

    /// Checks that every placeholder and list in `text` is available in this scope. `listed` has further valid names:
    /// those of the listed node, if `text` is the item of a list.
    fn check_with(self, text: &str, listed: &[&str]) -> Result<(), String> {
        for piece in pieces(text) {
            match piece {
                Piece::Name(name) if !self.has(name) && !listed.contains(&name) => {
                    return Err(self.unknown(name));
                }
                Piece::List(list) => self.check_list(&list)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that a list of nodes, and every placeholder in its item, is available in this scope.
    fn check_list(self, list: &NodeList<'_>) -> Result<(), String> {
        if self.scope < Scope::Cluster {
            return Err("a list of nodes is not available in this command".to_owned());
        }
        if list.is_of_peers && self.scope < Scope::Node {
            let why = "this command belongs to no node, so it has no peers; list `all` or `each`";
            return Err(why.to_owned());
        }
        if list.is_nested() {
            return Err("a list of nodes cannot hold another one".to_owned());
        }
        if let Some(kind) = list.kind
            && !self.kinds.iter().any(|known| known == kind)
        {
            return Err(format!("there is no kind `{kind}`; there are {}", self.kinds.join(", ")));
        }
        self.check_with(list.item, &LISTED)
    }

    /// Describes the first placeholder in a text that only other commands have.
    pub(super) fn lacking(self, text: &str) -> Option<String> {
        pieces(text).into_iter().find_map(|piece| match piece {
            Piece::Name(name) if is_built_in(name) && !self.has(name) => {
                Some(format!("`{{{name}}}`"))
            }
            Piece::List(_) if self.scope < Scope::Cluster => Some("lists of nodes".to_owned()),
            _ => None,
        })
    }

    fn known(&self) -> impl Iterator<Item = &str> {
        let built_in =
            PLACEHOLDERS.iter().chain(&CERTIFICATES).filter(|(_, from)| *from <= self.scope);
        built_in.map(|(name, _)| *name).chain(self.variables.iter().copied())
    }

    fn has(self, name: &str) -> bool {
        self.known().any(|known| known == name)
            || self.scope >= Scope::Cluster && addressed_node(name).is_some()
    }

    /// Returns the error for an unknown placeholder. Unless it resembles a known one, the error says how to escape it.
    fn unknown(self, name: &str) -> String {
        let names: Vec<&str> = self.known().collect();
        let mut known: Vec<String> = names.iter().map(|name| format!("{{{name}}}")).collect();
        known.extend((self.scope >= Scope::Cluster).then(|| format!("{{{ADDRESS_OF}n1}}")));
        let known = known.join(", ");
        if is_built_in(name) || nearest(name, &names).is_some() {
            return format!("unknown name `{{{name}}}`; here there are {known}");
        }
        format!(
            "unknown name `{{{name}}}`; for this text itself write `{{{{{name}}}}}`; here there are {known}"
        )
    }
}

/// Returns whether the harness gives this name a value in some command.
pub(super) fn is_built_in(name: &str) -> bool {
    PLACEHOLDERS.iter().any(|(placeholder, _)| *placeholder == name)
        || is_certificate(name)
        || addressed_node(name).is_some()
}

pub(super) fn is_certificate(name: &str) -> bool {
    CERTIFICATES.iter().any(|(known, _)| *known == name)
}

/// Returns whether a text has the name of an environment variable, and not just a longer name.
pub(super) fn has_word(text: &str, name: &str) -> bool {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').any(|word| word == name)
}

/// Returns the node in a name like `address:n2`.
pub(super) fn addressed_node(name: &str) -> Option<NodeId> {
    name.strip_prefix(ADDRESS_OF)?.parse().ok()
}

/// Returns the names of all placeholders in a text, including those in lists.
pub(super) fn names(text: &str) -> Vec<&str> {
    let names_in = |piece| match piece {
        Piece::Text(_) => Vec::new(),
        // `{{certificate}}` is an escape, and names no certificate.
        Piece::Doubled(name) if is_certificate(name) => Vec::new(),
        Piece::Name(name) | Piece::Doubled(name) => vec![name],
        Piece::List(list) => names(list.item),
    };
    pieces(text).into_iter().flat_map(names_in).collect()
}

/// Returns the last line of `text` if it only indents what follows, with or without the dash of a YAML item.
pub(super) fn indentation(text: &str) -> Option<&str> {
    let line = text.rsplit('\n').next()?;
    let is_item = line.trim() == "-" && line.ends_with(' ');
    (is_item || line.trim().is_empty()).then_some(line)
}

/// Returns the number of a line with a list of lines, and beside it some text that only one of those lines gets. A
/// list within brackets is meant that way.
pub(super) fn line_with_unrepeated_text(text: &str) -> Option<usize> {
    let index = text.lines().position(|line| {
        line.match_indices('{').any(|(start, _)| {
            let (before, rest) = line.split_at(start);
            let Some((Piece::List(list), length)) = list_at(rest) else { return false };
            let after = rest[length..].trim();
            let is_alone = indentation(before).is_some() && after.is_empty();
            let is_in_brackets = after.starts_with([']', ')', '}']);
            list.separator.is_none() && !is_alone && !is_in_brackets
        })
    })?;
    Some(index + 1)
}

/// Splits a text into placeholders and what lies between them.
pub fn pieces(text: &str) -> Vec<Piece<'_>> {
    let mut pieces = Vec::new();
    let mut consumed = 0;
    for (brace, _) in text.match_indices('{') {
        // A brace before `consumed` lies inside the previous placeholder.
        if brace >= consumed
            && let Some((piece, length)) = placeholder(&text[brace..])
        {
            if brace > consumed {
                pieces.push(Piece::Text(&text[consumed..brace]));
            }
            pieces.push(piece);
            consumed = brace + length;
        }
    }
    if consumed < text.len() {
        pieces.push(Piece::Text(&text[consumed..]));
    }
    pieces
}

/// Parses the placeholder at the start of `text`, and returns it with its length.
fn placeholder(text: &str) -> Option<(Piece<'_>, usize)> {
    if let Some(name) = name_at(text) {
        return Some((Piece::Name(name), name.len() + "{}".len()));
    }
    if let Some(name) = name_at(&text[1..])
        && text["{{".len() + name.len()..].starts_with("}}")
    {
        return Some((Piece::Doubled(name), name.len() + "{{}}".len()));
    }
    list_at(text)
}

/// Returns the name if `text` begins with `{name}`.
fn name_at(text: &str) -> Option<&str> {
    let rest = text.strip_prefix('{')?;
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '_' | ':');
    let (name, rest) = rest.split_at(rest.find(|c| !plain(c))?);
    (!name.is_empty() && rest.starts_with('}')).then_some(name)
}

/// Parses `{FORM.KIND(SEPARATOR):ITEM}` at the start of `text`, and returns it with its length. The kind and the
/// separator are optional.
fn list_at(text: &str) -> Option<(Piece<'_>, usize)> {
    let (head, rest) = text[1..].split_at(text[1..].find([':', '(', '{'])?);
    let (form, kind) = head.split_once('.').map_or((head, None), |(form, kind)| (form, Some(kind)));
    let (separator, rest) = match (form, rest.strip_prefix('(')) {
        ("all" | "peers", Some(rest)) => {
            rest.split_once("):").map(|(separator, rest)| (Some(separator), rest))?
        }
        ("all" | "peers", None) => (Some(","), rest.strip_prefix(':')?),
        ("each" | "each_peer", _) => (None, rest.strip_prefix(':')?),
        _ => return None,
    };
    // The item has braces of its own, so it ends at the brace that matches the opening one.
    let end = closing_brace(rest)?;
    let item = &rest[..end];
    let list = NodeList { is_of_peers: form.contains("peer"), kind, separator, item };
    // Without a placeholder for the listed node, this is some other language's object, as in `{all: true}`.
    let is_list = LISTED.iter().any(|name| item.contains(&format!("{{{name}}}")));
    is_list.then_some((Piece::List(list), text.len() - rest.len() + end + 1))
}

/// Returns the position of the brace that closes one which was opened before `text`.
fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 1;
    for (position, character) in text.char_indices() {
        match character {
            '{' => depth += 1,
            '}' if depth == 1 => return Some(position),
            '}' => depth -= 1,
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_refused_where_nothing_is_known_of_it() {
        let error =
            |text: &str, scope| Names { scope, variables: &["sync"], kinds: &[] }.check(text).err();
        assert_eq!(
            error("{node}", Scope::File).unwrap(),
            "unknown name `{node}`; here there are {here}, {bin}, {args}, {sync}"
        );
        assert!(error("{w:1}", Scope::Node).unwrap().contains("write `{{w:1}}`"));

        for (text, smallest) in [
            // Each text with the smallest scope that knows its names.
            ("{pid}", Scope::Process),
            ("{probe}", Scope::Probe),
            ("{peers:{node}}", Scope::Node),
            ("{all:{node}/{data}}", Scope::Node),
            ("{each:{node}:{sync}}", Scope::Cluster),
            ("{address:n1}", Scope::Cluster),
            ("{sync} {{w:1}} {all: true} {\"a\":{}} {é} {", Scope::File),
        ] {
            for scope in [Scope::File, Scope::Cluster, Scope::Node, Scope::Probe, Scope::Process] {
                let is_known = scope >= smallest;
                assert_eq!(error(text, scope).is_none(), is_known, "{text} {scope:?}");
            }
        }

        assert!(error("{address:m}", Scope::Process).is_some(), "`m` is not the name of a node");
    }
}
