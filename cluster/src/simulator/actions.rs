//! The faults and other actions of an episode.
//!
//! All actions are chosen before the episode starts, so that it can be repeated with some of them
//! removed. Most actions happen at a fixed time. Some wait for a certain event in the cluster
//! (`event_faults`). Related actions are scheduled separately, so that each can be removed on its
//! own.

use super::random::{Purpose, Random};
use super::random_settings::RandomSettings;
use super::{MS, Plan, SECOND, Time};
use crate::raft::NodeId;
use std::fmt;

/// The node that an action affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The given node.
    Node(NodeId),
    /// The current leader. If there are several leaders, the one in the latest term. If there is no
    /// leader, the action affects no node.
    Leader,
    /// The leader that was last cut off together with one follower ([`Action::Fork`]).
    Former,
}

/// A membership change that the operator submits to the current leader, without retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipRequest {
    /// Promotes a learner to voter. If there is no learner, adds another node as a learner.
    Enroll,
    /// Removes this node, unless fewer than two other voters would remain.
    Expel(Target),
    /// Replaces the voter set with this bitmask of members. Bit 0 stands for n1.
    Voters(u64),
    /// Replaces this voter with a learner. If there is no learner, adds another node as a learner.
    Replace(Target),
}

/// The direction in which links are cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Messages from the affected nodes are lost.
    Out,
    /// Messages to the affected nodes are lost.
    In,
    /// Messages in both directions are lost.
    Both,
}

/// A fault or another action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// A node crashes, loses what it has not synced, and restarts later.
    Crash {
        /// The node.
        victim: Target,
        /// How long the node is down.
        down: Time,
    },
    /// All nodes crash at the same time.
    PowerCut {
        /// How long the first node is down. The other nodes restart one after another.
        down: Time,
    },
    /// The next node that becomes leader crashes immediately.
    CrashWinner {
        /// How long the node is down.
        down: Time,
    },
    /// After the next election, the nodes that voted for the winner crash.
    CrashElectors {
        /// How long the first of the crashed nodes is down.
        down: Time,
    },
    /// The next leader crashes at its first commit.
    CrashCommitter {
        /// How long the node is down.
        down: Time,
    },
    /// The next node that sends a vote crashes immediately.
    CrashVoter {
        /// How long the node is down.
        down: Time,
        /// Whether a candidate's vote for itself counts too.
        candidates: bool,
    },
    /// The leader crashes, and the election timers of all other nodes fire at the same time.
    Duel {
        /// How long the leader is down.
        down: Time,
        /// If set, the votes for this node are delayed until it campaigns again.
        waits: Option<NodeId>,
    },
    /// The leader and one follower are cut off from the other nodes.
    Fork {
        /// The follower, counted among the other nodes: 0 is the node after the leader.
        follower: u64,
        /// How long the two nodes are cut off.
        time: Time,
        /// Whether the follower's answers are delayed until this leader is elected again. The
        /// follower is then cut off once more.
        hold: bool,
    },
    /// An operator requests a membership change.
    Change(MembershipRequest),
    /// An operator requests a leadership transfer.
    Transfer {
        /// The target; `None` to let the leader choose.
        to: Option<Target>,
    },
    /// A node takes a snapshot.
    TakeSnapshot {
        /// The node.
        victim: Target,
    },
    /// The next sync of a disk fails, and its node stops.
    FailSync {
        /// The node.
        victim: Target,
        /// How long the node is down.
        down: Time,
    },
    /// A disk's syncs slow down.
    Slow {
        /// The node.
        victim: Target,
        /// The additional time for each sync.
        by: Time,
        /// How long the slowdown lasts.
        time: Time,
    },
    /// A node is paused. Its messages wait until it resumes.
    Pause {
        /// The node.
        victim: Target,
        /// The length of the pause.
        time: Time,
    },
    /// A node is cut off from all others.
    Isolate {
        /// The node.
        victim: Target,
        /// The direction in which the links of the node are cut.
        way: Direction,
        /// How long the links are cut.
        time: Time,
    },
    /// A set of nodes is partitioned from the rest.
    Split {
        /// The set of nodes, as a bitmask. Bit 0 stands for n1.
        side: u64,
        /// The direction in which the links are cut.
        way: Direction,
        /// How long the links are cut.
        time: Time,
    },
    /// All partitions heal.
    Heal,
    /// A disk stalls. Syncs that start during the stall finish only after it.
    Stall {
        /// The node.
        victim: Target,
        /// How long the disk stalls.
        time: Time,
    },
    /// The wall clock of a node jumps forward or back.
    SetWall {
        /// The node.
        victim: Target,
        /// The size of the jump: forward if positive, back if negative.
        by: i64,
    },
}

