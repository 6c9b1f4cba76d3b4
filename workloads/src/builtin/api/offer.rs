//! What a client offers, and the form of the operations that it gets.

use crate::Invocation;
use history::value_text;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::num::NonZeroU16;

/// The function that asks a client for its [`Offer`].
pub const OFFER: &str = "offer";
/// The function that sends one of the offered requests.
pub const REQUEST: &str = "request";
/// The function that returns the state of an object at one node.
pub const READ: &str = "read";
pub(super) const FUNCTIONS: &[&str] = &[OFFER, REQUEST, READ];

/// The size of the largest state that is compared.
pub(crate) const STATE_LIMIT_BYTES: usize = 64 << 10;
/// The error code for a state that is too large.
pub const TOO_LARGE: &str = "state-too-large";
/// The error of a read whose state is not JSON.
pub const NOT_JSON: &str = "not-json";
/// The field that holds one of these errors in the history, in place of the state.
pub(super) const UNREADABLE: &str = "$unreadable";

/// The object that gets no request. A read that cannot tell other objects from it tests nothing.
pub(super) const UNTOUCHED: &str = "o0";
/// The field that marks the last request of an object.
pub(super) const LAST: &str = "last";
/// The field that marks a request of a given script, and not of a drawn one.
pub(super) const SCRIPTED: &str = "scripted";
pub(super) const CREATE: &str = "create";
pub(super) const DROP: &str = "drop";

/// Returns the answer to a request that the server understood and refused.
#[must_use]
pub fn rejected(why: &str) -> Value {
    json!({ "rejected": why })
}

pub(super) fn is_rejected(answer: &Value) -> bool {
    !matches!(answer["rejected"], Value::Null | Value::Bool(false))
}

/// Returns the operation that asks for the offer.
#[must_use]
pub fn ask_for_offer() -> Invocation {
    Invocation { f: OFFER, key: None, value: Value::Null }
}

pub(super) fn read(kind: &str, object: &str) -> Invocation {
    Invocation::on_key(READ, object, json!({ "kind": kind }))
}

/// A request with its arguments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The name of the request in the offer.
    pub name: String,
    /// The value of each argument. If a script gives none, they are drawn.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub args: BTreeMap<String, Value>,
}

/// The requests that one object gets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Script {
    /// The kind of the object.
    pub kind: String,
    /// The requests, including those that create the object.
    pub steps: Vec<Step>,
}

/// The kinds of object that a client knows, by name.
#[derive(Clone, Debug, Default)]
pub struct Offer(pub(super) BTreeMap<String, ObjectKind>);

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ObjectKind {
    pub(super) create: Option<Template>,
    pub(super) drop: Option<Template>,
    pub(super) requests: BTreeMap<String, Template>,
    #[serde(default)]
    pub(super) ignore: Vec<String>,
    pub(super) show: Option<String>,
    pub(super) weight: Option<NonZeroU16>,
}

/// A request with a pool of values for each argument.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Template {
    command: Option<String>,
    #[serde(default)]
    pub(super) args: BTreeMap<String, Vec<Value>>,
    pub(super) weight: Option<NonZeroU16>,
}

impl Template {
    /// Makes a step. `choose` gets the size of each pool, and returns a position in it.
    pub(super) fn step(&self, name: &str, mut choose: impl FnMut(usize) -> usize) -> Step {
        let args =
            self.args.iter().map(|(name, pool)| (name.clone(), pool[choose(pool.len())].clone()));
        Step { name: name.to_owned(), args: args.collect() }
    }
}

impl ObjectKind {
    /// Returns all requests with their names, from `create` to `drop`.
    pub(super) fn templates(&self) -> impl Iterator<Item = (&str, &Template)> {
        let create = self.create.iter().map(|template| (CREATE, template));
        let requests = self.requests.iter().map(|(name, template)| (name.as_str(), template));
        create.chain(requests).chain(self.drop.iter().map(|template| (DROP, template)))
    }

