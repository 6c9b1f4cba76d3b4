//! Runs the harness from `cargo test`. `docs/test/rust.md` has a complete example.
//!
//! A [`Test`] names a system, a [`Client`] or [`AsyncClient`], a workload and faults. [`Test::run`] starts the nodes,
//! injects the faults and returns an [`Outcome`], whose [`assert_valid`](Outcome::assert_valid) panics with the
//! explanation of a violation. Tests can run in parallel.
//!
//! For operations of your own, see [`workloads`]. If no file can describe how your nodes start, see
//! [`systems`](crate::systems).
//!
//! # Building
//!
//! The default features `postgres` and `reference` add two built-in systems: PostgreSQL and the bundled Raft store.
//! `default-features = false` leaves them out.
//!
//! Your Cargo profile applies to this crate too, so the checker is slow in a debug build. For long histories, set
//! `opt-level = 2` under `[profile.dev.package."*"]`.
//!
//! # Inside the process of a test
//!
//! A run is a guest in the process of the test. It installs no signal handler and no panic hook, prints nothing, and
//! has its own threads and its own Tokio runtime. Its helper processes are the test's executable (`helper`), so this
//! crate cannot be part of a dynamically loaded library.
//!
//! The commands `run --replay`, `shrink` and `check` cannot use code that exists only in a test.

mod client;
mod connection;
mod helper;
mod outcome;
pub mod workloads;

pub use client::{Answer, AsyncClient, Client, Error, Result};
pub use outcome::Outcome;
pub use plans::Request;
pub use records::values::seed::Seed;
pub use serde_json::{Value, json};
pub use verdict::Verdict;
pub use workloads::{Invocation, Workload};

use client::Serve;
use connection::Connections;
use engine::attempts::{self, RunAttempt};
use plans::{Plan, TestSubject};
use records::RunFolder;
use records::values::exit::Failure;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use systems::described::ClientKind;
use systems::{SharedSystem, System};

/// The settings of a run. Each method has the meaning and the default of the flag of `harness run` with its name.
///
/// Nothing is checked before [`run`](Self::run), where a wrong setting gives the verdict [`Verdict::Error`].
#[must_use = "a test does nothing until it is run"]
pub struct Test {
    request: Request,
    subject: TestSubject,
    client: Option<Serve>,
    seed: Option<String>,
    options: engine::RunOptions,
    results: Option<PathBuf>,
}

impl Test {
    /// Tests the system that a file describes. `cargo test` resolves a relative path against the package's folder.
    pub fn from_file(path: impl AsRef<Path>) -> Self {
        // Without a folder, a file could be taken for the name of a built-in system.
        let path = path.as_ref().display().to_string();
        Self::built_in(&if systems::is_file(&path) { path } else { format!("./{path}") })
    }

    /// Tests a built-in system; see `harness list systems`.
    pub fn built_in(name: &str) -> Self {
        let mut request = Request::default();
        request.system = name.to_owned();
        request.min_time = Some(request.time);
        Self {
            request,
            subject: TestSubject::default(),
            client: None,
            seed: None,
            options: engine::RunOptions { fail_fast: true, ..engine::RunOptions::default() },
            results: None,
        }
    }

    /// Tests a system that is implemented in Rust. The value is never dropped.
    pub fn new(system: impl System) -> Self {
        let system: &'static dyn System = Box::leak(Box::new(system));
        let mut test = Self::built_in(&users_name(system));
        test.subject.system = Some(SharedSystem::Static(system));
        test
    }

    /// Sets the program that `{bin}` stands for in the system's file, such as `env!("CARGO_BIN_EXE_store")`.
    pub fn bin(self, program: impl Into<PathBuf>) -> Self {
        self.configure(|request| request.bin = Some(program.into()))
    }

    /// Replaces the system's client by a blocking one. `connect` gets the address of one node, and is called again
    /// after every error. It must not change the system's data.
    pub fn client<C: Client>(
        mut self,
        connect: impl Fn(SocketAddr) -> Result<C> + Send + Sync + 'static,
    ) -> Self {
        self.client = Some(client::blocking(connect));
        self
    }

