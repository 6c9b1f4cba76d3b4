//! Puts a network plan into effect on the links of the switch.

use super::super::CLIENTS;
use super::super::capture::Fate;
use super::super::lane::Lane;
use super::{LaneKey, Ports, Switch};
use faults::{
    AppliedPlan, ClientCounters, ClientRule, Heal, Link, LinkCounters, LinkRule, NetworkPlan,
    Random,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

impl<P: Ports> Switch<P> {
    /// Replaces the plan on all links at once, and returns the counters of the moment before.
    pub(crate) fn apply(&mut self, plan: NetworkPlan, now: Instant) -> AppliedPlan {
        self.monitor.now = now;
        self.plans += 1;
        let with_counters = |link| (link, self.counters.get(&link).copied().unwrap_or_default());
        let mut counters: BTreeMap<Link, LinkCounters> =
            self.table.links().map(with_counters).collect();
        for ((link, _), lane) in &self.lanes {
            counters.entry(*link).or_default().waiting_bytes += lane.waiting_bytes();
        }
        let mut clients = BTreeMap::new();
        for &node in &self.table.nodes {
            let link = Link::new(CLIENTS, node);
            let [inward, outward] =
                [link, link.reversed()].map(|link| counters.remove(&link).unwrap_or_default());
            clients.insert(node, ClientCounters { inward, outward });
        }
        self.set_rules(plan, now);
        AppliedPlan { epoch: self.plans, counters, clients }
    }

    /// Gives each lane its rule from `plan` and the base plan. A lane that neither names gets the default rule.
    pub(super) fn set_rules(&mut self, plan: NetworkPlan, now: Instant) {
        let plan = plan.and(&self.base);
        let client_lanes = |node, id, rule: &ClientRule| {
            let link = Link::new(CLIENTS, node);
            [((link, id), rule.inward), ((link.reversed(), id), rule.outward)]
        };
        let mut rules: BTreeMap<LaneKey, LinkRule> =
            self.lanes.keys().map(|key| (*key, LinkRule::default())).collect();
        rules.extend(plan.rules.iter().map(|(link, rule)| ((*link, None), *rule)));
        rules.extend(plan.clients.iter().flat_map(|(node, rule)| client_lanes(*node, None, rule)));
        for connection in self.client_connections() {
            if let Some(rule) = plan.connections.get(&connection.id) {
                rules.extend(client_lanes(connection.node, Some(connection.id), rule));
            }
        }
        let links: BTreeSet<Link> = self.table.links().collect();
        rules.retain(|(link, _), _| links.contains(link));
        for (key, rule) in rules {
            self.follow(key, rule, now);
        }
        self.advance(now);
    }

    /// Gives a lane its rule, and begins or ends its hold.
    pub(super) fn follow(&mut self, key: LaneKey, rule: LinkRule, now: Instant) {
        let lane = self.lanes.entry(key).or_insert_with(|| Lane::new(now));
        let old = lane.rule;
        let was_held = lane.is_held;
        lane.follow(rule, now);
        (lane.is_held, _) = lane.phase(now);
        if lane.is_held && !was_held {
            let (link, _) = key;
            let counters = self.counters.entry(link).or_default();
            counters.held_bytes += lane.waiting_bytes();
            counters.flaps += u64::from(rule.flap.is_some());
        } else if was_held && !lane.is_held && old.heal != Heal::Deliver {
            self.cut(key, old);
        }
    }

    /// Resets the connections of a lane, and loses their queued packets: all of them for [`Heal::Cut`], and else each
    /// with a chance of 50%. Packets without a connection are lost with the same chance.
    fn cut(&mut self, (link, lane_connection): LaneKey, rule: LinkRule) {
        let is_cut = |id| rule.heal == Heal::Cut || Random::new(rule.pace.seed, id).chance(50);
        let mut cut = BTreeSet::new();
        let mut resets = Vec::new();
        for connection in self.connections.living() {
            let id = connection.id;
            let is_in_lane = connection.uses(link) && lane_connection.is_none_or(|only| only == id);
            if is_in_lane && is_cut(id) {
                cut.insert(id);
                resets.extend(connection.reset());
            }
        }
        resets.into_iter().for_each(|(to, reset)| self.forge(to, &reset));
        for link in [link, link.reversed()] {
            self.counters(link).reset += cut.len() as u64;
        }
        self.lose_queued((link, lane_connection), &cut, rule);
    }

    /// Drops the packets of the `cut` connections from all lanes. Packets without a connection are
    /// dropped only from `healed_lane`: all for [`Heal::Cut`], and else each with a chance of 50%.
    fn lose_queued(&mut self, healed_lane: LaneKey, cut: &BTreeSet<u64>, rule: LinkRule) {
        let mut random = Random::new(rule.pace.seed, 0);
        for (key, lane) in &mut self.lanes {
            lane.lose(|parcel| {
                let is_lost = match parcel.connection {
                    Some(id) => cut.contains(&id),
                    None => *key == healed_lane && (rule.heal == Heal::Cut || random.chance(50)),
                };
                if is_lost {
                    self.monitor.leave(
                        parcel.link,
                        &parcel.frame,
                        Fate::Dropped("lost when a hold ended"),
                    );
                }
                is_lost
            });
        }
    }
}
