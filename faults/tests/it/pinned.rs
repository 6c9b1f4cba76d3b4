//! Pins what runs that do not explore play. The figures for seeded bugs were measured with these rounds, so a change of
//! the digests calls for a new measurement.

use crate::fake_environment::FakeEnvironment;
use faults::{MomentLog, Nemesis, Playback, Round, RoundOptions, Settings};
use std::future::{pending, ready};
use std::time::Duration;

/// Returns a digest of all that the nemesis does in half a minute.
async fn digest(
    nodes: u16,
    election_ms: Option<u64>,
    edit: fn(&mut Settings, &mut Playback),
) -> u32 {
    let mut environment = FakeEnvironment::new(nodes);
    environment.moments = Some(MomentLog::default().into());
    environment.lead(1);
    let seen = environment.seen.get_mut().unwrap();
    seen.recovery = Duration::from_millis(200);
    seen.lines = (0..300).map(|tick| (tick * 100, 1, "tick")).collect();

    let classes = ["kill", "pause", "power-loss", "snapshot", "partition"];
    let classes = if nodes == 1 { &classes[..3] } else { &classes };
    let mut settings = Settings::new(classes, nodes.into(), Duration::from_secs(30), 5);
    let mut playback = Playback {
        election: election_ms.map(Duration::from_millis),
        is_scaled: election_ms.is_none(),
        strikes_moments: true,
        ..Playback::default()
    };
    edit(&mut settings, &mut playback);

    let options = RoundOptions { election: playback.election, ..RoundOptions::default() };
    let rounds = Round::draw(&settings, &options).unwrap();
    let takeover = |_| ready(Some(Duration::from_millis(400)));
    Nemesis::play_drawn(&rounds, &settings, playback, &environment, takeover, pending()).await;

    let add = |digest: u32, byte| digest.wrapping_mul(31).wrapping_add(u32::from(byte));
    environment.log_text().bytes().fold(0, add)
}

#[tokio::test(start_paused = true)]
async fn plain_runs_keep_their_rounds() {
    let digests = [
        digest(5, Some(45), |_, _| ()).await,
        digest(3, Some(300), |_, playback| playback.fits_classes = true).await,
        digest(3, Some(300), |_, playback| playback.strikes_moments = false).await,
        digest(1, Some(300), |_, _| ()).await,
        digest(3, None, |_, playback| playback.may_omit = true).await,
        digest(5, None, |settings, _| settings.budget.crash = 2).await,
    ];
    assert_eq!(digests, [3675684190, 2720392056, 3376421414, 3123268399, 3534583984, 1989345871]);
}
