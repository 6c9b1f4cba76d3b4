//! Finds the values of a project that must not appear in a run folder.

use super::yaml::{entries, items, text, texts};
use records::values::secrets::Secret;
use records::values::secrets::finder::{Finder, VALUE_LIMIT_BYTES, environment, is_confidential};
use records::values::settings_file::read_settings;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Returns the secrets of a project. They are looked for in its `secrets`, in `env_files`, and in each service's
/// `environment`, commands and files. `written` are the compose files before their variables were replaced.
pub(super) fn find(resolved: &Value, written: &[&Value], env_files: &[PathBuf]) -> Vec<Secret> {
    let mut finder = Finder::new(&own_names(resolved));
    let inherited = environment();
    let variables = read_variables(env_files, &inherited);
    for (name, keys) in entries(&resolved["secrets"]) {
        let file_content = text(&keys["file"]).and_then(|path| read_file(Path::new(&path)));
        let variable = text(&keys["environment"]).unwrap_or_default();
        let variable_values =
            variables.iter().filter(|(name, _)| *name == variable).map(|(_, value)| value);
        for value in variable_values.chain(inherited.get(&variable)).chain(&file_content) {
            // Everything under `secrets` is confidential, whatever its name.
            let is_confidential = true;
            finder.add(name, value, is_confidential);
        }
    }
    for (name, value) in &variables {
        finder.add(name, value, is_confidential(name));
        finder.add_variable(name, value);
    }
    add_service_variables(&mut finder, resolved, written);
    add_commands_and_files(&mut finder, resolved);
    finder.finish()
}

/// Adds the secrets in the commands of each service, in the files that it mounts, and in the `configs`.
fn add_commands_and_files(finder: &mut Finder, resolved: &Value) {
    let mut paths = Vec::new();
    for (_, keys) in entries(&resolved["services"]) {
        let hooks =
            ["pre_start", "post_start", "pre_stop"].iter().flat_map(|key| items(&keys[key]));
        let commands = [&keys["entrypoint"], &keys["command"], &keys["healthcheck"]["test"]];
        for command in commands.into_iter().chain(hooks.map(|hook| &hook["command"])) {
            finder.add_command(&texts(command));
        }
        // Compose 1 prints a mount as `SOURCE:TARGET`.
        paths.extend(items(&keys["volumes"]).filter_map(|mount| {
            text(&mount["source"]).or_else(|| Some(mount.as_str()?.split(':').next()?.to_owned()))
        }));
    }
    for (name, keys) in entries(&resolved["configs"]) {
        finder.add_file(Path::new(name), &text(&keys["content"]).unwrap_or_default());
        paths.extend(text(&keys["file"]));
    }
    finder.add_files(paths.into_iter().map(PathBuf::from).filter(|path| path.is_absolute()), &[]);
}

/// Adds the variables of each service that are confidential or come from an `env_file`, and the secrets within others.
fn add_service_variables(finder: &mut Finder, resolved: &Value, written: &[&Value]) {
    // Compose has merged each `env_file` into `environment`, so its variables are those that no compose file sets.
    for (service, keys) in entries(&resolved["services"]) {
        for (name, value) in entries(&keys["environment"]) {
            let is_from_env_file = !written.iter().any(|file| sets_variable(file, service, name));
            let value = text(value).unwrap_or_default();
            if is_confidential(name) || is_from_env_file {
                finder.add(name, &value, is_confidential(name));
            }
            finder.add_variable(name, &value);
        }
    }
}

/// Returns whether a compose file sets the variable `name` for `service`, in a mapping or in a list.
fn sets_variable(file: &Value, service: &str, name: &str) -> bool {
    let environment = &file["services"][service]["environment"];
    environment.get(name).is_some()
        || texts(environment).iter().any(|assignment| assignment.split('=').next() == Some(name))
}

/// Reads files of variables. Whether `${NAME}` is replaced depends on the quotes and on the version of Compose, so such
/// a value is returned in both forms.
fn read_variables(
    files: &[PathBuf],
    inherited: &BTreeMap<String, String>,
) -> Vec<(String, String)> {
    let mut variables = Vec::new();
    let mut known = inherited.clone();
    let texts = files.iter().filter_map(|path| read_file(path));
    for (name, value) in texts.flat_map(|text| parse_variables(&text)) {
        let expanded = expand(&value, &known);
        known.entry(name.clone()).or_insert_with(|| expanded.clone());
        variables.extend([(name.clone(), value), (name, expanded)]);
    }
    variables
}

/// Replaces `$NAME`, `${NAME}` and `${NAME:-DEFAULT}` in a value by the `known` variables.
fn expand(value: &str, known: &BTreeMap<String, String>) -> String {
    // `$$` is a literal dollar sign. A zero byte stands in for it while the value is split.
    let unescaped = value.replace("$$", "\0");
    let mut parts = unescaped.split('$');
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(part.len());
        let braced = part.strip_prefix('{').and_then(|part| part.split_once('}'));
        let (inner, rest) = braced.unwrap_or(part.split_at(end));
        let (variable, default) = inner.split_once([':', '-']).unwrap_or((inner, ""));
        let default = default.trim_start_matches('-');
        // Variables that repeat earlier ones could otherwise grow exponentially.
        let inserted = if expanded.len() <= VALUE_LIMIT_BYTES { known.get(variable) } else { None };
        expanded.extend([inserted.map_or(default, String::as_str), rest]);
    }
    expanded.replace('\0', "$")
}

