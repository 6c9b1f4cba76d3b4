//! What a plan takes from the machines of its nodes: this one, or those of `--hosts`.
//!
//! `local` has the checks of this machine.

pub(super) mod local;

use super::request::USUAL_ATTEMPT;
use super::{Plan, Request, TestSubject};
use deploy::hosts::{self, HostFacts, HostSetup};
use faults::{Capability, Fault};
use records::values::duration::text;
use records::values::exit::Failure;
use std::time::Duration;
use systems::{Addressing, Installation, Lifecycle, Side, System, Timing};

/// How long a timeout must be, in round trips to the farthest host.
struct RoundTrips {
    /// A default is raised to this.
    usual: u32,
    /// With less, a correct system may never get anything done, so the run is refused.
    least: u32,
}

/// A message between two nodes may cross the network twice, and a vote needs an answer.
const ELECTION: RoundTrips = RoundTrips { usual: 10, least: 5 };
/// An attempt may be forwarded to a leader, which needs one or more rounds of consensus.
const ATTEMPT: RoundTrips = RoundTrips { usual: 25, least: 8 };

/// The deadline of an operation, in multiples of the default of `--timeout`.
pub(super) const DEADLINE_ATTEMPTS: u32 = 4;

/// The longest round trip to a host. A keep-alive waits 500 ms for its answer.
const FARTHEST: Duration = Duration::from_millis(400);

/// The hosts of a run, each with its facts. There are none if the nodes run on this machine.
#[derive(Clone, Debug, Default)]
pub(super) struct Machines {
    hosts: Vec<(String, HostFacts)>,
    /// The hosts that were named beyond the number of nodes.
    unused: Vec<String>,
    is_emulated: bool,
}

impl Machines {
    /// Returns the emulated machine of an exact run, which allows every fault.
    pub(super) fn emulated() -> Self {
        Self { is_emulated: true, ..Self::default() }
    }

    /// Connects to the hosts of a request.
    pub(super) fn of(request: &Request, system: &dyn System, nodes: u16) -> Result<Self, Failure> {
        let Some(value) = &request.hosts else { return Ok(Self::default()) };
        let mut hosts = hosts::names(value)?;
        let unused = hosts.split_off(hosts.len().min(nodes.into()));
        let selection = request.selection();
        let layers = request.layers();
        Ok(Self { unused, ..Self::survey(&HostSetup { hosts, selection, layers }, system)? })
    }

    /// Checks that this system can run on hosts, and asks each host what it offers.
    fn survey(setup: &HostSetup, system: &dyn System) -> Result<Self, Failure> {
        let nodes = &system.profile().nodes;
        let name = system.name();
        if nodes.containers.is_some()
            || (nodes.addressing == Addressing::Pairs && !nodes.can_run_on_hosts)
        {
            return Err(Failure::usage(format!(
                "`--hosts`: the nodes of `{name}` run only on this machine"
            ))
            .hint("a system that a file describes can run on hosts; `harness help hosts`"));
        }
        if system.lifecycle().is_some_and(Lifecycle::shares_folder) {
            return Err(Failure::usage(format!(
                "`--hosts`: the nodes of `{name}` use `{{shared}}`, and hosts share no folder"
            ))
            .hint("write what they share under `[files]`, or let `setup` send it to them"));
        }

        local::packets().as_ref().map_err(|error| {
            Failure::usage(format!(
                "`--hosts` needs network namespaces on this machine too, but {}",
                error.reason()
            ))
            .hint("`harness help rights` says what the packet network needs")
        })?;
        system.check_side(Side::Clients)?;

        let hosts = setup.hosts.iter().cloned().zip(hosts::survey(setup)?).collect();
        let machines = Self { hosts, ..Self::default() };
        machines.admit_distance()?;
        Ok(machines)
    }

    fn admit_distance(&self) -> Result<(), Failure> {
        match self.farthest() {
            Some((host, round_trip)) if round_trip > FARTHEST => Err(Failure::usage(format!(
                "the round trip to the host {host} takes {}, and the limit is {}",
                millis(round_trip),
                text(FARTHEST)
            ))
            .hint("start the harness on a machine that is nearer to the hosts")),
            _ => Ok(()),
        }
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.hosts.iter().map(|(host, _)| host.clone()).collect()
    }