/// An action with its time.
pub type Timed = (Time, Action);

/// Chooses the actions of the safety phase, which ends at `end`.
pub(super) fn draw(plan: &Plan, settings: &RandomSettings, end: Time) -> Vec<Timed> {
    let random = &mut Random::new(plan.seed, plan.episode, Purpose::Schedule);
    let mut actions = Vec::new();
    let mut time = random.between(200 * MS, 1500 * MS);
    while time < end {
        // Always draw the same number of random values, so that the following actions do not depend
        // on this one.
        let drawn = ActionNumbers {
            nodes: plan.nodes + settings.spares,
            numbers: [(); 8].map(|()| random.next()),
        };
        for (delay, action) in drawn.actions(settings) {
            actions.push((time + delay, action));
        }
        time += random.between(settings.gap / 4, 2 * settings.gap);
    }
    if plan.has_leases() {
        depose_leaders(plan, end, &mut actions);
    }
    actions.retain(|(time, _)| *time < end);
    actions.sort_by_key(|(time, _)| *time);
    actions
}

/// Adds periods in which the leader is deposed, to test leases. Each period has a single fault: the
/// leader is paused or cut off until the other nodes have elected a new one.
///
/// Such a leader change rarely happens by chance. A busy leader that is cut off steps down at its
/// fourth heartbeat with unanswered appends, and a paused leader is deposed only if no other fault
/// prevents an election.
///
/// The leader's wall clock may be stepped when a period begins. A random node's wall clock is
/// stepped when the period ends.
fn depose_leaders(plan: &Plan, end: Time, actions: &mut Vec<Timed>) {
    let random = &mut Random::new(plan.seed, plan.episode, Purpose::Depositions);
    let mut time = random.between(500 * MS, 3000 * MS);
    while time < end {
        let [kind, length, clock_jump, node, direction] = [(); 5].map(|()| random.next());
        let absence = (700 + length % 800) * MS;

        // No other fault is active while the leader is away.
        let quiet = time..time + absence + 200 * MS;
        actions.retain(|(other_time, _)| !quiet.contains(other_time));
        actions.push((time, Action::Heal));

        let victim = Target::Leader;
        let by = (clock_jump % (10 * SECOND)).cast_signed();
        let sets_leader_clock_back = clock_jump % 2 == 0;
        if sets_leader_clock_back {
            actions.push((time, Action::SetWall { victim, by: -by }));
        }

        actions.push(match kind % 4 {
            0 => (time, Action::Isolate { victim, way: Direction::Both, time: absence }),
            _ => (time, Action::Pause { victim, time: absence }),
        });

        time = quiet.end;
        let victim = Target::Node(1 + node % plan.nodes);
        let by = if direction % 2 == 0 { by } else { -by };
        actions.push((time, Action::SetWall { victim, by }));
        time += random.between(0, 3 * SECOND);
    }
}

/// The random numbers that determine one action.
struct ActionNumbers {
    nodes: u64,
    numbers: [u64; 8],
}

impl ActionNumbers {
    // What each of the numbers chooses. An action may use one that it does not need for another choice.
    const KIND: usize = 0;
    const TARGET: usize = 1;
    const NODE: usize = 2;
    const DURATION: usize = 3;
    const DETAIL: usize = 4;
    const DIRECTION_OR_VOTERS: usize = 5;

    /// Returns a random duration. `low` and `high` are in milliseconds.
    fn duration(&self, low: u64, high: u64) -> Time {
        (low + self.numbers[Self::DURATION] % (high - low)) * MS
    }

    fn node(&self) -> NodeId {
        1 + self.numbers[Self::NODE] % self.nodes
    }

    fn target(&self) -> Target {
        if self.numbers[Self::TARGET].is_multiple_of(2) {
            Target::Leader
        } else {
            Target::Node(self.node())
        }
    }

    fn direction(&self) -> Direction {
        [Direction::Both, Direction::Both, Direction::Out, Direction::In]
            [self.numbers[Self::DIRECTION_OR_VOTERS] as usize % 4]
    }

