//! A fake environment that records all calls, in virtual time.

use super::fake_machines::FakeMachines;
use faults::disk::{DiskCommand, DiskCounters, DiskReply, Disks, FlippedBit, LostData};
use faults::message::{MessageCounts, MessageRule, Messages};
use faults::{
    Administration, AppliedPlan, BoxFuture, Environment, EnvironmentError, Handover, Link,
    LinkCounters, Member, Members, Network, NetworkPlan, ObservedProcess, ProcessState, Receipt,
    SnapshotTaken,
};
use history::{Nanos, NodeId};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::{Instant, sleep};

#[derive(Default)]
pub(crate) struct FakeState {
    pub(crate) log: Vec<String>,
    pub(crate) events: Vec<(String, Value)>,
    pub(crate) receipts: Vec<Receipt>,
    pub(crate) plan: NetworkPlan,
    pub(crate) down: BTreeSet<NodeId>,
    /// The largest number of nodes that were down at the same time.
    pub(crate) most_down: usize,
    /// The remaining number of injected failures, keyed by call name.
    pub(crate) failures: BTreeMap<&'static str, u32>,
    /// The name of a call that always fails for one node, and that node. The node is whichever one the call is first
    /// made for.
    stuck: Option<(&'static str, Option<NodeId>)>,
    /// The counters that every message rule reports.
    pub(crate) messages: MessageCounts,
    pub(crate) reads_raft: bool,
    leader: Option<NodeId>,
    pub(crate) leader_changes: u64,
    /// Nodes that were removed from the cluster.
    pub(crate) out: BTreeSet<NodeId>,
    lives: BTreeMap<NodeId, u32>,
    changes: u64,
    timeouts: usize,
    counters: BTreeMap<Link, LinkCounters>,
    clients: BTreeMap<NodeId, faults::ClientCounters>,
    /// The counters of each disk. Each disk fault increments a counter once, unless `idle_disks` is set.
    figures: BTreeMap<NodeId, DiskCounters>,
    pub(crate) idle_disks: bool,
    pub(crate) budget: Option<faults::Budget>,
    pub(crate) damaged: Vec<NodeId>,
    /// How much longer than other calls a restart takes.
    pub(crate) restart_delay: Duration,
    /// Whether a kill of a node that is down returns an error, as for real processes, instead of failing the test.
    pub(crate) refuses_second_kill: bool,
    /// How long the command `caught_up` takes.
    pub(crate) catching_up: Duration,
    /// How long the cluster takes to recover.
    pub(crate) recovery: Duration,
    pub(crate) quiet: tokio::sync::watch::Sender<bool>,
    /// The lines that nodes will log: the time in milliseconds, the node and the text.
    pub(crate) lines: Vec<(u64, u16, &'static str)>,
    /// Each change of the load, with its time.
    pub(crate) loads: Vec<(Nanos, faults::LoadChange)>,
    pids: BTreeMap<NodeId, u32>,
}

/// The fake environment. Each call on a process takes 10 ms.
pub(crate) struct FakeEnvironment {
    nodes: Vec<NodeId>,
    pub(crate) kinds: Vec<faults::NodeKind>,
    pub(crate) moments: Option<Mutex<faults::MomentLog>>,
    /// With machines, the links also carry the traffic that faults other than partitions need for an effect.
    pub(crate) machines: Option<FakeMachines>,
    start: Instant,
    pub(crate) seen: Mutex<FakeState>,
}

impl FakeEnvironment {
    pub(crate) fn new(count: u16) -> Self {
        let nodes: Vec<NodeId> = (1..=count).map(NodeId).collect();
        let seen = FakeState {
            pids: nodes.iter().map(|&node| (node, u32::from(node.0) * 100)).collect(),
            ..FakeState::default()
        };
        Self {
            nodes,
            kinds: Vec::new(),
            moments: None,
            machines: None,
            start: Instant::now(),
            seen: Mutex::new(seen),
        }
    }

    pub(crate) fn lead(&self, leader: u16) {
        self.log(format!("n{leader} leads"));
        let mut seen = self.seen.lock().unwrap();
        seen.leader = Some(NodeId(leader));
        seen.leader_changes += 1;
    }

    pub(crate) fn fail(&self, verb: &'static str, times: u32) {
        self.seen.lock().unwrap().failures.insert(verb, times);
    }

    pub(crate) fn fail_first_of(&self, verb: &'static str) {
        self.seen.lock().unwrap().stuck = Some((verb, None));
    }

    pub(crate) fn log_text(&self) -> String {
        self.seen.lock().unwrap().log.join("\n")
    }

    fn log(&self, line: String) {
        let time = self.start.elapsed().as_millis();
        self.seen.lock().unwrap().log.push(format!("{time:>5} {line}"));
    }

    fn refuses(&self, verb: &str) -> Result<(), EnvironmentError> {
        let mut seen = self.seen.lock().unwrap();
        match seen.failures.get_mut(verb) {
            Some(left) if *left > 0 => {
                *left -= 1;
                seen.timeouts += usize::from(verb == "admit");
                Err(EnvironmentError(format!("{verb} fails here")))
            }
            _ => Ok(()),
        }
    }

    fn act(
        &self,
        verb: &'static str,
        node: NodeId,
        state: ProcessState,
    ) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        Box::pin(async move {
            let delay = self.seen.lock().unwrap().restart_delay * u32::from(verb == "restart");
            sleep(Duration::from_millis(10) + delay).await;
            self.log(format!("{verb} {node}"));
            self.refuses(verb)?;

            let mut seen = self.seen.lock().unwrap();
            let seen = &mut *seen;
            // The call keeps failing for the first node that gets it.
            if let Some((stuck, first)) = &mut seen.stuck
                && *stuck == verb
                && *first.get_or_insert(node) == node
            {
                return Err(EnvironmentError(format!("{verb} of {node} fails here")));
            }
            if verb == "kill" && seen.refuses_second_kill && seen.down.contains(&node) {
                return Err(EnvironmentError(format!("{node} has no process")));
            }

            let pid = seen.pids.get_mut(&node).unwrap();
            if verb == "restart" && seen.down.contains(&node) {
                *pid += 1;
            }
            if state == ProcessState::Running {
                seen.down.remove(&node);
            } else {
                assert!(seen.down.insert(node), "{verb} of {node}, which was down already");
                seen.most_down = seen.most_down.max(seen.down.len());
            }
            Ok(ObservedProcess { node, pid: *pid, state })
        })
    }
}

impl faults::Commands for FakeEnvironment {
    fn run(
        &self,
        node: NodeId,
        call: faults::CommandCall,
    ) -> BoxFuture<'_, Result<String, EnvironmentError>> {
        Box::pin(async move {
            self.log(format!("{} {node}", call.step.name()));
            // Commands for later nodes end first. Each prints its node, and what `inject` printed.
            sleep(Duration::from_millis(10 - u64::from(node.0))).await;
            let is_slow = call.step == faults::CommandStep::CaughtUp;
            let time = self.seen.lock().unwrap().catching_up * u32::from(is_slow);
            sleep(time).await;
            self.refuses(call.step.name()).map(|()| format!("{node}{}", call.injected))
        })
    }