/// Returns the words by which the project names its hosts and images.
fn own_names(resolved: &Value) -> Vec<String> {
    let mut names = Vec::new();
    for (name, keys) in entries(&resolved["services"]) {
        names.push(name.clone());
        names.extend(
            ["image", "hostname", "container_name"].iter().filter_map(|key| text(&keys[key])),
        );
        names.extend(entries(&keys["networks"]).flat_map(|(_, keys)| texts(&keys["aliases"])));
        names.extend(items(&keys["volumes"]).filter_map(|mount| text(&mount["target"])));
    }
    names
}

/// Reads a file of text. A device or a pipe is left to Compose.
fn read_file(path: &Path) -> Option<String> {
    path.is_file().then(|| read_settings(path).ok())?
}

/// Parses a file of variables. A value in quotes may have several lines.
fn parse_variables(mut text: &str) -> Vec<(String, String)> {
    let mut variables = Vec::new();
    while !text.is_empty() {
        let (line, mut rest) = text.split_once('\n').unwrap_or((text, ""));
        if let Some((name, value)) = line.split_once(['=', ':'])
            && !line.trim_start().starts_with('#')
        {
            // This drops a prefix such as `export`.
            let name = name.split_whitespace().last().unwrap_or_default();
            let value = value.trim_start();
            let without_comment = value.split(" #").next().unwrap_or_default();
            let value_start = line.len() - value.len();
            // A value in quotes may go on beyond this line, so it is read from the whole text.
            let value = match unquote(&text[value_start..]) {
                Some((value, after_quote)) => {
                    (_, rest) = after_quote.split_once('\n').unwrap_or_default();
                    value
                }
                None => without_comment.to_owned(),
            };
            variables.push((name.to_owned(), value));
        }
        text = rest;
    }

    variables
}

/// Returns the value in quotes with which a text begins, and the text after it.
fn unquote(text: &str) -> Option<(String, &str)> {
    let mut characters = text.chars();
    let quote = characters.next().filter(|c| matches!(c, '"' | '\''))?;
    let mut value = String::new();
    loop {
        match characters.next()? {
            '\\' => match (quote, characters.next()?) {
                ('"', 'n' | 'r') => value.push('\n'),
                ('"', 't') => value.push('\t'),
                ('"', next @ ('\\' | '$')) => value.push(next),
                (_, next) if next == quote => value.push(next),
                (_, next) => value.extend(['\\', next]),
            },
            next if next == quote => return Some((value, characters.as_str())),
            next => value.push(next),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn secrets_are_told_from_settings() {
        let folder = tempfile::tempdir().unwrap();
        let [env, key] = [".env", "key"].map(|name| folder.path().join(name));
        let settings = "N=3\nTLS=true\nSTATE=existing\nSEED=store-1\nTIMEOUT=1500ms\nTAG=v3.5.21\nDATA=/var/lib/db\n\
            PEERS=store-1=http://store-1:2380,10.0.0.2\nFLAGS=--sync always\nDB_PASSWORD=postgres\nTOKEN_TTL=3600\n\
            # OLD=hunter-of-old\nKEY_FILE=/run/secrets/key\n";
        let secrets = "export MARK=bird-in-mine # why\nDBPW=wolf\nPEM=\"first-line\\nsays \\\"hi\\\"\nthird-line\"\n\
            URL='db://ada:p%40ss@db'\nSOURCE=plain\nMORE=zed$$-${N}-${UNSET:-q}\n";
        std::fs::write(&env, format!("{settings}{secrets}")).unwrap();
        std::fs::write(&key, "user ada:x9y8z7\n").unwrap();
        let own = json!({"environment": ["A=written-here", "B=--mark=${MARK}"]});
        let written = json!({"services": {"store-1": own}});
        let environment =
            json!({"A": "written-here", "B": "--mark=bird-in-mine", "C": "of-env-file"});
        let resolved = json!({
            "services": {"store-1": {"image": "postgres:17", "environment": environment}},
            "secrets": {"a": {"file": key}, "b": {"environment": "SOURCE"}},
        });
        let found = super::find(&resolved, &[&written], &[env]);
        let found = Vec::from_iter(found.iter().map(|secret| secret.value.as_str())).join("|");
        let expected = "bird-in-mine|db://ada:p%40ss@db|first-line|of-env-file|p@ss|plain|says \"hi\"|third-line|\
            user ada:x9y8z7|wolf|x9y8z7|zed$$-${N}-${UNSET:-q}|zed$-3-q";
        assert_eq!(found, expected);
    }

    #[test]
    fn commands_and_mounted_files_are_searched() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("db.conf"), "requirepass of-mount").unwrap();
        let service = json!({
            "command": ["db", "--requirepass", "of-command"],
            "healthcheck": {"test": "ask --password=of-check"},
            "volumes": [{"source": folder.path(), "target": "/etc/db"}],
        });
        let resolved =
            json!({"services": {"db": service}, "configs": {"a": {"content": "token: of-config"}}});
        let found = super::find(&resolved, &[], &[]);
        let found = Vec::from_iter(found.iter().map(|secret| secret.value.as_str()));
        assert_eq!(found, ["of-check", "of-command", "of-config", "of-mount"]);
    }
}