    /// Returns the chosen actions with their delays, or none if the settings disable that kind.
    /// The width of each range is the weight of its kind.
    fn actions(&self, settings: &RandomSettings) -> Vec<Timed> {
        let detail = self.numbers[Self::DETAIL];
        let action = match self.numbers[Self::KIND] % 40 {
            0..=5 if settings.crashes => {
                Action::Crash { victim: self.target(), down: self.duration(20, 1500) }
            }
            6..=7 if settings.power_cuts => Action::PowerCut { down: self.duration(20, 500) },
            8..=9 if settings.pauses => {
                Action::Pause { victim: self.target(), time: self.duration(50, 2000) }
            }
            10..=13 if settings.cuts => Action::Isolate {
                victim: self.target(),
                way: self.direction(),
                time: self.duration(200, 3000),
            },
            14..=16 if settings.cuts => Action::Split {
                side: detail % (1 << self.nodes),
                way: self.direction(),
                time: self.duration(200, 3000),
            },
            17 if settings.stalls => {
                Action::Stall { victim: self.target(), time: self.duration(100, 2500) }
            }
            18 if settings.stalls => Action::Slow {
                victim: self.target(),
                by: (10 + detail % 300) * MS,
                time: self.duration(500, 4000),
            },
            19 if settings.failing_syncs => {
                Action::FailSync { victim: self.target(), down: self.duration(20, 1500) }
            }
            20..=22 if settings.triggered_crashes => self.triggered_crash(),
            23 => Action::Heal,
            24..=27 | 36..=39 if settings.changes => Action::Change(self.membership_request()),
            28 if settings.transfers => {
                let has_target = detail.is_multiple_of(2);
                Action::Transfer { to: has_target.then_some(Target::Node(self.node())) }
            }
            29 if settings.snapshot_every > 0 => Action::TakeSnapshot { victim: self.target() },
            30..=32 if settings.forks => return self.fork(),
            33..=35 if settings.duels => return self.duel(),
            _ => return Vec::new(),
        };
        vec![(0, action)]
    }

    /// Chooses a crash that is triggered by the next election or by the new leader's first commit.
    fn triggered_crash(&self) -> Action {
        match self.numbers[Self::NODE] % 4 {
            0 | 1 => Action::CrashWinner { down: self.duration(20, 800) },
            2 => Action::CrashElectors { down: self.duration(1, 60) },
            _ => Action::CrashCommitter { down: self.duration(400, 1500) },
        }
    }

    /// Chooses a change of members. A set of voters has one bit for each node.
    fn membership_request(&self) -> MembershipRequest {
        match self.numbers[Self::DETAIL] % 8 {
            0..=2 => MembershipRequest::Enroll,
            3..=4 => MembershipRequest::Expel(self.target()),
            5 => MembershipRequest::Replace(self.target()),
            _ => MembershipRequest::Voters(
                self.numbers[Self::DIRECTION_OR_VOTERS] % (1 << self.nodes),
            ),
        }
    }

    /// Creates two diverging logs: a leader and one follower continue alone while the other nodes
    /// elect a new leader. When the partition heals, the new leader may crash, or the old leader
    /// may be asked to lead again.
    ///
    /// Returns each action with its delay from the start of the partition, which lasts for `time`.
    fn fork(&self) -> Vec<Timed> {
        // The remainders of these random numbers choose the variant.
        let kind_draw = self.numbers[Self::TARGET];
        let delay_draw = self.numbers[Self::DETAIL];
        let next_leader_draw = self.numbers[Self::DIRECTION_OR_VOTERS];
        let follower = self.numbers[Self::NODE] % (self.nodes - 1).max(1);
        let time = self.duration(500, 1500);
        let mut actions =
            vec![(0, Action::Fork { follower, time, hold: kind_draw.is_multiple_of(2) })];
        if kind_draw.is_multiple_of(3) {
            let down = (400 + delay_draw % 800) * MS;
            actions.push((time, Action::Crash { victim: Target::Leader, down }));
        }
        match next_leader_draw % 4 {
            0 => actions.push((time, Action::CrashWinner { down: self.duration(200, 1200) })),
            1 => actions.push((time, Action::CrashCommitter { down: self.duration(400, 1500) })),
            _ => {}
        }
        if kind_draw % 3 == 1 {
            let later = time + (100 + delay_draw % 700) * MS;
            actions.push((later, Action::Transfer { to: Some(Target::Former) }));
        }
        actions
    }

    /// Creates several candidates in one term. The votes for one of them may be delayed, and a node
    /// that has voted may crash.
    fn duel(&self) -> Vec<Timed> {
        // The remainders of these random numbers choose the variant.
        let [_, kind, _, _, voter, candidates, ..] = self.numbers;
        // The candidate that gets its votes late, if any.
        let waits = kind.is_multiple_of(2).then(|| self.node());
        let duel = Action::Duel { down: self.duration(300, 1500), waits };
        let down_us = 500 + voter % 6000;
        let down = down_us * MS / 1000;
        let crash = Action::CrashVoter { down, candidates: candidates.is_multiple_of(2) };
        match kind % 3 {
            0 => vec![(0, duel)],
            _ => vec![(0, duel), (300 * MS, crash)],
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Node(node) => write!(formatter, "n{node}"),
            Target::Leader => formatter.write_str("the leader"),
            Target::Former => formatter.write_str("the leader before the fork"),
        }
    }
}

