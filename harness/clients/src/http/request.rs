//! The request of an operation: texts with placeholders, each escaped for the place where it stands.

use super::versions::{self, Version};
use crate::grpc::{EncodedCall, Protos, fields};
use crate::routing::Call;
use base64::prelude::{BASE64_STANDARD, Engine};
use history::value_text;
use hyper::header::{
    ACCEPT_ENCODING, AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, COOKIE, HeaderName, HeaderValue,
    TE, USER_AGENT,
};
use hyper::http::uri::PathAndQuery;
use hyper::{Method, Request};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use prost_reflect::{MessageDescriptor, MethodDescriptor};
use serde_json::Value;
use std::collections::HashMap;
use std::time::Duration;
use systems::described::ClientKey;
use systems::described::protocol::ProtocolSettings;
use systems::described::repeats::{CLIENT, DENSE_NUMBER, NUMBER};
use systems::described::template::{self, Piece};
use workloads::ExternalModel;

/// The keys that give a body, each with its escaping and its content type.
const BODIES: [(&str, Escape, &str); 3] = [
    ("body", Escape::None, "text/plain"),
    ("json", Escape::Json, "application/json"),
    ("form", Escape::Url, "application/x-www-form-urlencoded"),
];
/// The characters that may have a meaning in a path, a query or a form.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Returns the keys of an operation that describe its request. Only gRPC has `protos`.
pub(super) fn keys(protos: Option<&Protos>) -> &'static [&'static str] {
    match protos {
        Some(_) => &["method", "headers", "json"],
        None => &["method", "path", "headers", "body", "json", "form"],
    }
}

/// How a value is written into a text.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Escape {
    None,
    Url,
    /// As a value of JSON.
    Json,
    /// As a part of a string of JSON.
    JsonString,
}

impl Escape {
    fn apply(self, value: &Value, is_base64: bool) -> String {
        let text = value.as_str().map_or_else(|| value_text(value), str::to_owned);
        let text = if is_base64 { BASE64_STANDARD.encode(text) } else { text };
        match self {
            Self::None => text,
            Self::Url => utf8_percent_encode(&text, RESERVED).to_string(),
            Self::Json if !is_base64 => value_text(value),
            Self::Json => Value::from(text).to_string(),
            // The placeholder stands within a string, so the outer quotes are cut off.
            Self::JsonString => {
                let quoted = Value::from(text).to_string();
                quoted[1..quoted.len() - 1].to_owned()
            }
        }
    }

    /// Returns the escaping that holds after `text`, which may open or close strings of JSON.
    fn after(mut self, text: &str) -> Self {
        let mut characters = text.chars();
        while let Some(character) = characters.next() {
            match (self, character) {
                (Self::Json, '"') => self = Self::JsonString,
                (Self::JsonString, '"') => self = Self::Json,
                (Self::JsonString, '\\') => drop(characters.next()),
                _ => {}
            }
        }
        self
    }
}

enum Part {
    Text(String),
    /// The key, the value or a field of the value.
    Field {
        name: String,
        is_base64: bool,
        escape: Escape,
    },
}

/// A text in which only the placeholders of the operation are left.
struct Template(Vec<Part>);

impl Template {
    /// Parses the text under `key`, which belongs to the table `operation`. `escape` holds at the start of the text.
    fn parse(
        key: &ClientKey,
        mut escape: Escape,
        operation: &ClientKey,
        settings: &ProtocolSettings<'_>,
    ) -> Result<Self, String> {
        let mut parts = Vec::new();
        for piece in template::pieces(key.text()?) {
            let part = match piece {
                Piece::Text(text) => Part::Text(text.to_owned()),
                Piece::Doubled(name) => Part::Text(format!("{{{name}}}")),
                Piece::List(_) => return Err(key.wrong("a request cannot hold a list of nodes")),
                Piece::Name(name) => placeholder(key, name, escape, operation, settings)?,
            };
            if let Part::Text(text) = &part {
                escape = escape.after(text);
            }
            parts.push(part);
        }
        Ok(Self(parts))
    }

    fn constant(text: String) -> Self {
        Self(vec![Part::Text(text)])
    }

