//! Arranges the help: the commands and the flags of `run` stand in groups, and `run -h` shows only the first flags that
//! a newcomer needs.

use super::{Cli, text};
use clap::{Command, CommandFactory};

const COMMANDS: [(&str, &str); 4] = [
    ("Test a system", "run init list check nightly merge clean"),
    ("Debug a failure", "report logs shrink retest serve"),
    ("Use the Raft store", "node client backup simulate hunt"),
    ("Get help", "help generate"),
];

/// The flags of `run` by the names of their fields.
const RUN_FLAGS: [(&str, &str); 7] = [
    ("System", "system nodes bin isolation hosts upgrade_to heartbeat election pre_vote arguments"),
    ("Clients", "workload consistency model check clients rate keys attempt"),
    ("Faults", "faults schedule faults_on slow_node moments"),
    // Defaults are applied in this order, and `min_time` gets none once `time` has a value.
    ("Length and repetition", "min_time time fail_fast until_failure count jobs seed replay"),
    ("Exact replay", "exact exact_files kernel stop_at new_timing"),
    ("Raft store", "bug shards relays snapshot_every lease_drift"),
    ("Output", "json quiet results capture prove"),
];

const FIRST_FLAGS: &str = "system nodes workload rate faults time min_time fail_fast until_failure seed replay exact bug json";

/// Returns the whole command line, with its help.
pub(crate) fn command() -> Command {
    let command = Cli::command().mut_subcommand("run", group_flags);
    let mut listing = String::new();
    for (heading, names) in COMMANDS {
        listing += &format!("{heading}:\n");
        for subcommand in names.split(' ').filter_map(|name| command.find_subcommand(name)) {
            let about = subcommand.get_about().map(ToString::to_string).unwrap_or_default();
            listing += &format!("  {:<10}{about}\n", subcommand.get_name());
        }
        listing += "\n";
    }
    command.help_template(text::TEMPLATE.replace("{all-args}", &(listing + "Options:\n{options}")))
}

/// Gives each flag of `run` its heading and its place, and leaves only [`FIRST_FLAGS`] in the short help.
fn group_flags(run: Command) -> Command {
    let flags = RUN_FLAGS.iter().flat_map(|(heading, ids)| ids.split(' ').map(|id| (*heading, id)));
    let run = flags.enumerate().fold(run, |run, (place, (heading, id))| {
        run.mut_arg(id, |flag| flag.help_heading(heading).display_order(place))
    });
    run.mut_args(|flag| {
        let is_first = FIRST_FLAGS.split(' ').any(|id| flag.get_id() == id);
        flag.hide_short_help(!is_first)
    })
}

#[cfg(test)]
mod tests {
    use super::command;

    #[test]
    fn a_run_may_go_on_unless_it_has_a_time() {
        for (line, may_go_on) in [("harness run", true), ("harness run --time 30s", false)] {
            let matches = command().try_get_matches_from(line.split(' ')).unwrap();
            let run = matches.subcommand_matches("run").unwrap();
            assert_eq!(run.get_raw("min_time").is_some(), may_go_on, "{line}");
        }
    }

    #[test]
    fn examples_and_the_list_of_commands_fit_80_columns() {
        let mut all = command().term_width(80);
        let mut texts = vec![all.render_help()];
        for command in all.get_subcommands().chain([&all]) {
            texts.extend(command.get_before_help().cloned());
        }
        for text in texts {
            assert!(text.to_string().lines().all(|line| line.chars().count() <= 80), "{text}");
        }
    }

    #[test]
    fn every_command_and_every_flag_of_run_is_in_a_group() {
        let mut all = command();
        let help = all.render_help().to_string();
        for subcommand in all.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
            assert!(
                help.contains(&format!("\n  {} ", subcommand.get_name())),
                "{subcommand}: {help}"
            );
        }
        for flag in command().find_subcommand("run").unwrap().get_arguments() {
            assert!(flag.get_help_heading().is_some(), "{}", flag.get_id());
        }
    }
}