impl fmt::Display for Direction {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Direction::Out => "outwards",
            Direction::In => "inwards",
            Direction::Both => "both ways",
        })
    }
}

/// Formats a bitmask of nodes.
fn format_nodes(bits: u64) -> String {
    let nodes = (0..64).filter(|bit| bits >> bit & 1 == 1);
    let nodes: Vec<String> = nodes.map(|bit| format!("n{}", bit + 1)).collect();
    format!("{{{}}}", nodes.join(" "))
}

impl fmt::Display for MembershipRequest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            MembershipRequest::Enroll => formatter.write_str("one voter more"),
            MembershipRequest::Expel(target) => write!(formatter, "{target} out of the cluster"),
            MembershipRequest::Voters(bits) => {
                write!(formatter, "{} as the voters", format_nodes(bits))
            }
            MembershipRequest::Replace(target) => {
                write!(formatter, "another node in the place of {target}")
            }
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let down = |down: Time| format!("down {:.1} ms", down as f64 / MS as f64);
        match *self {
            Action::Crash { victim, down: time } => {
                write!(formatter, "crash {victim}, {}", down(time))
            }
            Action::PowerCut { down: time } => write!(formatter, "crash all, {}", down(time)),
            Action::CrashWinner { down: time } => {
                write!(formatter, "crash the next leader, {}", down(time))
            }
            Action::CrashElectors { down: time } => {
                write!(formatter, "crash the voters of the next leader, {}", down(time))
            }
            Action::CrashCommitter { down: time } => {
                write!(formatter, "crash the next leader when it commits, {}", down(time))
            }
            Action::CrashVoter { down: time, candidates } => {
                let who = if candidates { "the next voter" } else { "the next voter for another" };
                write!(formatter, "crash {who}, {}", down(time))
            }
            Action::Duel { down: time, waits } => {
                let waits =
                    waits.map_or(String::new(), |id| format!("; votes for n{id} come late"));
                write!(formatter, "crash the leader, {}; all others campaign{waits}", down(time))
            }
            Action::Fork { follower, time, hold } => {
                let held = if hold { ", whose answers come late" } else { "" };
                let after = follower.saturating_add(1);
                let places = if after == 1 { "place" } else { "places" };
                let ms = time / MS;
                write!(
                    formatter,
                    "cut off the leader with a follower ({after} {places} after it){held}, {ms} ms"
                )
            }
            Action::Change(request) => write!(formatter, "ask for {request}"),
            Action::Transfer { to: Some(to) } => write!(formatter, "ask {to} to lead"),
            Action::Transfer { to: None } => formatter.write_str("ask for another leader"),
            Action::TakeSnapshot { victim } => write!(formatter, "{victim} takes a snapshot"),
            Action::FailSync { victim, down: time } => {
                write!(formatter, "the next sync of {victim} fails, {}", down(time))
            }
            Action::Slow { victim, by, time } => {
                let by = by / MS;
                let time = time / MS;
                write!(formatter, "slow the disk of {victim} by {by} ms a sync, {time} ms")
            }
            Action::Pause { victim, time } => write!(formatter, "pause {victim}, {} ms", time / MS),
            Action::Isolate { victim, way, time } => {
                write!(formatter, "cut off {victim} {way}, {} ms", time / MS)
            }
            Action::Split { side, way, time } => {
                write!(formatter, "cut off {} {way}, {} ms", format_nodes(side), time / MS)
            }
            Action::Heal => formatter.write_str("heal all links"),
            Action::Stall { victim, time } => {
                write!(formatter, "stall the disk of {victim}, {} ms", time / MS)
            }
            Action::SetWall { victim, by } => {
                write!(formatter, "set the wall clock of {victim} by {} ms", by / MS.cast_signed())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ActionNumbers;

    #[test]
    fn a_fork_names_the_follower_that_it_cuts_off() {
        for (nodes, expected) in [(3, "(1 place after it)"), (5, "(3 places after it)")] {
            let actions = ActionNumbers { nodes, numbers: [14; 8] }.fork();
            let (_, fork) = &actions[0];
            assert!(fork.to_string().contains(expected), "{fork}");
        }
    }
}
