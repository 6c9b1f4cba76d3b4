//! The classes that a system defines itself, by commands.
//!
//! Such a class has the name that its user gave it, so it cannot be in the fixed list of classes. It is known only within
//! the scope of [`OwnClasses`]. Two systems in one process may therefore give one name different meanings.
//!
//! A class named `membership`, `transfer` or `snapshot` takes the place of the built-in one: it is drawn and checked like
//! that class, and is a part of the same recipes. This file says how the classes are drawn. `wipe` plays those that
//! delete a node's data, and `custom` plays all others.

mod custom;
mod wipe;

use super::{Membership, Snapshot, Transfer};
use crate::class_name;
use crate::entry::Entry;
use crate::environment::{CommandCall, CommandStep, Commands};
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load};
use crate::random::Random;
use crate::target::Target;
use history::NodeId;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

tokio::task_local! {
    static IN_SCOPE: OwnClasses;
}

/// The own classes of one system.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnClasses(Vec<&'static OwnClass>);

impl OwnClasses {
    /// Runs `work`, during which the [registry](crate::registry) also holds these classes.
    pub fn sync_scope<T>(self, work: impl FnOnce() -> T) -> T {
        IN_SCOPE.sync_scope(self, work)
    }

    /// Like [`sync_scope`](Self::sync_scope), for a future. Tasks that it spawns are outside the scope.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        IN_SCOPE.scope(self, work)
    }

    /// Returns the classes of the enclosing scope. Empty outside any scope.
    pub(super) fn in_scope() -> Vec<&'static OwnClass> {
        IN_SCOPE.try_with(|classes| classes.0.clone()).unwrap_or_default()
    }
}

impl FromIterator<&'static OwnClass> for OwnClasses {
    fn from_iter<I: IntoIterator<Item = &'static OwnClass>>(classes: I) -> Self {
        Self(classes.into_iter().collect())
    }
}

/// A fault class that is injected and healed by running the environment's [`Commands`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnClass {
    class: Class,
    loses_node: bool,
    target: Option<Target>,
    lasts: Option<Duration>,
}

/// The options of a class that [may repeat](OwnClass::may_repeat).
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct CommandOptions {
    /// Whether the commands are run again and again while the fault lasts.
    repeats: bool,
}

impl OwnClass {
    /// The name of the class in which a node loses its data and returns as the same member.
    pub const WIPE: &str = class_name::WIPE;

    /// Returns the class with these properties. The seed chooses the target and the duration if they are `None`. `kind`
    /// is needed if the system has several kinds of node.
    ///
    /// Schedules refer to classes for the life of the process, so equal classes share one value.
    #[must_use]
    pub fn new(
        name: &str,
        kind: Option<&str>,
        loses_node: bool,
        target: Option<Target>,
        lasts: Option<Duration>,
    ) -> &'static Self {
        static KNOWN: Mutex<Vec<&OwnClass>> = Mutex::new(Vec::new());
        let mut known = KNOWN.lock();
        for &own in known.iter() {
            let stated =
                (own.class.name, own.class.only_kind, own.loses_node, own.target, own.lasts);
            if stated == (name, kind, loses_node, target, lasts) {
                return own;
            }
        }

        let kind = kind.map(|kind| &*kind.to_owned().leak());
        let class = constants(name.to_owned().leak(), kind, loses_node, lasts);
        let class: &Self = Box::leak(Box::new(Self { class, loses_node, target, lasts }));
        known.push(class);
        class
    }

    /// Returns whether the faults of the class delete the data of their nodes.
    #[must_use]
    pub fn deletes_data(&self) -> bool {
        deletes_data(self.class.name)
    }

    pub(crate) fn set_repeating(how: &mut Value) {
        how["repeats"] = true.into();
    }

    /// Returns whether the faults of the class only give a node work, for as long as their commands take.
    fn may_repeat(&self) -> bool {
        self.class().power == Capability::Snapshot
            && !self.class().takes_down
            && self.lasts.is_none()
    }
}

fn deletes_data(name: &str) -> bool {
    name == OwnClass::WIPE || name == class_name::MEMBERSHIP
}

/// Returns the built-in class whose place a class with this name takes.
fn built_in(name: &str) -> Option<&'static dyn Fault> {
    let classes: [&dyn Fault; 3] = [&Membership, &Transfer, &Snapshot];
    classes.into_iter().find(|class| class.name() == name)
}

