//! Declares each key of a system file: its parser, its example for errors, its rules and its row in the manual.
//!
//! A parser runs only if the file has its key. The defaults are in `Description::new` and `KindKeys::default`.
//!
//! A file states `udp` itself, because a plan must not depend on what a run sees. Plain files keep
//! the harness's working directory, because such files may name paths relative to it.

use super::super::template::Scope::{Cluster, Node, Probe, Process};
use super::entry::{Entry, Parsed};
use super::kinds::{self, KindKeys};
use super::{
    Description, claims, client, general, lifecycle, own_faults, programs, service, workloads,
};
use Rule::{BesideClients, MayNameVariable, NeedsOwnClient, NotForContainers, ReadFirst, Required};

const SET_BY_COMPOSE: Rule = NotForContainers("the compose file says how its containers run");
pub(crate) const NO_RELAYS: &str =
    "the relay for gRPC messages cannot run inside a container; start the nodes from a system file";
const SET_BY_IMAGE: Rule = NotForContainers("the image and the compose file say this");

/// All keys. They are read in this order, so a parser may use what the keys above it have set.
pub(super) static KEYS: &[Key] = &[
    Key::of_system("name", general::name)
        .example(r#"name = "my-store""#)
        .rules(&[Required, ReadFirst])
        .meaning("a name of lower-case letters, digits and `-`"),
    Key::of_system("about", |entry, file| set(&mut file.about, entry.line()))
        .example(r#"about = "what it is, in one sentence""#)
        .rules(&[Required])
        .meaning("a description in one sentence"),
    Key::of_kind("start", |entry, kind| set(&mut kind.start, entry.command(Node)))
        .example(r#"start = ["my-store", "--listen", "{address}:7001", "--data", "{data}"]"#)
        .rules(&[Required, SET_BY_COMPOSE])
        .meaning("the command that [runs a node](#the-life-of-a-node)"),
    Key::of_system("client", client::read)
        .example(r#"client = ["python3", "{here}/my_client.py"], or client = { protocol = "redis" }"#)
        .rules(&[Required, BesideClients])
        .meaning("the command of the [client](clients.md), or a table that [names a protocol](protocols.md). A test with a client in Rust, or with a program as its workload, needs none"),
    Key::of_kind("ports", |entry, kind| set(&mut kind.ports, kinds::ports(entry)))
        .example("ports = { peers = [7000], client = 7001 }, each from 1 to 65535")
        .rules(&[Required])
        .meaning("`client`: the port for clients. `peers`: the ports on which nodes call each other"),
    Key::of_system("version", |entry, file| set(&mut file.version, general::version(entry)))
        .example(r#"version = "1.2", or a command: version = ["my-store", "--version"]"#)
        .meaning("the system's version as a text, or a command that prints it as a list"),
    Key::of_kind("running_version", |entry, kind| set(&mut kind.running_version, entry.command(Node).map(Some)))
        .example(r#"running_version = ["my-cli", "--host={address}", "version"]"#)
        .meaning("a command that gives [evidence of an upgrade](#upgrades)"),
    Key::of_system("needs", |entry, file| set(&mut file.needs, entry.parse()))
        .example(r#"needs = { python3 = "python3" }, a program and its package"#)
        .meaning("programs that must be on the PATH, each with its package"),
    Key::of_kind("stop", |entry, kind| set(&mut kind.stop, entry.command(Process).map(Some)))
        .example(r#"stop = ["kill", "-INT", "{pid}"]"#)
        .rules(&[SET_BY_COMPOSE])
        .meaning("a command that runs before SIGTERM: at the end of a run, in an upgrade and in an orderly stop. It gets half of the time until SIGKILL"),
    Key::of_kind("probe", |entry, kind| set(&mut kind.probe, entry.command(Probe).map(Some)))
        .example(r#"probe = ["python3", "{here}/my_probe.py", "{probe}"]"#)
        .rules(&[NeedsOwnClient])
        .meaning("the command of the [probe](clients.md#the-probe)"),
    Key::of_kind("environment", kinds::environment)
        .example(r#"environment = { LEVEL = "debug" }"#)
        .meaning("environment variables. Each is set for the commands that have all the placeholders in its value. It is an error if `setup` or a client reads `$NAME` and lacks one"),
    Key::of_system("powers", claims::powers)
        .example(r#"powers = ["cut", "kill", "pause"], or fewer, or with "disk""#)
        .rules(&[NeedsOwnClient])
        .meaning("a [claim](claims.md)"),
    Key::of_system("file_system", claims::file_system)
        .example(r#"file_system = "ext4", or file_system = "posix""#)
        .rules(&[NeedsOwnClient])
        .meaning(r#"what the [simulated disk](../reference/disks.md#the-simulated-disk) keeps in a power loss: `"ext4"` by default, or `"posix"`"#),
    Key::of_kind("survives", kinds::survives)
        .example(r#"survives = 1, or survives = "minority""#)
        .rules(&[NeedsOwnClient])
        .meaning("a [claim](claims.md#failover)"),
    Key::of_system("does_not_survive", claims::does_not_survive)
        .example(r#"does_not_survive = ["disk-full"], classes of faults"#)
        .meaning("a [claim](claims.md)"),
    Key::of_system("recovery_limit", claims::recovery_limit)
        .example(r#"recovery_limit = "60s""#)
        .rules(&[NeedsOwnClient])
        .meaning("a [claim](claims.md#recovery)"),
    Key::of_system("shared_network", |entry, file| set(&mut file.shareable, entry.parse()))
        .example("shared_network = true")
        .rules(&[NotForContainers("each container has a network of its own")])
        .meaning("`true` if nodes can [share a network](platforms.md#proxies)"),
    Key::of_system("workloads", workloads::names)
        .example(r#"workloads = ["kv", "append"]"#)
        .rules(&[NeedsOwnClient])
        .meaning("the [workloads](../reference/workloads.md#operations) that the client implements; by default `kv` and `register`. A run takes `kv`, or else the first. With `[]`, it needs `--model`"),
    Key::of_system("operations", workloads::operations)
        .example(r#"operations = ["read", "write"], and "cas" and "delete" if it has them"#)
        .rules(&[NeedsOwnClient])
        .meaning("the functions that the client implements; by default all but `abandon`. It may also lack `cas`, `delete`, `remove`, `contains`, `renew` and `revoke`"),
    Key::of_system("consistency", workloads::consistency)
        .example(r#"consistency = "serializable""#)
        .rules(&[NeedsOwnClient])
        .meaning("the promised [consistency model](../reference/workloads.md#promises), delivery or isolation level; by default the workload's"),
    Key::of_system("api", workloads::api)
        .example(r#"api.ignore = ["/uptime", "/consumers/*/idle"]"#)
        .rules(&[MayNameVariable, NeedsOwnClient])
        .meaning("`ignore`: the fields that the [workload `api`](own-model.md#fields-that-may-change) does not compare"),
    Key::of_kind("nodes", kinds::count)
        .example("nodes = 1")
        .meaning("the default of `--nodes`, otherwise 5. With 1, the default faults kill and pause that node, and it must keep its data"),
    Key::of_system("crashes", general::crashes)
        .example(r#"crashes = ["PANIC"], pieces of lines in a node's log"#)
        .meaning("texts that mean a crash if a node logs them, although its process lives on"),
    Key::of_kind("prepare", |entry, kind| set(&mut kind.prepare, entry.command(Node).map(Some)))
        .example(r#"prepare = ["my-store", "--create", "{data}"]"#)
        .rules(&[SET_BY_IMAGE])
        .meaning("a command that runs [before a node's first start](#the-life-of-a-node)"),
    Key::of_kind("restart", |entry, kind| set(&mut kind.restart, entry.command(Node).map(Some)))
        .example(r#"restart = ["my-store", "--recover", "{data}"]"#)
        .rules(&[SET_BY_COMPOSE])
        .meaning("the command that starts a node after a kill; by default `start`"),
    Key::of_kind("ready", |entry, kind| set(&mut kind.ready, lifecycle::ready(entry).map(Some)))
        .example(r#"ready = 7001, or a command: ready = ["my-cli", "--host", "{address}", "ping"]"#)
        .meaning("a port or a command that shows that a node [is ready](#the-life-of-a-node)"),
    Key::of_system("setup", |entry, file| set(&mut file.lifecycle.setup, entry.command(Cluster).map(Some)))
        .example(r#"setup = ["my-cli", "create-cluster", "{each:{address}:7001}"]"#)
        .rules(&[BesideClients])
        .meaning("a command that [sets up the cluster](#the-life-of-a-node)"),
    Key::of_system("start_limit", |entry, file| set(&mut file.lifecycle.start_limit, entry.limit()))
        .example(r#"start_limit = "5m""#)
        .meaning(r#"the time for each step of a start: `"2m"` by default, at most `"10m"`"#),
    Key::of_kind("user", |entry, kind| set(&mut kind.user, entry.line().map(Some)))
        .example(r#"user = "nobody""#)
        .rules(&[SET_BY_IMAGE])
        .meaning("the nodes' [user](#folders-and-users)"),
    Key::of_kind("files", |entry, kind| set(&mut kind.files, lifecycle::files(entry)))
        .example(r#"files = { "my.conf" = "id = {number}" }, a name and a text"#)
        .rules(&[SET_BY_IMAGE])
        .meaning("the [configuration files](#configuration-files) of a node"),
    Key::of_system("variables", |entry, file| file.lifecycle.read_variables(entry))
        .example(r#"variables = { sync = "always" }, a name and its default, or a list to choose from"#)
        .rules(&[ReadFirst])
        .meaning("the variables of [variants](#variants)"),
    Key::of_system("node", |entry, file| file.lifecycle.read_nodes(entry))
        .example(r#"node.n1.first_args = ["--bootstrap"], or its own start, restart, prepare or variables"#)
        .rules(&[SET_BY_COMPOSE])
        .meaning("[a node that differs](#a-node-that-differs)"),
    Key::of_system("durable", |entry, file| set(&mut file.claims.durable, entry.parse()))
        .example("durable = true")
        .rules(&[NeedsOwnClient])
        .meaning("a [claim](claims.md#durability)"),
    Key::of_system("survives_damage", |entry, file| set(&mut file.claims.survives_damage, entry.parse()))
        .example("survives_damage = true")
        .rules(&[NeedsOwnClient])
        .meaning("a [claim](claims.md#damaged-files)"),
    Key::of_system("survives_downgrade", |entry, file| set(&mut file.claims.survives_downgrade, entry.parse()))
        .example("survives_downgrade = true")
        .meaning("a [claim](claims.md)"),
    Key::of_system("detects_repeats", |entry, file| set(&mut file.claims.detects_repeats, entry.parse().map(Some)))
        .example("detects_repeats = true")
        .rules(&[MayNameVariable, NeedsOwnClient])
        .meaning("a [claim](claims.md#repeated-requests)"),
    Key::of_system("clock_skew", |entry, file| set(&mut file.claims.clocks.skew, entry.parse()))
        .example(r#"clock_skew = "any", or a bound such as "500ms", or "none""#)
        .meaning("how wrong a node's [clock](../reference/faults.md#clocks) may be"),
    Key::of_system("clock_drift_ppm", |entry, file| set(&mut file.claims.clocks.drift, entry.parse()))
        .example("clock_drift_ppm = 50000, which is 5 %")
        .meaning("how much a node's clock may drift, in parts per million"),
    Key::of_system("failover", general::failover)
        .example(r#"failover = "5s""#)
        .meaning("a [claim](claims.md#failover)"),
    Key::of_system("udp", |entry, file| set(&mut file.uses_udp, entry.parse()))
        .example("udp = true")
        .meaning("`true` if the nodes talk by UDP. Packet faults are then drawn first"),
    Key::of_system("grpc_peers", |entry, file| set(&mut file.claims.has_grpc_peers, entry.parse()))
        .example("grpc_peers = true")
        .rules(&[MayNameVariable, NotForContainers(NO_RELAYS)])
        .meaning("`true` if the nodes call each other by gRPC without TLS, which allows [`message` faults](../reference/faults.md#messages)"),
    Key::of_system("survives_replays", claims::survives_replays)
        .example("survives_replays = true")
        .rules(&[MayNameVariable, NotForContainers(NO_RELAYS)])
        .meaning("`true` if those gRPC messages may be repeated, and lost or reordered within a stream; needs `grpc_peers`"),
    Key::of_system("raft", claims::raft)
        .example(r#"raft = "raft.proto", or a table with proto = "raft.proto" and other names"#)
        .rules(&[MayNameVariable, NotForContainers(NO_RELAYS)])
        .meaning("the `.proto` file of the messages that must keep [Raft's rules](../start/raft.md#rules)"),
    Key::of_system("reach", |entry, file| set(&mut file.reach, general::reach(entry)))
        .example(r#"reach = ["127.0.0.1:9000"], TCP ports outside the test's network"#)
        .meaning("up to 16 TCP ports [outside the test](platforms.md#packets) that nodes and clients may call"),
    Key::of_system("own_folders", |entry, file| file.folders.read_own(entry))
        .example(r#"own_folders = ["/run", "/tmp", "/dev/shm"], or fewer"#)
        .meaning("which of `/run`, `/tmp` and `/dev/shm` each node [has for itself](../reference/disks.md#own-folders)"),
    Key::of_system("programs", |entry, file| set(&mut file.programs, programs::parse(entry)))
        .example(r#"programs = { workload = ["{here}/load.py"], check = ["{here}/check.py"] }, or with template = "FOLDER""#)
        .rules(&[BesideClients])
        .meaning("your own [`workload`, `template` and `check`](own-model.md#programs)"),
    Key::of_system("kind", kinds::read)
        .example(r#"kind.store = { nodes = 3, start = ["my-store"], ports = { peers = [7000] } }"#)
        .rules(&[MayNameVariable, NeedsOwnClient])
        .meaning("further [kinds of node](#kinds-of-node)"),
    Key::of_system("main_kind", |entry, file| set(&mut file.kinds[0].name, entry.name()))
        .example(r#"main_kind = "server", the name of the nodes that are not under `kind`"#)
        .rules(&[ReadFirst])
        .meaning("the name of the main kind; by default `name`"),
    Key::of_system("faults", |entry, file| set(&mut file.own_faults, own_faults::parse(entry, &file.kinds)))
        .example(r#"faults.compact = { inject = ["ctl", "compact"], evidence = ["ctl", "compacted"], loses_node = false }"#)
        .meaning("[faults of your own](../reference/faults.md#faults-of-your-own)"),
    Key::of_kind("restart_on", |entry, kind| set(&mut kind.restart_on, service::exit_codes(entry)))
        .example(r#"restart_on = [3], a list of exit codes, or "failure" for all errors"#)
        .rules(&[MayNameVariable, SET_BY_COMPOSE])
        .meaning("the exit codes after which a [service manager](#a-service-manager) starts a node again"),
    Key::of_kind("start_after", |entry, kind| set(&mut kind.start_after, entry.parse()))
        .example(r#"start_after = ["coordinator"], names of kinds"#)
        .rules(&[MayNameVariable, SET_BY_COMPOSE])
        .meaning("the kinds that must be ready before a node starts. The node waits up to `start_limit`"),
    Key::new("compose", Parser::Compose)
        .meaning("a [compose file](platforms.md#compose-files) in place of `start`"),
    Key::new("keep_data", Parser::Compose)
        .meaning("`true` lets containers write to [data that outlives the run](platforms.md#data)"),
];

/// The declaration of a key.
pub(crate) struct Key {
    pub(super) name: &'static str,
    pub(super) parser: Parser,
    /// Follows "write it like" in an error.
    pub(super) example: &'static str,
    rules: &'static [Rule],
    /// The text of the key's row in `docs/test/system-file.md`.
    #[cfg_attr(not(test), allow(dead_code))]
    pub(super) meaning: &'static str,
}

/// Checks the value of a key, and stores it.
#[derive(Clone, Copy)]
pub(super) enum Parser {
    /// The key holds for the whole system, and stands at the top of the file.
    System(fn(&Entry<'_>, &mut Description) -> Parsed),
    /// The key may also stand in a table `[kind.NAME]`.
    Kind(fn(&Entry<'_>, &mut KindKeys) -> Parsed),
    /// The module `compose` removes the key before the others are read. Without a compose file, the key is unknown.
    Compose,
}

/// What is special about a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    /// The top of the file must have the key.
    Required,
    /// The key defines names that commands use, so it is read before any command.
    ReadFirst,
    /// The key's commands run beside the clients, so the paths in their scripts must stay shared.
    BesideClients,
    /// A variable or a file may have the key's name. Every new key needs this rule, or it would break released files.
    MayNameVariable,
    /// With a compose file and no `client`, the built-in system decides the value.
    NeedsOwnClient,
    /// With a compose file, the key is refused for this reason.
    NotForContainers(&'static str),
}

impl Key {
    const fn new(name: &'static str, parser: Parser) -> Self {
        Self { name, parser, example: "", rules: &[], meaning: "" }
    }

    const fn of_system(
        name: &'static str,
        read: fn(&Entry<'_>, &mut Description) -> Parsed,
    ) -> Self {
        Self::new(name, Parser::System(read))
    }

    const fn of_kind(name: &'static str, read: fn(&Entry<'_>, &mut KindKeys) -> Parsed) -> Self {
        Self::new(name, Parser::Kind(read))
    }

    const fn example(self, example: &'static str) -> Self {
        Self { example, ..self }
    }

    const fn rules(self, rules: &'static [Rule]) -> Self {
        Self { rules, ..self }
    }

    const fn meaning(self, meaning: &'static str) -> Self {
        Self { meaning, ..self }
    }

    pub(crate) fn has(&self, rule: Rule) -> bool {
        self.rules.contains(&rule)
    }

    pub(super) fn is_of_kind(&self) -> bool {
        matches!(self.parser, Parser::Kind(_))
    }

    pub(crate) fn why_not_for_containers(&self) -> Option<&'static str> {
        self.rules.iter().find_map(|rule| match rule {
            NotForContainers(why) => Some(*why),
            _ => None,
        })
    }
}

/// Returns the keys that a file without `compose` may have.
pub(super) fn known() -> impl Iterator<Item = &'static Key> {
    KEYS.iter().filter(|key| !matches!(key.parser, Parser::Compose))
}

pub(crate) fn find(name: &str) -> Option<&'static Key> {
    known().find(|key| key.name == name)
}

fn set<T>(field: &mut T, value: Parsed<T>) -> Parsed {
    *field = value?;
    Ok(())
}
