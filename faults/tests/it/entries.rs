//! Builds entries by hand, and draws rounds of them.

use faults::samples::FakeEnvironment;
use faults::{
    Entry, MomentLog, Nemesis, Playback, Receipt, Round, ScheduleSettings, Target, Trigger,
};
use std::future::pending;
use std::time::Duration;

/// Returns an entry without options. Its id and its seed are 1.
pub(crate) fn plain_entry(fault: &str, target: Target, at_ms: u64, duration_ms: u64) -> Entry {
    Entry {
        id: 1,
        fault: fault.to_owned(),
        trigger: Trigger::At { time: Duration::from_millis(at_ms) },
        duration: Duration::from_millis(duration_ms),
        target,
        same_as: None,
        shape: None,
        heal: None,
        how: serde_json::Value::Null,
        seed: 1,
    }
}

/// Returns a cluster for these settings, led by n1, that records its rounds.
pub(crate) fn cluster(settings: &ScheduleSettings) -> FakeEnvironment {
    let mut environment = FakeEnvironment::new(settings.nodes as u16);
    environment.moments = Some(MomentLog::default().into());
    environment.machines = Some(Default::default());
    environment.lead(1);
    let seen = environment.seen.get_mut();
    seen.budget = Some(settings.budget);
    seen.recovery = Duration::from_millis(200);
    seen.refuses_second_kill = true;
    environment
}

/// Returns the playback of a system with an election timeout of 300 ms.
pub(crate) fn known_timers() -> Playback {
    Playback { election: Some(Duration::from_millis(300)), ..Playback::default() }
}

/// Plays a whole run in which no failover is seen, and returns its receipts and its rounds.
pub(crate) async fn play_run(
    settings: &ScheduleSettings,
    playback: &Playback,
    environment: &FakeEnvironment,
) -> (Vec<Receipt>, Vec<Round>) {
    let played = Nemesis::play_rounds(
        settings,
        playback,
        environment.environment(),
        |_| pending(),
        pending(),
    )
    .await;
    let log = environment.moments.as_ref().unwrap().lock();
    (played.receipts, log.rounds.clone())
}

/// Returns the rounds of a simulated run with [`known_timers`]. The run has its own thread, and so its own clock.
pub(crate) fn draw_rounds(settings: &ScheduleSettings) -> Vec<Round> {
    #[tokio::main(flavor = "current_thread", start_paused = true)]
    async fn simulate(settings: &ScheduleSettings) -> Vec<Round> {
        play_run(settings, &known_timers(), &cluster(settings)).await.1
    }
    std::thread::scope(|scope| scope.spawn(|| simulate(settings)).join().unwrap())
}

/// Returns the entries of all rounds of [`draw_rounds`].
pub(crate) fn draw_entries(settings: &ScheduleSettings) -> Vec<Entry> {
    draw_rounds(settings).into_iter().flat_map(|round| round.schedule.entries).collect()
}
