//! Derives the requests of the workload `api` from the server's own description of its commands.
//!
//! A command is offered if it writes a key of a type that `state` can read, and the server marks it neither as
//! dangerous nor as internal. Arguments that block, select a database or match other keys are never sent.

use super::state::{IGNORED, keys};
use super::wire::{Command, Connection, command, fields, items, text_of, value_of};
use faults::Random;
use serde_json::{Map, Value, json};

/// The groups of commands that are kinds of object. Each has its weight, and the commands that create what the others
/// work on. A stream weighs most, because it also holds groups, consumers and pending entries.
const KINDS: [(&str, u64, &[&str]); 10] = [
    ("array", 2, &["ARSET"]),
    ("bitmap", 1, &["SETBIT"]),
    ("geo", 1, &["GEOADD"]),
    ("hash", 4, &["HSET"]),
    ("hyperloglog", 1, &["PFADD"]),
    ("list", 2, &["RPUSH"]),
    ("set", 2, &["SADD"]),
    ("sorted-set", 2, &["ZADD"]),
    ("stream", 12, &["XADD", "XGROUP CREATE", "XREADGROUP"]),
    ("string", 2, &["SET"]),
];
/// The group of the commands for keys of any type. Most of them remove the key, so they count as one request.
const GENERIC: &str = "generic";
/// How many spellings of an argument are drawn for its pool.
const SPELLINGS: usize = 32;
/// A value that is too long for the compact encodings.
const LONG: &str = "v123456789-123456789-123456789-123456789-123456789-123456789-123456789";

/// Asks the server for its commands. Returns `None` if it does not describe them.
pub(super) async fn fetch(connection: &mut Connection) -> Result<Option<Value>, String> {
    let lists = ["write", "dangerous"]
        .map(|category| command(&["COMMAND", "LIST", "FILTERBY", "ACLCAT", category]));
    let lists = connection.ask(&lists).await?;
    let (Value::Array(writes), Value::Array(dangerous)) =
        (value_of(&lists[0]), value_of(&lists[1]))
    else {
        return Ok(None);
    };
    let safe = writes.iter().filter(|name| !dangerous.contains(name)).filter_map(Value::as_str);
    let queries = Vec::from_iter(safe.map(|name| command(&["COMMAND", "DOCS", name])));
    let answers = connection.ask(&queries).await?;
    let docs: Map<String, Value> = answers.iter().flat_map(|doc| fields(&value_of(doc))).collect();
    let usages = Vec::from_iter(docs.iter().filter_map(|(name, doc)| Usage::parse(name, doc)));
    Ok((!usages.is_empty()).then(|| kinds(&usages)))
}

fn kinds(usages: &[Usage]) -> Value {
    // The pools are the same in every run. The workload draws from them with the seed of the run.
    let random = &mut Random::new(0, 0);
    let of_group = |group| usages.iter().filter(move |usage| usage.group == group);

    let mut generic = Vec::new();
    for usage in of_group(GENERIC).cycle().take(4 * SPELLINGS) {
        let words = usage.arguments.iter().flat_map(|argument| argument.draw(usage, 1, random));
        generic.push(format!("{} {}", usage.name, Vec::from_iter(words).join(" ")));
    }

    let drop = json!({ "command": format!("DEL {}", keys("{object}").join(" ")) });
    let mut kinds = json!({});
    for (group, weight, creators) in KINDS {
        let mut requests = Map::new();
        for usage in of_group(group) {
            // The commands that create an object are drawn twice as often.
            let weight = if creators.contains(&usage.name.as_str()) { 2 } else { 1 };
            requests.insert(usage.name.clone(), usage.request(weight, random));
        }
        if requests.is_empty() {
            continue;
        }

        if !generic.is_empty() {
            requests
                .insert(GENERIC.into(), json!({ "command": "{all}", "args": { "all": generic } }));
        }
        kinds[group] =
            json!({ "weight": weight, "requests": requests, "drop": drop, "ignore": IGNORED });
    }

    kinds
}

/// A command, as `COMMAND DOCS` describes it.
struct Usage {
    name: String,
    group: String,
    arguments: Vec<Argument>,
}

impl Usage {
    /// Returns `None` if the command must not be sent.
    fn parse(name: &str, doc: &Value) -> Option<Self> {
        let doc = Value::Object(fields(doc));
        let arguments = Argument::parse_all(&doc["arguments"])?;
        let is_internal = text_of(&doc["summary"]).contains("internal");
        if is_internal || !arguments.iter().any(Argument::has_key) {
            return None;
        }
        let name = name.replace('|', " ").to_uppercase();
        Some(Self { name, group: doc["group"].as_str()?.to_owned(), arguments })
    }

    /// Describes the request. Each spelling in a pool begins with a space, unless it is empty.
    fn request(&self, weight: u64, random: &mut Random) -> Value {
        // Pools are drawn independently, so a count and the list that it counts must have a fixed length.
        let has_count = self.arguments.iter().any(Argument::is_count);
        let mut command = self.name.clone();
        let mut pools = Map::new();
        for (index, argument) in self.arguments.iter().enumerate() {
            let spell = |_| {
                let length = if has_count || random.chance(25) { 2 } else { 1 };
                let words = argument.draw(self, length, random);
                words.iter().flat_map(|word| [" ", word]).collect::<String>()
            };
            pools.insert(format!("a{index}"), (0..SPELLINGS).map(spell).collect());
            command += &format!("{{a{index}}}");
        }
        json!({ "command": command, "args": pools, "weight": weight })
    }
}

