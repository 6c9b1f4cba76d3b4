//! The profile, the clients and the probes of a simulated cluster.

use super::cluster::{Cluster, HEARTBEAT, Node, Reply};
use faults::{Budget, Link};
use history::NodeId;
use plans::Request;
use serde_json::{Value, json};
use std::future::ready;
use std::net::SocketAddr;
use std::time::Duration;
use systems::described::ClientKind;
use systems::{
    ClientObservers, ClientSettings, NodeCommand, NodeSpec, NodeStatus, Probe, Profile, Recovery,
    ReplicaState, Role, Route, SharedSystem, System, is_file, patience,
};
use tokio::time::{sleep, timeout};
use workloads::{
    BoxFuture, ClientError, ErrorClass, Invocation, KvAnswer, KvClient, KvOperation, api,
};

/// The classes of faults that the model reacts to.
const CLASSES: [&str; 5] = ["partition", "slow", "kill", "crash", "pause"];
/// How often a probe looks whether its node has reached an index.
const INDEX_POLL: Duration = Duration::from_millis(5);

pub(super) struct FakeSystem {
    profile: Profile,
    /// The system whose claims this one makes.
    file: Option<SharedSystem>,
    cluster: Cluster,
}

impl FakeSystem {
    pub(super) fn new(request: &Request, cluster: Cluster) -> Self {
        let load = || plans::catalog::load(&request.selection(), ClientKind::Program).unwrap();
        let file = is_file(&request.system).then(load);
        let mut profile = Profile::new("fake", "");
        if let Some(file) = file.as_deref().map(System::profile) {
            profile.nodes.lifecycle.clone_from(&file.nodes.lifecycle);
            profile.nodes.ready_limit = file.nodes.ready_limit;
            profile.nodes.has_leaders = file.nodes.has_leaders;
            profile.nodes.may_have_replicas = cluster.lock().behaviour.prints_digests;
            profile.clients.operations.clone_from(&file.clients.operations);
            profile.clients.workloads.clone_from(&file.clients.workloads);
            profile.faults = file.faults.clone();
            profile.failover = file.failover;
            profile.is_leaderless = file.is_leaderless;
        } else {
            profile.nodes.has_leaders = true;
            profile.nodes.takes_settings = true;
            profile.faults.recovery = Recovery::claimed(Duration::from_secs(10), 0);
        }
        let all = faults::registry::all().iter().map(|class| (class.name(), "it is not simulated"));
        profile.faults.impossible = all.filter(|(class, _)| !CLASSES.contains(class)).collect();
        Self { profile, file, cluster }
    }
}

impl System for FakeSystem {
    fn profile(&self) -> &Profile {
        &self.profile
    }

    fn command(&self, _: &NodeSpec) -> NodeCommand {
        unreachable!("a simulated node is no process")
    }

    fn client(&self, settings: &ClientSettings, _: &ClientObservers) -> Box<dyn KvClient> {
        Box::new(FakeClient { cluster: self.cluster.clone(), route: settings.route, asked: None })
    }

    fn probe(&self, _: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe> {
        let cluster = self.cluster.clone();
        let node = NodeId(address.port());
        Box::new(FakeProbe { cluster, node, has_log: self.file.is_none() })
    }

    fn fault_budget(&self, nodes: u16) -> Budget {
        self.file.as_ref().map_or(Budget::majority(nodes.into()), |file| file.fault_budget(nodes))
    }
}

struct FakeClient {
    cluster: Cluster,
    route: Route,
    asked: Option<NodeId>,
}

impl FakeClient {
    fn target(&self) -> NodeId {
        match self.route {
            Route::Node(node) => node,
            Route::Leader => self.cluster.lock().leader,
        }
    }

    /// Waits for as long as a message takes between the client, `node` and the leader.
    async fn travel(&self, node: NodeId) {
        let time = {
            let mut state = self.cluster.lock();
            let delay = state.network.rule(Link::new(node, state.leader)).delay;
            delay + Duration::from_millis(1 + state.random.below(10))
        };
        sleep(time).await;
    }

    /// Makes one attempt. Returns `None` if the node cannot answer yet.
    async fn attempt(
        &self,
        node: NodeId,
        operation: &KvOperation,
    ) -> Result<Option<KvAnswer>, ClientError> {
        let reply = self.cluster.lock().reply(node, operation);
        match &reply {
            Reply::Slow(time) => sleep(*time).await,
            Reply::Log(line) => self.cluster.log(node, line),
            Reply::Crash(log) if self.cluster.lock().node(node).is_running() => {
                self.cluster.crash(node, log);
            }
            _ => {}
        }

        let mut state = self.cluster.lock();
        let own = state.node(node);
        match (reply, operation) {
            _ if !own.is_listening() => Err(ClientError::definite("not-sent", "")),
            _ if own.is_paused => Ok(None),
            (Reply::Refuse(error), _) => Err(ClientError::definite(error, "")),
            (Reply::Answer(answer), _) => Ok(Some(answer)),
            (Reply::Stale, KvOperation::Read { key }) => {
                Ok(Some(KvAnswer::Value(own.copy.values.get(key).copied())))
            }
            _ => Ok(state.reaches_leader(node).then(|| state.execute(operation))),
        }
    }

