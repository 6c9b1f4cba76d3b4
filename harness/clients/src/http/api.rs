//! The table `client.api`: for each kind of object, the requests of the workload `api` and the reads of its state.

use super::answer::AnswerRules;
use super::condition;
use super::connection::{Connection, describe_request};
use super::request::{self, RequestTemplate};
use super::rules::Purpose;
use crate::grpc::Protos;
use crate::response::{ServerAnswer, TOO_LONG};
use crate::routing::{Call, Reply, client_limit, unknown};
use history::value_text;
use parking_lot::Mutex;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use systems::connector::Connector;
use systems::described::ClientKey;
use systems::described::protocol::ProtocolSettings;
use systems::described::repeats::{CLIENT, NUMBER};
use systems::{ClientNotes, ClientObservers};
use workloads::{ClientError, WRONG_ANSWER, api};

/// The keys of a request and of a read, beside those that say what is sent.
const REQUEST_KEYS: &[&str] =
    &["args", "keep", "weight", "ok", "rejected", "refused", "redirect", "unknown_redirect"];
const READ_KEYS: &[&str] =
    &["value", "sort", "ok", "missing", "refused", "redirect", "unknown_redirect"];
/// The placeholder for the name of the object.
const OBJECT: &str = "object";
/// The key of a request that names parts of its answer as placeholders.
const KEEP: &str = "keep";
/// The value of such a placeholder before the answer and after a drop. Servers seldom give out this id, and it fits a number too.
const UNSET: &str = "2147483647";

/// Values of placeholders, by their names.
type Fields = Map<String, Value>;

/// Returns the table `client.api`. With a `method`, that table is the function `api` of a model.
pub(super) fn table(client: &ClientKey) -> Option<&ClientKey> {
    client.get(api::NAME).filter(|table| table.get("method").is_none())
}

/// The kinds of object that a file describes.
pub(super) struct Api {
    offer: Value,
    kinds: BTreeMap<String, Kind>,
    /// Identifies the run of the last client.
    run: Mutex<Option<Weak<dyn ClientNotes>>>,
}

impl Api {
    pub(super) fn parse(
        table: &ClientKey,
        settings: &ProtocolSettings<'_>,
        protos: Option<&Protos>,
    ) -> Result<Self, String> {
        let mut offer = json!({});
        let mut kinds = BTreeMap::new();
        for kind in &table.children {
            kinds.insert(kind.name.clone(), Kind::parse(kind, settings, protos)?);
            offer[&kind.name] = offer_of_kind(kind);
        }
        api::Offer::parse(&offer).map_err(|why| table.wrong(&why))?;
        Ok(Self { offer, kinds, run: Mutex::default() })
    }

    /// Clears the kept values when a new run begins, because every run uses the same object names.
    /// All clients of a run share their `observers`, so these identify the run.
    pub(super) fn join_run(&self, observers: &ClientObservers) {
        let run = Arc::downgrade(&observers.notes);
        if self.run.lock().replace(run.clone()).is_some_and(|last| !last.ptr_eq(&run)) {
            self.kinds.values().for_each(|kind| kind.kept.lock().clear());
        }
    }

    fn kind(&self, call: &Call<'_>) -> Option<&Kind> {
        self.kinds.get(call.value["kind"].as_str()?)
    }

    fn request(&self, call: &Call<'_>) -> Option<&Endpoint> {
        self.kind(call)?.requests.get(call.value["name"].as_str()?)
    }

    /// Returns whether some change carries its number.
    pub(super) fn sends_ids(&self) -> bool {
        let mut requests = self.kinds.values().flat_map(|kind| kind.requests.values());
        requests.any(|request| request.template.ids.contains(&NUMBER))
    }