/// Derives the constants of an own class from what its system states.
fn constants(
    name: &'static str,
    only_kind: Option<&'static str>,
    loses_node: bool,
    lasts: Option<Duration>,
) -> Class {
    let takes_down = loses_node || deletes_data(name);
    // No capability stands for commands. These are the closest ones, and nothing checks that a system grants them.
    let power = if takes_down { Capability::Kill } else { Capability::Snapshot };
    let model = match built_in(name) {
        Some(built_in) => *built_in.class(),
        None if deletes_data(name) => Class {
            reproduction_step: "kill NODES, delete the data folder, and restart after TIME",
            fewest_nodes: (2, "a single node has no peer to catch up from"),
            ..Class::new(name, power)
        },
        None => Class {
            reproduction_step: format!("run the commands of the fault `{name}` on NODES, for TIME")
                .leak(),
            ..Class::new(name, power)
        },
    };

    Class {
        about: "runs the commands that the system names for it",
        reproduction_step: model.reproduction_step,
        fewest_nodes: model.fewest_nodes,
        is_own: true,
        only_kind,
        // A user who defines a fault wants it in every run.
        is_core: true,
        shortest_duration: lasts.unwrap_or_default(),
        heal_time: Duration::from_millis(if deletes_data(name) { 4000 } else { 500 }),
        takes_down,
        ..Class::new(name, model.power)
    }
}

impl Fault for OwnClass {
    fn class(&self) -> &Class {
        &self.class
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        if let Some(class) = built_in(self.class.name) {
            return class.draw(random, nodes, budget);
        }
        let drawn = if random.chance(50) { Target::Leader } else { Target::One };
        let duration = random.between(Duration::from_millis(300), Duration::from_secs(2));
        let draft = Draft::new(self.target.unwrap_or(drawn), nodes, self.lasts.unwrap_or(duration));
        if self.class().takes_down { draft } else { Draft { load: Load::Nodes(0), ..draft } }
    }

    fn load(&self, entry: &Entry, nodes: usize, _budget: &Budget) -> Load {
        Load::Nodes(if self.class().takes_down { entry.target.size(nodes) } else { 0 })
    }

    fn check(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Result<(), String> {
        if self.load(entry, nodes, budget).nodes() > budget.down {
            let target = entry.target;
            let most = budget.down;
            return Err(format!("`{target}` is more nodes than the {most} that may be lost"));
        }
        if self.may_repeat() {
            return entry.options_or_default::<CommandOptions>().map(drop);
        }
        let check = |class: &dyn Fault| class.check(entry, nodes, budget);
        built_in(self.class.name).map_or_else(|| entry.check_no_options(), check)
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            context.require_nodes()?;
            let player = Player::new(self, context)?;
            if self.deletes_data() { player.take_out().await } else { player.inject().await }
        })
    }

    fn sustain<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a mut Value,
    ) -> TryFuture<'a, ()> {
        Box::pin(async move {
            let player = Player::new(self, context)?;
            if self.deletes_data() {
                player.kill(seen).await
            } else if self.may_repeat() && context.options_or_default::<CommandOptions>()?.repeats {
                player.repeat(seen).await
            } else {
                player.observe(seen).await
            }
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            let player = Player::new(self, context)?;
            if self.deletes_data() { player.rebuild(seen).await } else { player.heal(seen).await }
        })
    }

    /// A harmless command must not excuse the corruption that made its heal fail.
    fn evidence_without_heal(
        &self,
        _context: &FaultContext<'_>,
        _seen: &Value,
    ) -> Option<FaultEvidence> {
        let evidence = json!({ "loses_node": self.class().takes_down });
        Some(FaultEvidence { effective: false, reason: String::new(), evidence })
    }
}

/// One fault of an own class, while it is played.
#[derive(Clone, Copy)]
struct Player<'a> {
    class: &'a OwnClass,
    context: &'a FaultContext<'a>,
    commands: &'a dyn Commands,
    /// The seed for the arguments of the commands.
    seed: u64,
}

impl<'a> Player<'a> {
    fn new(class: &'a OwnClass, context: &'a FaultContext<'a>) -> Result<Self, EnvironmentError> {
        let missing = || EnvironmentError("this system has no commands for faults".to_owned());
        let commands = context.environment.commands.ok_or_else(missing)?;
        Ok(Self { class, context, commands, seed: context.entry.seed })
    }

    /// Runs the command of a step for a node, and returns the last line that it printed.
    fn run(&self, step: CommandStep, node: NodeId, injected: &str) -> TryFuture<'a, String> {
        let class = self.class.class().name.to_owned();
        let injected = injected.to_owned();
        self.commands.run(node, CommandCall { class, step, injected, seed: self.seed })
    }

    fn permit_exits(&self, is_permitted: bool) {
        for &node in self.context.nodes {
            self.commands.permit_exit(node, is_permitted);
        }
    }
}

/// Returns a statement about a node, followed by what its command printed.
fn statement(node: NodeId, what: &str, printed: &str) -> String {
    if printed.is_empty() { format!("{node} {what}") } else { format!("{node} {what}: {printed}") }
}
