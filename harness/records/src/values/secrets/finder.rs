//! Decides which values are secrets.
//!
//! A file of variables also holds settings such as `3`, `true` or the name of a service. Masking those would make logs
//! unreadable. So a value is a secret unless it is ordinary, and a name such as `PASSWORD` leaves little that is.

use super::{Secret, Secrets, arguments, embedded, forms, is_token, logins, random};
use crate::plan::built_in;
use percent_encoding::percent_decode_str;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Words that are in many logs, or that a check looks for. The names of the built-in systems count too.
const ORDINARY: &str = "true false null none enabled disabled always never localhost http https unix tcp udp \
    required optional anonymous trace debug info warn warning error fatal panic panicked thread production development serializable \
    test user root admin password default guest simple scram-sha-256 leader follower redis mysql";
/// Parts of names whose values are confidential.
const CONFIDENTIAL_PARTS: [&str; 5] = ["PASSW", "PASSPHRASE", "SECRET", "TOKEN", "CREDENTIAL"];
const CONFIDENTIAL_ENDS: [&str; 9] =
    ["KEY", "PASS", "PW", "PWD", "AUTH", "AUTHORIZATION", "SALT", "PIN", "COOKIE"];
/// Further words of a name after which a random value is a secret.
const ANNOUNCING_WORDS: [&str; 11] = [
    "KEYS",
    "APIKEYS",
    "JWT",
    "PAT",
    "BEARER",
    "ENCRYPT",
    "WEBHOOK",
    "DSN",
    "HMAC",
    "LICENSE",
    "IDENTIFIED",
];
/// Ends of names whose values only say where a secret is.
const PLACE_ENDS: [&str; 3] = ["_FILE", "_PATH", "_DIR"];
/// Ends of names, without separators, that sound confidential but usually choose a column, a method or a label.
const SETTING_ENDS: &str = "PARTITIONKEY SORTKEY SHARDKEY SHARDINGKEY PRIMARYKEY FOREIGNKEY RANGEKEY ROUTINGKEY \
    CLUSTERINGKEY ROWKEY INDEXKEY GROUPKEY CACHEKEY LOCKKEY LEADERKEY INITIALCLUSTERTOKEN TOKENIZER BYPASS \
    ALGORITHM BACKEND ENCRYPTION FORMAT METHOD MODE NAME POLICY PROVIDER TYPE \
    AUTHENTICATION BYTES COUNT INTERVAL LENGTH LIFETIME LIMIT MS SECONDS SIZE STDIN TIMEOUT TTL";
/// Ends of values that name the file of a secret.
const FILE_ENDS: [&str; 7] = [".key", ".pem", ".crt", ".p12", ".jks", ".json", ".txt"];
/// The length of the longest word in the value of such a setting.
const SETTING_WORD_BYTES: usize = 12;
/// The length from which a value without a telling name is taken for a key.
const UNNAMED_KEY_BYTES: usize = 20;
/// How much of one value is masked, in bytes. A longer one is data rather than a key.
pub const VALUE_LIMIT_BYTES: usize = 64 << 10;

/// Returns the variables of this process. Bytes that are not UTF-8 are replaced.
pub fn environment() -> BTreeMap<String, String> {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect()
}

/// Returns the trimmed lines in the first [`VALUE_LIMIT_BYTES`] of a value.
pub(super) fn lines_within_limit(value: &str) -> impl Iterator<Item = &str> {
    value[..value.floor_char_boundary(VALUE_LIMIT_BYTES)].lines().map(str::trim)
}

/// Collects secrets.
pub struct Finder {
    /// The ordinary words, in lowercase.
    known: BTreeSet<String>,
    /// The name of each secret, by its value.
    found: BTreeMap<String, String>,
}

impl Finder {
    /// Creates a finder for which these names and their words are ordinary too.
    pub fn new(names: &[String]) -> Self {
        let names =
            ORDINARY.split(' ').chain(built_in::names()).chain(names.iter().map(String::as_str));
        let known = names.flat_map(|name| words(name).chain([name]));
        Self { known: known.map(str::to_lowercase).collect(), found: BTreeMap::new() }
    }

