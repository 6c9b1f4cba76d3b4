//! What the answer to an operation means. An answer that the file does not list leaves the outcome unknown.

use super::condition::{self, Condition, is_within};
use super::error_fields::{self, ErrorField};
use super::rules::{CREATING, Meaning, Purpose, Rule, check_outcomes, parse_rules};
use crate::response::ServerAnswer;
use crate::routing::{Reply, client_limit, unknown};
use base64::prelude::{BASE64_STANDARD, Engine};
use prost_reflect::MessageDescriptor;
use recording::exchanges;
use serde_json::Value;
use std::sync::atomic::Ordering;
use systems::described::ClientKey;
use workloads::ClientError;

/// The keys of an operation that describe its answers.
pub(super) const KEYS: &[&str] =
    &["ok", "missing", "mismatch", "refused", "redirect", "unknown_redirect", "value", "decode"];
/// The statuses by which a server says that it has understood a request of the workload `api`, and rejects it.
const REJECTING_STATUSES: [u16; 6] = [400, 404, 405, 409, 412, 422];
/// The statuses of gRPC that its specification maps to those.
const REJECTING_GRPC_STATUSES: [&str; 6] = [
    "INVALID_ARGUMENT",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
];
/// The other operations whose answer has no value.
const WITHOUT_VALUE: [&str; 3] = ["cas", "delete", "remove"];
/// The operations that return numbers, which a store may keep as texts.
const NUMERIC: [&str; 3] = ["read", "dequeue", "drain"];
/// What a proof says about an answer that is both a result and a refusal.
const AMBIGUOUS: &str = "this answer also matches `refused` or `redirect` of `client`; if it is a refusal, repeat that entry in the operation";

/// How the answers to one operation are read.
pub(super) struct AnswerRules {
    /// In order of precedence. An operation's own refusals come first, because they claim nothing about the data.
    rules: Vec<Rule>,
    /// The JSON pointer to the value. Without it, the value is the whole body.
    value: Option<String>,
    is_base64: bool,
    purpose: Purpose,
}

impl AnswerRules {
    /// Reads what each answer to an operation means, and where its value is. `table` is that of the operation, and
    /// `general` is the table `client`, whose keys hold for all operations. A condition that is listed twice keeps its first meaning.
    pub(super) fn parse(
        purpose: Purpose,
        table: &ClientKey,
        general: &ClientKey,
        message: Option<&MessageDescriptor>,
    ) -> Result<Self, String> {
        let rules = parse_rules(purpose, table, general, message)?;
        check_outcomes(table, &rules, message)?;
        let decode = table.get("decode");
        if let Some(key) = decode.filter(|key| key.value != "base64") {
            return Err(key.wrong("expected \"base64\""));
        }
        let value = table.get("value").map(|key| condition::pointer(key, message)).transpose()?;
        Ok(Self { rules, value, is_base64: decode.is_some(), purpose })
    }

    /// Interprets the answer to the function `f`.
    pub(super) fn reply(&self, f: &str, answer: &ServerAnswer) -> Reply {
        let meaning = self.meaning(answer);
        if let Err(cause) = self.check_readable(f, meaning, answer) {
            return Reply::Error(client_limit(cause));
        }
        if let Some(error) = meaning.and_then(|meaning| self.overlooked_error(f, meaning, answer)) {
            return Reply::Error(error);
        }

        match meaning {
            None if self.is_unreadable_success(answer) => {
                Reply::Error(self.without_value(f, answer))
            }
            None => Reply::Error(unknown(answer.code(), answer.quoted())),
            Some(Meaning::Refused) => {
                Reply::Error(ClientError::definite(answer.code(), answer.quoted()))
            }
            Some(Meaning::Redirect) => {
                Reply::Redirect { to: self.leader_hint(answer), is_key_moving: false }
            }
            Some(Meaning::UnknownRedirect) => {
                Reply::UnknownRedirect { to: self.leader_hint(answer) }
            }
            Some(Meaning::Mismatch) => Reply::Mismatch,
            Some(Meaning::Missing) if f == "cas" => Reply::Mismatch,
            Some(Meaning::Missing) => Reply::Missing,
            Some(Meaning::Ok) if self.value_pointer(f).is_none() => Reply::Done(Value::Null),
            Some(Meaning::Ok) => self
                .success(f, answer)
                .unwrap_or_else(|| Reply::Error(self.without_value(f, answer))),
        }
    }

