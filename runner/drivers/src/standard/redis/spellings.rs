//! Other [spellings](crate::spelling) of the usual commands. Each has an answer of the same form.
//!
//! Many servers speak only a part of the protocol, so a spelling is sent only if the server lists its command.

use super::wire::{Command, Connection, command, items, value_of};
use crate::spelling;

/// The commands that the spellings use.
const NAMES: [&str; 8] =
    ["EVAL", "GETEX", "MSET", "UNLINK", "PEXPIREAT", "SUNION", "SINTER", "DECRBY"];
/// Calls one command on one key.
const SCRIPT: &str = "return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))";

/// Returns those commands of the spellings that the server has.
pub(super) async fn fetch_known(connection: &mut Connection) -> Result<Vec<&'static str>, String> {
    let question = command(&[&["COMMAND", "INFO"][..], &NAMES].concat());
    let answer = value_of(&connection.ask_unrecorded(&[question]).await?[0]);
    let known = NAMES.into_iter().zip(items(&answer)).filter(|(_, info)| info.is_array());
    Ok(known.map(|(name, _)| name).collect())
}

/// Draws a command that means the same as `usual`, and that is among the `known` ones.
pub(super) fn respell(usual: Command, known: &[&str]) -> Command {
    let mut others = others(&Vec::from_iter(usual.iter().map(String::as_str)));
    others.retain(|other| known.contains(&other[0].as_str()));
    spelling::choose(&others).unwrap_or(usual)
}

fn others(usual: &[&str]) -> Vec<Command> {
    let mut others = match *usual {
        ["EVAL", ..] => return Vec::new(),
        ["GET", key] => vec![command(&["GETEX", key])],
        ["SET", key, value] => vec![command(&["MSET", key, value])],
        // A time of expiry in the past deletes the key, whatever the node's clock says.
        ["DEL", key] => vec![command(&["UNLINK", key]), command(&["PEXPIREAT", key, "1"])],
        ["SMEMBERS", key] => vec![command(&["SUNION", key]), command(&["SINTER", key, key])],
        ["INCRBY", key, amount] => {
            let negated = amount.strip_prefix('-').map_or(format!("-{amount}"), str::to_owned);
            if amount == "0" { Vec::new() } else { vec![command(&["DECRBY", key, &negated])] }
        }
        _ => Vec::new(),
    };
    if let [name, key, arguments @ ..] = usual {
        others.push(command(&[&["EVAL", SCRIPT, "1", key, name][..], arguments].concat()));
    }
    others
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[tokio::test]
    async fn a_server_gets_only_the_commands_that_it_has() {
        let spelled = async {
            let respelled = |_| respell(command(&["INCRBY", "k", "5"]), &["DECRBY"]).join(" ");
            BTreeSet::from_iter((0..30).map(respelled))
        };
        let spelled = spelling::offer(Some(1), spelled).await;
        assert_eq!(Vec::from_iter(spelled), ["DECRBY k -5", "INCRBY k 5"]);
    }
}