    /// Returns whether a request for `call` has the id of this name.
    pub(super) fn sends_id(&self, call: &Call<'_>, name: &str) -> bool {
        let has_id = |endpoint: &Endpoint| endpoint.template.ids.contains(&name);
        match (call.f, self.kind(call)) {
            (api::READ, Some(kind)) => kind.reads.iter().any(|(_, read)| has_id(read)),
            _ => self.request(call).is_some_and(has_id),
        }
    }

    /// Returns whether the request for `call` has an answer under `unknown_redirect`.
    pub(super) fn has_unknown_redirect(&self, call: &Call<'_>) -> bool {
        self.request(call).is_some_and(|request| request.rules.has_unknown_redirect())
    }

    /// Performs an operation. `Err` means that the connection failed.
    pub(super) async fn send(
        &self,
        connection: &mut Connection,
        connector: &Connector,
        call: &Call<'_>,
    ) -> Result<Reply, String> {
        match (call.f, self.kind(call), self.request(call)) {
            (api::OFFER, ..) => Ok(Reply::Done(self.offer.clone())),
            (api::READ, Some(kind), _) => kind.read(connection, connector, call).await,
            (api::REQUEST, Some(kind), Some(request)) => {
                request.change(connection, call, kind).await
            }
            _ => Ok(Reply::Error(ClientError::definite("unsupported", "the file lacks it"))),
        }
    }
}

fn requests(kind: &ClientKey) -> impl Iterator<Item = &ClientKey> {
    kind.children.iter().filter(|key| key.name != api::READ)
}

fn offer_of_kind(kind: &ClientKey) -> Value {
    let mut offer = json!({ "requests": {} });
    for request in requests(kind) {
        let mut offered = request.value.as_object().cloned().unwrap_or_default();
        offered.retain(|key, _| key == "args" || key == "weight");
        match request.name.as_str() {
            name @ ("create" | "drop") => offer[name] = offered.into(),
            name => offer["requests"][name] = offered.into(),
        }
    }
    offer
}

struct Kind {
    requests: BTreeMap<String, Endpoint>,
    /// Each read with the field of the state that it fills. A read without a field is the whole state.
    reads: Vec<(Option<String>, Endpoint)>,
    /// The placeholders that answers fill.
    kept_names: Vec<String>,
    /// Their latest values, by object.
    kept: Mutex<BTreeMap<String, Fields>>,
}

impl Kind {
    fn parse(
        table: &ClientKey,
        settings: &ProtocolSettings<'_>,
        protos: Option<&Protos>,
    ) -> Result<Self, String> {
        let example = match protos {
            Some(_) => r#"{ method = "Lists/Get", json = '{"name": "{object}"}' }"#,
            None => r#"{ method = "GET", path = "/lists/{object}", missing = 404 }"#,
        };
        let read = table.require(api::READ, example)?;

        let kept = requests(table).filter_map(|request| request.get(KEEP));
        let kept_names =
            Vec::from_iter(kept.flat_map(|keep| &keep.children).map(|part| part.name.clone()));
        let parse = |key, keys| Endpoint::parse(key, keys, &kept_names, settings, protos);

        let mut reads = Vec::new();
        // `read` is either one request, or a table with a request for each part of the state.
        if read.children.iter().any(|part| part.get("method").is_some()) {
            for part in &read.children {
                reads.push((Some(part.name.clone()), parse(part, READ_KEYS)?));
            }
        } else {
            reads.push((None, parse(read, READ_KEYS)?));
        }

        let mut by_name = BTreeMap::new();
        for key in requests(table) {
            by_name.insert(key.name.clone(), parse(key, REQUEST_KEYS)?);
        }
        Ok(Self { requests: by_name, reads, kept_names, kept: Mutex::default() })
    }

    /// Returns the placeholders of a call. One that no answer has filled is [`UNSET`], which the server rejects or
    /// does not find. So every operation reaches the server.
    fn fields(&self, call: &Call<'_>) -> Fields {
        let object = call.key.unwrap_or_default();
        let mut fields =
            Fields::from_iter(self.kept_names.iter().map(|name| (name.clone(), UNSET.into())));
        fields.extend(self.kept.lock().get(object).cloned().unwrap_or_default());
        let args = call.value["args"].to_string().replace("{object}", object);
        fields.extend(serde_json::from_str::<Fields>(&args).unwrap_or_default());
        fields.insert(OBJECT.to_owned(), object.into());
        fields
    }

