//! The loop of the proxy's thread. It owns the ports, and changes the plan when a command arrives or a link flaps.

use super::active_plan::ActivePlan;
use super::port::{self, Port, PortWithCallers};
use super::shared::Shared;
use faults::{AppliedPlan, NetworkPlan};
use history::NodeId;
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

pub(super) type Reply = std::io::Result<AppliedPlan>;

/// A change of the plan.
pub(super) enum Command {
    Apply(NetworkPlan, oneshot::Sender<Reply>),
    Power { node: NodeId, is_on: bool, reply: oneshot::Sender<Reply> },
    Release,
    Base(NetworkPlan, oneshot::Sender<Reply>),
}

/// Runs on the proxy's thread until the proxy is dropped.
pub(super) async fn serve(
    shared: Arc<Shared>,
    open: Vec<PortWithCallers>,
    mut inbox: mpsc::Receiver<Command>,
) {
    // Registering a port only fails when out of file descriptors. The proxy needs all of its ports, so the thread exits,
    // and every later command fails with `ProxyError::Gone`.
    let ports = open.into_iter().map(|port| Port::new(port).map(Rc::new));
    let Ok(ports) = ports.collect::<Result<Vec<_>, _>>() else { return };

    let active_plan = ActivePlan::new(shared);
    for port in &ports {
        tokio::task::spawn_local(port::listen(Rc::clone(port), active_plan.clone()));
    }

    loop {
        let command = tokio::select! {
            command = inbox.recv() => command,
            () = until(active_plan.next_flap()) => {
                // If a port cannot be updated now, the next plan retries and reports the error.
                let _ = change_plan(&active_plan, &ports, || active_plan.flap());
                continue;
            }
        };

        match command {
            None => return,
            Some(Command::Apply(plan, reply)) => {
                // The caller may have given up waiting, but the plan is in effect anyway.
                let _ = reply.send(change_plan(&active_plan, &ports, || active_plan.apply(plan)));
            }
            Some(Command::Power { node, is_on, reply }) => {
                let _ = reply
                    .send(change_plan(&active_plan, &ports, || active_plan.set_power(node, is_on)));
            }
            Some(Command::Release) => {
                drop(change_plan(&active_plan, &ports, || active_plan.release()))
            }
            Some(Command::Base(plan, reply)) => {
                let _ =
                    reply.send(change_plan(&active_plan, &ports, || active_plan.set_base(plan)));
            }
        }
    }
}

/// Makes a change of the plan, and lets every port follow it, even after an error. Returns the first error.
fn change_plan(
    active_plan: &ActivePlan,
    ports: &[Rc<Port>],
    change: impl FnOnce() -> AppliedPlan,
) -> Reply {
    // `change` returns a reading of the counters, so bring them up to date first.
    for port in ports {
        port.update_counters(active_plan.shared());
    }
    let applied = change();
    let mut outcome = Ok(());
    for port in ports {
        // A port with several callers always listens, and applies the plan to each accepted
        // connection.
        if let Some(caller) = port.only_caller() {
            let followed = port.set(active_plan.accept(caller), active_plan);
            outcome = outcome.and(followed);
        }
    }
    outcome.map(|()| applied)
}

async fn until(time: Option<tokio::time::Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time).await,
        None => std::future::pending().await,
    }
}