    fn fill(&self, field: &dyn Fn(&str) -> Option<Value>) -> Result<String, String> {
        let fill = |part: &Part| match part {
            Part::Text(text) => Ok(text.clone()),
            Part::Field { name, is_base64, escape } => match field(name) {
                Some(value) => Ok(escape.apply(&value, *is_base64)),
                None => Err(format!("the operation has no `{{{name}}}`")),
            },
        };
        self.0.iter().map(fill).collect()
    }

    fn fields(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|part| match part {
            Part::Field { name, .. } => Some(name.as_str()),
            Part::Text(_) => None,
        })
    }

    /// Checks the text with a number for each placeholder.
    fn check(self, key: &ClientKey, is_valid: fn(&str) -> bool, why: &str) -> Result<Self, String> {
        let sample = self.fill(&|_| Some(1.into()))?;
        if is_valid(&sample) { Ok(self) } else { Err(key.wrong(why)) }
    }
}

/// Resolves the placeholder `written`, which stands under `key` in the table `operation`. A field of the operation or a
/// part of a version is filled in for each request. A part of the login becomes escaped text, and a variable is
/// inserted as it is.
fn placeholder(
    key: &ClientKey,
    written: &str,
    escape: Escape,
    operation: &ClientKey,
    settings: &ProtocolSettings<'_>,
) -> Result<Part, String> {
    let name = written.trim_suffix(":base64");
    let is_base64 = name != written;
    let fields = fixed_fields(&operation.name);
    let login = match name {
        "user" => settings.user.clone(),
        "password" => settings.password.clone(),
        "database" => settings.text(name)?,
        _ => None,
    };

    let field = Part::Field { name: name.to_owned(), is_base64, escape };
    let known_fields = fields.unwrap_or(&["key", "value"]);
    if known_fields.contains(&name) || is_declared(name, operation) {
        return Ok(field);
    }
    if let Some(text) = login {
        return Ok(Part::Text(escape.apply(&text.into(), is_base64)));
    }
    if let Some(text) = settings.variables.get(written) {
        return Ok(Part::Text(text.clone()));
    }

    let may_be_other_field = fields.is_none() && !name.contains(':');
    if may_be_other_field || [CLIENT, NUMBER, DENSE_NUMBER].contains(&name) {
        return Ok(field);
    }

    Err(key.wrong(&format!(
        "unknown name `{{{written}}}`; here there are {{{}}}, {{client}}, {{id}}, also as in {{key:base64}}, the login and the variables",
        known_fields.join("}, {")
    )))
}

/// Returns whether the table of an operation defines a placeholder.
fn is_declared(name: &str, operation: &ClientKey) -> bool {
    [versions::KEY, "args"].iter().any(|table| operation.value[table].get(name).is_some())
}

/// Returns the fields of an operation, or `None` if they are known only when it is invoked.
fn fixed_fields(operation: &str) -> Option<&'static [&'static str]> {
    match operation {
        "read" | "delete" => Some(&["key"]),
        "write" => Some(&["key", "value"]),
        "cas" => Some(&["key", "from", "to"]),
        _ => None,
    }
}

/// The request of one operation.
pub(super) struct RequestTemplate {
    method: Method,
    path: Template,
    headers: HashMap<HeaderName, Template>,
    body: Option<Template>,
    /// The method of gRPC. The body is then its message in JSON.
    rpc: Option<MethodDescriptor>,
    /// The placeholders for ids that the request has, and that the file gives no other meaning.
    pub(super) ids: Vec<&'static str>,
    /// Whether a function of a model gets ids. Otherwise its `{id}` can only be a field of its argument.
    has_ids_in_models: bool,
}

impl RequestTemplate {
    /// Reads the method, path, body and headers of an operation. Its own headers override the general ones.
    pub(super) fn parse(
        table: &ClientKey,
        settings: &ProtocolSettings<'_>,
        protos: Option<&Protos>,
    ) -> Result<Self, String> {
        let mut request = match protos {
            Some(protos) => Self::parse_grpc(table, settings, protos)?,
            None => Self::parse_http(table, settings)?,
        };
        request.read_headers(table, settings)?;
        request.check_sends_version(table)?;
        for name in [CLIENT, NUMBER] {
            if request.fields().any(|field| field == name) && !is_declared(name, table) {
                request.ids.push(name);
            }
        }
        if request.fields().any(|field| field == DENSE_NUMBER) {
            if !request.ids.contains(&CLIENT) {
                return Err(table.wrong("`{id:dense}` counts for each client; send `{client}` too"));
            }
            request.ids.extend([NUMBER, DENSE_NUMBER]);
        }
        Ok(request)
    }