    fn permit_exit(&self, _: NodeId, _: bool) {}

    fn renew(&self, node: NodeId) -> BoxFuture<'_, Result<bool, EnvironmentError>> {
        self.log(format!("renew {node}"));
        Box::pin(async move { Ok(self.seen.lock().unwrap().down.contains(&node)) })
    }
}

impl Network for FakeEnvironment {
    fn apply(&self, plan: NetworkPlan) -> BoxFuture<'_, Result<AppliedPlan, EnvironmentError>> {
        Box::pin(async move {
            let held: Vec<String> =
                plan.rules.keys().map(|link| format!("{}>{}", link.from.0, link.to.0)).collect();
            self.log(format!("hold [{}]", held.join(" ")));
            self.refuses("apply")?;

            let mut seen = self.seen.lock().unwrap();
            // Pretend that something tried to cross every link that was held.
            let tried: Vec<Link> = seen.plan.rules.keys().copied().collect();
            for link in tried {
                let counters = seen.counters.entry(link).or_default();
                counters.dialled += 1;
                if self.machines.is_some() {
                    counters.slowed += 1;
                    counters.flaps += 2;
                    counters.held_bytes += 1;
                    counters.unanswered += 1;
                    counters.refused += 1;
                }
            }
            if self.machines.is_some() {
                self.nodes
                    .iter()
                    .for_each(|node| seen.clients.entry(*node).or_default().inward.dialled += 1);
            }

            seen.plan = plan;
            Ok(AppliedPlan {
                epoch: 1,
                counters: seen.counters.clone(),
                clients: seen.clients.clone(),
            })
        })
    }

    fn packets(&self) -> Option<&dyn faults::Packets> {
        Some(self.machines.as_ref()?)
    }

    fn release(&self) {
        self.seen.lock().unwrap().plan = NetworkPlan::default();
    }
}

impl FakeEnvironment {
    /// Returns all nodes that were not removed, each with the number of times it has been replaced.
    fn members(&self) -> Members {
        let seen = self.seen.lock().unwrap();
        let member = |node: &NodeId| Member {
            node: *node,
            life: seen.lives.get(node).copied().unwrap_or(0),
        };
        let voters = self.nodes.iter().filter(|node| !seen.out.contains(node)).map(member);
        Members { index: seen.changes, voters: voters.collect(), learners: Vec::new() }
    }

