//! Arranges the help: the commands and the flags of `run` stand in groups, and `run -h` shows only the flags of the
//! core.

use super::{Cli, text};
use clap::{Arg, ArgAction, Command, CommandFactory};

const CORE: &str = "Core (process and network faults, on the bundled store or a system file)";

const COMMANDS: [(&str, &str); 4] = [
    (CORE, "run check report logs init list shrink nightly"),
    ("The bundled Raft store", "playground node client simulate"),
    (
        "Little used so far, like --exact, --hosts, Raft's rules, `api` and shards",
        "retest merge serve hunt backup",
    ),
    ("Other", "clean help generate"),
];

/// The flags of `run` by the names of their fields.
const RUN_FLAGS: [(&str, &str); 7] = [
    ("System", "system nodes bin isolation upgrade_to heartbeat election pre_vote arguments"),
    ("Clients", "workload consistency model check clients rate keys attempt"),
    ("Faults", "faults schedule faults_on slow_node moments"),
    // Defaults are applied in this order, and `min_time` gets none once `time` has a value.
    ("Length and repetition", "min_time time fail_fast until_failure count jobs seed replay"),
    ("Bundled Raft store", "bug snapshot_every lease_drift"),
    ("Output", "json quiet results capture prove verbose help"),
    ("Little used so far", "exact exact_files kernel stop_at new_timing hosts shards relays"),
];

const FIRST_FLAGS: &str = "system nodes workload clients rate attempt faults time fail_fast until_failure seed replay bug json";

/// Returns the whole command line, with its help.
pub(crate) fn command() -> Command {
    let command = Cli::command();
    // `run` gets its own copies of these flags, because inherited ones would stand above all groups.
    let verbose =
        Vec::from_iter(command.get_arguments().filter(|flag| flag.get_id() == "verbose").cloned());
    let help = Arg::new("help").short('h').long("help").action(ArgAction::Help).help("Print help");
    let command = command.mut_subcommand("run", |run| {
        group_flags(run.disable_help_flag(true).args(verbose).arg(help))
    });

    let mut listing = String::new();
    for (heading, names) in COMMANDS {
        listing += &format!("{heading}:\n");
        for subcommand in names.split(' ').filter_map(|name| command.find_subcommand(name)) {
            let about = subcommand.get_about().map(ToString::to_string).unwrap_or_default();
            listing += &format!("  {:<11}{about}\n", subcommand.get_name());
        }
        listing += "\n";
        if heading == CORE {
            listing += text::PROVEN;
        }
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
        // A run may go on only if it has a `--min-time`, whose default applies unless `--time` was typed.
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
