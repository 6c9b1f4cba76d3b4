//! The entries of a file that give answers a meaning, and which of the general ones hold for a request.

use super::condition::{self, Condition, HINT_KEY};
use crate::response::ServerAnswer;
use crate::routing::CLIENT_ID;
use prost_reflect::MessageDescriptor;
use std::sync::atomic::{AtomicBool, Ordering};
use systems::described::ClientKey;

/// The keys of the table `client` that describe the answers to all operations.
const GENERAL_KEYS: [&str; 7] =
    ["unknown_redirect", "redirect", "refused", "missing", "mismatch", "rejected", "ok"];
/// The default of `ok`. It lacks 202, which only says that a request was received.
const OK_STATUSES: [u16; 3] = [200, 201, 204];
/// The operations that cannot find their key missing, because they create it.
pub(super) const CREATING: [&str; 3] = ["write", "add", "enqueue"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Meaning {
    /// Another node is in charge, but the operation may take effect.
    UnknownRedirect,
    Redirect,
    Refused,
    Missing,
    Mismatch,
    Ok,
}

impl Meaning {
    /// Returns whether the node gives no result, and so says nothing about the data.
    pub(super) fn is_refusal(self) -> bool {
        matches!(self, Self::UnknownRedirect | Self::Redirect | Self::Refused)
    }
}

/// What a request is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Operation,
    /// A request of the workload `api`.
    Change,
    /// A read of the workload `api`.
    State,
}

/// An entry of the file.
pub(super) struct Rule {
    pub(super) condition: Condition,
    pub(super) meaning: Meaning,
    /// Where the answer names the leader, for a redirect.
    pub(super) hint: Option<String>,
    /// Whether an answer has matched this rule and no refusal.
    pub(super) has_matched_alone: AtomicBool,
}

impl Rule {
    fn new(condition: Condition, meaning: Meaning) -> Self {
        Self { condition, meaning, hint: None, has_matched_alone: AtomicBool::new(false) }
    }

    /// Parses an entry. One that `is_general` keeps its condition if the message lacks the field for the leader.
    fn parse(
        key: &ClientKey,
        meaning: Meaning,
        message: Option<&MessageDescriptor>,
        is_general: bool,
    ) -> Result<Self, String> {
        let condition = Condition::parse(key, message)?;
        let hint = match key.get(HINT_KEY).map(|key| condition::place(key, message)) {
            Some(Err(_)) if is_general => None,
            hint => hint.transpose()?,
        };
        Ok(Self { hint, ..Self::new(condition, meaning) })
    }

    pub(super) fn is_refusal(&self) -> bool {
        self.meaning.is_refusal()
    }

    /// Returns whether this result may be meant as an exception to a refusal for all operations, as "error: no key" is
    /// to "error". Released files rely on that, and a refusal in its place would hide lost keys.
    pub(super) fn may_be_exception_to(&self, refusal: &Self) -> bool {
        let is_explicit_refusal =
            refusal.meaning != Meaning::Refused || !refusal.condition.is_of_unset_field();
        if is_explicit_refusal && self.condition.is_of_unset_field() {
            return false;
        }
        !self.has_matched_alone.load(Ordering::Relaxed)
    }
}

/// Returns whether the operation `f` can have the outcome of this name.
fn is_possible(f: &str, outcome: &str) -> bool {
    match outcome {
        "missing" => !CREATING.contains(&f),
        "mismatch" => !["read", "write", "delete"].contains(&f),
        _ => true,
    }
}

