//! HTTP/1.1, with a request and its possible answers for each operation in the file.
//!
//! `request` builds a request from its templates, `response` reads an answer, and `answer` says what it means. hyper
//! only carries one request over one connection here: it has no pool, never retries, and follows no redirect.
//! `versions` keeps what a `cas` needs from earlier answers. `api` has the requests of the workload of that name.

mod answer;
mod api;
mod request;
mod response;
mod versions;

use super::super::file::client::ClientKey;
use super::super::file::workloads::{DEFAULT_WORKLOADS, missing_operation};
use super::open_writes::OpenWrites;
use super::routing::{ANSWER_LIMIT_BYTES, Call, Reply, RoutingClient, Transport};
use super::{HostNames, Protocol, ProtocolSettings};
use crate::recording::exchanges;
use crate::systems::connector::{Connector, Preamble};
use crate::systems::{ClientObservers, ClientProfile, ClientSettings};
use answer::AnswerRules;
use api::Api;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::client::conn::http1;
use hyper::header::{HOST, HeaderName, IF_MATCH};
use hyper::{HeaderMap, Method, Request};
use hyper_util::rt::TokioIo;
use records::values::exit::nearest;
use request::RequestTemplate;
use response::Answer;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::AbortHandle;
use versions::{Version, Versions};
use workloads::{ClientError, ExternalModel, KvClient};

/// The keys of the table `client` that are no operations.
const GENERAL_KEYS: [&str; 8] =
    ["protocol", "user", "password", "database", "headers", "refused", "redirect", "tls"];
/// The operations of the default workloads.
const KV_OPERATIONS: [&str; 4] = ["read", "write", "cas", "delete"];
/// How long a proxy gets to close a connection to a node that is down.
const CLOSE_DELAY: Duration = Duration::from_millis(20);
/// Why a connection is given up whose answer exceeds [`ANSWER_LIMIT_BYTES`].
const TOO_LONG: &str = "length limit exceeded";

/// Sets up `protocol = "http"`.
pub(in crate::systems) fn create(
    settings: &ProtocolSettings<'_>,
) -> Result<Box<dyn Protocol>, String> {
    let table = settings.table;
    let versions = Versions::parse(table)?;
    let by_name = parse_operations(settings)?;
    let api = api::table(table).map(|api| Api::parse(api, settings)).transpose()?;
    let workloads = workloads(table, settings.workloads, &Vec::from_iter(by_name.keys().copied()))?;
    let connector = settings.connector(Preamble::default())?;
    let operations = Arc::new(Operations::new(by_name, api, versions, connector));
    let hosts = Arc::clone(&settings.hosts);
    Ok(Box::new(Http { operations, workloads, hosts }))
}

fn parse_operations(
    settings: &ProtocolSettings<'_>,
) -> Result<BTreeMap<&'static str, (RequestTemplate, AnswerRules)>, String> {
    let table = settings.table;
    let mut operations = BTreeMap::new();
    let known = [&GENERAL_KEYS[..], &KV_OPERATIONS].concat();
    let own_keys = table.children.iter().filter(|key| !known.contains(&key.name.as_str())).count();
    for key in &table.children {
        if GENERAL_KEYS.contains(&key.name.as_str()) || Some(key) == api::table(table) {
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
        key.allow(&[request::KEYS, answer::KEYS, &[versions::KEY]].concat())?;
        if let Some(version) = key.get(versions::KEY)
            && key.name != "cas"
        {
            return Err(version.wrong("only a `cas` compares versions; move this key there"));
        }
        let described = (RequestTemplate::parse(key, settings)?, AnswerRules::parse(key, table)?);
        // A profile names its operations for as long as the process runs.
        operations.insert(&*key.name.clone().leak(), described);
    }
    Ok(operations)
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
        return Err(table.wrong("there is no table `api`; `harness help api` shows one"));
    }
    workloads.retain(|name| *name != workloads::api::NAME);
    let has_own_operations = api.is_some() || described.iter().any(|f| !KV_OPERATIONS.contains(f));
    match missing_operation(&workloads, described) {
        None => Ok(workloads.into_iter().chain(api).collect()),
        // Such a file needs none of the default workloads.
        Some(_) if listed.is_none() && has_own_operations => Ok(Vec::from_iter(api)),
        Some(f) => Err(table.wrong(&format!(
            "there is no `{f}`; write it like {f} = {{ method = \"…\", path = \"/kv/{{key}}\" }}"
        ))),
    }
}