    async fn read(
        &self,
        connection: &mut Connection,
        connector: &Connector,
        call: &Call<'_>,
    ) -> Result<Reply, String> {
        let mut state = Value::Null;
        let fields = self.fields(call);
        for (field, endpoint) in &self.reads {
            connection.reopen_if_closed(connector).await?;
            let id = call.id.successor();
            match (endpoint.read(connection, &Call { id: &id, ..*call }, &fields).await?, field) {
                // A missing part is left out. If all parts are missing, the state stays null.
                (Reply::Missing, _) => {}
                (Reply::Done(part), Some(field)) => state[field] = part,
                (reply, _) => return Ok(reply),
            }
        }
        Ok(Reply::Done(state))
    }
}

/// A request or a read, with the meanings of its answers.
struct Endpoint {
    template: RequestTemplate,
    rules: AnswerRules,
    /// Whether the lists in the answer have no order.
    needs_sorting: bool,
    /// The placeholders that the answer fills, each with its JSON pointer or its header.
    keeps: Vec<(String, String)>,
}

impl Endpoint {
    fn parse(
        table: &ClientKey,
        keys: &[&str],
        kept_names: &[String],
        settings: &ProtocolSettings<'_>,
        protos: Option<&Protos>,
    ) -> Result<Self, String> {
        table.allow(&[request::keys(protos), keys].concat())?;

        // A name such as `delete` does not have the meaning that it has in other workloads.
        let mut table = table.clone();
        table.name.clear();
        let template = RequestTemplate::parse(&table, settings, protos)?;

        let names_object =
            |name: &str| name == OBJECT || kept_names.iter().any(|kept| kept == name);
        let is_known = |name: &str| {
            names_object(name)
                || template.ids.contains(&name)
                || table.value["args"].get(name).is_some()
        };
        if let Some(name) = template.fields().find(|name| !is_known(name)) {
            let known = "there are {object}, {client}, {id}, the names under `args` and `keep`, the login and the variables";
            return Err(table.wrong(&format!("unknown name `{{{name}}}`; {known}")));
        }

        let pools = table.value["args"].to_string();
        if !template.fields().any(names_object) && !pools.contains("{object}") {
            return Err(
                table.wrong("it must concern one object; put `{object}` into its path or body")
            );
        }

        let needs_sorting = match table.get("sort") {
            Some(key) => key.value.as_bool().ok_or_else(|| key.wrong("expected true or false"))?,
            None => false,
        };
        let purpose = if keys == READ_KEYS { Purpose::State } else { Purpose::Change };
        let rules =
            AnswerRules::parse(purpose, &table, settings.table, template.output().as_ref())?;
        let keeps =
            table.get(KEEP).map(|keep| parse_keep(keep, &template, settings)).transpose()?;
        Ok(Self { template, rules, needs_sorting, keeps: keeps.unwrap_or_default() })
    }

    /// Returns the placeholders that an accepting answer fills.
    fn kept_from(&self, answer: &ServerAnswer) -> Result<Fields, ClientError> {
        let mut fields = Fields::new();
        for (name, place) in &self.keeps {
            let lack = || {
                ClientError::wrong_answer(format!(
                    "no `{place}` for `keep.{name}`; {}",
                    answer.quoted()
                ))
            };
            match answer.part_at(place) {
                Some(part) => fields.insert(name.clone(), part),
                None if answer.is_whole => return Err(lack()),
                None => return Err(unknown("no-value", answer.quoted())),
            };
        }
        Ok(fields)
    }