    /// Serves the workload `api`. Each object is a register.
    async fn api(&mut self, asked: &Invocation, deadline: Duration) -> Result<Value, ClientError> {
        let Some(key) = asked.key.clone() else {
            return Ok(json!({"cell": {"requests": {"set": {"args": {"to": [1, 2, 3]}}}}}));
        };
        let operation = match asked.value["args"]["to"].as_i64() {
            Some(value) if asked.f == api::REQUEST => KvOperation::Write { key, value },
            _ => KvOperation::Read { key },
        };
        let KvAnswer::Value(Some(value)) = self.call(&operation, deadline).await? else {
            return Ok(Value::Null);
        };
        let mut state = self.cluster.lock();
        let seconds = state.started.elapsed().as_secs();
        let has_diverged = state.node(self.asked.unwrap()).has_diverged;
        Ok(json!({"value": value, "seconds": seconds, "has_diverged": has_diverged}))
    }

    async fn perform(&mut self, operation: &KvOperation) -> Result<KvAnswer, ClientError> {
        loop {
            let node = self.target();
            self.asked = Some(node);
            self.travel(node).await;
            if let Some(answer) = self.attempt(node, operation).await? {
                self.travel(node).await;
                return Ok(answer);
            }
            sleep(HEARTBEAT).await;
        }
    }
}

impl KvClient for FakeClient {
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        let late =
            ClientError { class: ErrorClass::Indefinite, code: "timeout", message: String::new() };
        let node = self.target();
        let answer = patience::timeout(deadline, Some(node), self.perform(operation));
        Box::pin(async move { answer.await.unwrap_or(Err(late)) })
    }

    /// Serves the workloads `api` and `g-set`. In a `g-set`, a node reads its own copy, and has its own order of the elements.
    fn request<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Value, ClientError>> {
        if invocation.f == api::OFFER || invocation.value.is_object() {
            return Box::pin(self.api(invocation, deadline));
        }
        Box::pin(async move {
            let key = invocation.value.to_string();
            if let Some(value) = invocation.value.as_i64() {
                return self
                    .call(&KvOperation::Write { key, value }, deadline)
                    .await
                    .map(|_| value.into());
            }
            self.call(&KvOperation::Read { key }, deadline).await?;
            let node = self.asked.unwrap();
            let mut elements =
                Vec::from_iter(self.cluster.lock().node(node).copy.values.values().copied());
            elements.sort_by_key(|element| element % i64::from(node.0));
            Ok(elements.into())
        })
    }

    fn node(&self) -> Option<NodeId> {
        self.asked
    }
}

struct FakeProbe {
    cluster: Cluster,
    node: NodeId,
    /// Whether the node reports log indexes and digests.
    has_log: bool,
}

impl FakeProbe {
    /// Waits until the node has applied `index`. Nodes that have not diverged hold the same data there.
    async fn await_index(&self, index: u64) -> Result<ReplicaState, String> {
        let pid = self.cluster.lock().node(self.node).pid;
        loop {
            sleep(INDEX_POLL).await;
            let mut state = self.cluster.lock();
            let node = state.node(self.node);
            if node.pid != pid || !node.is_running() {
                return Err("no answer".to_owned());
            }
            if node.copy.index >= index {
                let digests = [("data".to_owned(), node.has_diverged.to_string())].into();
                return Ok(ReplicaState { index, digests, content: None });
            }
        }
    }

    fn answer<T: Send + 'static>(&self, answer: T) -> BoxFuture<'static, Result<T, String>> {
        let is_running = self.cluster.lock().node(self.node).is_running();
        Box::pin(ready(if is_running { Ok(answer) } else { Err("no answer".to_owned()) }))
    }
}

impl Probe for FakeProbe {
    fn status(&mut self, _: Duration) -> BoxFuture<'_, Result<NodeStatus, String>> {
        let mut state = self.cluster.lock();
        let leader = state.reaches_leader(self.node).then_some(state.leader);
        let role = if leader == Some(self.node) { Role::Leader } else { Role::Follower };
        let last = if self.has_log { state.node(self.node).copy.index } else { 0 };
        let has_index = self.has_log || state.behaviour.prints_digests;
        let applied = if has_index { state.node(self.node).copy.index } else { 0 };
        let role = if state.node(self.node).is_candidate { Role::Candidate } else { role };
        let status = NodeStatus::of(role, state.term);
        drop(state);
        self.answer(NodeStatus { leader, commit: last, applied, durable: last, last, ..status })
    }

    fn state(&mut self, _: Duration) -> BoxFuture<'_, Result<Option<ReplicaState>, String>> {
        let mut state = self.cluster.lock();
        let has_digests = self.has_log || state.behaviour.prints_digests;
        let Node { copy, has_diverged, .. } = state.node(self.node);
        let digests = [("data".to_owned(), format!("{:?} {has_diverged}", copy.values))].into();
        let replica = ReplicaState { index: copy.index, digests, content: None };
        drop(state);
        self.answer(has_digests.then_some(replica))
    }

    fn state_at(
        &mut self,
        index: u64,
        limit: Duration,
    ) -> BoxFuture<'_, Result<Option<ReplicaState>, String>> {
        if !self.cluster.lock().behaviour.has_digests_at_indexes {
            return Box::pin(ready(Ok(None)));
        }
        Box::pin(async move {
            let reached = timeout(limit, self.await_index(index)).await;
            reached.map_err(|late| late.to_string())?.map(Some)
        })
    }
}
