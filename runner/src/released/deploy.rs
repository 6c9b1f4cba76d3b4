//! The released module of the deployment. The lists keep newer items from being released with it.

pub use deployment::released::{Settings, StartSettings};
pub use deployment::{
    Clock, DeployError, Deployment, DeploymentRecord, EventListener, HostRecord, Leak, NodeEvent,
    NodeExit, NodePaths, NodeProcess, NodeRecord, Panic, PanicSearch, ProtocolReport, READY_LIMIT,
    RealEnvironment, RunObserver, Sandbox, SandboxServer, Stopped, assertions, check_caller_search,
    disk_server, launcher, mounts, supervisor, traffic,
};
pub use records::CallerStats;

pub mod containers {
    pub use deployment::containers::{Docker, Leftover, Removal, leftovers};
}

pub mod hosts {
    pub mod agent {
        use records::values::exit::{Exit, Failure};

        pub fn execute(folder: &std::path::Path, has_ended: bool) -> Result<Exit, Failure> {
            deployment::hosts::agent::execute(folder, has_ended, drivers::load)
        }
    }
}
