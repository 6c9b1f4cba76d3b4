//! Asks all nodes for their views, and finds the leader among them.
//!
//! The nodes tell each other their client addresses, so one running node in `--nodes` is enough. A node at such an
//! address counts only if it has the identity that was expected there.

use crate::client::endpoints::Endpoints;
use records::values::exit::Failure;
use reference::members::{self, NodeView};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::task::JoinSet;

/// The views of the nodes that answered, each with the address at which it was reached.
pub(in crate::client) struct Survey {
    pub(in crate::client) views: Vec<(SocketAddr, NodeView)>,
    /// Why the other addresses of `--nodes` did not answer.
    pub(in crate::client) errors: Vec<String>,
    /// The members whose logs end before an entry that they have confirmed to the leader.
    pub(super) forgetful: Vec<u64>,
}

impl Survey {
    /// Asks the nodes of `--nodes`, then the other members that these name, and finds those that have lost entries.
    pub(in crate::client) async fn take(endpoints: &Endpoints) -> Self {
        let given: BTreeSet<SocketAddr> = endpoints.addresses.iter().copied().collect();
        let mut survey = Self::ask(&given, endpoints.attempt()).await;
        let unasked = &survey.addresses_of_missing_members() - &given;
        let mut others = Self::ask(&unasked, endpoints.attempt()).await.views;
        others.retain(|(_, other)| survey.knows(other));
        survey.views.append(&mut others);
        if let Ok((_, leader)) = survey.leader(endpoints) {
            let lacks_entries = |(_, own): &&(SocketAddr, NodeView)| has_lost_entries(own, leader);
            let suspects = survey.views.iter().filter(lacks_entries).map(|(address, _)| *address);
            // Only an answer that is later than the leader's proves the loss.
            let again = Self::ask(&suspects.collect(), endpoints.attempt()).await.views;
            survey.forgetful = again.iter().filter(lacks_entries).map(|(_, own)| own.id).collect();
        }
        survey
    }

    /// Returns the client addresses of the members that some view names, but that have not answered.
    fn addresses_of_missing_members(&self) -> BTreeSet<SocketAddr> {
        let mut addresses = BTreeSet::new();
        for member in self.views.iter().flat_map(|(_, view)| &view.members) {
            let has_answered =
                self.views.iter().any(|(_, view)| Some(view.identity) == member.identity);
            if !has_answered {
                addresses.extend(member.client);
            }
        }
        addresses
    }

    /// Returns whether any node that has answered knows `other`.
    fn knows(&self, other: &NodeView) -> bool {
        self.views.iter().any(|(_, view)| view.knows(other))
    }

    /// Asks these addresses at the same time. The answers are ordered by address.
    async fn ask(addresses: &BTreeSet<SocketAddr>, limit: Duration) -> Self {
        let calls = addresses.iter().copied();
        let calls =
            calls.map(|address| async move { (address, members::view(address, limit).await) });
        let mut answers = calls.collect::<JoinSet<_>>().join_all().await;
        answers.sort_by_key(|(address, _)| *address);
        let mut survey = Self { views: Vec::new(), errors: Vec::new(), forgetful: Vec::new() };
        for (address, answer) in answers {
            match answer {
                Ok(view) => survey.views.push((address, view)),
                Err(why) => survey.errors.push(format!("{address}: {why}")),
            }
        }
        survey
    }

    /// Returns the members of `view` that report a full disk or have lost entries.
    pub(super) fn impaired(&self, view: &NodeView) -> Vec<u64> {
        let views = self.views.iter().map(|(_, own)| own);
        let full = views.filter(|own| own.is_disk_full && view.knows(own)).map(|own| own.id);
        full.chain(self.forgetful.iter().copied()).collect()
    }

    /// Returns the leader of the highest term.
    ///
    /// # Errors
    /// When no node leads, or when the leaders of two clusters answered.
    pub(in crate::client) fn leader(
        &self,
        endpoints: &Endpoints,
    ) -> Result<&(SocketAddr, NodeView), Failure> {
        let leaders = || self.views.iter().filter(|(_, view)| view.is_leader());
        let Some(newest) = leaders().max_by_key(|(_, view)| view.term) else {
            return Err(self.no_leader(endpoints));
        };
        let (address, view) = newest;
        match leaders().find(|(_, other)| !view.knows(other)) {
            Some((other, _)) => {
                let message = format!("{address} and {other} lead different clusters");
                Err(Failure::usage(message).hint("name the nodes of one cluster in `--nodes`"))
            }
            None => Ok(newest),
        }
    }

    fn no_leader(&self, endpoints: &Endpoints) -> Failure {
        let answers = self.views.iter().map(|(address, view)| match view.leader {
            Some(leader) => format!("{address}: node {} follows node {leader}", view.id),
            None => format!("{address}: node {} knows no leader", view.id),
        });
        let failure = endpoints.failure("not done: no leader answered");
        let hint = "if a majority is lost for good, see `harness help operations`";
        failure.details(answers.chain(self.errors.iter().cloned())).hint(hint)
    }
}

/// Checks whether a follower's `own` log is shorter than its leader believes.
fn has_lost_entries(own: &NodeView, leader: &NodeView) -> bool {
    leader.knows(own)
        && own.term <= leader.term
        && leader.member(own.id).is_some_and(|member| member.stored > own.last)
}
