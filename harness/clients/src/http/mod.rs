//! HTTP/1.1 and gRPC, with a request and its possible answers for each operation in the file.
//!
//! `request` builds a request from its templates, and `connection` carries it. `answer`
//! says what the response means, by the `rules` and their tests in `condition`. `error_fields` finds errors that the
//! file overlooks. `versions` keeps what a `cas` needs from earlier answers. `api` has the requests of the workload of
//! that name, and `probe` the request for a node's role.
//!
//! The module `grpc` beside this one turns a request with a body of JSON into a call, and the result into such an answer.

mod answer;
mod api;
mod condition;
mod connection;
mod error_fields;
mod probe;
mod request;
mod rules;
mod versions;

use super::open_writes::OpenWrites;
use super::routing::{CLIENT_ID, Call, Reply, RoutingClient, Transport, client_limit};
use crate::grpc::{self, Protos};
use answer::AnswerRules;
use api::Api;
use connection::Connection;
use hyper::Request;
use hyper::header::{HeaderName, IF_MATCH};
use probe::{RequestProbe, RoleQuery};
use records::values::exit::nearest;
use request::RequestTemplate;
use rules::Purpose;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use systems::connector::{Connector, Preamble};
use systems::described::protocol::{HostNames, Protocol, ProtocolSettings};
use systems::described::repeats::{NUMBER, RequestId};
use systems::described::{ClientKey, DEFAULT_WORKLOADS, missing_operation};
use systems::{ClientObservers, ClientProfile, ClientSettings, NoProbe, Probe};
use versions::{Version, Versions};
use workloads::{ClientError, ExternalModel, KvClient};

/// The keys of the table `client` that are no operations.
const GENERAL_KEYS: [&str; 9] = [
    "protocol",
    "user",
    "password",
    "database",
    "headers",
    "refused",
    "redirect",
    "unknown_redirect",
    "tls",
];
/// The operations of the default workloads.
const KV_OPERATIONS: [&str; 4] = ["read", "write", "cas", "delete"];
/// How long a proxy gets to close a connection to a node that is down.
const CLOSE_DELAY: Duration = Duration::from_millis(20);

/// Sets up `protocol = "http"`.
pub(crate) fn create(settings: &ProtocolSettings<'_>) -> Result<Box<dyn Protocol>, String> {
    create_with(settings, None)
}

/// Sets up `protocol = "grpc"`.
pub(crate) fn create_grpc(settings: &ProtocolSettings<'_>) -> Result<Box<dyn Protocol>, String> {
    let protos = Protos::compile(settings)?;
    settings.lifecycle.proto_files.lock().clone_from(&protos.files);
    create_with(settings, Some(&protos))
}

fn create_with(
    settings: &ProtocolSettings<'_>,
    protos: Option<&Protos>,
) -> Result<Box<dyn Protocol>, String> {
    let table = settings.table;
    let messages = protos.map_or(vec![None], |protos| protos.outputs().map(Some).collect());
    rules::check_general(table, &messages)?;
    let read = table.get("read").map(|read| parse_operation(read, settings, protos)).transpose()?;
    let versions = Versions::parse(table, read.and_then(|(read, _)| read.output()).as_ref())?;
    let by_name = parse_operations(settings, protos)?;
    let api = api::table(table).map(|api| Api::parse(api, settings, protos)).transpose()?;
    let role_query = probe::table(table).map(|probe| RoleQuery::parse(probe, settings, protos));
    let role_query = role_query.transpose()?.map(Arc::new);
    let workloads = workloads(table, settings.workloads, &functions(&by_name))?;
    let preamble = if protos.is_some() { Preamble::GRPC } else { Preamble::default() };
    let connector = settings.connector(preamble)?;
    let operations = Arc::new(Operations::new(by_name, api, versions, connector));
    let hosts = Arc::clone(&settings.hosts);
    Ok(Box::new(Http { operations, role_query, workloads, hosts }))
}

fn parse_operations(
    settings: &ProtocolSettings<'_>,
    protos: Option<&Protos>,
) -> Result<BTreeMap<&'static str, (RequestTemplate, AnswerRules)>, String> {
    let table = settings.table;
    let mut operations = BTreeMap::new();
    let mut general = GENERAL_KEYS.to_vec();
    if protos.is_some() {
        general.extend(grpc::KEYS);
    }
    general.extend(rules::general_keys(table).map(|key| key.name.as_str()));
    general.extend(probe::table(table).map(|probe| probe.name.as_str()));

    let known = [&general[..], &KV_OPERATIONS].concat();
    let own_keys = table.children.iter().filter(|key| !known.contains(&key.name.as_str())).count();
    for key in &table.children {
        if general.contains(&key.name.as_str()) || Some(key) == api::table(table) {
            continue;
        }

        // The functions of a model may resemble any key, as `refund` resembles `refused`.
        // So a request counts as a typo only if at most one key is unknown, and it resembles a missing
        // `read` or `write`. An unknown key without `method` and `path` is no request.
        let is_misspelt = match key.get("method") {
            Some(_) if own_keys > 1 => false,
            Some(_) => {
                nearest(&key.name, &["read", "write"]).is_some_and(|f| table.get(f).is_none())
            }
            None => !known.contains(&key.name.as_str()) && key.get("path").is_none(),
        };
        if is_misspelt {
            return Err(key.unknown(&known));
        }

        // A profile names its operations for as long as the process runs.
        operations.insert(&*key.name.clone().leak(), parse_operation(key, settings, protos)?);
    }

    Ok(operations)
}

