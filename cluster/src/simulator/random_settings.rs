//! The random settings of an episode.
//!
//! Some problems only occur if one kind of fault is frequent and another kind is absent. Therefore
//! each kind of fault is either enabled or disabled for a whole episode, and the limits of the core
//! are set to small or large values.

use super::random::{Purpose, Random};
use super::{ALL_NODES_MAX, MS, Plan, SPARES, Time};
use crate::raft::Limits;

/// The random settings of an episode.
#[derive(Clone, Debug)]
pub(super) struct RandomSettings {
    /// The message loss rate, per thousand.
    pub(super) loss: u64,
    /// The message duplication rate, per thousand.
    pub(super) repeat: u64,
    /// The rate of delayed messages, per thousand.
    pub(super) late: u64,
    /// The maximum delay of a delayed message.
    pub(super) late_by: Time,
    /// For each disk, the maximum duration of a normal sync. Slow syncs take longer.
    pub(super) sync: [Time; ALL_NODES_MAX],
    /// The rate of very slow syncs, per thousand.
    pub(super) slow_syncs: u64,
    pub(super) crashes: bool,
    pub(super) power_cuts: bool,
    pub(super) pauses: bool,
    pub(super) cuts: bool,
    pub(super) stalls: bool,
    pub(super) triggered_crashes: bool,
    pub(super) failing_syncs: bool,
    /// Whether a leader and one follower are sometimes cut off together.
    pub(super) forks: bool,
    /// Whether several nodes sometimes campaign at the same time.
    pub(super) duels: bool,
    /// Whether the members of the cluster change.
    pub(super) changes: bool,
    /// Whether leadership is transferred.
    pub(super) transfers: bool,
    /// The number of nodes that may join the cluster.
    pub(super) spares: u64,
    /// The number of entries after which a snapshot is taken; 0 for never.
    pub(super) snapshot_every: u64,
    /// The maximum time to write a snapshot.
    pub(super) snapshot_time: Time,
    /// The maximum time to send a snapshot.
    pub(super) transfer_time: Time,
    /// The failure rate of snapshot transfers, per thousand.
    pub(super) broken_transfers: u64,
    /// The rate of snapshot transfers that arrive after the sender has given up, per thousand.
    pub(super) late_transfers: u64,
    /// The maximum delay of a transfer that the sender has abandoned.
    pub(super) transfers_late_by: Time,
    /// The mean time between two actions.
    pub(super) gap: Time,
    /// The number of nodes that stay broken in the liveness phase.
    pub(super) broken: u64,
    /// The rate of each node's clock, in thousandths of the true rate.
    pub(super) rates: [u64; ALL_NODES_MAX],
    /// The jitter of the election timeouts. Little jitter leads to split votes.
    pub(super) spread: Time,
    pub(super) limits: Limits,
}

impl RandomSettings {
    /// The maximum clock drift, in thousandths.
    pub(super) const DRIFT: u64 = 50;

    /// Draws the settings from the plan's seed and episode. Chances and clock rates are in parts
    /// per thousand. A value that is listed twice is twice as likely.
    pub(super) fn draw(plan: &Plan) -> RandomSettings {
        let random = &mut Random::new(plan.seed, plan.episode, Purpose::Settings);
        let mut rates = [1000; ALL_NODES_MAX];
        if random.chance(500) {
            rates.fill_with(|| {
                random.between(1000 - RandomSettings::DRIFT, 1001 + RandomSettings::DRIFT)
            });
        }

        let usual_sync = random.one_of(&[1, 4, 4, 20]) * MS;
        let mut sync = [usual_sync; ALL_NODES_MAX];
        if random.chance(300) {
            sync.fill_with(|| random.one_of(&[1, 4, 20, 60]) * MS);
        }

        // Delayed messages must have arrived before the liveness phase expects stability.
        let longest_delay = plan.length / 20;
        let changes = random.chance(500);
        let snapshots = random.chance(600);
        RandomSettings {
            loss: random.one_of(&[0, 10, 50, 150]),
            repeat: random.one_of(&[0, 20, 100]),
            late: random.one_of(&[0, 10, 50, 150]),
            late_by: (random.one_of(&[50, 300, 900, 3000]) * MS).min(longest_delay),
            sync,
            slow_syncs: random.one_of(&[0, 10, 30]),
            crashes: random.chance(750),
            power_cuts: random.chance(400),
            pauses: random.chance(500),
            cuts: random.chance(750),
            stalls: random.chance(400),
            triggered_crashes: random.chance(400),
            failing_syncs: random.chance(300),
            forks: random.chance(400),
            duels: random.chance(400),
            changes,
            transfers: random.chance(400),
            spares: if changes { random.below(SPARES + 1) } else { 0 },
            snapshot_every: if snapshots { random.one_of(&[5, 30, 200, 1000]) } else { 0 },
            snapshot_time: random.one_of(&[1, 20, 300]) * MS,
            transfer_time: random.one_of(&[5, 100, 1500]) * MS,
            broken_transfers: random.one_of(&[0, 100, 400]),
            late_transfers: random.one_of(&[0, 100, 300]),
            transfers_late_by: longest_delay.min(2000 * MS),
            gap: random.one_of(&[150, 400, 1000]) * MS,
            // At most a minority stays broken.
            broken: random.below(plan.nodes.div_ceil(2)),
            rates,
            spread: random.one_of(&[300, 300, 40]) * MS,
            limits: Self::draw_limits(plan, random),
        }
    }

    /// Draws the limits of the Raft core. A deliberate bug may need short appends to show.
    fn draw_limits(plan: &Plan, random: &mut Random) -> Limits {
        let append_entries_max = plan.bugs.needs().append_entries.unwrap_or(usize::MAX);
        Limits {
            append_entries: append_entries_max.min(random.one_of(&[1, 2, 8, 1024]) as usize),
            append_bytes: random.one_of(&[100, 1 << 20, 1 << 20]) as usize,
            appends_in_flight: random.one_of(&[1, 2, 4, 16]) as usize,
            uncommitted_bytes: random.one_of(&[500, 1 << 20, 1 << 20]) as usize,
            // Apply all committed entries at once, because applying takes no simulated time.
            apply_entries: usize::MAX,
            tail_entries: random.one_of(&[0, 1, 20, 4096]),
            catch_up_entries: random.one_of(&[0, 20, 256]),
            ..Limits::default()
        }
    }
}
