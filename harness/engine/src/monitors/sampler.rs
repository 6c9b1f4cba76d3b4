//! Records how busy this machine and the hosts are, at each change of phase and every second in between.
//!
//! A sample holds only the longest of its delays. Samples must therefore be short, or repeated stalls would count as
//! one. The memory and the descriptors of the nodes are sampled along the way.

use deploy::Deployment;
use deploy::launcher::{Abilities, Hosts, Launcher, Services};
use history::Nanos;
use parking_lot::Mutex;
use recording::recorder::Journal;
use recording::resources::ResourceMeter;
use recording::stall::{StallMonitor, WaitMeter};
use records::Observed;
use records::growth::Growth;
use records::recovery::{Loss, Wait, WaitRecord};
use records::values::exit::Failure;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const INTERVAL: Duration = Duration::from_secs(1);
/// A run is reported as starved if a thread waited this long for a processor within one sample.
const STARVED_WAIT: Duration = Duration::from_millis(900);

/// Takes samples until it is dropped.
pub(crate) struct Sampler(Mutex<SamplerState>);

struct SamplerState {
    monitor: StallMonitor,
    meter: WaitMeter,
    resources: ResourceMeter,
    sampled: Nanos,
    /// The time that the run has lost to a busy machine.
    lost: Nanos,
    /// The share of the latest sample that was lost.
    lost_share: f64,
    journal: Arc<Journal>,
    deployment: Option<Deployment>,
    /// When the next sample is due. `None` once the nodes have stopped.
    due: Option<Instant>,
}

impl Sampler {
    /// Starts on the current runtime, which must be the one that the clients use.
    pub(crate) fn start(journal: Arc<Journal>) -> io::Result<Arc<Self>> {
        let monitor = StallMonitor::start()?;
        let due = Some(Instant::now() + INTERVAL);
        let meter = WaitMeter::start();
        let sampled = journal.now();
        let resources = ResourceMeter::default();
        let state = SamplerState {
            monitor,
            meter,
            resources,
            sampled,
            lost: Nanos(0),
            lost_share: 0.0,
            journal,
            deployment: None,
            due,
        };

        let sampler = Arc::new(Self(Mutex::new(state)));
        let weak = Arc::downgrade(&sampler);
        // The probe takes the samples, so that a stall is in the sample that covers its time, and not in the next one.
        tokio::spawn(sampler.0.lock().monitor.probe_with(move || {
            let Some(sampler) = weak.upgrade() else { return };
            let mut state = sampler.0.lock();
            if state.due.is_some_and(|due| due <= Instant::now()) {
                state.sample();
                state.sample_resources();
            }
        }));
        Ok(sampler)
    }

    /// Includes the hosts of the nodes in the samples.
    pub(crate) fn include(&self, deployment: Deployment) {
        self.0.lock().deployment = Some(deployment);
    }

    /// Records the delays since the last sample.
    pub(crate) fn sample(&self) {
        self.0.lock().sample();
    }

    /// Returns the share of the latest sample that the run lost to a busy machine. The waits of several threads can add up
    /// to more than 1.
    pub(crate) fn lost_share(&self) -> f64 {
        self.0.lock().lost_share
    }

    /// Takes a sample, and from then on only those that are asked for. Returns the resources that only grew.
    pub(crate) fn finish(&self) -> Vec<Growth> {
        let mut state = self.0.lock();
        state.sample();
        state.due = None;
        state.deployment = None;
        state.resources.growth()
    }
}

impl SamplerState {
    fn sample_resources(&mut self) {
        if let Some(deployment) = &self.deployment {
            self.resources.sample(|| deployment.local_processes());
        }
    }

    /// Records the stalls and the lost time since the last sample, taking the worse of this machine and the hosts.
    fn sample(&mut self) {
        // `own_stalls` are those of this machine, as opposed to the hosts.
        let own_stalls = self.monitor.sample();
        let launcher = self.deployment.as_ref().map(Deployment::launcher);
        let abilities = launcher.map_or(Abilities::NONE, Launcher::abilities);
        let waits = self.meter.sample(
            &abilities.services.map(Services::foreign_processes).unwrap_or_default(),
            &own_stalls,
        );
        let (host_stalls, lost_on_hosts) =
            abilities.hosts.map(Hosts::take_stalls).unwrap_or_default();
        let stalls = own_stalls.worst(host_stalls);

        let to = self.journal.now();
        // A long wait is counted when it ends, so it may have begun before the last sample.
        let longest_wait_began = Wait::until(to, waits.longest.max(stalls.longest())).from;
        let from = self.sampled.min(longest_wait_began);
        self.sampled = to;

        let lost = Nanos(waits.lost.max(lost_on_hosts).as_nanos() as u64);
        self.lost.0 += lost.0;
        self.lost_share = lost.0 as f64 / to.0.saturating_sub(from.0).max(1) as f64;
        self.journal.note_wait(WaitRecord::Machine(Loss { from, to, lost }));

        if let Some(due) = &mut self.due {
            *due = Instant::now() + INTERVAL;
        }
        self.journal.record(Observed::Harness {
            stall_p99_ms: stalls.stall_p99_ms,
            stall_max_ms: stalls.stall_max_ms,
            cpu_idle: stalls.cpu_idle,
            cpu_steal: stalls.cpu_steal,
            starved: stalls.starved || waits.longest >= STARVED_WAIT,
        });
    }
}

/// Names a starved machine in the failure of a start, if the run has lost much of its time to it.
pub(crate) fn note_starvation(sampler: Option<&Sampler>, failure: Failure) -> Failure {
    const LEAST_SECONDS: f64 = 3.0;
    let Some(state) = sampler.map(|sampler| sampler.0.lock()) else { return failure };
    let elapsed = state.sampled.as_seconds();
    let lost = state.lost.as_seconds().min(elapsed);
    if lost < LEAST_SECONDS.max(elapsed / 3.0) {
        return failure;
    }
    failure.hint(format!(
        "the machine is starved: the run waited for a processor in {lost:.0} of its {elapsed:.0} s; stop other work, or use fewer `--nodes`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::Header;
    use recording::recorder::Recorder;
    use serde_json::Value;

    #[tokio::test(start_paused = true)]
    async fn each_of_two_stalls_is_recorded_in_a_sample_of_its_own() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let recorder = Recorder::start(tempfile::tempfile().unwrap(), &Header::new("kv")).unwrap();
        let journal = Journal::start(Arc::new(recorder), file.reopen().unwrap()).unwrap();
        let _sampler = Sampler::start(Arc::new(journal)).unwrap();
        let long_samples = || {
            let lines = std::fs::read_to_string(file.path()).unwrap();
            let samples = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
            samples.filter(|sample| sample["stall_max_ms"].as_f64() >= Some(100_000.0)).count()
        };

        // Lets the probe begin its first sleep.
        tokio::task::yield_now().await;
        for stalls in 1..=2 {
            // To the probe, a jump of the clock is a stall. It is just above the 100 s that `long_samples` looks for.
            tokio::time::advance(Duration::from_secs(101)).await;
            tokio::time::sleep(INTERVAL * 3).await;
            assert_eq!(long_samples(), stalls);
        }
    }
}
