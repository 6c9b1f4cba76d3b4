//! The messages that a node writes, one per line, and the errors for invalid lines.
//!
//! A message has exactly the fields `src`, `dest` and `body`, and optionally an integer `id`. The
//! bridge does not check the `body` of messages between nodes. It does check answers to clients,
//! because they affect the verdict. A message is forwarded as the node wrote it; at most, a missing
//! `id` is inserted.

use crate::maelstrom::service;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use std::borrow::Cow;

/// The sender of `init`. In the protocol it is an ordinary client.
pub(super) const INITIATOR: &str = "c0";

/// A valid message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Message {
    /// The sender, as stated in the message.
    pub(super) src: String,
    /// The receiver, as stated in the message.
    pub(super) dest: String,
    /// Whether the message already has an `id`.
    has_id: bool,
    line: Vec<u8>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Envelope<'a> {
    #[serde(borrow)]
    src: Cow<'a, str>,
    #[serde(borrow)]
    dest: Cow<'a, str>,
    id: Option<i64>,
    // Only the presence of the body is checked.
    #[serde(rename = "body")]
    _body: IgnoredAny,
}

impl Message {
    /// Parses a line.
    ///
    /// # Errors
    /// Says why the line is not a message, as a sentence fragment.
    pub(super) fn parse(line: &[u8]) -> Result<Self, String> {
        let text = std::str::from_utf8(line).map_err(|_| "it is not UTF-8".to_owned())?;
        if text.trim().is_empty() {
            return Err("it is empty".to_owned());
        }
        // Check this here, because serde would also accept a JSON array that has the fields in
        // order.
        if !text.trim_start().starts_with('{') {
            return Err("it is not a JSON object".to_owned());
        }
        let envelope: Envelope<'_> = serde_json::from_str(text).map_err(|error| wrong(&error))?;
        let src = envelope.src.into_owned();
        let dest = envelope.dest.into_owned();
        Ok(Self { src, dest, has_id: envelope.id.is_some(), line: line.to_vec() })
    }

    /// Parses the body of the message.
    ///
    /// # Errors
    /// Says why the body cannot be parsed, as a sentence fragment.
    pub(super) fn body(&self) -> Result<Value, String> {
        #[derive(Deserialize)]
        struct BodyWrapper {
            body: Value,
        }
        let wrapper: BodyWrapper =
            serde_json::from_slice(&self.line).map_err(|error| wrong(&error))?;
        Ok(wrapper.body)
    }

    /// Borrows the line as the node wrote it.
    pub(super) fn line(&self) -> &[u8] {
        &self.line
    }

    /// Returns the line as the node wrote it.
    pub(super) fn into_line(self) -> Vec<u8> {
        self.line
    }

    /// Returns the line with an `id` field, as Maelstrom's network would deliver it. An existing
    /// `id` is kept.
    pub(super) fn numbered(self, number: u64) -> Vec<u8> {
        match self.line.iter().position(|byte| *byte == b'{') {
            Some(brace) if !self.has_id => {
                let mut line = format!("{{\"id\":{number},").into_bytes();
                line.extend_from_slice(&self.line[brace + 1..]);
                line
            }
            _ => self.line,
        }
    }
}

/// Composes the line of a message to a node. `body` is JSON text.
pub(super) fn compose(number: u64, src: &str, dest: &str, body: &str) -> Vec<u8> {
    format!(r#"{{"id":{number},"src":"{src}","dest":"{dest}","body":{body}}}"#).into_bytes()
}

/// Says why a line could not be parsed, without serde's position in the line.
fn wrong(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let reason = text.split(" at line ").next().unwrap_or(&text);
    match reason {
        "trailing characters" => {
            "it is more than one JSON object; is a newline missing?".to_owned()
        }
        reason if error.is_data() => format!("it is not a message: {reason}"),
        reason => format!("it is not JSON: {reason}"),
    }
}

/// The receiver of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Addressee {
    /// A node, in the harness's numbering.
    Node(u16),
    /// A client: its number, and the number of the node that it is connected to.
    Client(u64, u16),
    /// The sender of `init`.
    Initiator,
    /// One of Maelstrom's services.
    Service,
    /// No node, client or service has this name.
    Unknown,
}

/// Returns the name of a node in messages. Maelstrom numbers its nodes from 0, and the harness from 1.
pub(super) fn node_name(node: u16) -> String {
    format!("n{}", node.saturating_sub(1))
}

