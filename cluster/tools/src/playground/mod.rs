//! `harness playground`: three nodes of the Raft store to break by hand.
//!
//! `words` parses the input, and `nodes` runs the cluster with the parts of a run. This file connects the two with the
//! live view. Input is read line by line, so the modes of the terminal never change, and need no restoring.

mod nodes;
mod words;

use engine::Signals;
use history::NodeId;
use nodes::Cluster;
use records::values::exit::{Exit, Failure};
use report::terminal::style::Style;
use report::terminal::view::{ClusterScreen, is_sure_leader};
use report::terminal::{self, to_stdout};
use std::io::{BufRead, IsTerminal};
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use words::{Command, Fault, Target};

/// The size of the cluster.
const NODES: u16 = 3;
/// The time between two frames of the view.
const FRAME: Duration = Duration::from_millis(100);
/// How long a command waits for a leader.
const LEADER_LIMIT: Duration = Duration::from_secs(5);

/// Returns the end of the command's help.
pub fn after_help() -> String {
    format!(
        "`harness client` reaches the nodes from another terminal. Type or pipe in:\n\n{}\n\
         `harness help simulator` has things to try.",
        words::HELP
    )
}

/// Runs the cluster until `quit`, a signal or the end of the input. A script gets the exit code of its worst command.
///
/// # Errors
/// When a port is taken, or the nodes cannot be started or stopped.
pub fn execute() -> Result<Exit, Failure> {
    let signals = Signals::listen()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime
        .map_err(|e| Failure::environment(format!("the async runtime cannot start: {e}")))?;
    runtime.block_on(async {
        let mut playground = Playground {
            cluster: Cluster::start().await?,
            display: Display { screen: ClusterScreen::default(), start: Instant::now() },
        };
        let ended = tokio::select! {
            ended = playground.play() => ended,
            () = signals.reached(1) => Ok(Exit::Interrupted),
        };
        playground.display.screen.erase();
        playground.cluster.stop().await?;
        say("Stopped", "all nodes, and removed their data")?;
        ended
    })
}

struct Playground {
    cluster: Cluster,
    display: Display,
}

struct Display {
    screen: ClusterScreen,
    start: Instant,
}

impl Display {
    /// Awaits `step`, and draws the view meanwhile.
    async fn during<T>(&mut self, cluster: &Cluster, step: impl Future<Output = T>) -> T {
        let prompt = if std::io::stdin().is_terminal() { "> " } else { "" };
        tokio::pin!(step);
        loop {
            self.screen.draw_below(prompt, self.start.elapsed(), &cluster.state());
            if let Ok(done) = tokio::time::timeout(FRAME, &mut step).await {
                return done;
            }
        }
    }
}

impl Playground {
    async fn play(&mut self) -> Result<Exit, Failure> {
        let Self { cluster, display } = self;
        // A busy machine may need longer, and the view then shows that no node leads.
        let _ = leader(cluster).await;
        greet()?;

        let mut lines = read_lines()?;
        let mut exit = Exit::Valid;
        while let Some(line) = display.during(cluster, lines.recv()).await {
            // The line of the prompt stays, and the next frame starts a new one.
            display.screen.erase();
            let done = match words::parse(&line) {
                Ok(None) => Ok(()),
                Ok(Some(Command::Quit)) => break,
                Ok(Some(Command::Help)) => to_stdout(words::HELP),
                Ok(Some(Command::Status)) => {
                    to_stdout(&display.screen.text(display.start.elapsed(), &cluster.state()))
                }
                Ok(Some(Command::Inject(fault, target))) => {
                    display.during(cluster, inject(cluster, fault, target)).await
                }
                Ok(Some(Command::Heal(target))) => {
                    display.during(cluster, heal(cluster, target)).await
                }
                Err(failure) => Err(failure),
            };

            if let Err(failure) = done {
                terminal::failure(&failure);
                exit = exit.worse(failure.exit);
            }
        }

        // A typing mistake at a terminal is no failure. A script learns of it from the exit code.
        Ok(if std::io::stdin().is_terminal() { Exit::Valid } else { exit })
    }
}

fn greet() -> Result<(), Failure> {
    let addresses = Vec::from_iter((1..=NODES).map(|id| nodes::address(NodeId(id)).to_string()));
    say("Ready", &format!("n1 n2 n3 at {}", addresses.join(" ")))?;
    if std::io::stdin().is_terminal() {
        say("Try", "`harness client put colour red` in another terminal")?;
        say("Type", "`kill leader`, `pause n1`, `cut n2`, `heal`, `help` or `quit`")?;
    }
    Ok(())
}

async fn inject(cluster: &Cluster, fault: Fault, target: Target) -> Result<(), Failure> {
    let node = resolve(cluster, target).await?;
    cluster.inject(fault, node).await?;
    let word = match fault {
        Fault::Kill => "Killed",
        Fault::Pause => "Paused",
        Fault::Cut => "Cut off",
    };
    say(word, &node.to_string())
}

async fn heal(cluster: &Cluster, target: Option<Target>) -> Result<(), Failure> {
    let nodes = match target {
        Some(target) => vec![resolve(cluster, target).await?],
        None => (1..=NODES).map(NodeId).collect(),
    };
    let mut healed = Vec::new();
    for node in nodes {
        if cluster.heal(node).await? {
            healed.push(node.to_string());
        }
    }
    say("Healed", &if healed.is_empty() { "nothing".to_owned() } else { healed.join(" ") })
}

async fn resolve(cluster: &Cluster, target: Target) -> Result<NodeId, Failure> {
    match target {
        Target::Node(node) => Ok(node),
        Target::Leader => leader(cluster).await,
    }
}

/// Waits until the view shows a leader without a doubt.
async fn leader(cluster: &Cluster) -> Result<NodeId, Failure> {
    let start = Instant::now();
    while start.elapsed() < LEADER_LIMIT {
        let nodes = cluster.state().nodes;
        if let Some(leader) = nodes.iter().find(|node| is_sure_leader(node, &nodes)) {
            return Ok(leader.id);
        }
        tokio::time::sleep(FRAME).await;
    }
    Err(Failure::environment("no node leads").hint("an election needs two nodes; try `heal`"))
}

/// Reads the input on a thread, because a read cannot be cancelled. The thread ends with the process.
fn read_lines() -> Result<mpsc::Receiver<String>, Failure> {
    let (sender, lines) = mpsc::channel(1);
    let read = move || {
        let mut lines = std::io::stdin().lock().split(b'\n').map_while(Result::ok);
        lines.try_for_each(|line| sender.blocking_send(String::from_utf8_lossy(&line).into_owned()))
    };
    match std::thread::Builder::new().name("input".to_owned()).spawn(read) {
        Ok(_) => Ok(lines),
        Err(e) => Err(Failure::environment(format!("a thread cannot be started: {e}"))),
    }
}

fn say(word: &str, text: &str) -> Result<(), Failure> {
    to_stdout(&(Style::stdout().status(&format!("{word:>12} {text}")) + "\n"))
}