    async fn change(
        &self,
        connection: &mut Connection,
        call: &Call<'_>,
        kind: &Kind,
    ) -> Result<Reply, String> {
        let request = match self.template.fill(call, &kind.fields(call)) {
            Ok(request) => request,
            Err(why) => return Ok(Reply::Error(client_limit(why))),
        };

        let shown = self.template.shown_headers();
        let command = describe_request(&request, &shown);
        let answer = connection.ask(request, &shown).await?;

        let mut result = match self.rules.reply_to_change(&answer) {
            // The server may give the ids of a dropped object to a new one.
            Reply::Done(_) if call.value["name"] == "drop" => {
                kind.kept.lock().remove(call.key.unwrap_or_default());
                json!({})
            }
            Reply::Done(_) if self.keeps.is_empty() => json!({}),
            Reply::Done(_) => match self.kept_from(&answer) {
                Ok(fields) => {
                    let object = call.key.unwrap_or_default().to_owned();
                    kind.kept.lock().entry(object).or_default().extend(fields);
                    json!({})
                }
                Err(error) => return Ok(Reply::Error(error)),
            },
            // The store may have rejected the request for being a repeat.
            Reply::Mismatch if call.is_repeat => {
                return Ok(Reply::Error(ClientError::definite(answer.code(), answer.quoted())));
            }
            Reply::Mismatch => api::rejected(answer.code()),
            other => return Ok(other),
        };

        result["command"] = json!(records::values::secrets::masked(command.trim_end()));
        Ok(Reply::Done(result))
    }

    async fn read(
        &self,
        connection: &mut Connection,
        call: &Call<'_>,
        fields: &Fields,
    ) -> Result<Reply, String> {
        let request = match self.template.fill(call, fields) {
            Ok(request) => request,
            Err(why) => return Ok(Reply::Error(client_limit(why))),
        };
        let answer = match connection.ask(request, &self.template.shown_headers()).await {
            Err(why) if why == TOO_LONG => return Ok(Reply::Error(unknown(api::TOO_LARGE, why))),
            answered => answered?,
        };

        let is_unset =
            self.template.fields().any(|name| fields.get(name).is_some_and(|value| value == UNSET));
        if is_unset && matches!(self.rules.reply_to_change(&answer), Reply::Mismatch) {
            return Ok(Reply::Missing);
        }

        let not_json = || Reply::Error(unknown(api::NOT_JSON, answer.quoted()));
        // As a `read`, a state would have its texts turned into numbers.
        Ok(match self.rules.reply("state", &answer) {
            Reply::Done(mut state) => {
                if self.needs_sorting {
                    sort_lists(&mut state);
                }
                Reply::Done(state)
            }
            Reply::Empty => Reply::Done("".into()),
            Reply::Error(error) if error.code == WRONG_ANSWER && answer.json.is_none() => {
                not_json()
            }
            other => other,
        })
    }
}

fn parse_keep(
    keep: &ClientKey,
    template: &RequestTemplate,
    settings: &ProtocolSettings<'_>,
) -> Result<Vec<(String, String)>, String> {
    if !keep.value.is_object() {
        return Err(keep.wrong(r#"expected a table, such as { handle = "/id" }"#));
    }
    let mut places = Vec::new();
    for part in &keep.children {
        let name = part.name.as_str();
        let is_built_in = [OBJECT, CLIENT, NUMBER, "key", "value", "user", "password", "database"]
            .contains(&name);
        if is_built_in || settings.variables.contains_key(name) {
            return Err(part.wrong("this placeholder exists already; choose another name"));
        }
        places.push((part.name.clone(), condition::place(part, template.output().as_ref())?));
    }
    Ok(places)
}

fn sort_lists(value: &mut Value) {
    match value {
        Value::Array(items) => {
            items.iter_mut().for_each(sort_lists);
            items.sort_by_cached_key(value_text);
        }
        Value::Object(fields) => fields.values_mut().for_each(sort_lists),
        _ => {}
    }
}
