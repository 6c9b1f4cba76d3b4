//! Checks the commit protocol and the handover in every order of their steps, with stateright.
//!
//! Each group is a single [`Machine`], because Raft makes it behave like one. The machines, the
//! coordinators and the duties are the real code. Any of them may take its next step at any time or
//! never, which covers crashes and time-outs. A limited number of mishaps is added: a reply is lost,
//! a request arrives late, or a client tries again.

use std::collections::BTreeMap;

use stateright::{Checker, Model, Property};

use super::{append, bytes, id, read, transaction};
use crate::bug::{Bugs, LayerBug};
use crate::kv::values::{self, Values};
use crate::kv::{OperationResult, Transaction};
use crate::shard::coordinator::Coordinator;
use crate::shard::duties::{Duty, follow_up};
use crate::shard::protocol::{Request, Response};
use crate::shard::seeded_bugs::SeededBugs;
use crate::shard::{GroupId, Machine, SessionTag, ShardMap};

struct Protocol {
    transactions: Vec<Transaction>,
    /// The first map, and the later ones of the handover.
    maps: Vec<ShardMap>,
    mishaps: u8,
    bugs: Bugs,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Cluster {
    machines: Vec<Machine>,
    /// The index of the committed map.
    map: usize,
    /// For each client: its attempt, the map of its coordinator, and whether a commit was sent.
    attempts: Vec<Option<(Coordinator, usize, bool)>>,
    duties: BTreeMap<Duty, Request>,
    aborts: Vec<Request>,
    late: Vec<(GroupId, Request, Option<usize>)>,
    mishaps: u8,
    /// The keys after the committed transactions, executed one by one, and which those are.
    expected: Values,
    committed: Vec<bool>,
    is_wrong: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Sender {
    Client(usize),
    Duty(Duty),
    Abort(usize),
}

#[derive(Clone, Debug, PartialEq)]
enum ModelAction {
    Call(Sender),
    LoseReply(Sender),
    Delay(Sender),
    Arrive(usize),
    LearnMap(usize),
    GiveUp(usize),
    Retry(usize),
}

fn plain(results: &[OperationResult]) -> Vec<Option<&[u8]>> {
    let value = |result| match result {
        &OperationResult::Value(Some(ref stored)) => Some(&stored.value[..]),
        _ => None,
    };
    results.iter().map(value).collect()
}

impl Protocol {
    /// Two shards that meet at `na`. The keys from `moved` to the end of their shard are handed over.
    fn new(transactions: Vec<Transaction>, moved: Option<&str>, mishaps: u8) -> Protocol {
        let voters = [1].into();
        let mut maps = vec![ShardMap::founding(2, &[1].into())];
        if let Some(key) = moved {
            let split = maps[0].split(bytes(key), vec![], &voters);
            let started =
                split.or_else(|_| maps[0].relocate(key.as_bytes(), vec![], &voters)).unwrap();
            let switched = started.switched().unwrap();
            maps = vec![started, switched.clone(), switched.cleared()];
        }
        Protocol { transactions, maps, mishaps, bugs: Bugs::NONE }
    }

    fn coordinator(&self, client: usize, attempt: u8) -> Coordinator {
        let session = SessionTag { session: client as u64 + 1, sequence: 1, acknowledged: 0 };
        let id = id(10 * (client as u64 + 1) + u64::from(attempt));
        Coordinator::new(id, session, self.transactions[client].clone())
    }

    /// Returns the next request of every duty that runs or could start.
    fn duties(&self, cluster: &Cluster) -> BTreeMap<Duty, Request> {
        let bugs = &mut SeededBugs { enabled: self.bugs, marks: Vec::new() };
        let handover =
            self.maps[cluster.map].handover.iter().map(|handover| handover.duty(1 << 20));
        let mut duties: BTreeMap<_, _> = handover.collect();
        for machine in &cluster.machines {
            duties.extend(machine.deliveries());
            duties.extend(machine.prepared.keys().filter_map(|id| machine.inquiry(*id, bugs)));
        }
        duties.extend(cluster.duties.clone());
        duties
    }

    /// Executes a request, and compares any transaction that it decides with `expected`.
    fn execute(
        &self,
        cluster: &mut Cluster,
        call: &(GroupId, Request, Option<usize>),
    ) -> Option<Response> {
        let (group, request, client) = call;
        let bugs = &mut SeededBugs { enabled: self.bugs, marks: Vec::new() };
        let response = cluster.machines[*group as usize - 1].execute(request, bugs).ok()?;
        if let (Response::Executed(Some(result)), Some(client)) = (&response, *client) {
            let transaction = &self.transactions[client];
            let expected = values::execute(&mut cluster.expected, 1, &transaction.then).unwrap();
            let is_second =
                !transaction.is_read() && std::mem::replace(&mut cluster.committed[client], true);
            cluster.is_wrong |= is_second || plain(&expected) != plain(&result.results);
        }
        Some(response)
    }

    fn send(
        &self,
        cluster: &mut Cluster,
        sender: &Sender,
    ) -> Option<(GroupId, Request, Option<usize>)> {
        let (request, map, client) = match sender {
            Sender::Client(client) => {
                let (coordinator, map, is_doubtful) = cluster.attempts[*client].as_mut()?;
                let request = coordinator.request(&self.maps[*map]).0.clone();
                *is_doubtful |= coordinator.is_committing();
                (request, *map, Some(*client))
            }
            Sender::Duty(duty) => (self.duties(cluster).remove(duty)?, cluster.map, None),
            Sender::Abort(place) => (cluster.aborts[*place].clone(), cluster.map, None),
        };
        Some((request.addressee(&self.maps[map])?.group, request, client))
    }

    /// Sends a request and handles its response. Returns `None` if the request is refused.
    fn call(&self, cluster: &mut Cluster, sender: &Sender) -> Option<()> {
        let call = self.send(cluster, sender)?;
        let response = self.execute(cluster, &call)?;
        match sender {
            Sender::Client(client) => {
                if let Some((_, aborts)) = cluster.attempts[*client].as_mut()?.0.advance(response) {
                    cluster.attempts[*client] = None;
                    cluster.aborts.extend(aborts);
                }
            }
            Sender::Duty(duty) => match follow_up(&call.1, response) {
                Some(next) => drop(cluster.duties.insert(duty.clone(), next)),
                None => {
                    cluster.duties.remove(duty);
                    cluster.map += usize::from(matches!(duty, Duty::Fill(_) | Duty::Clear(_)));
                }
            },
            Sender::Abort(place) => drop(cluster.aborts.remove(*place)),
        }
        Some(())
    }

    /// Checks that the duties alone, with all coordinators dead, finish everything and lose nothing.
    fn recovers(&self, cluster: &Cluster) -> bool {
        let mut cluster = cluster.clone();
        for _ in 0..50 {
            let duties = self.duties(&cluster);
            if duties.is_empty() {
                let stored = |key| {
                    let machine =
                        &cluster.machines[self.maps[cluster.map].shard_of(key).group as usize - 1];
                    machine.values.get(key).map(|stored| &stored.value)
                };
                let keys = ["a", "b", "y", "z"].map(str::as_bytes);
                return keys
                    .into_iter()
                    .all(|key| stored(key) == cluster.expected.get(key).map(|s| &s.value));
            }
            for duty in duties.into_keys() {
                self.call(&mut cluster, &Sender::Duty(duty));
            }
        }
        false
    }
}

impl Model for Protocol {
    type State = Cluster;
    type Action = ModelAction;

    fn init_states(&self) -> Vec<Cluster> {
        let clients = 0..self.transactions.len();
        vec![Cluster {
            machines: (1..=3).map(|group| Machine::new(self.maps[0].first_range(group))).collect(),
            map: 0,
            attempts: clients
                .clone()
                .map(|client| Some((self.coordinator(client, 0), 0, false)))
                .collect(),
            duties: BTreeMap::new(),
            aborts: Vec::new(),
            late: Vec::new(),
            mishaps: 0,
            expected: Values::new(),
            committed: clients.map(|_| false).collect(),
            is_wrong: false,
        }]
    }

    fn actions(&self, cluster: &Cluster, steps: &mut Vec<ModelAction>) {
        let clients = 0..self.transactions.len();
        let duties = self.duties(cluster).into_keys().map(Sender::Duty);
        let aborts = (0..cluster.aborts.len()).map(Sender::Abort);
        let may_fail = cluster.mishaps < self.mishaps;
        for sender in clients.clone().map(Sender::Client).chain(duties).chain(aborts) {
            if may_fail {
                steps.extend([
                    ModelAction::LoseReply(sender.clone()),
                    ModelAction::Delay(sender.clone()),
                ]);
            }
            steps.push(ModelAction::Call(sender));
        }
        steps.extend((0..cluster.late.len()).map(ModelAction::Arrive));
        for client in clients {
            steps.extend([ModelAction::LearnMap(client), ModelAction::GiveUp(client)]);
            steps.extend(may_fail.then_some(ModelAction::Retry(client)));
        }
    }

    fn next_state(&self, before: &Cluster, step: ModelAction) -> Option<Cluster> {
        let mut cluster = before.clone();
        cluster.mishaps += u8::from(matches!(
            step,
            ModelAction::LoseReply(_) | ModelAction::Delay(_) | ModelAction::Retry(_)
        ));
        match step {
            ModelAction::Call(sender) => self.call(&mut cluster, &sender)?,
            ModelAction::LoseReply(sender) => {
                let call = self.send(&mut cluster, &sender)?;
                self.execute(&mut cluster, &call)?;
            }
            ModelAction::Delay(sender) => {
                let call = self.send(&mut cluster, &sender)?;
                cluster.late.push(call);
            }
            ModelAction::Arrive(place) => {
                let call = cluster.late.remove(place);
                self.execute(&mut cluster, &call)?;
            }
            ModelAction::LearnMap(client) => {
                cluster.attempts[client].as_mut()?.1 = cluster.map.min(1)
            }
            ModelAction::GiveUp(client) => {
                let (coordinator, ..) =
                    cluster.attempts[client].take().filter(|attempt| !attempt.2)?;
                cluster.aborts.extend(coordinator.aborts());
            }
            ModelAction::Retry(client) => {
                cluster.attempts[client] =
                    Some((self.coordinator(client, cluster.mishaps), 0, false));
            }
        }
        Some(cluster)
    }

    fn properties(&self) -> Vec<Property<Protocol>> {
        vec![
            Property::always("serializable, and once", |_, cluster: &Cluster| !cluster.is_wrong),
            Property::always("atomic, and never stuck", Protocol::recovers),
            Property::sometimes("everything commits", |protocol: &Protocol, cluster: &Cluster| {
                let mut clients = protocol.transactions.iter().zip(&cluster.committed);
                clients.all(|(transaction, committed)| *committed || transaction.is_read())
                    && cluster.map + 1 == protocol.maps.len()
            }),
        ]
    }
}

fn two_writers() -> Vec<Transaction> {
    vec![
        transaction([read("a"), append("b", "1"), append("y", "1"), append("z", "1")]),
        transaction([append("a", "2"), read("z")]),
    ]
}

fn writer_and(other: Transaction) -> Vec<Transaction> {
    vec![two_writers().remove(0), other]
}

fn assert_holds(protocol: Protocol) {
    let checker = protocol.checker().spawn_dfs().join();
    println!("{} states", checker.unique_state_count());
    checker.assert_properties();
}

#[test]
fn two_transactions_are_serializable_and_atomic_after_a_mishap() {
    assert_holds(Protocol::new(two_writers(), None, 1));
}

#[test]
fn a_transaction_is_atomic_beside_any_handover_after_a_mishap() {
    for moved in ["", "b", "na", "z"] {
        assert_holds(Protocol::new(vec![two_writers().remove(0)], Some(moved), 1));
    }
}

#[test]
#[ignore = "takes minutes; the night runs it"]
fn two_transactions_are_serializable_beside_any_handover() {
    assert_holds(Protocol::new(two_writers(), None, 2));
    for moved in ["", "b", "na", "z"] {
        assert_holds(Protocol::new(two_writers(), Some(moved), 1));
    }
}

#[test]
fn the_model_checker_finds_the_bugs_of_the_protocol() {
    use LayerBug::*;
    let alone = || vec![two_writers().remove(0)];
    for (bug, transactions, moved, mishaps) in [
        (LockReleasedEarly, writer_and(transaction([append("a", "2")])), None, 0),
        (ReadPassesPrepare, writer_and(transaction([read("b")])), None, 0),
        (ShardAbortsAlone, alone(), None, 0),
        (MovedRangeServes, writer_and(transaction([read("z")])), Some("z"), 0),
        (SplitDropsSessions, alone(), Some("z"), 1),
        (HandoverSkipsLocks, alone(), Some("b"), 0),
        (HandoverMissesChanges, alone(), Some("z"), 0),
    ] {
        let protocol = Protocol::new(transactions, moved, mishaps);
        let protocol = Protocol { bugs: Bugs::NONE.with_layer(bug), ..protocol };
        let found = protocol.checker().spawn_dfs().join().discoveries();
        assert!(found.into_keys().any(|property| property != "everything commits"), "{bug}");
    }
}