/// Finds the receiver that `dest` names in a cluster of `nodes` nodes. A client is returned with the node to which it
/// is connected. Maelstrom counts nodes from `n0`, and the result counts them from 1.
pub(super) fn addressee(dest: &str, nodes: u16) -> Addressee {
    if dest == INITIATOR {
        return Addressee::Initiator;
    }
    if service::NAMES.contains(&dest) {
        return Addressee::Service;
    }
    // Rejects names such as `n01` and `n+1`.
    let number =
        |digits: &str| digits.parse::<u64>().ok().filter(|number| number.to_string() == digits);
    if let Some(client) = dest.strip_prefix('c').and_then(number) {
        return Addressee::Client(client, home(client, nodes));
    }
    let node =
        dest.strip_prefix('n').and_then(number).and_then(|number| u16::try_from(number).ok());
    match node {
        Some(node) if node < nodes => Addressee::Node(node + 1),
        _ => Addressee::Unknown,
    }
}

/// Returns the number of the `count`-th client (from 1) of this node. Numbers are unique across
/// nodes and identify the client's node, so a node can answer a client that is connected to another
/// node.
pub(super) fn client(count: u64, node: u16, nodes: u16) -> u64 {
    (count - 1) * u64::from(nodes) + u64::from(node)
}

/// Returns the node that this client is connected to.
fn home(client: u64, nodes: u16) -> u16 {
    let place = client.saturating_sub(1) % u64::from(nodes.max(1));
    // `place` is smaller than the number of nodes, so the conversion cannot fail.
    u16::try_from(place).unwrap_or(0) + 1
}