    fn new(method: Method, path: Template, settings: &ProtocolSettings<'_>) -> Self {
        let headers = default_headers(settings);
        let has_ids_in_models = settings.mentions_repeats;
        Self { method, path, headers, body: None, rpc: None, ids: Vec::new(), has_ids_in_models }
    }

    fn parse_http(table: &ClientKey, settings: &ProtocolSettings<'_>) -> Result<Self, String> {
        let method = parse_method(table)?;
        let path = parse_path(table, settings)?;
        let mut request = Self::new(method, path, settings);
        request.read_body(table, settings)?;
        Ok(request)
    }

    fn parse_grpc(
        table: &ClientKey,
        settings: &ProtocolSettings<'_>,
        protos: &Protos,
    ) -> Result<Self, String> {
        let rpc = protos.method(table.require("method", "\"KV/Put\"")?)?;
        let path = Template::constant(format!("/{}", Protos::wire_name(&rpc)));
        let mut request = Self::new(Method::POST, path, settings);
        request.read_body(table, settings)?;
        let body = request.body.get_or_insert_with(|| Template::constant("{}".to_owned()));
        let sample = body.fill(&|_| Some(fields::PLACEHOLDER.into()))?;
        let key = table.get("json").unwrap_or(table);
        fields::check_request(&rpc.input(), &sample).map_err(|why| key.wrong(&why))?;
        for (name, value) in [
            (CONTENT_TYPE, "application/grpc"),
            (TE, "trailers"),
            (HeaderName::from_static("grpc-accept-encoding"), "identity,deflate,gzip"),
        ] {
            request.headers.insert(name, Template::constant(value.to_owned()));
        }
        Ok(Self { rpc: Some(rpc), ..request })
    }

    /// Returns the message that a method of gRPC answers with.
    pub(super) fn output(&self) -> Option<MessageDescriptor> {
        self.rpc.as_ref().map(MethodDescriptor::output)
    }

    /// Sets the body and its content type, if the `table` of the operation has a body.
    fn read_body(
        &mut self,
        table: &ClientKey,
        settings: &ProtocolSettings<'_>,
    ) -> Result<(), String> {
        for (name, escape, content_type) in BODIES {
            let Some(key) = table.get(name) else { continue };
            let mut template = Template::parse(key, escape, table, settings)?;
            if escape == Escape::Json {
                let is_json = |text: &str| serde_json::from_str::<Value>(text).is_ok();
                let why =
                    r#"this is not JSON; write it like json = '{"key": "{key}", "n": {value}}'"#;
                template = template.check(key, is_json, why)?;
            }
            if self.body.is_some() {
                return Err(key.wrong("a request has one body; keep `body`, `json` or `form`"));
            }
            self.body = Some(template);
            self.headers.insert(CONTENT_TYPE, Template::constant(content_type.to_owned()));
        }
        Ok(())
    }

    /// Adds the general headers of the file, and then those in the `table` of the operation.
    fn read_headers(
        &mut self,
        table: &ClientKey,
        settings: &ProtocolSettings<'_>,
    ) -> Result<(), String> {
        for headers in [settings.table.get("headers"), table.get("headers")].into_iter().flatten() {
            if !headers.value.is_object() {
                return Err(headers.wrong("expected a table, such as { Accept = \"text/plain\" }"));
            }
            for key in &headers.children {
                let name =
                    key.name.parse().map_err(|_| key.wrong("no header can have this name"))?;
                let is_value = |text: &str| HeaderValue::from_str(text).is_ok();
                let value = Template::parse(key, Escape::None, table, settings)?;
                self.headers.insert(name, value.check(key, is_value, "expected one line")?);
            }
        }
        Ok(())
    }

    /// Checks that a `cas` sends every part of its version. An unconditional write would make a correct store look wrong.
    fn check_sends_version(&self, table: &ClientKey) -> Result<(), String> {
        let Some(version) = table.get(versions::KEY) else { return Ok(()) };
        for part in &version.children {
            if !self.fields().any(|name| name == part.name) {
                let remedy = format!("put `{{{}}}` into its path, a header or its body", part.name);
                return Err(part.wrong(&format!("the request does not send it; {remedy}")));
            }
        }
        Ok(())
    }