    /// Checks that the machines can run the nodes. Returns the installed version with any warnings; with `--hosts`, it
    /// is that of the first host. The second result is `Some` if the nodes must share one network, and gives the
    /// reason.
    pub(super) fn check(
        &self,
        system: &dyn System,
    ) -> Result<(Installation, Option<String>), Failure> {
        if self.is_emulated {
            return Ok((system.check_prerequisites()?, None));
        }

        if system.profile().faults.raft.is_some() {
            self.allow(&faults::Message, system).map_err(|why| {
                Failure::usage(format!("the messages of `raft` cannot be read: {why}")).hint(
                    "without `raft` in the system's file, only the clients' answers are judged",
                )
            })?;
        }

        let Some((first_host, first_facts)) = self.hosts.first() else {
            return Ok((system.check_prerequisites()?, local::check(system)?));
        };

        let mut warnings = Vec::new();
        for (host, HostFacts { version, warning, .. }) in &self.hosts {
            warnings.extend(warning.iter().map(|warning| format!("on {host}, {warning}")));
            if let (Some(version), Some(first_version)) = (version, &first_facts.version)
                && version != first_version
            {
                warnings.push(format!(
                    "{host} has the version {version}, but {first_host} has {first_version}"
                ));
            }
        }
        if !self.unused.is_empty() {
            warnings.push(format!(
                "there are more hosts than nodes; not used: {}",
                self.unused.join(", ")
            ));
        }

        let warning = (!warnings.is_empty()).then(|| warnings.join("; "));
        Ok((Installation::new(first_facts.version.clone(), warning), None))
    }

    /// Returns a default timing, made as much slower as the distance of the hosts requires.
    pub(super) fn timing(&self, usual: Timing) -> Timing {
        let factor = self.factor(usual.election, &ELECTION);
        Timing { heartbeat: usual.heartbeat * factor, election: usual.election * factor }
    }

    /// Returns the default of `--timeout`.
    pub(super) fn attempt(&self) -> Duration {
        USUAL_ATTEMPT * self.factor(USUAL_ATTEMPT, &ATTEMPT)
    }

    /// Returns the factor by which `usual` must grow to cover the `needed` round trips.
    /// The factor is whole, so that near hosts and small changes of the round trip leave the plan as it is.
    fn factor(&self, usual: Duration, needed: &RoundTrips) -> u32 {
        let round_trip = self.farthest().map_or(Duration::ZERO, |(_, round_trip)| round_trip);
        ((round_trip * needed.usual).div_duration_f64(usual).ceil() as u32).max(1)
    }

    fn farthest(&self) -> Option<(&str, Duration)> {
        let hosts = self.hosts.iter().map(|(host, facts)| (host.as_str(), facts.round_trip));
        hosts.max_by_key(|(_, round_trip)| *round_trip)
    }

    /// Checks that the timeouts of a plan leave time for the ways to the hosts.
    pub(super) fn admit_timeouts(&self, plan: &Plan, system: &dyn System) -> Result<(), Failure> {
        let Some((host, round_trip)) = self.farthest() else { return Ok(()) };
        let election = system.profile().nodes.takes_settings.then_some(plan.election);
        for (flag, given, needed) in
            [("--election", election, ELECTION), ("--timeout", Some(plan.attempt), ATTEMPT)]
        {
            // With fewer round trips than `needed.least`, a correct system may get nothing done.
            if let Some(given) = given.filter(|given| *given < round_trip * needed.least) {
                let given = text(given);
                return Err(Failure::usage(format!(
                    "`{flag} {given}` is too short for the host {host}, whose round trip takes {}",
                    millis(round_trip)
                ))
                .hint(format!(
                    "start a new run without `{flag}`; its default follows the distance"
                )));
            }
        }
        Ok(())
    }