/// Checks an answer to a client. It must have exactly the fields of its type; only an error may
/// have more. Answers to `init` are not checked as strictly, as in Maelstrom.
///
/// # Errors
/// Says what is wrong, as a sentence fragment.
pub(super) fn check_answer(body: &Value) -> Result<(), String> {
    let body = body.as_object().ok_or("its body is not an object")?;
    let kind = body.get("type").and_then(Value::as_str).ok_or("its body has no `type`")?;
    if !body.get("in_reply_to").is_some_and(Value::is_u64) {
        return Err("it answers nothing: its body has no integer `in_reply_to`".to_owned());
    }
    if body.get("msg_id").is_some_and(|id| !id.is_i64() && !id.is_u64()) {
        return Err("its `msg_id` is not an integer".to_owned());
    }

    let required_fields: &[&str] = match kind {
        // In the workload `broadcast`, the answer to a read holds all messages instead of a value.
        "read_ok" if body.contains_key("messages") => &["messages"],
        "read_ok" => &["value"],
        "generate_ok" => &["id"],
        "echo_ok" => &["echo"],
        "txn_ok" => &["txn"],
        "send_ok" => &["offset"],
        "poll_ok" => &["msgs"],
        "list_committed_offsets_ok" => &["offsets"],
        "commit_offsets_ok" | "write_ok" | "cas_ok" | "add_ok" | "broadcast_ok" | "topology_ok" => {
            &[]
        }
        // Maelstrom's library for Go omits the code 0, a timeout. An error without a code is indefinite.
        "error" if body.get("code").is_none_or(|code| code.is_i64() || code.is_null()) => {
            return Ok(());
        }
        "error" => return Err("the `code` of its error is not an integer".to_owned()),
        other => return Err(format!("nothing is answered with a `{other}` here")),
    };

    if let Some(missing) = required_fields.iter().find(|name| !body.contains_key(**name)) {
        return Err(format!("a `{kind}` without `{missing}`, which is needed even if empty or 0"));
    }

    let is_allowed = |name: &str| {
        ["type", "in_reply_to", "msg_id"].contains(&name) || required_fields.contains(&name)
    };
    match body.keys().find(|name| !is_allowed(name)) {
        Some(extra) => Err(format!("a `{kind}` has no `{extra}`")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const PLAIN: &str =
        r#"{"src": "n1","dest":"n2","body":{"type":"x","big":123456789012345678901234567890}}"#;

    #[test]
    fn a_message_is_passed_on_as_it_was_written() {
        let message = Message::parse(PLAIN.as_bytes()).expect("a message");
        assert_eq!((message.src.as_str(), message.dest.as_str()), ("n1", "n2"));
        assert_eq!(message.clone().into_line(), PLAIN.as_bytes());
        let numbered = String::from_utf8(message.numbered(7)).expect("text");
        assert_eq!(numbered, PLAIN.replacen('{', "{\"id\":7,", 1));

        let own = r#" {"id":-3,"src":"n1","dest":"n2","body":[]}"#;
        let message = Message::parse(own.as_bytes()).expect("a message with a number of its own");
        assert_eq!(message.numbered(7), own.as_bytes());
    }

    #[test]
    fn what_is_no_message_is_said_in_words() {
        for (line, said) in [
            ("", "it is empty"),
            (" \r", "it is empty"),
            ("debug: hello", "it is not a JSON object"),
            (r#"["n1","n2",null,{}]"#, "it is not a JSON object"),
            (r#"{"src":"n1""#, "it is not JSON: EOF while parsing an object"),
            (r#"{"src":"n1","dest":"n2"}"#, "it is not a message: missing field `body`"),
            (r#"{"dest":"n2","body":{}}"#, "it is not a message: missing field `src`"),
            (
                r#"{"src":"n1","dest":2,"body":{}}"#,
                "it is not a message: invalid type: integer `2`",
            ),
            (
                r#"{"src":"n1","dest":"n2","body":{},"x":1}"#,
                "it is not a message: unknown field `x`",
            ),
            (r#"{"id":"7","src":"n1","dest":"n2","body":{}}"#, "it is not a message: invalid type"),
        ] {
            let error = Message::parse(line.as_bytes()).expect_err(line);
            assert!(error.starts_with(said), "{line}: {error}");
        }

        assert_eq!(Message::parse(b"\xff{}").expect_err("bytes"), "it is not UTF-8");
        let two = format!("{PLAIN}{PLAIN}");
        let error = Message::parse(two.as_bytes()).expect_err("two");
        assert_eq!(error, "it is more than one JSON object; is a newline missing?");
        assert!(Message::parse(format!("{PLAIN}\r").as_bytes()).is_ok(), "as some write lines");
    }

    #[test]
    fn an_address_means_one_of_those_that_there_are() {
        for (dest, meant) in [
            // Maelstrom counts nodes from 0, and the harness from 1.
            ("n0", Addressee::Node(1)),
            ("n4", Addressee::Node(5)),
            // There are only five nodes.
            ("n5", Addressee::Unknown),
            ("n01", Addressee::Unknown),
            ("n70000", Addressee::Unknown),
            ("", Addressee::Unknown),
            ("c", Addressee::Unknown),
            // `c0` is the client that sends `init`.
            ("c0", Addressee::Initiator),
            ("c7", Addressee::Client(7, 2)),
            ("lin-kv", Addressee::Service),
            ("lin-tso", Addressee::Service),
        ] {
            assert_eq!(addressee(dest, 5), meant, "{dest}");
        }

        for node in 1..=5 {
            assert_eq!(addressee(&node_name(node), 5), Addressee::Node(node));
        }
    }

    #[test]
    fn the_number_of_a_client_says_where_it_calls() {
        let mut seen = std::collections::BTreeSet::new();
        for node in 1..=3 {
            for count in 1..=10 {
                let number = client(count, node, 3);
                assert!(number > 0 && seen.insert(number), "{number} is given twice");
                assert_eq!(addressee(&format!("c{number}"), 3), Addressee::Client(number, node));
            }
        }
    }

    #[test]
    fn an_answer_has_what_its_kind_has_and_nothing_else() {
        let head = |kind: &str| json!({"type": kind, "in_reply_to": 4});
        let with = |kind: &str, name: &str, value: Value| {
            let mut body = head(kind);
            body[name] = value;
            body
        };

        for good in [
            with("read_ok", "value", json!(null)),
            head("write_ok"),
            with("cas_ok", "msg_id", json!(9)),
            with("read_ok", "messages", json!([1])),
            with("generate_ok", "id", json!(null)),
            with("echo_ok", "echo", json!({"a": 1})),
            head("add_ok"),
            with("error", "code", json!(20)),
            with("error", "code", json!(null)),
            head("error"),
            json!({"type": "error", "in_reply_to": 4, "code": 1001, "text": "x", "extra": [1]}),
        ] {
            assert_eq!(check_answer(&good), Ok(()), "{good}");
        }

        for (bad, said) in [
            (json!("ok"), "its body is not an object"),
            (json!({"in_reply_to": 4}), "its body has no `type`"),
            (json!({"type": "write_ok"}), "it answers nothing"),
            (json!({"type": "write_ok", "in_reply_to": "4"}), "it answers nothing"),
            (head("read_ok"), "a `read_ok` without `value`"),
            (with("write_ok", "value", json!(1)), "a `write_ok` has no `value`"),
            (with("write_ok", "msg_id", json!("a")), "its `msg_id` is not an integer"),
            (with("error", "code", json!("20")), "the `code` of its error is not an integer"),
            (head("echo_ok"), "a `echo_ok` without `echo`"),
            (head("scan_ok"), "nothing is answered with a `scan_ok` here"),
        ] {
            let error = check_answer(&bad).expect_err("wrong");
            assert!(error.starts_with(said), "{bad}: {error}");
        }
    }
}
