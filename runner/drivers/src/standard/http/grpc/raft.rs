//! The key `raft`: finds RequestVote and AppendEntries in the `.proto` file of the peers.
//!
//! Names are compared without case and underscores. A file is refused if a guess could make a correct Raft look wrong.

use super::protos::{self, Protos};
use faults::message::calls::{
    AnswerFields, AppendFields, EntryFields, Integer, IntegerField, RaftLayout, VoteFields,
};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};
use systems::described::ClientKey;
use systems::described::protocol::ProtocolSettings;

/// The names of the paper, and of a few common additions, each with its usual spellings. The first spelling that a message
/// has is taken.
const FIELDS: [(&str, &str); 12] = [
    ("term", "term currentterm curterm candidateterm leaderterm termnumber"),
    ("lastLogIndex", "lastlogindex lastlogidx lastindex lastidx"),
    ("lastLogTerm", "lastlogterm lastterm"),
    ("preVote", "prevote isprevote"),
    ("voteGranted", "votegranted isvotegranted granted isgranted success issuccess result ok"),
    ("prevLogIndex", "prevlogindex prevlogidx previouslogindex previndex previdx"),
    ("prevLogTerm", "prevlogterm previouslogterm prevterm"),
    ("entries", "entries logentries logs"),
    ("leaderCommit", "leadercommit leadercommitindex leadercommitidx commitindex commitidx commit"),
    ("success", "success issuccess succeeded result ok"),
    ("matchIndex", "matchindex matchidx matchedindex matched lastlogindex lastindex index"),
    ("index", "index idx logindex"),
];
const COMMAND_FIELDS: &str = "command commandbytes cmd data payload op operation key value";
const OTHER_KEYS: [&str; 5] = ["proto", "include", "RequestVote", "AppendEntries", "command"];
/// A request with one of these words in the name of a field belongs to one of several Rafts.
const GROUP_WORDS: [&str; 4] = ["group", "shard", "region", "partition"];

/// Reads the table `raft`, which `settings` holds.
pub(crate) fn raft_layout(settings: &ProtocolSettings<'_>) -> Result<RaftLayout, String> {
    let table = settings.table;
    table.allow(&[&OTHER_KEYS[..], &FIELDS.map(|(name, _)| name)].concat())?;
    let protos = Protos::compile(settings)?;
    settings.lifecycle.proto_files.lock().extend(protos.files.iter().cloned());
    let names = RaftNames { table, protos: &protos };
    Ok(RaftLayout { vote: names.vote()?, append: names.append()? })
}

fn folded(name: &str) -> String {
    name.to_lowercase().replace('_', "")
}

fn path(method: &MethodDescriptor) -> String {
    format!("/{}", Protos::wire_name(method))
}

fn has_same_request(one: &MethodDescriptor, other: &MethodDescriptor) -> bool {
    one.input() == other.input()
}

struct RaftNames<'a> {
    table: &'a ClientKey,
    protos: &'a Protos,
}

