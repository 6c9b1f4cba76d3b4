//! A `System` and a `Workload` of a user's own, written only with the names that `harness` exports.

use super::{SERVER, check, connect, short};
use harness::systems::{
    Addressing, Budget, ClientObservers, ClientSettings, Failure, Installation, NodeCommand,
    NodeId, NodeSpec, Profile, Setting, System,
};
use harness::testing::workloads::{
    BoxFuture, Caller, CheckResult, ClientError, DecodeError, Generator, History, JudgeOptions,
    KvAnswer, KvClient, KvOperation, Operation, Outcome, Settings, Verdict, Violation,
};
use harness::testing::{Invocation, Test, Value, Workload, json};
use std::time::Duration;

/// One node of `examples/store.rs`.
struct Store(Profile);

impl Store {
    fn named(name: &str) -> Self {
        let mut profile = Profile::new(name, "one node");
        profile.nodes.addressing =
            Addressing::OneAddress { peers: vec![7000], client: 7000, unshared: None };
        Self(profile)
    }
}

impl System for Store {
    fn profile(&self) -> &Profile {
        &self.0
    }

    fn command(&self, spec: &NodeSpec) -> NodeCommand {
        let own = spec.addresses.unwrap().own.client.ip().to_string();
        let args = vec![own.clone(), own, spec.data.display().to_string()];
        NodeCommand { program: SERVER.clone(), args, env: Vec::new() }
    }

    fn client(&self, _: &ClientSettings, _: &ClientObservers) -> Box<dyn KvClient> {
        Box::new(InventingClient)
    }

    fn check_prerequisites(&self) -> Result<Installation, Failure> {
        Ok(Installation::new(Some("1.0".to_owned()), None))
    }

    fn check(&self, setting: Setting) -> Result<(), Failure> {
        match setting {
            Setting::Nodes(2..) => Err(Failure::usage("the store has one node")),
            _ => Ok(()),
        }
    }

    fn fault_budget(&self, _nodes: u16) -> Budget {
        Budget::default()
    }
}

/// Answers every read with a value that nobody has written.
struct InventingClient;

impl KvClient for InventingClient {
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        _deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        let is_read = matches!(operation, KvOperation::Read { .. });
        Box::pin(
            async move { Ok(if is_read { KvAnswer::Value(Some(-1)) } else { KvAnswer::Done }) },
        )
    }

    fn node(&self) -> Option<NodeId> {
        Some(NodeId(1))
    }
}

/// Promises only that a read returns nothing, or a value that some client wrote.
struct WrittenValues;

/// Writes and reads in turn.
struct Turns(u64);

impl Generator for Turns {
    fn next(&mut self, _: &Caller) -> Invocation {
        self.0 += 1;
        match self.0 % 2 {
            0 => Invocation::on_key("read", "k", Value::Null),
            _ => Invocation::on_key("write", "k", json!(self.0)),
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![Invocation::on_key("read", "k", Value::Null)]
    }
}

impl Workload for WrittenValues {
    fn name(&self) -> &'static str {
        "written-values"
    }

    fn about(&self) -> &'static str {
        "a read returns a value that was written"
    }

    fn check(&self) -> &'static str {
        "written"
    }

    fn functions(&self) -> &'static [&'static str] {
        &["read", "write"]
    }

    fn is_key_value(&self) -> bool {
        true
    }

    fn generator(&self, _: &Settings) -> Option<Box<dyn Generator>> {
        Some(Box::new(Turns(0)))
    }

    fn judge(&self, history: &History, _: &JudgeOptions<'_>) -> Result<CheckResult, DecodeError> {
        let operations = &history.operations;
        let is_written = |value: &Value| operations.iter().any(|write| write.input == *value);
        let is_invented = |read: &&Operation| {
            read.f == "read"
                && matches!(&read.outcome, Outcome::Ok { value, .. } if !is_written(value))
        };
        let Some(read) = operations.iter().find(is_invented) else {
            return Ok(CheckResult::default());
        };

        let violation = Violation {
            operations: vec![read.index],
            sentences: vec!["Nobody wrote the value of this read.".to_owned()],
            ..Violation::default()
        };
        Ok(CheckResult {
            ruling: Verdict::Invalid,
            violations: vec![violation],
            ..Default::default()
        })
    }

    fn describe(&self, operation: &Operation) -> String {
        format!("{} {}", operation.f, operation.input)
    }
}

#[test]
fn a_system_in_rust_is_judged_as_cautiously_as_a_file() {
    // The name of a built-in system must not lend it that system's checks.
    let outcome = short(Test::new(Store::named("etcd"))).nodes(1).client(connect).run();
    assert!(check(&outcome, "clients").is_some() && check(&outcome, "revisions").is_none());
    outcome.assert_valid();
}

#[test]
fn a_workload_in_rust_decides_the_verdict() {
    let test = || short(Test::new(Store::named("store"))).nodes(1).own_workload(&WrittenValues);
    test().client(connect).run().assert_valid();

    let outcome = test().run();
    assert_eq!(check(&outcome, "written"), Some(harness::testing::Verdict::Invalid), "{outcome}");
    outcome.assert_invalid();
}