    /// Checks that the machines allow faults of this class. The error says why not.
    pub(super) fn allow(&self, fault: &dyn Fault, system: &dyn System) -> Result<(), String> {
        // An emulated machine has the rights that this one may lack, so only the system can rule a class out.
        if self.is_emulated && (!fault.class().needs_packets || local::can_use_packets(system)) {
            return Ok(());
        }

        for (host, facts) in &self.hosts {
            if let Some(why) = facts.obstacles.get(fault.name()) {
                return Err(format!("on the host {host}: {why}"));
            }
        }

        if fault.class().power == Capability::Message && local::can_use_packets(system) {
            if !self.hosts.is_empty() {
                return Err("its relays run only on this machine; leave out `--hosts`".to_owned());
            }
            local::check_packets(system)?;
        }

        if self.hosts.is_empty() {
            mechanisms::check_machine(fault.class().power)?;
            match fault.class().power {
                Capability::Disk => local::check_disks(system)?,
                Capability::Clock => local::check_clocks(system)?,
                _ if fault.class().damages_files => local::check_disks(system)?,
                _ => {}
            }
        }

        if fault.class().needs_packets { local::check_packets(system) } else { Ok(()) }
    }
}

impl Plan {
    /// Moves the nodes of a plan from a file to the hosts that `--hosts` names.
    ///
    /// # Errors
    /// The value names no usable hosts.
    pub fn move_to(&mut self, hosts: &str) -> Result<(), Failure> {
        self.hosts = hosts::names(hosts)?;
        self.record.hosts.truncate(self.record.nodes.into());
        Ok(())
    }

    /// Returns the hosts and what they are to run, unless the nodes run on this machine.
    pub fn host_setup(&self) -> Option<HostSetup> {
        let hosts = self.hosts.clone();
        let selection = self.selection();
        (!hosts.is_empty()).then(|| HostSetup { hosts, selection, layers: self.layers() })
    }

    /// Returns the machines of the nodes, and connects to them if this process has not done so yet.
    pub(super) fn machines(&self) -> Result<Machines, Failure> {
        if self.subject.is_emulated {
            return Ok(Machines::emulated());
        }
        self.host_setup()
            .map_or(Ok(Machines::default()), |setup| Machines::survey(&setup, &**self.system()))
    }

    /// Like `placement`, with the round trip to each host and the folder that stays there.
    pub fn host_notes(&self) -> Vec<String> {
        let note = |(nodes, (_, facts)): (String, (String, HostFacts))| {
            format!("{nodes} · {} · cache {}", millis(facts.round_trip), facts.cache.display())
        };
        let hosts = self.machines().unwrap_or_default().hosts;
        self.placement().into_iter().zip(hosts).map(note).collect()
    }
}

fn millis(duration: Duration) -> String {
    format!("{:.1} ms", duration.as_secs_f64() * 1e3)
}

pub(super) fn find_deadline(request: &Request, machines: &Machines) -> Duration {
    request.attempt.unwrap_or_default().max(machines.attempt() * DEADLINE_ATTEMPTS)
}

pub(super) fn find_machines(
    request: &Request,
    system: &dyn System,
    nodes: u16,
    subject: &TestSubject,
) -> Result<Machines, Failure> {
    if subject.is_emulated {
        Ok(Machines::emulated())
    } else {
        Machines::of(request, system, nodes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_that_is_too_far_away_is_refused_by_name() {
        let admit = |millis| {
            let facts = |round_trip| HostFacts { round_trip, ..HostFacts::default() };
            let hosts = [("far", Duration::from_millis(millis)), ("near", Duration::ZERO)];
            let hosts = hosts.map(|(name, round_trip)| (name.to_owned(), facts(round_trip)));
            Machines { hosts: hosts.into(), ..Machines::default() }.admit_distance()
        };

        assert!(admit(400).is_ok(), "400 ms is the longest round trip that is allowed");
        let refusal = admit(401).unwrap_err().to_string();
        assert!(refusal.contains("to the host far takes 401.0 ms"), "{refusal}");
    }
}