    /// Returns the names of the placeholders that are filled for each request.
    pub(super) fn fields(&self) -> impl Iterator<Item = &str> {
        self.headers.values().chain(&self.body).chain([&self.path]).flat_map(Template::fields)
    }

    /// Returns the headers that hold a condition or a part of the operation. Others may hold unknown secrets.
    pub(super) fn shown_headers(&self) -> Vec<HeaderName> {
        let mut shown = Vec::new();
        for (name, value) in &self.headers {
            let has_field = value.fields().next().is_some();
            let is_login = [AUTHORIZATION, COOKIE].contains(name);
            if name.as_str().starts_with("if-") || has_field && !is_login {
                shown.push(name.clone());
            }
        }
        shown
    }

    /// Builds the request. A placeholder is looked up in `version` first, and then in the key, value and id of `call`.
    /// A header has no escapes, so a value with a line break is an error there.
    pub(super) fn fill(
        &self,
        call: &Call<'_>,
        version: &Version,
    ) -> Result<Request<String>, String> {
        let has_ids = self.has_ids_in_models || call.workload != ExternalModel::NAME;
        let field = |name: &str| match (name, call.value) {
            _ if version.contains_key(name) => version.get(name).cloned(),
            ("key", _) if call.key.is_some() => call.key.map(Value::from),
            (_, Value::Object(fields)) if fields.contains_key(name) => fields.get(name).cloned(),
            (CLIENT | NUMBER | DENSE_NUMBER, _) if has_ids => call.id.get(name),
            ("value", value) => Some(value.clone()),
            ("from", Value::Array(pair)) => pair.first().cloned(),
            ("to", Value::Array(pair)) => pair.get(1).cloned(),
            // A placeholder such as `{0}` is an item of a list.
            (_, value) => value.get(name.parse::<usize>().ok()?).cloned(),
        };
        self.build(&field, call.key, call.limit)
    }

    /// Builds the request with the value that `field` returns for each placeholder. Only gRPC needs the `key` of the
    /// operation and its time `limit`.
    pub(super) fn build(
        &self,
        field: &dyn Fn(&str) -> Option<Value>,
        key: Option<&str>,
        limit: Duration,
    ) -> Result<Request<String>, String> {
        let mut request = Request::builder().method(&self.method).uri(self.path.fill(field)?);
        for (name, value) in &self.headers {
            request = request.header(name, value.fill(field)?);
        }
        let body = self.body.as_ref().map(|body| body.fill(field)).transpose()?;
        let body = body.unwrap_or_default();
        if let Some(rpc) = &self.rpc {
            request = request.extension(EncodedCall::new(rpc, &body, key, limit)?);
        }
        // hyper states no length for an empty body, but a server may demand one (RFC 9110, 8.6).
        let expects_body = !self.method.is_safe() && self.method != Method::DELETE;
        if expects_body && body.is_empty() && !self.headers.contains_key(&CONTENT_LENGTH) {
            request = request.header(CONTENT_LENGTH, "0");
        }
        request.body(body).map_err(|error| error.to_string())
    }
}

fn parse_method(table: &ClientKey) -> Result<Method, String> {
    let key = table.require("method", "\"PUT\"")?;
    let method = key.text()?.to_ascii_uppercase().parse();
    method.map_err(|_| key.wrong("expected a method, such as \"PUT\""))
}

fn parse_path(table: &ClientKey, settings: &ProtocolSettings<'_>) -> Result<Template, String> {
    let key = table.require("path", "\"/kv/{key}\"")?;
    let is_path = |text: &str| text.starts_with('/') && text.parse::<PathAndQuery>().is_ok();
    let why = "expected a path that begins with `/` and has no spaces, such as \"/kv/{key}\"";
    Template::parse(key, Escape::Url, table, settings)?.check(key, is_path, why)
}

/// Returns the headers that every request has unless the file overrides them.
fn default_headers(settings: &ProtocolSettings<'_>) -> HashMap<HeaderName, Template> {
    let mut headers = HashMap::from([
        (ACCEPT_ENCODING, Template::constant("identity".to_owned())),
        (USER_AGENT, Template::constant("harness".to_owned())),
    ]);
    if let Some(credentials) = settings.basic_credentials() {
        headers.insert(AUTHORIZATION, Template::constant(format!("Basic {credentials}")));
    }
    headers
}