fn parse_operation(
    table: &ClientKey,
    settings: &ProtocolSettings<'_>,
    protos: Option<&Protos>,
) -> Result<(RequestTemplate, AnswerRules), String> {
    table.allow(&[request::keys(protos), answer::KEYS, &[versions::KEY]].concat())?;
    if let Some(version) = table.get(versions::KEY)
        && table.name != "cas"
    {
        return Err(version.wrong("only a `cas` compares versions; move this key there"));
    }
    let request = RequestTemplate::parse(table, settings, protos)?;
    let rules =
        AnswerRules::parse(Purpose::Operation, table, settings.table, request.output().as_ref())?;
    Ok((request, rules))
}

/// Returns the described functions that a workload may invoke.
fn functions<T>(by_name: &BTreeMap<&'static str, T>) -> Vec<&'static str> {
    by_name.keys().copied().filter(|f| *f != CLIENT_ID).collect()
}

/// Returns the built-in workloads of a file, and checks that it describes their operations.
fn workloads(
    table: &ClientKey,
    listed: Option<&[&'static str]>,
    described: &[&str],
) -> Result<Vec<&'static str>, String> {
    let mut workloads = listed.unwrap_or(&DEFAULT_WORKLOADS).to_vec();
    let api = api::table(table).map(|_| workloads::api::NAME);
    if api.is_none() && workloads.contains(&workloads::api::NAME) {
        return Err(table.wrong("there is no table `api`; `harness help own-model` shows one"));
    }
    workloads.retain(|name| *name != workloads::api::NAME);
    let has_own_operations = api.is_some() || described.iter().any(|f| !KV_OPERATIONS.contains(f));
    let is_grpc = table.value["protocol"] == "grpc";
    let example = if is_grpc { r#"json = '{"key": "{key}"}'"# } else { r#"path = "/kv/{key}""# };
    match missing_operation(&workloads, described) {
        None => Ok(workloads.into_iter().chain(api).collect()),
        // Such a file needs none of the default workloads.
        Some(_) if listed.is_none() && has_own_operations => Ok(Vec::from_iter(api)),
        Some(f) => Err(table.wrong(&format!(
            "there is no `{f}`; write it like {f} = {{ method = \"…\", {example} }}"
        ))),
    }
}

struct Http {
    operations: Arc<Operations>,
    role_query: Option<Arc<RoleQuery>>,
    workloads: Vec<&'static str>,
    hosts: Arc<HostNames>,
}

impl Protocol for Http {
    fn clients(&self) -> ClientProfile {
        let described = functions(&self.operations.by_name);
        let mut operations = described.clone();
        if self.operations.api.is_some() {
            operations.extend([
                workloads::api::OFFER,
                workloads::api::REQUEST,
                workloads::api::READ,
            ]);
        }
        ClientProfile {
            workloads: self.workloads.clone(),
            default_workload: systems::described::default_workload(&self.workloads),
            operations: Some(operations),
            described: Some(described),
            connector: Some(self.operations.connector.clone()),
            ..ClientProfile::default()
        }
    }

    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient> {
        // A system outlives a run, but its clients do not. The next cluster gives the same versions to other values.
        let is_only_client = Arc::strong_count(&self.operations) == 1;
        if is_only_client && let Some(versions) = &self.operations.versions {
            versions.clear();
        }
        if let Some(api) = &self.operations.api {
            api.join_run(observers);
        }
        Box::new(RoutingClient::new(&self.operations, &self.hosts, settings, observers))
    }

    fn sends_ids(&self) -> bool {
        let mut changes =
            self.operations.by_name.iter().filter(|(f, _)| !["read", CLIENT_ID].contains(f));
        changes.any(|(_, (request, _))| request.ids.contains(&NUMBER))
            || self.operations.api.as_ref().is_some_and(Api::sends_ids)
    }

    fn has_roles(&self) -> bool {
        self.role_query.is_some()
    }

    fn probe(&self, address: SocketAddr) -> Box<dyn Probe> {
        let Some(query) = self.role_query.clone() else { return Box::new(NoProbe) };
        let connector = self.operations.connector.clone();
        Box::new(RequestProbe { query, connector, address, idle: None })
    }
}

/// The operations of a file.
struct Operations {
    by_name: BTreeMap<&'static str, (RequestTemplate, AnswerRules)>,
    api: Option<Api>,
    versions: Option<Versions>,
    connector: Connector,
    /// The headers that a proof shows.
    shown: Vec<HeaderName>,
    /// Present if the condition of a `cas` is `If-Match`.
    open_writes: Option<OpenWrites>,
}

impl Operations {
    fn new(
        by_name: BTreeMap<&'static str, (RequestTemplate, AnswerRules)>,
        api: Option<Api>,
        versions: Option<Versions>,
        connector: Connector,
    ) -> Self {
        let mut shown =
            Vec::from_iter(by_name.values().flat_map(|(request, _)| request.shown_headers()));
        shown.extend(versions.iter().flat_map(Versions::headers));
        let has_if_match =
            by_name.get("cas").is_some_and(|(cas, _)| cas.shown_headers().contains(&IF_MATCH));
        let open_writes = has_if_match.then(OpenWrites::default);
        Self { by_name, api, versions, connector, shown, open_writes }
    }

    /// Returns a request without an effect that may precede `call`. A function of a model may have any effect.
    fn read_before(&self, call: &Call<'_>) -> Option<Request<String>> {
        if call.f == "read" || call.workload == ExternalModel::NAME {
            return None;
        }
        let (template, _) = self.by_name.get("read")?;
        // After a higher number of the same client, a store would take `call` for a repeat.
        let id = RequestId::of_new_client();
        template.fill(&Call { id: &id, ..*call }, &Version::new()).ok()
    }
}

impl Transport for Operations {
    type Connection = Connection;

    /// After a lost connection, the node must first answer a read, or at least keep a connection open. Otherwise every
    /// write to a node that is down would have an unknown outcome. A server need not answer what the file does not describe.
    async fn open(
        &self,
        address: SocketAddr,
        call: &Call<'_>,
        was_lost: bool,
    ) -> Result<Connection, String> {
        let mut connection = Connection::open(&self.connector, address).await?;
        if !was_lost {
            return Ok(connection);
        }
        if let Some(read) = self.read_before(call) {
            connection.ask(read, &self.shown).await?;
            return Connection::open(&self.connector, address).await;
        }
        tokio::time::sleep(CLOSE_DELAY.min(call.limit / 2)).await;
        if !connection.is_open().await {
            return Err("the connection was closed".to_owned());
        }
        Ok(connection)
    }

    async fn is_open(connection: &mut Connection) -> bool {
        connection.is_open().await
    }

    fn compares_versions(&self) -> bool {
        self.versions.is_some()
    }

    fn sends_id(&self, call: &Call<'_>, name: &str) -> bool {
        if call.workload == workloads::api::NAME {
            return self.api.as_ref().is_some_and(|api| api.sends_id(call, name));
        }
        let is_argument = call.value.get(name).is_some();
        !is_argument
            && self.by_name.get(call.f).is_some_and(|(request, _)| request.ids.contains(&name))
    }

    fn assigns_client_ids(&self) -> bool {
        self.by_name.contains_key(CLIENT_ID)
    }

    fn has_unknown_redirect(&self, call: &Call<'_>) -> bool {
        if call.workload == workloads::api::NAME {
            return self.api.as_ref().is_some_and(|api| api.has_unknown_redirect(call));
        }
        self.by_name.get(call.f).is_some_and(|(_, rules)| rules.has_unknown_redirect())
    }

    fn can_read_before(&self, call: &Call<'_>) -> bool {
        call.workload == workloads::api::NAME
            || self.read_before(&Call { value: &Value::Null, ..*call }).is_some()
    }

    fn open_writes(&self) -> Option<&OpenWrites> {
        self.open_writes.as_ref()
    }

    /// Builds the request of an operation, sends it, and interprets the answer. If the store compares versions, a read
    /// remembers the version, and a `cas` sends it. `Err` means that the connection failed.
    async fn send(&self, connection: &mut Connection, call: &Call<'_>) -> Result<Reply, String> {
        if let Some(api) = &self.api
            && call.workload == workloads::api::NAME
            && call.f != CLIENT_ID
        {
            return api.send(connection, &self.connector, call).await;
        }

        let Some((template, rules)) = self.by_name.get(call.f) else {
            let why = "the file does not describe it";
            return Ok(Reply::Error(ClientError::definite("unsupported", why)));
        };

        let version = match &self.versions {
            Some(versions) if call.f == "cas" => match versions.expected_by(call) {
                Ok(version) => version,
                Err(reply) => return Ok(reply),
            },
            _ => Version::new(),
        };

        let answer = match template.fill(call, &version) {
            Ok(request) => connection.ask(request, &self.shown).await?,
            Err(why) => return Ok(Reply::Error(client_limit(why))),
        };

        let reply = rules.reply(call.f, &answer);
        if let (Some(versions), "read", Reply::Done(value)) = (&self.versions, call.f, &reply)
            && let Err(error) = versions.remember(call, value, &answer)
        {
            return Ok(Reply::Error(error));
        }
        Ok(reply)
    }
}