    async fn administer(&self, verb: &str, node: NodeId) -> Result<(), EnvironmentError> {
        sleep(Duration::from_millis(20)).await;
        self.log(format!("{verb} {node}"));
        self.refuses(verb)?;
        let mut seen = self.seen.lock().unwrap();
        seen.changes += 1;
        match verb {
            "remove" => drop(seen.out.insert(node)),
            "admit" => drop(seen.out.remove(&node)),
            _ => {}
        }
        Ok(())
    }
}

impl Administration for FakeEnvironment {
    fn may_leave(&self, _node: NodeId) -> Result<(), EnvironmentError> {
        self.refuses("leave")
    }

    fn remove(&self, node: NodeId) -> BoxFuture<'_, Result<Members, EnvironmentError>> {
        Box::pin(async move {
            self.administer("remove", node).await?;
            Ok(self.members())
        })
    }

    fn ended_process(&self, node: NodeId) -> Option<ObservedProcess> {
        let seen = self.seen.lock().unwrap();
        let process = ObservedProcess { node, pid: seen.pids[&node], state: ProcessState::Gone };
        seen.down.contains(&node).then_some(process)
    }

    /// Every failure of `admit` stands for a timeout.
    fn timed_out_changes(&self, _nodes: &[NodeId]) -> usize {
        self.seen.lock().unwrap().timeouts
    }

    fn add_learner(&self, node: NodeId) -> BoxFuture<'_, Result<(), EnvironmentError>> {
        Box::pin(self.administer("add learner", node))
    }

    fn replace(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        Box::pin(async move {
            self.administer("replace", node).await?;
            let mut seen = self.seen.lock().unwrap();
            seen.down.remove(&node);
            *seen.lives.entry(node).or_default() += 1;
            let pid = seen.pids.get_mut(&node).unwrap();
            *pid += 1;
            Ok(ObservedProcess { node, pid: *pid, state: ProcessState::Running })
        })
    }

    fn admit(&self, node: NodeId) -> BoxFuture<'_, Result<Members, EnvironmentError>> {
        Box::pin(async move {
            self.administer("admit", node).await?;
            Ok(self.members())
        })
    }

    fn transfer(&self, to: NodeId) -> BoxFuture<'_, Result<Handover, EnvironmentError>> {
        Box::pin(async move {
            self.administer("transfer", to).await?;
            let from = self.leader().ok_or_else(|| EnvironmentError("none leads".to_owned()))?;
            let from_term = self.leader_changes();
            self.lead(to.0);
            Ok(Handover { from, from_term, to, to_term: from_term + 1 })
        })
    }

    fn snapshot(&self, node: NodeId) -> BoxFuture<'_, Result<SnapshotTaken, EnvironmentError>> {
        Box::pin(async move {
            self.administer("snapshot", node).await?;
            Ok(SnapshotTaken { node, before: 0, after: 7 })
        })
    }
}

impl Messages for FakeEnvironment {
    fn begin(&self, id: u64, links: BTreeSet<Link>, rule: MessageRule, seed: u64) {
        let drop = rule.drop_request;
        self.log(format!("rule {id} on {} links, seed {seed}, drops {drop}", links.len()));
    }

    fn reads_raft(&self) -> bool {
        self.seen.lock().unwrap().reads_raft
    }

    fn end(&self, id: u64) -> BTreeMap<Link, MessageCounts> {
        self.log(format!("no rule {id}"));
        let counts = self.seen.lock().unwrap().messages;
        BTreeMap::from([(Link::new(NodeId(1), NodeId(2)), counts)])
    }

    fn release(&self) {
        self.log("no rules".to_owned());
    }
}

impl Environment for FakeEnvironment {
    fn commands(&self) -> Option<&dyn faults::Commands> {
        Some(self)
    }

    fn administration(&self) -> Option<&dyn Administration> {
        Some(self)
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.nodes.clone()
    }

    fn leader(&self) -> Option<NodeId> {
        self.seen.lock().unwrap().leader
    }

    fn leader_changes(&self) -> u64 {
        self.seen.lock().unwrap().leader_changes
    }

