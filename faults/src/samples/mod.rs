//! A fake environment that records all calls, in virtual time. Only tests use it.

#![allow(missing_docs, clippy::unwrap_used, reason = "only tests call this")]

mod machines;

pub use machines::FakeMachines;

use crate::disk::{DiskCommand, DiskCounters, DiskReply, Disks, FlippedBit, LostData};
use crate::message::{MessageCounts, MessageRule, Messages};
use crate::{
    Administration, AppliedPlan, BoxFuture, Environment, EnvironmentError, Handover, Leaders, Link,
    LinkCounters, Member, Members, Network, NetworkPlan, ObservedProcess, ProcessState, Processes,
    Receipt, Run, SnapshotTaken,
};
use history::{Nanos, NodeId};
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

#[derive(Default)]
pub struct FakeState {
    pub log: Vec<String>,
    pub events: Vec<(String, Value)>,
    pub receipts: Vec<Receipt>,
    pub plan: NetworkPlan,
    pub down: BTreeSet<NodeId>,
    /// The largest number of nodes that were down at the same time.
    pub most_down: usize,
    /// The remaining number of injected failures, keyed by call name.
    pub failures: BTreeMap<&'static str, u32>,
    /// The name of a call that always fails for one node, and that node. The node is whichever one the call is first
    /// made for.
    stuck: Option<(&'static str, Option<NodeId>)>,
    /// The counters that every message rule reports.
    pub messages: MessageCounts,
    pub reads_raft: bool,
    leader: Option<NodeId>,
    pub leader_changes: u64,
    /// Nodes that were removed from the cluster.
    pub out: BTreeSet<NodeId>,
    incarnations: BTreeMap<NodeId, u32>,
    changes: u64,
    timeouts: usize,
    counters: BTreeMap<Link, LinkCounters>,
    clients: BTreeMap<NodeId, crate::ClientCounters>,
    /// The counters of each disk. Each disk fault increments a counter once, unless `idle_disks` is set.
    figures: BTreeMap<NodeId, DiskCounters>,
    pub idle_disks: bool,
    pub budget: Option<crate::Budget>,
    pub damaged: Vec<NodeId>,
    /// How much longer than other calls a restart takes.
    pub restart_delay: Duration,
    /// Whether a kill of a node that is down returns an error, as for real processes, instead of failing the test.
    pub refuses_second_kill: bool,
    /// How long the command `caught_up` takes.
    pub catching_up: Duration,
    /// How long the cluster takes to recover.
    pub recovery: Duration,
    /// The lines that nodes will log: the time in milliseconds, the node and the text.
    pub lines: Vec<(u64, u16, &'static str)>,
    /// Each change of the load, with its time.
    pub loads: Vec<(Nanos, crate::LoadChange)>,
    pids: BTreeMap<NodeId, u32>,
}

/// The fake environment. Each call on a process takes 10 ms.
pub struct FakeEnvironment {
    nodes: Vec<NodeId>,
    pub kinds: Vec<crate::NodeKind>,
    pub moments: Option<Mutex<crate::MomentLog>>,
    /// With machines, the links also carry the traffic that faults other than partitions need for an effect.
    pub machines: Option<FakeMachines>,
    /// Sets and clears the flag that forbids faults.
    pub quiet: watch::Sender<bool>,
    is_quiet: watch::Receiver<bool>,
    start: Instant,
    pub seen: Mutex<FakeState>,
}

impl FakeEnvironment {
    pub fn new(count: u16) -> Self {
        let nodes: Vec<NodeId> = (1..=count).map(NodeId).collect();
        let seen = FakeState {
            pids: nodes.iter().map(|&node| (node, u32::from(node.0) * 100)).collect(),
            ..FakeState::default()
        };
        let (quiet, is_quiet) = watch::channel(false);
        Self {
            quiet,
            is_quiet,
            nodes,
            kinds: Vec::new(),
            moments: None,
            machines: None,
            start: Instant::now(),
            seen: Mutex::new(seen),
        }
    }

    /// Returns the environment in which every ability is this fake.
    pub fn environment(&self) -> Environment<'_> {
        let machines = self.machines.as_ref();
        Environment {
            kinds: &self.kinds,
            budget: self.seen.lock().budget,
            quiet: Some(&self.is_quiet),
            moments: self.moments.as_ref(),
            administration: Some(self),
            commands: Some(self),
            disks: Some(self),
            messages: Some(self),
            clocks: machines.map(|machines| machines as _),
            processors: machines.map(|machines| machines as _),
            ..Environment::new(self, self, self, self)
        }
    }

    pub fn lead(&self, leader: u16) {
        self.log(format!("n{leader} leads"));
        let mut seen = self.seen.lock();
        seen.leader = Some(NodeId(leader));
        seen.leader_changes += 1;
    }

    pub fn fail(&self, verb: &'static str, times: u32) {
        self.seen.lock().failures.insert(verb, times);
    }

    pub fn fail_first_of(&self, verb: &'static str) {
        self.seen.lock().stuck = Some((verb, None));
    }

    pub fn log_text(&self) -> String {
        self.seen.lock().log.join("\n")
    }

    fn log(&self, line: String) {
        let time = self.start.elapsed().as_millis();
        self.seen.lock().log.push(format!("{time:>5} {line}"));
    }

    fn refuses(&self, verb: &str) -> Result<(), EnvironmentError> {
        let mut seen = self.seen.lock();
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
            let delay = self.seen.lock().restart_delay * u32::from(verb == "restart");
            sleep(Duration::from_millis(10) + delay).await;
            self.log(format!("{verb} {node}"));
            self.refuses(verb)?;

            let mut seen = self.seen.lock();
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

impl crate::Commands for FakeEnvironment {
    fn run(
        &self,
        node: NodeId,
        call: crate::CommandCall,
    ) -> BoxFuture<'_, Result<String, EnvironmentError>> {
        Box::pin(async move {
            self.log(format!("{} {node}", call.step.name()));
            // Commands for later nodes end first. Each prints its node, and what `inject` printed.
            sleep(Duration::from_millis(10 - u64::from(node.0))).await;
            let is_slow = call.step == crate::CommandStep::CaughtUp;
            let time = self.seen.lock().catching_up * u32::from(is_slow);
            sleep(time).await;
            self.refuses(call.step.name()).map(|()| format!("{node}{}", call.injected))
        })
    }

    fn permit_exit(&self, _: NodeId, _: bool) {}

    fn renew(&self, node: NodeId) -> BoxFuture<'_, Result<bool, EnvironmentError>> {
        self.log(format!("renew {node}"));
        Box::pin(async move { Ok(self.seen.lock().down.contains(&node)) })
    }
}

impl Network for FakeEnvironment {
    fn apply(&self, plan: NetworkPlan) -> BoxFuture<'_, Result<AppliedPlan, EnvironmentError>> {
        Box::pin(async move {
            let held: Vec<String> =
                plan.rules.keys().map(|link| format!("{}>{}", link.from.0, link.to.0)).collect();
            self.log(format!("hold [{}]", held.join(" ")));
            self.refuses("apply")?;

            let mut seen = self.seen.lock();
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

    fn packets(&self) -> Option<&dyn crate::Packets> {
        Some(self.machines.as_ref()?)
    }

    fn release(&self) {
        self.seen.lock().plan = NetworkPlan::default();
    }
}

impl FakeEnvironment {
    /// Returns all nodes that were not removed, each with the number of times it has been replaced.
    fn members(&self) -> Members {
        let seen = self.seen.lock();
        let member = |node: &NodeId| Member {
            node: *node,
            incarnation: seen.incarnations.get(node).copied().unwrap_or(0),
        };
        let voters = self.nodes.iter().filter(|node| !seen.out.contains(node)).map(member);
        Members { index: seen.changes, voters: voters.collect(), learners: Vec::new() }
    }

    async fn administer(&self, verb: &str, node: NodeId) -> Result<(), EnvironmentError> {
        sleep(Duration::from_millis(20)).await;
        self.log(format!("{verb} {node}"));
        self.refuses(verb)?;
        let mut seen = self.seen.lock();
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
        let seen = self.seen.lock();
        let process = ObservedProcess { node, pid: seen.pids[&node], state: ProcessState::Gone };
        seen.down.contains(&node).then_some(process)
    }

    /// Every failure of `admit` stands for a timeout.
    fn timed_out_changes(&self, _nodes: &[NodeId]) -> usize {
        self.seen.lock().timeouts
    }

    fn add_learner(&self, node: NodeId) -> BoxFuture<'_, Result<(), EnvironmentError>> {
        Box::pin(self.administer("add learner", node))
    }

    fn replace(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        Box::pin(async move {
            self.administer("replace", node).await?;
            let mut seen = self.seen.lock();
            seen.down.remove(&node);
            *seen.incarnations.entry(node).or_default() += 1;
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
        self.seen.lock().reads_raft
    }

    fn end(&self, id: u64) -> BTreeMap<Link, MessageCounts> {
        self.log(format!("no rule {id}"));
        let counts = self.seen.lock().messages;
        BTreeMap::from([(Link::new(NodeId(1), NodeId(2)), counts)])
    }

    fn release(&self) {
        self.log("no rules".to_owned());
    }
}

impl Processes for FakeEnvironment {
    fn nodes(&self) -> Vec<NodeId> {
        self.nodes.clone()
    }

    fn dead_nodes(&self) -> Vec<NodeId> {
        self.seen.lock().down.iter().copied().collect()
    }

    fn damaged_nodes(&self) -> Vec<NodeId> {
        self.seen.lock().damaged.clone()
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

    fn new_log_lines(&self, node: NodeId) -> Vec<String> {
        let mut seen = self.seen.lock();
        let now = self.now().0 / 1_000_000;
        let lines = seen.lines.extract_if(.., |(time, of, _)| *time <= now && *of == node.0);
        lines.map(|(.., line)| line.to_owned()).collect()
    }

    fn release(&self, paused: &[NodeId]) {
        self.log(format!("release {paused:?}"));
        let mut seen = self.seen.lock();
        seen.down.retain(|node| !paused.contains(node));
    }
}

impl Leaders for FakeEnvironment {
    fn leader(&self) -> Option<NodeId> {
        self.seen.lock().leader
    }

    fn leader_changes(&self) -> u64 {
        self.seen.lock().leader_changes
    }
}

impl Run for FakeEnvironment {
    fn now(&self) -> Nanos {
        Nanos(u64::try_from(self.start.elapsed().as_nanos()).unwrap())
    }

    fn record(&self, fault: &str, value: Value) {
        let verb = format!("record {fault}");
        assert!(self.refuses(&verb).is_ok(), "{verb} fails here");
        self.log(format!("{} {fault} {}", value["phase"].as_str().unwrap(), value["id"]));
        self.seen.lock().events.push((fault.to_owned(), value));
    }

    fn receipt(&self, receipt: &Receipt) {
        self.seen.lock().receipts.push(receipt.clone());
    }

    fn recovered(&self) -> BoxFuture<'_, ()> {
        Box::pin(sleep(self.seen.lock().recovery))
    }

    fn change_load(&self, load: crate::LoadChange) {
        self.seen.lock().loads.push((self.now(), load));
    }

    fn acknowledged_writes(&self) -> u64 {
        self.now().0 / 1_000_000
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

            let mut seen = self.seen.lock();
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
            let idle = self.seen.lock().idle_disks;
            Ok((!idle).then(|| FlippedBit { file: "f".to_owned(), offset: 1, bit: 2 }))
        })
    }

    fn flip_back(&self, node: NodeId) -> BoxFuture<'_, Result<bool, EnvironmentError>> {
        Box::pin(async move {
            self.log(format!("flip back {node}"));
            assert!(self.seen.lock().down.contains(&node), "{node} is not down");
            Ok(true)
        })
    }

    fn release(&self) {
        self.log("release disks".to_owned());
    }
}
