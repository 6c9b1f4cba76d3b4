//! The released settings of a deployment, which name a system by the released traits, and the released methods that
//! show its proxies and disks.

use crate::hosts::HostSetup;
use crate::supervisor::Supervisor;
use crate::traffic::{FixedNetwork, Proxies};
use crate::{Deployment, NodePaths};
use faults::Hub;
use faults::message::Relays;
use history::NodeId;
use std::any::Any;
use std::collections::BTreeMap;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::PathBuf;
use systems::released::{self as system, NodeSettings, System};

#[derive(Clone)]
pub struct Settings {
    pub system: &'static dyn System,
    pub nodes: BTreeMap<NodeId, NodePaths>,
    pub node: NodeSettings,
    pub slow_node: Option<NodeId>,
    pub clock_shim: Option<PathBuf>,
    pub relays: bool,
    pub shared_network: bool,
}

impl From<Settings> for crate::Settings {
    fn from(old: Settings) -> Self {
        let Settings { system, nodes, node, slow_node, clock_shim, relays, shared_network } = old;
        let system = system::adapt(system);
        let node = node.into();
        Self { system, nodes, node, slow_node, clock_shim, relays, shared_network }
    }
}

systems::predecessor! {
    #[derive(Clone)]
    StartSettings of crate::StartSettings {
        clock: recording::recorder::RunClock,
        system: systems::SharedSystem,
        nodes: BTreeMap<NodeId, NodePaths>,
        node: systems::NodeSettings,
        slow_node: Option<NodeId>,
        relays: bool,
        shared_network: bool,
        has_proxies_in_namespaces: bool,
        folder: Option<records::RunFolder>,
        capture: Option<PathBuf>,
        hosts: Option<HostSetup>,
        has_disks: bool,
        recovery_limit: std::time::Duration,
    } new { typed_secrets: Vec::new(), first_start_node: None, calls: None, }
}

impl StartSettings {
    pub fn has_stamped_logs(&self) -> bool {
        crate::StartSettings::from(self.clone()).has_stamped_logs()
    }
}

impl From<crate::Settings> for StartSettings {
    fn from(settings: crate::Settings) -> Self {
        crate::StartSettings::from(settings).into()
    }
}

impl Deployment {
    #[must_use]
    pub fn system(&self) -> &'static dyn System {
        system::released(self.under_test())
    }

    /// # Panics
    /// The traffic does not go through proxies. It does in every deployment that is started from these settings.
    #[must_use]
    pub fn hub(&self) -> &Hub {
        &self.proxies().expect("the released settings always ask for proxies").hub
    }

    #[must_use]
    pub fn relays(&self) -> Option<&Relays> {
        self.proxies()?.relays.as_ref()
    }

    #[must_use]
    pub fn has_disks(&self) -> bool {
        self.launcher().disks().is_some_and(|disks| disks.are_mounted())
    }

    #[must_use]
    pub fn is_running(&self, node: NodeId) -> bool {
        self.live().contains(&node)
    }

    fn proxies(&self) -> Option<&Proxies> {
        let traffic: &dyn Any = self.traffic();
        let fixed = traffic.downcast_ref::<FixedNetwork>().map(|network| &network.proxies);
        fixed.or_else(|| traffic.downcast_ref())
    }
}

// The supervisor was released as unwind safe, which a lock without poisoning is not by itself.
impl RefUnwindSafe for Supervisor {}
impl UnwindSafe for Supervisor {}
