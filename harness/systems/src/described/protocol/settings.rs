//! What a protocol gets from the file and the command line.

use super::super::file::client::ClientKey;
use super::super::template::{self, Piece};
use super::HostNames;
use crate::connector::{Connector, Preamble, TlsSettings};
use crate::{Isolation, Lifecycle};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio_rustls::rustls::pki_types::ServerName;

/// The settings of a protocol. They hold a password, so they are not `Debug`.
pub struct ProtocolSettings<'a> {
    /// The table `client`.
    pub table: &'a ClientKey,
    /// The variables of the file, as the command line has set them.
    pub variables: BTreeMap<String, String>,
    pub user: Option<String>,
    pub password: Option<String>,
    pub isolation: Option<Isolation>,
    /// The workloads that the file lists, if it has that key.
    pub workloads: Option<&'a [&'static str]>,
    /// Whether the file has the key `detects_repeats`, with either value.
    pub mentions_repeats: bool,
    pub hosts: Arc<HostNames>,
    pub lifecycle: &'a Arc<Lifecycle>,
}

impl ProtocolSettings<'_> {
    /// Reads the user and the password. Without `is_needed`, the environment may lack the password, as on a host that
    /// runs only nodes.
    pub(in super::super) fn read_login(&mut self, is_needed: bool) -> Result<(), String> {
        self.user = self.text("user")?;
        let Some(key) = self.table.get("password") else { return Ok(()) };
        if key.value.is_object() {
            key.allow(&["env"])?;
            let name = key.require("env", "\"STORE_PASSWORD\"")?.text()?;
            let unset = || key.wrong(&format!("the environment has no `{name}`; export it"));
            let value_or_empty = std::env::var(name).ok().or((!is_needed).then(String::new));
            self.password = Some(value_or_empty.ok_or_else(unset)?);
            return Ok(());
        }
        // A password may have braces by chance, so an unknown name is no mistake.
        self.password = Some(self.fill(key.text()?));
        Ok(())
    }

    /// Reads the key `tls`, and returns how the clients connect.
    pub fn connector(&self, preamble: Preamble) -> Result<Connector, String> {
        let Some(tls) = self.table.get("tls") else { return Ok(Connector { tls: None, preamble }) };
        tls.allow(&["authority", "certificate", "key", "name", "verify"])?;
        let required_path = |name: &str, example: &str| -> Result<String, String> {
            let key = tls.require(name, &format!("\"{{{example}}}\""))?;
            self.lifecycle.check_client_text(key.text()?).map_err(|why| key.wrong(&why))?;
            key.text().map(str::to_owned)
        };

        let verifies = match tls.get("verify") {
            Some(key) => key.value.as_bool().ok_or_else(|| key.wrong("expected true or false"))?,
            None => true,
        };
        let authority =
            if verifies { Some(required_path("authority", "authority")?) } else { None };

        // If either of the two keys is given, both are required.
        let identity = match tls.get("certificate").or(tls.get("key")) {
            Some(_) => Some((
                required_path("certificate", "client_certificate")?,
                required_path("key", "client_key")?,
            )),
            None => None,
        };

        let name = match tls.get("name") {
            Some(key) => {
                let name = ServerName::try_from(self.fill(key.text()?));
                Some(name.map_err(|_| key.wrong("expected a host name or an IP address"))?)
            }
            None => None,
        };

        // The paths may hold placeholders, which are filled in only when the settings are used.
        let lifecycle = Arc::clone(self.lifecycle);
        let fill_settings = move || {
            let fill = |path: &String| lifecycle.fill_client_text(path);
            TlsSettings {
                authority: authority.as_ref().map(fill),
                identity: identity.as_ref().map(|(chain, key)| (fill(chain), fill(key))),
                name: name.clone(),
                hosts: lifecycle.hosts.all(),
            }
        };
        Ok(Connector { tls: Some(Arc::new(fill_settings)), preamble })
    }

    /// Returns the login as the scheme `Basic` of HTTP encodes it.
    pub fn basic_credentials(&self) -> Option<String> {
        let user = self.user.as_ref()?;
        let password = self.password.as_deref().unwrap_or_default();
        Some(BASE64_STANDARD.encode(format!("{user}:{password}")))
    }

    /// Returns `tls.certificate`, as the file has it.
    pub fn certificate(&self) -> Option<&str> {
        self.table.get("tls")?.get("certificate")?.value.as_str()
    }

    /// Returns the text or the number under a key of the table, with the variables filled in.
    pub fn text(&self, name: &str) -> Result<Option<String>, String> {
        let Some(key) = self.table.get(name) else { return Ok(None) };
        if key.value.is_number() {
            return Ok(Some(key.value.to_string()));
        }
        let names = template::names(key.text()?);
        match names.iter().find(|name| !self.variables.contains_key(**name)) {
            Some(name) => {
                Err(key.wrong(&format!("unknown name `{{{name}}}`; add it to `variables`")))
            }
            None => Ok(Some(self.fill(key.text()?))),
        }
    }

    /// Returns the number under a key of the table, which may be the value of a variable.
    pub fn number(&self, name: &str) -> Result<Option<u16>, String> {
        let (Some(key), Some(text)) = (self.table.get(name), self.text(name)?) else {
            return Ok(None);
        };
        text.parse().map(Some).map_err(|_| key.wrong("expected a whole number, such as 1"))
    }

    /// Fills in the variables. A text with any other placeholder is returned unchanged.
    fn fill(&self, text: &str) -> String {
        let fill = |piece| match piece {
            Piece::Text(text) => Some(text.to_owned()),
            Piece::Name(name) => self.variables.get(name).cloned(),
            Piece::Doubled(_) | Piece::List(_) => None,
        };
        let filled: Option<String> = template::pieces(text).into_iter().map(fill).collect();
        filled.unwrap_or_else(|| text.to_owned())
    }
}