    /// Interprets the answer to a request of the workload `api`, which has no value. A rejection is a mismatch.
    pub(super) fn reply_to_change(&self, answer: &ServerAnswer) -> Reply {
        let is_rejecting = REJECTING_STATUSES.contains(&answer.status)
            || REJECTING_GRPC_STATUSES.contains(&answer.status_name().as_str());
        if is_rejecting && self.deciding_rule(answer).is_none() {
            return Reply::Mismatch;
        }
        self.reply("write", answer)
    }

    /// Returns whether the file lists an answer under `unknown_redirect`.
    pub(super) fn has_unknown_redirect(&self) -> bool {
        self.listed(Meaning::UnknownRedirect).next().is_some()
    }

    /// Returns where the answer to `f` has its value, if it has one.
    fn value_pointer(&self, f: &str) -> Option<&str> {
        let is_write = CREATING.contains(&f) || WITHOUT_VALUE.contains(&f);
        self.value.as_deref().or((!is_write).then_some(""))
    }

    /// Checks that the client could read all of an answer that the result depends on.
    fn check_readable(
        &self,
        f: &str,
        meaning: Option<Meaning>,
        answer: &ServerAnswer,
    ) -> Result<(), String> {
        let value = if meaning == Some(Meaning::Ok) { self.value_pointer(f) } else { None };
        let may_be_result =
            |rule: &Rule| !rule.is_refusal() && rule.condition.holds(answer) != Some(false);
        if let Some(why) = &answer.unreadable {
            let is_undecided = meaning.is_none() && self.rules.iter().any(may_be_result);
            if is_undecided || value.is_some() || answer.status == ServerAnswer::GRPC_OK {
                return Err(why.clone());
            }
        }

        let is_part_of_value = |field: &&String| value.is_some_and(|value| is_within(field, value));
        match answer.overwritten.iter().find(is_part_of_value) {
            Some(field) => Err(format!(
                "several messages of the stream set `{field}`, but only lists can be joined; name another `value`, or write a client program"
            )),
            None => Ok(()),
        }
    }

    /// Returns an error if a result has a field that looks like an error, and the matching entries do not mention it.
    ///
    /// The outcome is unknown if other entries mention such a field. If none does, the file is incomplete, which ends the run.
    fn overlooked_error(
        &self,
        f: &str,
        meaning: Meaning,
        answer: &ServerAnswer,
    ) -> Option<ClientError> {
        let is_rejection = self.purpose == Purpose::Change && meaning == Meaning::Mismatch;
        if is_rejection || meaning.is_refusal() {
            return None;
        }

        let fields = error_fields::find(answer);
        let (matching, others): (Vec<&Rule>, Vec<&Rule>) = self.rules.iter().partition(|rule| {
            rule.meaning == meaning && rule.condition.holds(answer) == Some(true)
        });
        let is_in = |rules: &[&Rule], field: &ErrorField<'_>| {
            rules.iter().any(|rule| rule.condition.mentions(&field.pointer))
        };

        let mut overlooked = Vec::from_iter(&fields);
        overlooked.retain(|field| !is_in(&matching, field) && !self.is_in_value(f, field, answer));
        let field = overlooked.iter().find(|field| !field.is_flag()).or(overlooked.first())?;
        let doubt = format!("`{}` of the answer looks like an error", field.pointer);