    fn parse(json: &Value) -> Result<Self, String> {
        let kind = Self::deserialize(json).map_err(|error| error.to_string())?;
        if kind.requests.is_empty() {
            return Err("`requests` is empty".to_owned());
        }
        if let Some(path) = kind.ignore.iter().find(|path| !path.starts_with('/')) {
            return Err(format!("the ignored path `{path}` must begin with `/`"));
        }
        for (name, template) in kind.templates() {
            if let Some((argument, _)) = template.args.iter().find(|(_, pool)| pool.is_empty()) {
                return Err(format!("the argument `{argument}` of `{name}` has no values"));
            }
        }
        Ok(kind)
    }
}

impl Offer {
    /// Parses a client's answer to `offer`.
    ///
    /// # Errors
    /// Says what is wrong with the answer.
    pub fn parse(json: &Value) -> Result<Self, String> {
        let Some(kinds) = json.as_object().filter(|kinds| !kinds.is_empty()) else {
            return Err("an offer must map each kind of object to its `requests`".to_owned());
        };
        let mut offer = Self::default();
        for (name, kind) in kinds {
            let kind = ObjectKind::parse(kind).map_err(|why| format!("kind `{name}`: {why}"))?;
            offer.0.insert(name.clone(), kind);
        }
        Ok(offer)
    }

    /// Checks that a script uses only offered requests, each with all its arguments or none. Any value will do.
    ///
    /// # Errors
    /// Names the first request that does not fit.
    pub fn check(&self, Script { kind, steps }: &Script) -> Result<(), String> {
        if steps.is_empty() {
            return Err("it has no steps".to_owned());
        }
        for Step { name, args } in steps {
            let Some(template) = self.template(kind, name) else {
                return Err(format!("the client offers no request `{name}` for the kind `{kind}`"));
            };
            if !args.is_empty() && !args.keys().eq(template.args.keys()) {
                return Err(format!("`{name}` takes the arguments {:?}", template.args.keys()));
            }
        }
        Ok(())
    }

    pub(super) fn template(&self, kind: &str, request: &str) -> Option<&Template> {
        let (_, template) = self.0.get(kind)?.templates().find(|(name, _)| *name == request)?;
        Some(template)
    }

    /// Returns the value of the operation that sends `step`.
    fn request(&self, kind: &str, object: &str, step: &Step) -> Value {
        let spelling = self.template(kind, &step.name).and_then(|found| found.command.as_ref());
        let mut command = spelling.cloned().unwrap_or_else(|| format!("{} {object}", step.name));
        for (name, value) in &step.args {
            command = match spelling {
                Some(_) => command.replace(&format!("{{{name}}}"), &bare(value)),
                None => format!("{command} {name}={}", bare(value)),
            };
        }
        let command = command.replace("{object}", object);
        json!({ "kind": kind, "name": step.name, "args": step.args, "command": command.trim() })
    }

    /// Returns the operation that sends `step`, which may be the object's last.
    pub(super) fn invocation(
        &self,
        kind: &str,
        object: &str,
        step: &Step,
        is_last: bool,
    ) -> Invocation {
        let mut value = self.request(kind, object, step);
        if is_last {
            value[LAST] = true.into();
        }
        Invocation::on_key(REQUEST, object, value)
    }

    /// Returns the first request of the first kind, with the first value of each pool.
    pub(super) fn plainest_request(&self, object: &str) -> Value {
        let (kind, offered) = self.0.first_key_value().expect("a parsed offer has a kind");
        let (name, template) = offered.templates().next().expect("a parsed kind has a request");
        self.request(kind, object, &template.step(name, |_| 0))
    }
}

/// Returns a string without its quotes, and any other value as JSON.
fn bare(value: &Value) -> String {
    value.as_str().map_or_else(|| value_text(value), str::to_owned)
}
