//! Finds the secrets in the table `client`: the password, and the tokens in headers, paths and bodies.

use super::super::file::client::ClientKey;
use super::super::template::{self, Piece};
use super::ProtocolSettings;
use base64::prelude::{BASE64_STANDARD, Engine};
use records::values::secrets::finder::Finder;
use records::values::secrets::{Secret, Secrets};
use std::collections::BTreeMap;

/// A shorter password is not masked, because it would occur in every log by chance.
const SHORTEST_SECRET_BYTES: usize = 4;
/// The keys of an operation whose texts may have settings such as `token=…`.
const REQUEST_TEXTS: [&str; 4] = ["path", "body", "json", "form"];
/// Stands for a placeholder that is no variable.
const UNKNOWN: &str = "\0";

/// Returns the secrets of a client. A `typed` variable that goes into a secret is one too, so that no plan records it.
pub(in super::super) fn find(
    settings: &ProtocolSettings<'_>,
    typed: &BTreeMap<String, String>,
) -> Secrets {
    let mut all = of_login(settings);
    let requests = request_keys(settings.table);
    let texts = requests.iter().map(|key| (&key.name, filled(key, &settings.variables)));
    let of_requests = Finder::of_variables(texts);
    // A text with a placeholder that is no variable is not the value that will be sent.
    all.extend(of_requests.all().iter().filter(|secret| !secret.value.contains(UNKNOWN)).cloned());

    let keys = requests.into_iter().chain(settings.table.get("password"));
    let names = keys.filter_map(|key| key.value.as_str()).flat_map(template::names);
    for (name, value) in names.filter_map(|name| typed.get_key_value(name)) {
        let overlaps =
            |secret: &Secret| secret.value.contains(value) || value.contains(&secret.value);
        if all.iter().any(overlaps) && value.len() >= SHORTEST_SECRET_BYTES {
            all.push(Secret::new(name, value));
        }
    }
    Secrets::new(all)
}

/// Returns the forms in which a client may send the password.
fn of_login(settings: &ProtocolSettings<'_>) -> Vec<Secret> {
    let password = settings.password.iter().filter(|text| text.len() >= SHORTEST_SECRET_BYTES);
    let forms = password.flat_map(|text| [text.clone(), BASE64_STANDARD.encode(text)]);
    let forms = forms.chain(settings.basic_credentials());
    forms.map(|value| Secret::new("password", value)).collect()
}

/// Returns the general headers, and the headers, path and body of each operation.
fn request_keys(table: &ClientKey) -> Vec<&ClientKey> {
    let mut keys = Vec::from_iter(table.children.iter().flat_map(request_keys));
    keys.extend(table.get("headers").into_iter().flat_map(|headers| &headers.children));
    keys.extend(REQUEST_TEXTS.iter().filter_map(|name| table.get(name)));
    keys
}

/// Returns the text of a key with the variables filled in.
fn filled(key: &ClientKey, variables: &BTreeMap<String, String>) -> String {
    let fill = |piece| match piece {
        Piece::Text(text) => text,
        Piece::Name(name) => variables.get(name).map_or(UNKNOWN, String::as_str),
        Piece::Doubled(_) | Piece::List(_) => UNKNOWN,
    };
    template::pieces(key.value.as_str().unwrap_or_default()).into_iter().map(fill).collect()
}