    /// Like [`client`](Self::client), for a client that runs on Tokio.
    pub fn async_client<C: AsyncClient>(
        mut self,
        connect: impl AsyncFn(SocketAddr) -> Result<C> + Send + Sync + 'static,
    ) -> Self {
        self.client = Some(client::asynchronous(connect));
        self
    }

    /// Selects a built-in workload; see `harness list workloads`.
    pub fn workload(mut self, name: &str) -> Self {
        self.subject.own.of_test = None;
        self.configure(|request| request.workload = Some(name.to_owned()))
    }

    /// Selects a workload of your own. Its name must differ from those of the built-in workloads.
    pub fn own_workload(mut self, workload: &'static dyn Workload) -> Self {
        self.subject.own.of_test = Some(workload);
        self
    }

    /// Selects the classes of faults, or `["all"]`; see `harness list faults`. An empty list injects no faults.
    pub fn faults<'a>(self, classes: impl IntoIterator<Item = &'a str>) -> Self {
        let classes = Vec::from_iter(classes);
        let text = if classes.is_empty() { "none".to_owned() } else { classes.join(",") };
        self.configure(|request| request.faults = Some(text))
    }

    /// Sets the number of nodes.
    pub fn nodes(self, count: u16) -> Self {
        self.configure(|request| request.nodes = Some(count))
    }

    /// Sets the number of concurrent clients.
    pub fn clients(self, count: usize) -> Self {
        self.configure(|request| request.clients = count)
    }

    /// Sets the operations per second, of all clients together.
    pub fn rate(self, per_second: u32) -> Self {
        self.configure(|request| request.rate = Some(per_second))
    }

    /// Sets how long the clients work at least, by default 30 s. A run that has tested too little goes on.
    pub fn min_time(self, time: Duration) -> Self {
        self.configure(|request| {
            request.time = Request::default().time;
            request.min_time = Some(time);
        })
    }

    /// Sets how long the clients work exactly.
    pub fn time(self, time: Duration) -> Self {
        self.configure(|request| {
            request.time = time;
            request.min_time = None;
        })
    }

    /// Sets how long a client may take for one operation, before its outcome counts as unknown. The default is 500 ms.
    pub fn timeout(self, timeout: Duration) -> Self {
        self.configure(|request| request.attempt = Some(timeout))
    }

    /// Fixes the plan of the run, but not its timing. The seed is a number, or the text that a failed run shows.
    pub fn seed(mut self, seed: impl ToString) -> Self {
        self.seed = Some(seed.to_string());
        self
    }

    /// Changes any other setting of `harness run`, such as `consistency` or `schedule`.
    pub fn configure(mut self, change: impl FnOnce(&mut Request)) -> Self {
        change(&mut self.request);
        self
    }

    /// Sets whether the run ends at the first violation. Unlike `harness run`, a test does so by default.
    pub fn fail_fast(mut self, fail_fast: bool) -> Self {
        self.options.fail_fast = fail_fast;
        self
    }

    /// Sets the folder in which the run's folder is created. The default is `target/tmp/harness`.
    pub fn results(mut self, folder: impl Into<PathBuf>) -> Self {
        self.results = Some(folder.into());
        self
    }

    /// Executes the run, and blocks until everything that it started has ended. This may be called inside a Tokio
    /// runtime too, but a client must not depend on tasks of the blocked thread.
    pub fn run(self) -> Outcome {
        // The test harness of Rust names each thread after its test.
        let thread = std::thread::current();
        let name = thread.name().and_then(|name| name.rsplit("::").next()).unwrap_or("test");
        let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        // A runtime cannot be started on a thread that is inside another one.
        let run = std::thread::spawn(move || self.execute(&name).unwrap_or_else(Outcome::refused));
        run.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    fn execute(mut self, name: &str) -> Result<Outcome, Failure> {
        let mut plan = self.plan()?;
        if self.request.rate.is_none() {
            attempts::allow_lower_rate(&mut plan, &mut self.options);
        }
        let results = self.results.unwrap_or_else(default_results);
        let connections = self.client.map(Connections::new);
        let last = attempts::execute(plan, &self.request, |plan| {
            let folder = RunFolder::create(&results, name, &plan.workload, plan.seed)?;
            let client = connections.as_ref().map(Connections::factory);
            let ended = engine::execute_embedded(&plan, &folder, &self.options, client);
            Ok(RunAttempt { plan, folder, ended })
        });
        if let Some(connections) = connections {
            connections.join();
        }

        let RunAttempt { plan, folder, ended } = last?;
        Ok(Outcome::new(&plan, folder, ended))
    }

    fn plan(&mut self) -> Result<Plan, Failure> {
        let seed = match (&self.seed, self.request.seed) {
            (Some(text), _) => text.parse().map_err(|e| Failure::usage(format!("{e}")))?,
            (None, Some(seed)) => seed,
            (None, None) => Seed::draw()
                .map_err(|e| Failure::environment(format!("cannot draw a seed: {e}")))?,
        };
        self.check_configured()?;
        self.check_own_workload()?;
        if self.client.is_some() {
            self.prepare_for_client()?;
        }
        Plan::resolve_for(&self.request, seed, self.subject.clone())
    }

    /// Applies the rules of the command line's parser to the settings from [`Self::configure`].
    fn check_configured(&mut self) -> Result<(), Failure> {
        let Request { consistency, schedule, faults, .. } = &mut self.request;
        let level = consistency.as_deref().map(records::plan::workload::consistency).transpose();
        *consistency = level.map_err(|why| Failure::usage(format!("`--consistency`: {why}")))?;
        if schedule.is_some() && faults.is_some() {
            return Err(Failure::usage("`--schedule` cannot be used together with `--faults`"));
        }
        Ok(())
    }

    fn check_own_workload(&self) -> Result<(), Failure> {
        let Some(name) = self.subject.own.of_test.map(Workload::name) else { return Ok(()) };
        // `harness check` and the report would take it for the built-in workload.
        if ::workloads::by_name(name).is_some() {
            let message = format!("`{name}` is the name of a built-in workload");
            return Err(Failure::usage(message).hint("give your workload another name"));
        }
        let is_file = self.subject.system.is_none() && systems::is_file(&self.request.system);
        if is_file && self.client.is_none() {
            let message = format!("a client program cannot perform your workload `{name}`");
            return Err(Failure::usage(message).hint("give a client in Rust with `.client(…)`"));
        }
        Ok(())
    }

    /// Finds the system and the workload without regard to the system's own client, which is not used.
    fn prepare_for_client(&mut self) -> Result<(), Failure> {
        let Self { request, subject, .. } = self;
        let named = request.workload.as_deref().and_then(::workloads::by_name);
        subject.own.of_test = subject.own.of_test.or(named.filter(|workload| workload.runs()));
        if subject.system.is_some() {
            return Ok(());
        }
        let system = plans::catalog::load(&request.selection(), ClientKind::Rust)?;
        if !systems::is_file(&request.system) {
            request.system = users_name(&*system);
        }
        subject.system = Some(system);
        Ok(())
    }
}

/// Returns the name in the plan for a system whose nodes or clients a user wrote.
///
/// No built-in system has such a name, so the checks are as cautious as with a system file, also when `harness check`
/// judges the folder again. For example, they do not blame the system for an answer that the client may have garbled.
fn users_name(system: &dyn System) -> String {
    format!("test/{}", system.name())
}

/// Returns `tmp/harness` in Cargo's target directory, or `results` if this executable is not in one.
fn default_results() -> PathBuf {
    let executable = std::env::current_exe().unwrap_or_default();
    // Cargo tags the target directory as a cache.
    let target = executable.ancestors().find(|folder| folder.join("CACHEDIR.TAG").is_file());
    target.map_or_else(|| "results".into(), |target| target.join("tmp/harness"))
}
