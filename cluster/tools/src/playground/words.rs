//! The words that the playground understands.

use history::NodeId;
use records::values::exit::Failure;

pub(super) const HELP: &str = "  kill NODE     end its process with SIGKILL
  pause NODE    stop its process with SIGSTOP
  cut NODE      cut it off from the other nodes; clients still reach it
  heal [NODE]   restart, resume and reconnect it, or all nodes
  status        print the state of the nodes
  quit          stop the cluster and remove its data
  NODE is n1, n2, n3 or leader. First letters are enough, as in `k 1` or `p l`.
";

/// One line of input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Inject(Fault, Target),
    /// Heals one node, or all.
    Heal(Option<Target>),
    Status,
    Help,
    Quit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Kill,
    Pause,
    Cut,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Target {
    Node(NodeId),
    Leader,
}

/// Parses a line. Returns `None` if it is empty.
pub(super) fn parse(line: &str) -> Result<Option<Command>, Failure> {
    let line = line.to_lowercase();
    let words = Vec::from_iter(line.split_whitespace());
    let command = match words[..] {
        [] => return Ok(None),
        ["kill" | "k", node] => Command::Inject(Fault::Kill, target(node)?),
        ["pause" | "p", node] => Command::Inject(Fault::Pause, target(node)?),
        ["cut" | "c", node] | ["cut", "off", node] => Command::Inject(Fault::Cut, target(node)?),
        ["heal" | "h"] | ["heal" | "h", "all"] => Command::Heal(None),
        ["heal" | "h", node] => Command::Heal(Some(target(node)?)),
        ["status" | "s"] => Command::Status,
        ["help" | "?"] => Command::Help,
        ["quit" | "q" | "exit"] => Command::Quit,
        [word @ ("kill" | "k" | "pause" | "p" | "cut" | "c"), ..] => {
            let hint = format!("for example `{word} n1` or `{word} leader`");
            return Err(Failure::usage(format!("`{word}` takes one node")).hint(hint));
        }
        [word @ ("put" | "get" | "harness"), ..] => {
            let hint = "in another terminal, try `harness client put colour red`";
            return Err(Failure::usage(format!("`{word}` does not work at this prompt")).hint(hint));
        }
        _ => {
            let hint = "type `kill NODE`, `pause NODE`, `cut NODE`, `heal`, `help` or `quit`";
            return Err(Failure::usage(format!("unknown command `{}`", words.join(" "))).hint(hint));
        }
    };
    Ok(Some(command))
}

fn target(word: &str) -> Result<Target, Failure> {
    if matches!(word, "leader" | "l") {
        return Ok(Target::Leader);
    }
    match word.trim_prefix('n').parse() {
        Ok(number @ 1..=super::NODES) => Ok(Target::Node(NodeId(number))),
        _ => Err(Failure::usage(format!("there is no node `{word}`"))
            .hint("name `n1`, `n2`, `n3` or `leader`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_and_first_letters_mean_the_same() {
        for (long, short, command) in [
            ("kill n1", "k 1", Command::Inject(Fault::Kill, Target::Node(NodeId(1)))),
            (" Pause  leader\r", "p l", Command::Inject(Fault::Pause, Target::Leader)),
            ("cut off n3", "c 3", Command::Inject(Fault::Cut, Target::Node(NodeId(3)))),
            ("heal n2", "h 2", Command::Heal(Some(Target::Node(NodeId(2))))),
            ("heal", "h", Command::Heal(None)),
        ] {
            assert_eq!(parse(long).unwrap(), Some(command));
            assert_eq!(parse(short).unwrap(), Some(command));
        }
    }

    #[test]
    fn a_mistake_gets_a_hint() {
        for (line, hint) in [
            ("kill", "`kill n1`"),
            ("kill n1 n2", "`kill n1`"),
            ("kill n4", "`n3`"),
            ("heal 0", "`n3`"),
            ("put a 1", "`harness client put"),
            ("restart n1", "`heal`"),
        ] {
            assert!(parse(line).unwrap_err().hints[0].contains(hint), "{line}");
        }
    }
}