impl RaftNames<'_> {
    fn vote(&self) -> Result<VoteFields, String> {
        let is_vote = |name: &str| name.contains("vote") && !name.contains("prevote");
        let method = self.method("RequestVote", is_vote)?;
        let request = method.input();
        let pre_vote = self.optional(&request, "preVote", flag)?;
        if pre_vote.is_none() && self.table.get("preVote").is_none() {
            self.check_no_flag(&request)?;
        }
        Ok(VoteFields {
            paths: vec![path(&method)],
            term: self.required(&request, "term", integer)?,
            last_log_index: self.required(&request, "lastLogIndex", integer)?,
            last_log_term: self.required(&request, "lastLogTerm", integer)?,
            pre_vote,
            answer: AnswerFields {
                term: self.optional(&method.output(), "term", integer)?,
                accepted: self.accepted(&method.output(), "voteGranted", "grant")?,
                match_index: None,
            },
        })
    }

    /// Refuses a request for a vote that has a field that may mark a pre-vote.
    fn check_no_flag(&self, request: &MessageDescriptor) -> Result<(), String> {
        for field in request.fields() {
            let name = field.name();
            let if_so = match field.kind() {
                Kind::Bool => format!("write `raft.preVote = \"{name}\"`"),
                Kind::Enum(_) => "the messages cannot be judged".to_owned(),
                _ => continue,
            };
            return Err(self.table.wrong(&format!(
                "`{name}` in `{}` may mark a pre-vote. If it does, {if_so}; if not, write `raft.preVote = false`",
                request.name()
            )));
        }
        Ok(())
    }

    /// Returns the flag by which an answer accepts. Among several flags, only a name with `stem` is taken for it.
    fn accepted(&self, answer: &MessageDescriptor, paper: &str, stem: &str) -> Result<u32, String> {
        let number = self.required(answer, paper, flag)?;
        let is_clear = |field: FieldDescriptor| folded(field.name()).contains(stem);
        let is_guess = self.table.get(paper).is_none()
            && answer.fields().filter_map(|field| flag(&field)).count() > 1
            && !answer.get_field(number).is_some_and(is_clear);
        if is_guess { Err(self.missing(answer, paper)) } else { Ok(number) }
    }

    /// Every method with the request of AppendEntries counts as one, because its answer may advance the commit index.
    fn append(&self) -> Result<AppendFields, String> {
        let is_append = |name: &str| name.contains("appendentr") || name.contains("appendlog");
        let method = self.method("AppendEntries", is_append)?;
        let request = method.input();
        let answer = method.output();
        let mut paths = Vec::new();
        for other in self.protos.methods.iter().filter(|other| has_same_request(other, &method)) {
            self.check_unary(other)?;
            if other.output() != answer {
                let why = format!("`{}` takes an append, but has another answer", other.name());
                return Err(self.table.wrong(&why));
            }
            paths.push(path(other));
        }
        let entries = self.required(&request, "entries", entry_list)?;
        let carries_entries = |other: &&MethodDescriptor| {
            let kinds = [entries.kind(), Kind::Message(request.clone())];
            let is_entries = |field: FieldDescriptor| {
                field.kind().as_message().is_some() && kinds.contains(&field.kind())
            };
            !folded(other.name()).contains("snapshot")
                && !has_same_request(other, &method)
                && other.input().fields().any(is_entries)
        };
        Ok(AppendFields {
            paths,
            unreadable_paths: self
                .protos
                .methods
                .iter()
                .filter(carries_entries)
                .map(path)
                .collect(),
            term: self.required(&request, "term", integer)?,
            prev_log_index: self.required(&request, "prevLogIndex", integer)?,
            prev_log_term: self.required(&request, "prevLogTerm", integer)?,
            leader_commit: self.required(&request, "leaderCommit", integer)?,
            entries: entries.number(),
            entry: match entries.kind() {
                Kind::Message(entry) => self.entry(&entry)?,
                _ => EntryFields::default(),
            },
            answer: AnswerFields {
                term: self.optional(&answer, "term", integer)?,
                accepted: self.accepted(&answer, "success", "succe")?,
                match_index: self.optional(&answer, "matchIndex", integer)?,
            },
        })
    }

    /// Only the fields of the command are compared. Others may be notes of the node that stores the entry.
    fn entry(&self, entry: &MessageDescriptor) -> Result<EntryFields, String> {
        let named = self.named("command")?;
        let is_command = |field: &FieldDescriptor| match &named {
            Some(names) => names.contains(&folded(field.name())),
            None => COMMAND_FIELDS.split(' ').any(|name| name == folded(field.name())),
        };
        let command = Vec::from_iter(entry.fields().filter(is_command).map(|field| field.number()));
        if named.is_some_and(|names| names.len() > command.len()) {
            return Err(self.missing(entry, "command"));
        }
        let term = self.optional(entry, "term", integer)?;
        Ok(EntryFields { term, index: self.optional(entry, "index", integer)?, command })
    }

    /// Returns the method that the key `paper` names, or else the one whose folded name `fits`.
    fn method(&self, paper: &str, fits: impl Fn(&str) -> bool) -> Result<MethodDescriptor, String> {
        let all = &self.protos.methods;
        let fitting = Vec::from_iter(all.iter().filter(|method| fits(&folded(method.name()))));
        let exact = fitting.iter().filter(|method| folded(method.name()) == folded(paper));
        let method = match (self.table.get(paper), &fitting[..], &Vec::from_iter(exact)[..]) {
            (Some(key), ..) => self.protos.any_method(key)?,
            (None, [method], _) | (None, _, &[method]) => (*method).clone(),
            (None, ..) => {
                return Err(self.table.wrong(&format!(
                    "cannot tell which method is {paper}; name one of {} as `raft.{paper}`. One method for all kinds of message cannot be read",
                    protos::names(all)
                )));
            }
        };
        self.check_unary(&method)?;
        let request = method.input();
        let is_group = |field: &FieldDescriptor| {
            GROUP_WORDS.iter().any(|word| folded(field.name()).contains(word))
        };
        if let Some(field) = request.fields().find(is_group) {
            let why = "suggests several Raft groups, and only one can be judged; remove `raft`";
            return Err(self.table.wrong(&format!(
                "`{}` in `{}` {why}",
                field.name(),
                request.name()
            )));
        }
        Ok(method)
    }

    fn check_unary(&self, method: &MethodDescriptor) -> Result<(), String> {
        if !method.is_client_streaming() && !method.is_server_streaming() {
            return Ok(());
        }
        let why = "is a stream, whose answers cannot be matched to its requests; remove `raft`";
        Err(self.table.wrong(&format!("`{}` {why}", method.name())))
    }

    /// Returns the folded names under the key `paper`. They are empty if its value is `false`.
    fn named(&self, paper: &str) -> Result<Option<Vec<String>>, String> {
        let Some(key) = self.table.get(paper) else { return Ok(None) };
        if key.value == false {
            return Ok(Some(Vec::new()));
        }
        key.items().iter().map(|item| item.text().map(folded)).collect::<Result<_, _>>().map(Some)
    }

    /// Returns what `read` makes of the first field that has a name for `paper`, and a fitting type.
    fn find<T>(
        &self,
        message: &MessageDescriptor,
        paper: &str,
        read: fn(&FieldDescriptor) -> Option<T>,
    ) -> Result<Option<T>, String> {
        let named = self.named(paper)?;
        if named.as_ref().is_some_and(Vec::is_empty) {
            return Ok(None);
        }
        let mut names = named.unwrap_or_default();
        // A file may rename `term` in only some of its messages.
        if names.is_empty() || paper == "term" {
            let usual = FIELDS.iter().filter(|(name, _)| *name == paper);
            names.extend(usual.flat_map(|(_, spellings)| spellings.split(' ')).map(str::to_owned));
        }
        let field = |name: &String| message.fields().find(|field| folded(field.name()) == *name);
        Ok(names.iter().filter_map(field).find_map(|field| read(&field)))
    }

    /// Only `term` is in several messages, so any other field that the file names must exist.
    fn optional<T>(
        &self,
        message: &MessageDescriptor,
        paper: &str,
        read: fn(&FieldDescriptor) -> Option<T>,
    ) -> Result<Option<T>, String> {
        let found = self.find(message, paper, read)?;
        let is_named = self.named(paper)?.is_some_and(|names| !names.is_empty());
        if found.is_none() && is_named && paper != "term" {
            return Err(self.missing(message, paper));
        }
        Ok(found)
    }

    fn required<T>(
        &self,
        message: &MessageDescriptor,
        paper: &str,
        read: fn(&FieldDescriptor) -> Option<T>,
    ) -> Result<T, String> {
        self.find(message, paper, read)?.ok_or_else(|| self.missing(message, paper))
    }

    fn missing(&self, message: &MessageDescriptor, paper: &str) -> String {
        let fields = Vec::from_iter(message.fields().map(|field| field.name().to_owned()));
        let name = message.name();
        let why = if fields.is_empty() {
            format!(
                "`{name}` has no fields, so {paper} cannot be read; if it travels in another call, the rules cannot be judged: remove `raft`"
            )
        } else {
            let fields = fields.join(", ");
            format!(
                "`{name}` has no field that is clearly {paper}; name one of {fields} as `raft.{paper}`"
            )
        };
        self.table.get(paper).unwrap_or(self.table).wrong(&why)
    }
}

fn integer(field: &FieldDescriptor) -> Option<IntegerField> {
    let integer = match field.kind() {
        _ if field.is_list() => return None,
        Kind::Int32 | Kind::Uint32 | Kind::Fixed32 | Kind::Sfixed32 => Integer::Bits32,
        Kind::Int64 | Kind::Uint64 | Kind::Fixed64 | Kind::Sfixed64 => Integer::Bits64,
        Kind::Sint32 | Kind::Sint64 => Integer::Zigzag,
        _ => return None,
    };
    Some(IntegerField { number: field.number(), integer })
}

fn flag(field: &FieldDescriptor) -> Option<u32> {
    (field.kind() == Kind::Bool && !field.is_list()).then(|| field.number())
}

fn entry_list(field: &FieldDescriptor) -> Option<FieldDescriptor> {
    let holds_entries = matches!(field.kind(), Kind::Message(_) | Kind::String | Kind::Bytes);
    (holds_entries && field.is_list()).then(|| field.clone())
}