        // A server may also call it an error that a key is missing, or that it holds another value.
        let explains = |field: &ErrorField<'_>| {
            !field.is_flag() && (field.is_about_data() || is_in(&matching, field))
        };
        if meaning != Meaning::Ok && (field.is_flag() || fields.iter().any(explains)) {
            exchanges::remark(&format!("{doubt}, which the file does not explain"));
            return None;
        }

        let may_be_missing = field.is_flag() && ["delete", "remove"].contains(&f);
        if may_be_missing || fields.iter().any(|field| is_in(&others, field)) {
            return Some(unknown(answer.code(), format!("{doubt}; {}", answer.quoted())));
        }

        let remedy = "say under `ok`, `refused`, `missing` or `mismatch` what that field means";
        Some(client_limit(format!("{doubt}; {remedy}; {}", answer.quoted())))
    }

    /// Returns whether a field is a part of the result. A state of gRPC may have an error in its outermost message.
    fn is_in_value(&self, f: &str, field: &ErrorField<'_>, answer: &ServerAnswer) -> bool {
        if self.purpose == Purpose::State
            && self.value.is_none()
            && answer.status == ServerAnswer::GRPC_OK
        {
            return field.pointer.matches('/').count() > 1;
        }
        self.value_pointer(f).is_some_and(|value| is_within(&field.pointer, value))
    }

    /// Returns the node that a redirect names, as the server has written it.
    fn leader_hint(&self, answer: &ServerAnswer) -> Option<String> {
        let matching = self.rules.iter().filter(|rule| rule.condition.holds(answer) == Some(true));
        let mut places = matching.filter_map(|rule| rule.hint.as_ref());
        places.find_map(|place| answer.text_at(place)).or_else(|| answer.location.clone())
    }

    /// Returns the meaning of the rule that decides, if the answer certainly has that meaning.
    fn meaning(&self, answer: &ServerAnswer) -> Option<Meaning> {
        let meaning = self.deciding_rule(answer)?.meaning;
        self.listed(meaning)
            .any(|condition| condition.holds(answer) == Some(true))
            .then_some(meaning)
    }

    /// Chooses among the narrowest rules that may hold. A refusal wins, unless an earlier rule may be an exception to it.
    fn deciding_rule(&self, answer: &ServerAnswer) -> Option<&Rule> {
        let mut possible = Vec::from_iter(&self.rules);
        possible.retain(|rule| rule.condition.holds(answer) != Some(false));
        let mut narrowest = possible.clone();
        narrowest.retain(|rule| {
            !possible.iter().any(|other| rule.condition.is_wider_than(&other.condition))
        });
        let first = *narrowest.first()?;
        if first.is_refusal() || first.condition.holds(answer).is_none() {
            return Some(first);
        }
        let refusals = Vec::from_iter(narrowest.into_iter().filter(|rule| rule.is_refusal()));
        if refusals.is_empty() {
            first.has_matched_alone.store(true, Ordering::Relaxed);
        } else if let Some(refusal) = refusals.iter().find(|rule| !first.may_be_exception_to(rule))
        {
            return Some(refusal);
        } else {
            exchanges::remark(AMBIGUOUS);
        }
        Some(first)
    }

    fn listed(&self, wanted: Meaning) -> impl Iterator<Item = &Condition> {
        self.rules.iter().filter(move |rule| rule.meaning == wanted).map(|rule| &rule.condition)
    }

    /// Returns whether an answer without a meaning has the status of a success, and a body that no cut explains.
    fn is_unreadable_success(&self, answer: &ServerAnswer) -> bool {
        answer.is_whole && self.listed(Meaning::Ok).any(|ok| ok.holds(answer) != Some(false))
    }

    /// Returns the error for a success without a result. Unless a cut connection explains it, the run cannot be valid.
    fn without_value(&self, f: &str, answer: &ServerAnswer) -> ClientError {
        let needs_json = self.value.is_some() || NUMERIC.contains(&f) && !self.is_base64;
        let may_be_cut = if needs_json { answer.may_be_cut_json() } else { !answer.is_whole };
        if may_be_cut {
            unknown("no-value", answer.quoted())
        } else {
            ClientError::wrong_answer(answer.quoted())
        }
    }

    /// Reads the value of a success.
    fn success(&self, f: &str, answer: &ServerAnswer) -> Option<Reply> {
        // `self.value` is a JSON pointer to the value. Without it, the whole body is the value.
        let found = match (&self.value, answer.json.as_ref()) {
            (Some(pointer), json) => json?.pointer(pointer)?.clone(),
            (None, Some(json)) if !self.is_base64 || json.is_string() => json.clone(),
            (None, _) => match answer.whole_text()?.trim() {
                "" if f == "contains" && self.has_two_outcomes() => true.into(),
                // A model may store an empty text.
                "" if f == "read" && answer.status == 200 => "".into(),
                "" => return Some(Reply::Empty),
                binary if binary.contains(char::REPLACEMENT_CHARACTER) => return None,
                text => text.into(),
            },
        };
        self.decode(found, NUMERIC.contains(&f)).map(Reply::Done)
    }

    /// Returns whether the file sets a single `ok` against `missing`, so that this `ok` means "present".
    fn has_two_outcomes(&self) -> bool {
        self.listed(Meaning::Ok).count() == 1 && self.listed(Meaning::Missing).count() > 0
    }

    /// Decodes a text, or those in a list.
    fn decode(&self, value: Value, is_numeric: bool) -> Option<Value> {
        let text = match value {
            Value::Array(items) => {
                return items.into_iter().map(|item| self.decode(item, is_numeric)).collect();
            }
            Value::String(text) if self.is_base64 => {
                String::from_utf8(BASE64_STANDARD.decode(text).ok()?).ok()?
            }
            Value::String(text) => text,
            other => return Some(other),
        };
        let number = if is_numeric { text.trim().parse::<i64>().ok() } else { None };
        Some(number.map_or_else(|| text.into(), Value::from))
    }
}
