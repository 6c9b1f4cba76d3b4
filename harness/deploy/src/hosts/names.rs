//! The value of `--hosts`, and which node runs on which host.

use records::values::exit::Failure;
use records::values::settings_file::read_settings;
use std::path::Path;

/// The maximum size of a file of hosts, in bytes.
const FILE_LIMIT_BYTES: u64 = 64 << 10;

/// Returns the hosts that `--hosts` names: in a list, or in a file with one on each line.
///
/// # Errors
/// The file cannot be read, or a name is unusable.
pub fn names(value: &str) -> Result<Vec<String>, Failure> {
    let path = Path::new(value);
    let refuse = |why: String| {
        let read_as = if path.is_file() { " is a file" } else { "" };
        Failure::usage(format!("`--hosts {value}`{read_as}: {why}"))
            .hint("name hosts as `ssh` takes them, such as `--hosts a,ada@b`, or a file with one on each line")
    };
    // A value with a slash means a file even if it is missing, unless the slash is that of `ssh://`.
    let text = if path.is_file() || (value.contains('/') && !value.contains("ssh://")) {
        match std::fs::metadata(path) {
            Ok(file) if file.is_file() && file.len() <= FILE_LIMIT_BYTES => read_settings(path),
            Ok(_) => Err("it is not a file, or larger than 64 KiB".to_owned()),
            Err(error) => Err(format!("the file cannot be read: {error}")),
        }
    } else {
        Ok(value.to_owned())
    };
    text.and_then(|text| parse(&text)).map_err(refuse)
}

/// Parses names that are separated by commas, semicolons or lines. A `#` begins a comment.
fn parse(text: &str) -> Result<Vec<String>, String> {
    let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default());
    let mut names: Vec<String> = Vec::new();
    for name in lines.flat_map(|line| line.split([',', ';'])).map(str::trim) {
        let is_allowed = |letter: char| letter.is_alphanumeric() || ".-_@:/[]%".contains(letter);
        // `ssh` would take a name with a leading dash for an option.
        if name.starts_with('-') || !name.chars().all(is_allowed) {
            return Err(format!("`{name}` is not the name of a host"));
        }
        if let Some((host, port)) = name.split_once(':')
            && port.parse::<u16>().is_ok()
        {
            return Err(format!("`ssh` takes a port as `ssh://{host}:{port}`"));
        }
        if names.iter().any(|known| known == name) {
            return Err(format!("`{name}` is named twice"));
        }
        if !name.is_empty() {
            names.push(name.to_owned());
        }
    }
    if names.is_empty() { Err("it names no host".to_owned()) } else { Ok(names) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_names_the_same_hosts_however_it_was_saved() {
        let wanted = ["a", "ada@b", "ssh://c:2222"];
        assert_eq!(names("a, ada@b,ssh://c:2222,").unwrap(), wanted);

        let text = "\u{feff}# the rack\r\na\r\n\r\n  ada@b # spare\r\nssh://c:2222";
        for bytes in [text.into(), Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes))] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, bytes).unwrap();
            assert_eq!(names(file.path().to_str().unwrap()).unwrap(), wanted);
        }
    }

    #[test]
    fn what_is_no_host_never_reaches_ssh() {
        for (value, why) in [
            ("a,-Fconfig", "`-Fconfig` is not the name of a host"),
            ("10.0.0.1 a", "`10.0.0.1 a` is not the name of a host"),
            ("a:22", "`ssh://a:22`"),
            ("a,b,a", "`a` is named twice"),
            (",", "it names no host"),
            ("./absent.txt", "the file cannot be read"),
        ] {
            let message = names(value).unwrap_err().message;
            assert!(message.contains(why), "{message}");
        }
    }
}
