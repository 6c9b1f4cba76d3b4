//! One connection through the proxy: the caller's socket, the target's socket, and a flow in each direction.
//!
//! A single task owns the connection. The connection first *hangs* while the caller's link is held. On a shared port,
//! where the proxy must accept every connection to identify its caller, it also hangs while the plan leaves that caller
//! unanswered. Then the task *dials* the target, and finally *carries* bytes until both directions have ended. If the
//! target cannot be reached, the caller gets a reset, subject to the rule of the link from the target to the caller.
//!
//! Connections are polled by hand, because `select!` needs a lock and an allocation for each wait,
//! and more system calls.

use super::active_plan::ActivePlan;
use super::counters::count;
use super::direction::{Caller, Direction};
use super::flow::{CHUNK_BYTES, Flow, FlowInterest, StreamEnd};
use super::proxy_socket::ProxySocket;
use super::route::Route;
use super::shared::Registration;
use faults::AcceptPolicy;
use history::NodeId;
use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use tokio::time::{Instant, Sleep, sleep_until};

thread_local! {
    /// The buffer for all reads. It is never borrowed across an await.
    static READ_BUFFER: RefCell<Vec<u8>> = RefCell::new(vec![0; CHUNK_BYTES]);
}

/// One connection through the proxy.
pub(super) struct Connection {
    active_plan: ActivePlan,
    /// Wakes this connection's task when the plan changes.
    waker: Option<Waker>,
    /// Expires when queued data is due.
    timer: Option<Pin<Box<Sleep>>>,
    dialler: ProxySocket,
    target: ProxySocket,
    /// From the dialler to the target.
    forth: Flow,
    /// From the target to the dialler.
    back: Flow,
    /// The caller, if the connection was accepted only to identify the caller.
    identified_caller: Option<Caller>,
    registration: Registration,
}

impl Connection {
    /// Creates a connection. `connection_seed` identifies the connection in random draws.
    pub(super) fn new(
        dialler: ProxySocket,
        directions: [Direction; 2],
        connection_seed: u64,
        active_plan: &ActivePlan,
        registration: Registration,
    ) -> Self {
        let [forth, back] = directions.map(|direction| {
            Flow::new(direction, connection_seed, registration.forwarded_bytes.clone(), active_plan)
        });
        count(&forth.counters().dialled);
        Self {
            active_plan: active_plan.clone(),
            waker: None,
            timer: None,
            dialler,
            target: ProxySocket::absent(),
            forth,
            back,
            identified_caller: None,
            registration,
        }
    }

    /// Marks the connection as accepted only to identify the caller. It then hangs if the plan leaves the caller
    /// unanswered.
    pub(super) fn with_identified_caller(mut self, caller: Caller) -> Self {
        self.identified_caller = Some(caller);
        self
    }

    /// Connects to `node` over this route, and carries bytes until the connection ends.
    pub(super) async fn run(mut self, node: NodeId, route: Rc<Route>) {
        let may_dial = self.hang().await;
        if may_dial {
            if self.dialler.was_reset() {
                return;
            }
            let stream = route.dial(node, self.active_plan.shared()).await;
            if let Some(stream) = stream {
                count(&self.forth.counters().opened);
                self.target = ProxySocket::new(stream);
            } else {
                count(&self.forth.counters().refused);
                self.back.abort(Instant::now());
            }
        } else {
            self.back.abort(Instant::now());
        }
        // After an abort, this delivers the reset to the caller.
        poll_fn(|context| self.carry(context)).await;
    }

    /// Waits until the caller's link lets the connection through. Returns `false` if a heal resets the connection
    /// instead.
    async fn hang(&mut self) -> bool {
        if self.waits() {
            count(&self.forth.counters().hung);
        }
        if self.is_unanswered() {
            count(&self.forth.counters().accepted_to_identify);
            if self.back.holds() && !self.forth.holds() {
                count(&self.back.counters().hung);
            }
        }
        poll_fn(|context| {
            self.watch(context);
            let is_reset_by_heal = self.refresh();
            if is_reset_by_heal {
                Poll::Ready(false)
            } else if self.waits() {
                Poll::Pending
            } else {
                Poll::Ready(true)
            }
        })
        .await
    }

    fn waits(&self) -> bool {
        self.forth.holds() || self.is_unanswered()
    }

    /// Returns whether the plan would have left this connection attempt unanswered.
    fn is_unanswered(&self) -> bool {
        self.identified_caller
            .is_some_and(|caller| self.active_plan.accept(caller) == AcceptPolicy::Hang)
    }

    /// Registers this task to be woken when the plan changes. This must happen before the plan is read, so that no
    /// change is missed.
    fn watch(&mut self, context: &Context<'_>) {
        if !self.waker.as_ref().is_some_and(|waker| waker.will_wake(context.waker())) {
            self.active_plan.wake(self.registration.id, context.waker());
            self.waker = Some(context.waker().clone());
        }
    }

    /// Picks up any change of the plan. Returns `true` if a heal resets this connection.
    fn refresh(&mut self) -> bool {
        let mut cut = false;
        for flow in [&mut self.forth, &mut self.back] {
            if flow.refresh(&self.active_plan) {
                count(&flow.counters().reset);
                cut = true;
            }
        }
        if cut {
            let now = Instant::now();
            self.forth.abort(now);
            self.back.abort(now);
        }
        cut
    }

    /// Moves bytes until both directions have ended.
    fn carry(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.watch(context);
        loop {
            self.refresh();
            let (forth, back) = self.step();
            if self.is_over() {
                return Poll::Ready(());
            }
            if forth.again || back.again {
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            let wake = [forth.wake, back.wake].into_iter().flatten().min();
            // Poll both sides, so that either can wake the task.
            let is_dialler_ready = self.dialler.is_ready(forth.read, back.write, context);
            let is_target_ready = self.target.is_ready(back.read, forth.write, context);
            let has_work = is_dialler_ready || is_target_ready || self.is_due(wake, context);
            if !has_work {
                return Poll::Pending;
            }
        }
    }

    /// Returns whether the time `wake` has come. If not, the task is woken at that time.
    fn is_due(&mut self, wake: Option<Instant>, context: &mut Context<'_>) -> bool {
        let Some(wake) = wake else { return false };
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(wake)));
        if timer.deadline() != wake {
            timer.as_mut().reset(wake);
        }
        timer.as_mut().poll(context).is_ready()
    }

    /// Runs one step of both directions, without waiting.
    fn step(&mut self) -> (FlowInterest, FlowInterest) {
        let dialler = &mut self.dialler;
        let target = &mut self.target;
        let before = (dialler.broken, target.broken);
        let now = Instant::now();
        let (mut forth, back) = READ_BUFFER.with_borrow_mut(|scratch| {
            let forth = self.forth.step(dialler, target, &self.active_plan, scratch, now);
            (forth, self.back.step(target, dialler, &self.active_plan, scratch, now))
        });
        // If a socket has just failed, step both directions again: one of them may have to propagate the failure to the
        // other socket.
        forth.again |= before != (dialler.broken, target.broken);
        (forth, back)
    }

    /// Returns whether nothing is left to deliver to either side. Closes both sockets if both directions ended
    /// normally.
    fn is_over(&mut self) -> bool {
        if self.dialler.is_gone() && self.target.is_gone() {
            return true;
        }
        let finished = Some(StreamEnd::Finish);
        if self.forth.done() == finished && self.back.done() == finished {
            self.dialler.close();
            self.target.close();
            return true;
        }
        false
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.active_plan.forget(self.registration.id);
    }
}