/// Checks that an operation has rules for the outcomes that it needs, and that its `table` has no impossible outcome.
pub(super) fn check_outcomes(
    table: &ClientKey,
    rules: &[Rule],
    message: Option<&MessageDescriptor>,
) -> Result<(), String> {
    let f = table.name.as_str();
    if f == "cas" && rules.iter().all(|rule| rule.meaning != Meaning::Mismatch) {
        let example =
            if message.is_some() { r#"{ at = "/swapped", equals = false }"# } else { "409" };
        table.require("mismatch", example)?;
    }
    match table.children.iter().find(|key| !is_possible(f, &key.name)) {
        Some(key) => {
            Err(key.wrong(&format!("a `{f}` has no such outcome; did you mean `refused`?")))
        }
        None => Ok(()),
    }
}

/// Returns the keys of the table `client` that describe answers. With a `method`, such a key is a function of a model.
pub(super) fn general_keys(general: &ClientKey) -> impl Iterator<Item = &ClientKey> {
    let keys = GENERAL_KEYS.into_iter().filter_map(move |name| general.get(name));
    keys.filter(|key| {
        key.get("method").is_none()
            || ["unknown_redirect", "redirect", "refused"].contains(&key.name.as_str())
    })
}

/// Checks that each general entry fits one of the `messages` that gRPC answers with. HTTP has only `None`.
pub(super) fn check_general(
    general: &ClientKey,
    messages: &[Option<MessageDescriptor>],
) -> Result<(), String> {
    for key in general_keys(general).flat_map(ClientKey::items) {
        let parse = |message| Rule::parse(key, Meaning::Ok, Option::as_ref(message), false).err();
        let errors: Option<Vec<String>> = messages.iter().map(parse).collect();
        // The error of a message that has the field says more than those of the others.
        let telling =
            errors.into_iter().flatten().min_by_key(|error| error.contains("has no field"));
        telling.map_or(Ok(()), Err)?;
    }
    Ok(())
}

/// Returns the conditions of an operation with their meanings. A general entry is left out if it does not fit the
/// message. Without an entry for `ok`, the `OK_STATUSES` mean success, or the status OK of gRPC.
pub(super) fn parse_rules(
    purpose: Purpose,
    table: &ClientKey,
    general: &ClientKey,
    message: Option<&MessageDescriptor>,
) -> Result<Vec<Rule>, String> {
    // Each lookup returns the key, and whether it is a general one.
    let own = |name: &str| (table.get(name), false);
    let inherited = |name: &str| {
        let applies = applies_to(purpose, table, name);
        (general_keys(general).find(|key| applies && key.name == name), true)
    };

    let mut rules: Vec<Rule> = Vec::new();
    let mut has_ok = table.get("ok").is_some();
    // If two entries have the same condition, the earlier row wins.
    for ((key, is_general), meaning) in [
        (own("unknown_redirect"), Meaning::UnknownRedirect),
        (own("redirect"), Meaning::Redirect),
        (own("refused"), Meaning::Refused),
        (own("missing"), Meaning::Missing),
        (own("mismatch"), Meaning::Mismatch),
        (own("rejected"), Meaning::Mismatch),
        (inherited("unknown_redirect"), Meaning::UnknownRedirect),
        (inherited("redirect"), Meaning::Redirect),
        (inherited("refused"), Meaning::Refused),
        (inherited("missing"), Meaning::Missing),
        (inherited("mismatch"), Meaning::Mismatch),
        (inherited("rejected"), Meaning::Mismatch),
        (own("ok"), Meaning::Ok),
        (inherited("ok"), Meaning::Ok),
    ] {
        for key in key.into_iter().flat_map(ClientKey::items) {
            let rule = match Rule::parse(key, meaning, message, is_general) {
                Err(_) if is_general => continue,
                rule => rule?,
            };
            has_ok |= meaning == Meaning::Ok;
            if rules.iter().all(|earlier| earlier.condition != rule.condition) {
                rules.push(rule);
            }
        }
    }

    if !has_ok {
        let statuses = if message.is_some() { &[ServerAnswer::GRPC_OK][..] } else { &OK_STATUSES };
        let ok = |status: &u16| Rule::new(Condition::of_status(*status), Meaning::Ok);
        rules.extend(statuses.iter().map(ok));
    }
    Ok(rules)
}

/// Returns whether the general key `name` holds for the request in `table`. Its own results replace the general ones.
fn applies_to(purpose: Purpose, table: &ClientKey, name: &str) -> bool {
    let is_replaced = table.get(name).is_some();
    match (name, purpose) {
        ("unknown_redirect" | "redirect" | "refused", _) | ("rejected", Purpose::Change) => true,
        ("ok", _) | ("missing", Purpose::State) => !is_replaced,
        ("missing" | "mismatch", Purpose::Operation) => {
            !is_replaced && table.name != CLIENT_ID && is_possible(&table.name, name)
        }
        _ => false,
    }
}
