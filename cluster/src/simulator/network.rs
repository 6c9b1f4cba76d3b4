//! The network: one link for each ordered pair of nodes, each with its own random stream.

use super::random::{Purpose, Random};
use super::random_settings::RandomSettings;
use super::{ALL_NODES_MAX, Direction, MS, Plan, Time, place};
use crate::raft::NodeId;

/// All links between the nodes.
#[derive(Clone, Debug)]
pub(super) struct Network {
    links: Vec<Link>,
    loss: u64,
    repeat: u64,
    late: u64,
    late_by: Time,
    /// If set, messages are no longer lost, duplicated or delayed.
    pub(super) is_reliable: bool,
}

#[derive(Clone, Debug)]
struct Link {
    random: Random,
    cut_until: Time,
}

impl Network {
    pub(super) fn new(plan: &Plan, settings: &RandomSettings) -> Network {
        let link = |number| Link {
            random: Random::new(plan.seed, plan.episode, Purpose::Link(number)),
            cut_until: 0,
        };
        Network {
            links: (0..(ALL_NODES_MAX * ALL_NODES_MAX) as u64).map(link).collect(),
            loss: settings.loss,
            repeat: settings.repeat,
            late: settings.late,
            late_by: settings.late_by,
            is_reliable: false,
        }
    }

    fn link(&mut self, from: NodeId, to: NodeId) -> &mut Link {
        &mut self.links[place(from) * ALL_NODES_MAX + place(to)]
    }

    /// Sends a message. Returns the delay until it arrives, or `None` if it is lost. Also returns
    /// the delay of its duplicate, if there is one.
    pub(super) fn send(
        &mut self,
        now: Time,
        from: NodeId,
        to: NodeId,
    ) -> (Option<Time>, Option<Time>) {
        let Network { is_reliable, loss, repeat, late, late_by, .. } = *self;
        let Link { random, cut_until } = self.link(from, to);
        // Always draw the same number of random values, so that the fate of a message depends only
        // on its position in the link's sequence.
        let [fate_draw, delay_draw, copy_delay_draw] =
            [random.next(), random.next(), random.next()];
        if *cut_until > now {
            return (None, None);
        }

        let delay = |draw: u64, is_late: bool| {
            let usual = MS / 5 + draw % (3 * MS);
            let lateness_draw = draw >> 20;
            if is_late { usual + 20 * MS + lateness_draw % late_by } else { usual }
        };
        if is_reliable {
            return (Some(delay(delay_draw, /* is_late */ false)), None);
        }

        // One draw serves four decisions: each one shifts it by a different number of bits.
        let chance = |shift: u32, per_thousand: u64| (fate_draw >> shift) % 1000 < per_thousand;
        let is_lost = chance(0, loss);
        let is_late = chance(16, late);
        let is_repeated = chance(32, repeat);
        // At least a fifth of the duplicates are late, even if no original is.
        let is_copy_late = chance(48, late.max(200));

        let arrival = if is_lost { None } else { Some(delay(delay_draw, is_late)) };
        let copy = if is_repeated { Some(delay(copy_delay_draw, is_copy_late)) } else { None };
        (arrival, copy)
    }

    /// Checks whether the link is cut, so that messages sent now are lost.
    pub(super) fn is_cut(&mut self, now: Time, from: NodeId, to: NodeId) -> bool {
        self.link(from, to).cut_until > now
    }

    /// Cuts the links between the nodes that `inside` selects and all other nodes.
    pub(super) fn cut(
        &mut self,
        nodes: u64,
        inside: impl Fn(NodeId) -> bool,
        direction: Direction,
        until: Time,
    ) {
        for from in 1..=nodes {
            for to in 1..=nodes {
                let is_cut = match (inside(from), inside(to)) {
                    (true, false) => direction != Direction::In,
                    (false, true) => direction != Direction::Out,
                    _ => false,
                };
                if is_cut {
                    let link = self.link(from, to);
                    link.cut_until = link.cut_until.max(until);
                }
            }
        }
    }

    /// Restores all links.
    pub(super) fn heal(&mut self) {
        self.links.iter_mut().for_each(|link| link.cut_until = 0);
    }
}