    fn recovered(&self) -> BoxFuture<'_, ()> {
        Box::pin(sleep(self.seen.lock().unwrap().recovery))
    }

    fn quiet(&self) -> Option<tokio::sync::watch::Receiver<bool>> {
        Some(self.seen.lock().unwrap().quiet.subscribe())
    }

    fn change_load(&self, load: faults::LoadChange) {
        self.seen.lock().unwrap().loads.push((self.now(), load));
    }

    fn acknowledged_writes(&self) -> u64 {
        self.now().0 / 1_000_000
    }

    fn moments(&self) -> Option<&Mutex<faults::MomentLog>> {
        self.moments.as_ref()
    }

    fn new_log_lines(&self, node: NodeId) -> Vec<String> {
        let mut seen = self.seen.lock().unwrap();
        let now = self.now().0 / 1_000_000;
        let lines = seen.lines.extract_if(.., |(time, of, _)| *time <= now && *of == node.0);
        lines.map(|(.., line)| line.to_owned()).collect()
    }

    fn kinds(&self) -> &[faults::NodeKind] {
        &self.kinds
    }

    fn budget(&self) -> Option<faults::Budget> {
        self.seen.lock().unwrap().budget
    }

    fn dead_nodes(&self) -> Vec<NodeId> {
        self.seen.lock().unwrap().down.iter().copied().collect()
    }

    fn damaged_nodes(&self) -> Vec<NodeId> {
        self.seen.lock().unwrap().damaged.clone()
    }

    fn now(&self) -> Nanos {
        Nanos(u64::try_from(self.start.elapsed().as_nanos()).unwrap())
    }

    fn network(&self) -> &dyn Network {
        self
    }

    fn messages(&self) -> Option<&dyn Messages> {
        Some(self)
    }

    fn kill(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.act("kill", node, ProcessState::Gone)
    }

    fn restart(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.act("restart", node, ProcessState::Running)
    }

    fn pause(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.act("pause", node, ProcessState::Stopped)
    }

    fn resume(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.act("resume", node, ProcessState::Running)
    }

    fn clocks(&self) -> Option<&dyn faults::Clocks> {
        Some(self.machines.as_ref()?)
    }

    fn processors(&self) -> Option<&dyn faults::Processors> {
        Some(self.machines.as_ref()?)
    }

    fn disks(&self) -> Option<&dyn Disks> {
        Some(self)
    }

    fn record(&self, fault: &str, value: Value) {
        let verb = format!("record {fault}");
        assert!(self.refuses(&verb).is_ok(), "{verb} fails here");
        self.log(format!("{} {fault} {}", value["phase"].as_str().unwrap(), value["id"]));
        self.seen.lock().unwrap().events.push((fault.to_owned(), value));
    }

    fn receipt(&self, receipt: &Receipt) {
        self.seen.lock().unwrap().receipts.push(receipt.clone());
    }

    fn release(&self, paused: &[NodeId]) {
        self.log(format!("release {paused:?}"));
        Network::release(self);
        let mut seen = self.seen.lock().unwrap();
        seen.down.retain(|node| !paused.contains(node));
    }
}

impl Disks for FakeEnvironment {
    fn tell(
        &self,
        node: NodeId,
        order: DiskCommand,
    ) -> BoxFuture<'_, Result<DiskReply, EnvironmentError>> {
        Box::pin(async move {
            self.log(format!("tell {node} {order:?}"));
            self.refuses("tell")?;

            let mut seen = self.seen.lock().unwrap();
            let increment = u64::from(!seen.idle_disks);
            let dead = seen.down.contains(&node);
            let figures = seen.figures.entry(node).or_default();
            let before = *figures;

            match order {
                DiskCommand::FailSync
                | DiskCommand::FailEverySync
                | DiskCommand::FailNewFileSync => figures.failed_syncs += increment,
                DiskCommand::Fill => figures.refused += increment,
                DiskCommand::Slow { .. } => figures.slow_syncs += increment,
                DiskCommand::Hang | DiskCommand::HangAfterRename { .. } => {
                    figures.held += increment
                }
                DiskCommand::Lose { .. } => {
                    assert!(dead, "the disk of {node} lost something under a living process");
                    let lost = Some(LostData { bytes: 100 * increment, ..LostData::default() });
                    let digest = Some(7);
                    return Ok(DiskReply { figures: before, lost, digest, read_back: digest });
                }
                DiskCommand::Evict => assert!(dead, "{node} still runs"),
                DiskCommand::Look | DiskCommand::Heal | DiskCommand::Keep => {}
            }

            // A command that begins a fault reports the counters from before its effect.
            let is_later = matches!(order, DiskCommand::Heal | DiskCommand::Look);
            let figures = if is_later { *figures } else { before };
            Ok(DiskReply { figures, ..DiskReply::default() })
        })
    }

    fn flip(
        &self,
        node: NodeId,
        _seed: u64,
    ) -> BoxFuture<'_, Result<Option<FlippedBit>, EnvironmentError>> {
        Box::pin(async move {
            self.log(format!("flip {node}"));
            let idle = self.seen.lock().unwrap().idle_disks;
            Ok((!idle).then(|| FlippedBit { file: "f".to_owned(), offset: 1, bit: 2 }))
        })
    }

    fn flip_back(&self, node: NodeId) -> BoxFuture<'_, Result<bool, EnvironmentError>> {
        Box::pin(async move {
            self.log(format!("flip back {node}"));
            assert!(self.seen.lock().unwrap().down.contains(&node), "{node} is not down");
            Ok(true)
        })
    }

    fn release(&self) {
        self.log("release disks".to_owned());
    }
}