    /// Returns the values whose names mark them as secret, and the secrets within the other values.
    pub fn of_variables(
        variables: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Secrets {
        let mut finder = Self::new(&[]);
        let (secret, others): (Vec<_>, Vec<_>) = variables
            .into_iter()
            .partition(|(name, value)| finder.is_secret_variable(name.as_ref(), value.as_ref()));
        // A secret keeps its first name, which should be that of the variable that holds nothing else.
        for (name, value) in secret {
            finder.add(name.as_ref(), value.as_ref(), /* is_confidential */ true);
            finder.add_login(name.as_ref(), name.as_ref(), value.as_ref());
        }
        for (name, value) in others {
            finder.add_variable(name.as_ref(), value.as_ref());
        }
        Secrets::new(finder.finish())
    }

    /// Adds the secrets within the value of a variable that is no secret as a whole.
    pub fn add_variable(&mut self, name: &str, value: &str) {
        self.add_embedded(name, value);
        self.add_login(name, name, value);
        if is_about_secret(name) {
            self.add_announced(name, &format!("{name}={value}"));
        }
    }

    /// Returns whether a word is in many logs, such as `true`.
    pub(super) fn is_ordinary_word(&self, word: &str) -> bool {
        self.known.contains(&word.to_lowercase())
    }

    /// Returns whether a variable has a confidential name, and holds neither a path nor an ordinary setting.
    fn is_secret_variable(&self, name: &str, value: &str) -> bool {
        if !is_confidential(name) {
            return false;
        }
        let is_existing_path = value.contains('/') && Path::new(value).exists();
        let is_file_name = FILE_ENDS.iter().any(|end| value.ends_with(end));
        // The word after a flag such as `--no-password` is not its value.
        let is_flag = name.starts_with("no-") || name.starts_with("skip-");
        if is_existing_path || is_file_name || is_flag || is_common_setting(name, value) {
            return false;
        }
        is_password(name) || embedded::credentials(value).is_some() || !self.is_setting(value)
    }

    pub fn finish(self) -> Vec<Secret> {
        self.found.into_iter().map(|(value, name)| Secret::new(name, value)).collect()
    }

    /// Adds each line of a value, and the parts of it that a program may print alone.
    pub fn add(&mut self, name: &str, value: &str, is_confidential: bool) {
        let value = embedded::credentials(value).unwrap_or(value);
        for line in lines_within_limit(value) {
            self.add_line(name, line, is_confidential);
            self.add_logins(name, line);
            self.add_embedded(name, line);
            let words = line.split([' ', '\t', '=', ':', ',', ';', '"', '\'']);
            let words = words.filter(|word| is_confidential && word.len() + 2 < line.len());
            words.for_each(|word| self.add_line(name, word, /* is_confidential */ false));
        }
    }

    /// Adds the secrets in the words of a command. A word may be a whole script for `sh`.
    pub fn add_command(&mut self, words: &[String]) {
        for (setting, value) in arguments::settings(words) {
            // A word such as `PASSWORD=… server --fast` is a script, and has more than the value.
            let is_script = value.contains(' ') && setting == setting.to_uppercase();
            if !is_script {
                self.add_setting("", setting, value);
            }
        }
        words.iter().for_each(|word| self.add_embedded("", word));
        self.add_announced("", &words.join(" "));
    }

    /// Adds the secrets within a value: the logins of URLs, and the settings that have confidential names.
    ///
    /// If `name` is empty, each secret is named after its setting.
    pub fn add_embedded(&mut self, name: &str, value: &str) {
        for word in value.split_whitespace() {
            self.add_logins(if name.is_empty() { "password" } else { name }, word);
        }
        let is_wanted = |setting: &str| is_confidential(setting) || logins::is_login(setting);
        for line in value.lines() {
            for (setting, value) in embedded::settings(line, is_wanted) {
                self.add_setting(name, setting, value);
            }
            self.add_announced(name, line);
        }
    }

    /// Adds the secrets that other words of their line announce. If `name` is empty, those words name them.
    pub(super) fn add_announced(&mut self, name: &str, line: &str) {
        let of_rule = logins::passwords_of_access_rule(line).into_iter();
        for password in of_rule.filter_map(embedded::literal) {
            let name = if name.is_empty() { "password" } else { name };
            self.add_line(name, password, /* is_confidential */ true);
        }

        for (setting, value) in logins::announced(line) {
            let name = if name.is_empty() { setting } else { name };
            // The host of a URL is no secret.
            let whole = Some(value).filter(|value| !value.starts_with("//"));
            for piece in random::words(value).chain(whole) {
                self.add_line(name, piece, /* is_confidential */ true);
            }
        }
    }

    /// Adds the password of a setting such as `--user bob:wolf`.
    fn add_login(&mut self, name: &str, setting: &str, value: &str) {
        let password = logins::password_of_login(setting, value).and_then(embedded::literal);
        if let Some(password) = password {
            self.add_encoded(if name.is_empty() { "password" } else { name }, password);
        }
    }

    /// Adds the value of a setting within a text, if it is a secret.
    pub(super) fn add_setting(&mut self, name: &str, setting: &str, value: &str) {
        self.add_login(name, setting, value);
        let Some(value) = embedded::literal(value) else { return };
        let is_key_of_store = setting.eq_ignore_ascii_case("key") && !is_long_token(value);
        if !is_key_of_store && self.is_secret_variable(setting, value) {
            self.add_encoded(if name.is_empty() { setting } else { name }, value);
        }
    }

    /// Adds the passwords of the URLs in a line, and the tokens that stand in place of a user.
    fn add_logins(&mut self, name: &str, line: &str) {
        let of_urls = line.split("://").skip(1).filter_map(|url| url.rsplit_once('@'));
        // The MySQL driver of Go takes `user:password@tcp(host)/database`.
        let without_scheme = line.split_once("@tcp(").filter(|(login, _)| !login.contains("://"));
        for (login, _) in of_urls.chain(without_scheme) {
            match login.split_once(':') {
                Some((_, password)) => {
                    if let Some(password) = embedded::literal(password) {
                        self.add_encoded(name, password);
                    }
                }
                None if is_long_token(login) && !login.contains('/') => {
                    self.add_encoded(name, login)
                }
                None => {}
            }
        }
    }

    /// Adds a secret that may have the escapes of a URL.
    fn add_encoded(&mut self, name: &str, value: &str) {
        let decoded = percent_decode_str(value).decode_utf8().unwrap_or(value.into());
        let secret = embedded::credentials(&decoded).unwrap_or(&decoded);
        self.add_line(name, secret, /* is_confidential */ true);
        // No encoder writes `%41` for `A`, so such a value is meant literally.
        let (matched_bytes, _) = forms::common_start(&decoded, value.as_bytes());
        if matched_bytes < decoded.len() {
            self.add_line(name, value, /* is_confidential */ true);
        }
    }

    /// Adds a line unless it is ordinary. Under a confidential name, far fewer lines are ordinary.
    pub(super) fn add_line(&mut self, name: &str, line: &str, is_confidential: bool) {
        const SECRET_BYTES_MIN: usize = 4;
        const QUANTITY_DIGITS_MAX: usize = 5;
        let is_ordinary = if is_confidential {
            line.len() < SECRET_BYTES_MIN
                || is_quantity(line, QUANTITY_DIGITS_MAX)
                || self.is_ordinary_word(line)
        } else {
            self.is_setting(line)
        };
        if !is_ordinary {
            self.found.entry(line.to_owned()).or_insert_with(|| name.to_owned());
        }
    }

    /// Returns whether a value is a word, a path, options, or made of numbers and ordinary words.
    fn is_setting(&self, value: &str) -> bool {
        const SECRET_BYTES_MIN: usize = 6;
        const WORD_BYTES_MAX: usize = 8;
        const QUANTITY_DIGITS_MAX: usize = 11;
        let is_word = |word: &str| {
            let has_one_case = word.bytes().all(|byte| byte.is_ascii_lowercase())
                || word.bytes().all(|byte| byte.is_ascii_uppercase());
            has_one_case && word.len() <= WORD_BYTES_MAX
        };
        if value.len() < SECRET_BYTES_MIN || is_word(value) {
            return true;
        }
        let is_path_or_option =
            value.starts_with(['/', '.', '-']) && !is_confidential_anywhere(value);
        let is_ordinary = |word: &str| {
            word.len() < 3
                || is_quantity(word, QUANTITY_DIGITS_MAX)
                || self.is_ordinary_word(word)
                || is_path_or_option && is_word(word)
        };
        value.is_ascii() && words(value).all(is_ordinary)
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric())
}

fn is_long_token(value: &str) -> bool {
    value.len() >= UNNAMED_KEY_BYTES && is_token(value)
}

/// Returns whether a word is a number of at most `digits` digits, perhaps with a unit.
fn is_quantity(word: &str, digits: usize) -> bool {
    let unit = word.trim_start_matches(|c: char| c.is_ascii_digit());
    let units =
        ["", "ms", "s", "m", "h", "d", "k", "kb", "mb", "mi", "mib", "g", "gb", "gi", "gib"];
    (1..=digits).contains(&(word.len() - unit.len()))
        && units.contains(&unit.to_lowercase().as_str())
}

/// Returns whether both the name and the value look like a setting. A `PRIMARY_KEY` may also be a random credential.
fn is_common_setting(name: &str, value: &str) -> bool {
    let name = String::from_iter(words(name)).to_uppercase();
    let is_word = |word: &str| {
        let letters = word.trim_end_matches(|c: char| c.is_ascii_digit());
        word.len() <= SETTING_WORD_BYTES && letters.chars().all(char::is_alphabetic)
    };
    SETTING_ENDS.split(' ').any(|end| name.ends_with(end)) && words(value).all(is_word)
}

/// Returns whether even a plain word or a number is a secret under this name. Under `sort_key`, it is a setting.
fn is_password(name: &str) -> bool {
    let name = name.to_uppercase();
    ["PASS", "SECRET"].iter().any(|part| name.contains(part))
        || ["TOKEN", "PW", "PWD", "PIN"].iter().any(|end| name.ends_with(end))
}

/// Returns whether the name of a variable or an option marks its value as a secret.
pub fn is_confidential(name: &str) -> bool {
    let name = name.to_uppercase().replace('-', "_");
    let ends_with_any = |ends: &[&str]| ends.iter().any(|end| name.ends_with(end));
    ends_with_any(&CONFIDENTIAL_ENDS)
        || CONFIDENTIAL_PARTS.iter().any(|part| name.contains(part)) && !ends_with_any(&PLACE_ENDS)
}

/// Returns whether any word of a name is confidential, as in `api_key_prod`. A random value after it is a secret.
pub(super) fn is_about_secret(name: &str) -> bool {
    let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    let is_announcing = |word: &str| {
        is_confidential(word) || ANNOUNCING_WORDS.iter().any(|it| it.eq_ignore_ascii_case(word))
    };
    if !is_name || !words(name).any(is_announcing) {
        return false;
    }

    let name = name.to_uppercase().replace(['-', '.'], "_");
    let is_place_or_id = PLACE_ENDS.iter().chain(&["_ID"]).any(|end| name.ends_with(end));
    let is_setting = SETTING_ENDS.split(' ').any(|end| name.replace('_', "").ends_with(end));
    // A `key` alone is usually one of the store.
    !is_place_or_id && !is_setting && name != "KEY"
}

/// Returns whether options name a secret, as `--requirepass swordfish` does.
fn is_confidential_anywhere(options: &str) -> bool {
    options.starts_with('-') && words(options).any(is_confidential)
}