struct Http {
    operations: Arc<Operations>,
    workloads: Vec<&'static str>,
    hosts: Arc<HostNames>,
}

impl Protocol for Http {
    fn clients(&self) -> ClientProfile {
        let described = Vec::from_iter(self.operations.by_name.keys().copied());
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
            default_workload: super::super::default_workload(&self.workloads),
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
        Box::new(RoutingClient::new(&self.operations, &self.hosts, settings, observers))
    }

    fn has_roles(&self) -> bool {
        false
    }
}

/// A connection to a server. Dropping it closes the socket.
struct Connection {
    sender: http1::SendRequest<String>,
    driver: AbortHandle,
    address: SocketAddr,
    /// The default of the header `Host`.
    host: String,
}

impl Connection {
    async fn open(connector: &Connector, address: SocketAddr) -> Result<Self, String> {
        let stream = connector.connect(address).await.map_err(|error| error.to_string())?;
        let stream = TokioIo::new(stream);
        let (sender, driver) = http1::handshake(stream).await.map_err(|error| error.to_string())?;
        Ok(Self {
            sender,
            driver: tokio::spawn(driver).abort_handle(),
            address,
            host: connector.host(address),
        })
    }

    /// Sends a request and reads its answer. Of their headers, only the `shown` ones are noted.
    async fn ask(
        &mut self,
        mut request: Request<String>,
        shown: &[HeaderName],
    ) -> Result<Answer, String> {
        let host = self.host.parse().map_err(|_| "no valid host".to_owned())?;
        request.headers_mut().entry(HOST).or_insert(host);
        let is_head = request.method() == Method::HEAD;
        exchanges::sent(|| describe_request(&request, shown));
        let answered = self.sender.send_request(request).await;
        let (head, body) = answered.map_err(|error| error.to_string())?.into_parts();
        let body = Limited::new(body, ANSWER_LIMIT_BYTES).collect().await;
        if body.as_ref().is_err_and(|error| error.is::<LengthLimitError>()) {
            return Err(TOO_LONG.to_owned());
        }
        let body = body.map_err(|error| error.to_string())?.to_bytes();
        let answer = Answer::new(&head, &body, is_head);
        exchanges::received(|| {
            let body = answer.text.clone().unwrap_or_else(|| answer.quoted());
            format!("{} {}{body}", head.status, describe_headers(&head.headers, shown))
        });
        Ok(answer)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

fn describe_request(request: &Request<String>, shown: &[HeaderName]) -> String {
    let headers = describe_headers(request.headers(), shown);
    format!("{} {} {headers}{}", request.method(), request.uri(), request.body())
}

fn describe_headers(headers: &HeaderMap, shown: &[HeaderName]) -> String {
    let mut parts = Vec::new();
    for (name, value) in headers.iter().filter(|(name, _)| shown.contains(name)) {
        parts.push(format!("[{name}: {}] ", String::from_utf8_lossy(value.as_bytes())));
    }
    parts.sort();
    parts.concat()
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
        template.fill(call, &Version::new()).ok()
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
        connection.sender.ready().await.map_err(|_| "the connection was closed")?;
        Ok(connection)
    }

    async fn is_open(connection: &mut Connection) -> bool {
        connection.sender.ready().await.is_ok()
    }

    fn compares_versions(&self) -> bool {
        self.versions.is_some()
    }

    fn open_writes(&self) -> Option<&OpenWrites> {
        self.open_writes.as_ref()
    }

    /// Builds the request of an operation, sends it, and interprets the answer. If the store compares versions, a read
    /// remembers the version, and a `cas` sends it. `Err` means that the connection failed.
    async fn send(&self, connection: &mut Connection, call: &Call<'_>) -> Result<Reply, String> {
        if let Some(api) = &self.api
            && call.workload == workloads::api::NAME
        {
            return api.send(connection, &self.connector, call).await;
        }
        let not_sent = |code, why| Ok(Reply::Error(ClientError::definite(code, why)));
        let Some((template, rules)) = self.by_name.get(call.f) else {
            return not_sent("unsupported", "the file does not describe it".to_owned());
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
            Err(why) => return not_sent("not-sent", why),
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