struct Argument {
    name: String,
    /// The type, such as `key`, `integer` or `oneof`.
    kind: String,
    /// The keyword before the value. Empty if there is none.
    token: String,
    flags: Value,
    parts: Vec<Argument>,
}

impl Argument {
    /// Leaves out the arguments that must not be sent. Returns `None` if one of them is required.
    fn parse_all(list: &Value) -> Option<Vec<Self>> {
        let mut arguments = Vec::new();
        for doc in items(list) {
            let doc = Value::Object(fields(doc));
            let text = |field: &str| doc[field].as_str().unwrap_or_default().to_owned();
            let argument = Self {
                name: text("name").to_lowercase(),
                kind: text("type"),
                token: text("token"),
                flags: doc["flags"].clone(),
                parts: Self::parse_all(&doc["arguments"])?,
            };
            if !argument.is_forbidden() {
                arguments.push(argument);
            } else if !argument.has_flag("optional") {
                return None;
            }
        }
        Some(arguments)
    }

    fn is_forbidden(&self) -> bool {
        let may_block = self.token == "BLOCK" || self.name == "timeout";
        may_block || self.name.ends_with("db") || self.kind == "pattern"
    }

    fn has_flag(&self, flag: &str) -> bool {
        items(&self.flags).iter().any(|own| own == flag)
    }

    fn has_key(&self) -> bool {
        self.kind == "key" || self.parts.iter().any(Self::has_key)
    }

    fn is_count(&self) -> bool {
        self.name.starts_with("num")
    }

    /// Draws the words of the argument. Every list in it has `length` elements.
    fn draw(&self, usage: &Usage, length: usize, random: &mut Random) -> Command {
        let mut words = Vec::new();
        if self.has_flag("optional") && random.chance(70) {
            return words;
        }
        let repeats = if self.has_flag("multiple") { length } else { 1 };
        for index in 0..repeats {
            if !self.token.is_empty() && (index == 0 || self.has_flag("multiple_token")) {
                words.push(self.token.clone());
            }
            let mut parts = Vec::from_iter(&self.parts);
            match self.kind.as_str() {
                "pure-token" | "block" => {}
                "oneof" => parts = Vec::from_iter(pick(&self.parts, random)),
                "key" => words.push(keys("{object}")[usize::from(random.chance(10))].clone()),
                _ if self.is_count() => words.push(length.to_string()),
                _ => words.extend(pick(self.values(usage), random).map(ToString::to_string)),
            }
            words.extend(parts.iter().flat_map(|part| part.draw(usage, length, random)));
        }
        words
    }

    /// Returns the pool of values. A key expires at once or in years, so never between two reads.
    fn values(&self, usage: &Usage) -> &'static [&'static str] {
        let has = |part| self.name.contains(part);
        match self.name.as_str() {
            _ if has("unix") && has("milli") => &["1", "4000000000000", "5000000000000"],
            _ if has("unix") || self.kind == "unix-time" => &["1", "4000000000", "5000000000"],
            _ if has("milli") => &["0", "400000000000", "500000000000"],
            _ if has("seconds") => &["0", "400000000", "500000000"],
            _ if has("idle") => &["0", "0", "400000000000"],
            _ if has("group") => &["g1"],
            _ if has("consumer") => &["c1", "c2"],
            _ if self.kind == "integer" => &["-1", "0", "1", "1", "2", "3"],
            _ if self.kind == "double" => &["-1", "0", "0.1", "1", "2"],
            "id" if usage.name == "XREADGROUP" => &[">", ">", "0"],
            "id" if usage.name == "XADD" => &["1", "2", "3"],
            _ if usage.group == "stream" => &["0", "1", "2", "3"],
            "encoding" => &["u2", "i8"],
            "min" | "max" => &["0", "(2", "-", "+", "[1"],
            _ => &["1", "1", "2", "v1", LONG],
        }
    }
}

fn pick<'a, T>(pool: &'a [T], random: &mut Random) -> Option<&'a T> {
    pool.get(random.below(pool.len() as u64) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_that_stay_within_the_object_are_offered() {
        let key = json!(["name", "key", "type", "key"]);
        let database = json!(["name", "destination-db", "flags", ["optional"]]);
        let docs = [
            // The argument for another database is optional, and is left out.
            ("copy", json!(["group", "list", "arguments", [key, database]])),
            // No other command is offered: it needs another database, blocks, has no key, is internal or runs a script.
            ("move", json!(["group", "list", "arguments", [key, ["name", "db"]]])),
            ("blpop", json!(["group", "list", "arguments", [key, ["name", "timeout"]]])),
            ("keyless", json!(["group", "list"])),
            ("internal", json!(["group", "list", "arguments", [key], "summary", "internal"])),
            ("eval", json!(["group", "scripting", "arguments", [key]])),
        ];

        let offer =
            kinds(&Vec::from_iter(docs.iter().filter_map(|(name, doc)| Usage::parse(name, doc))));
        assert!(workloads::api::Offer::parse(&offer).is_ok());
        let requests = offer["list"]["requests"].as_object().unwrap();
        assert_eq!(
            Vec::from_iter(requests.values().map(|request| &request["command"])),
            ["COPY{a0}"]
        );
        assert!(!offer.to_string().contains("EVAL"));
    }
}
