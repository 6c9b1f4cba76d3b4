//! `harness help`: shows a page of `docs/` or the help of a command. The pages are embedded in the binary.

use super::cli::HelpArgs;
use super::markdown::Renderer;
use super::pager;
use crate::output::terminal::style::Style;
use clap::Command;
use records::values::exit::{Exit, Failure};

/// The width of a page if the output has none.
const COLUMNS: usize = 80;

/// One folder of the manual.
struct Folder {
    title: &'static str,
    pages: &'static [Page],
}

/// One page of the manual.
struct Page {
    /// The path below `docs/`, without `.md`.
    path: &'static str,
    /// The name of the file, and then any other name.
    names: &'static [&'static str],
    about: &'static str,
    text: &'static str,
}

/// Builds the list of folders from file names and short descriptions.
macro_rules! folders {
    ($($title:literal in $folder:literal { $($file:literal $(or $alias:literal)?: $about:literal;)+ })+) => {
        &[$(Folder {
            title: $title,
            pages: &[$(Page {
                path: concat!($folder, "/", $file),
                names: &[$file, $($alias)?],
                about: $about,
                text: include_str!(concat!("../../../docs/", $folder, "/", $file, ".md")),
            }),+],
        }),+]
    };
}

/// All pages, in the order of `docs/SUMMARY.md`. A page has a second name if it was once known by that name, or if a
/// command has the name of its file.
const FOLDERS: &[Folder] = folders! {
    "Start" in "start" {
        "first-server": "a tutorial: make Redis lose a write, and fix its settings";
        "guide": "a run, its verdict, and the ways to test your system";
        "walkthrough": "write a small store, find its bug, shrink the failure and fix it";
        "raft": "test your Raft store, from its .proto file to a fixed bug";
        "bugs-found": "defects that the harness found in real servers";
        "comparison": "when to use Jepsen, Elle, Porcupine or another tool";
    }
    "Test your system" in "test" {
        "system-file" or "systems": "describe how your servers start; several kinds of node";
        "compose": "test what a compose file starts, unedited";
        "claims": "what a system claims to survive, and which faults follow from that";
        "clients": "the client and the probe of a system of your own";
        "protocols": "built-in clients for Redis, PostgreSQL, etcd and HTTP; TLS";
        "own-model": "operations of your own, checked by a small program in any language";
        "api": "many requests without a model: an object at rest must stay the same";
        "assertions" or "promises": "your own programs and assertions as the workload";
        "upgrades": "restart the nodes as another version, under load and faults";
        "own-faults": "commands as faults, changes of members, a lost data folder";
        "moments": "faults at a disk operation, a log line or a message; crash states";
        "raft-rules": "Raft's rules, checked on the messages between nodes";
        "ci": "GitHub, GitLab and cron; nights of many runs; known failures";
        "cargo-test" or "testing": "start a run from `cargo test`";
        "library": "check a concurrent data structure in a Rust test, without a cluster";
        "hosts": "nodes on several hosts, through ssh";
        "built-in": "test PostgreSQL, etcd, or programs written for Maelstrom";
    }
    "Understand a failure" in "debug" {
        "report" or "reports": "the report, the logs and the messages of a run";
        "trust": "what a verdict proves, and how to check it";
        "shrinking": "reduce a failure to a few faults, or replay it exactly";
        "trouble": "why a run is unknown or refused";
    }
    "Reference" in "reference" {
        "commands": "every command and flag";
        "glossary": "the terms of these pages and of the output";
        "support": "which fault works with which kind of system";
        "rights": "what needs root, user namespaces or Docker";
        "faults": "every class of faults, with its options and evidence";
        "schedules": "write a schedule of faults";
        "disks": "what a power loss keeps and loses; what the harness may delete";
        "histories": "the format of a history, and the operations of each workload";
        "consistency" or "models": "consistency models, isolation levels and delivery guarantees";
        "system-keys": "every key and placeholder of a system file";
        "run-folder": "the files of a run; limits of the simulation and on input";
        "verdict": "the checks, and the fields of verdict.json and of `--json`";
    }
    "Appendix: the bundled Raft store" in "store" {
        "playground" or "tutorial": "three Raft nodes to play with";
        "design" or "cluster": "the reference cluster: Raft, client protocol, disk";
        "shards" or "scaling": "relays, shards and transactions across them";
        "operations": "sizes, disks, members, upgrades, recovery";
        "backups": "back up and restore the store";
        "metrics": "metrics, readiness and alerts";
        "scripting": "the JSON and the exit codes of `harness client`";
    }
    "Appendix: internals, for contributors" in "internals" {
        "results": "speed, bugs found, false alarms";
        "architecture": "crates, data flow, and paths through the code";
        "checker": "how a history is decided, and why to believe it";
        "networks": "how packets and proxies connect the nodes";
        "rounds": "how rounds of faults are drawn";
        "nights": "how a night counts failures, and what an old id accepts";
        "failures": "how failures get their ids, and how shrink and retest decide";
        "decisions": "design decisions and their reasons";
    }
};

/// The path and names of each former page, and the path of the page that took over its subject.
const MERGED: &[(&[&str], &str)] = &[
    (&["start/choosing", "choosing"], "start/guide"),
    (&["start/real-servers", "real-servers", "servers"], "start/bugs-found"),
    (&["start/findings", "findings"], "start/bugs-found"),
    (&["start/published-bugs", "published-bugs"], "start/bugs-found"),
    (&["test/node-kinds", "node-kinds", "kinds"], "test/system-file"),
    (&["test/tls", "tls"], "test/protocols"),
    (&["test/crash-points", "crash-points"], "test/moments"),
    (&["test/crash-states", "crash-states"], "test/moments"),
    (&["test/known-failures", "known-failures"], "test/ci"),
    (&["test/etcd", "etcd"], "test/built-in"),
    (&["test/postgres", "postgres"], "test/built-in"),
    (&["test/maelstrom", "maelstrom"], "test/built-in"),
    (&["debug/logs", "causes"], "debug/report"),
    (&["debug/messages", "messages"], "debug/report"),
    (&["debug/exact-replay", "exact-replay", "exact"], "debug/shrinking"),
    (&["reference/clocks", "clocks"], "reference/faults"),
    (&["reference/power-loss", "power-loss", "machines"], "reference/disks"),
    (&["reference/your-files", "your-files"], "reference/disks"),
    (&["reference/delivery", "delivery"], "reference/consistency"),
    (&["reference/predicates", "predicates"], "reference/consistency"),
    (&["reference/client-protocol", "client-protocol"], "test/clients"),
    (&["reference/limits", "limits"], "reference/run-folder"),
];

impl Page {
    /// Returns the names that no listed command has.
    fn free_names(&self, cli: &Command) -> impl Iterator<Item = &'static str> {
        self.names.iter().copied().filter(|name| commands(cli).all(|command| command != *name))
    }

    /// Returns the word after `harness help` that shows the page.
    fn topic(&self, cli: &Command) -> &'static str {
        self.free_names(cli).next().unwrap_or(self.path)
    }

    /// Returns the page as plain text.
    fn render(&self, cli: &Command, columns: usize) -> String {
        Renderer { columns, reference: &|target| self.reference(cli, target) }.render(self.text)
    }

    /// Returns how a user in a terminal follows a link of this page: by a command, a path in the repository, or a URL.
    fn reference(&self, cli: &Command, target: &str) -> Option<String> {
        if target.contains("://") {
            return Some(target.to_owned());
        }
        let file = target.split('#').next().filter(|file| !file.is_empty())?;

        // A link is relative to the folder of this page.
        let mut parts = vec!["docs", self.path.split('/').next()?];
        for part in file.split('/') {
            match part {
                ".." => drop(parts.pop()),
                _ => parts.push(part),
            }
        }
        let path = parts.join("/");
        let page = pages().find(|page| path == format!("docs/{}.md", page.path));
        Some(page.map_or(path, |page| format!("`harness help {}`", page.topic(cli))))
    }
}

fn pages() -> impl Iterator<Item = &'static Page> {
    FOLDERS.iter().flat_map(|folder| folder.pages)
}

fn commands(cli: &Command) -> impl Iterator<Item = &str> {
    cli.get_subcommands().filter(|command| !command.is_hide_set()).map(Command::get_name)
}

/// Shows the page or the help that `args` names.
pub fn execute(cli: Command, args: &HelpArgs) -> Result<Exit, Failure> {
    let style = Style::stdout();
    let columns = style.columns.unwrap_or(COLUMNS);
    let text = match args.topic.as_deref().and_then(|topic| find_page(&cli, topic)) {
        Some(page) => style.plain(&page.render(&cli, columns)),
        None => help(cli, args.topic.as_deref())?,
    };
    pager::show(&text)?;
    Ok(Exit::Valid)
}

fn find_page(cli: &Command, topic: &str) -> Option<&'static Page> {
    // The name of a page that was merged into another leads to that page.
    let merged = MERGED.iter().find(|(names, _)| names.contains(&topic));
    let topic = merged.map_or(topic, |(_, path)| *path);
    pages().find(|page| page.path == topic || page.free_names(cli).any(|name| name == topic))
}

/// Returns the manual page, in Markdown, or the command help named `topic`. Without a topic, returns the general help
/// and a list of the manual's pages.
///
/// # Errors
/// When there is neither a page nor a command of that name.
pub fn help(mut cli: Command, topic: Option<&str>) -> Result<String, Failure> {
    let Some(topic) = topic else { return Ok(overview(&mut cli)) };
    if let Some(page) = find_page(&cli, topic) {
        return Ok(page.text.to_owned());
    }
    // Building gives each command its full name and the global flags.
    cli.build();
    if let Some(command) = cli.find_subcommand_mut(topic) {
        return Ok(command.render_long_help().to_string());
    }
    let mut known: Vec<&str> = pages().flat_map(|page| page.free_names(&cli)).collect();
    known.extend(commands(&cli));
    Err(Failure::unknown_name("topic", topic, "harness help", &known))
}

/// Returns the general help, followed by the list of the manual's pages.
fn overview(cli: &mut Command) -> String {
    let mut text =
        format!("{}\nPages of the manual, for `harness help PAGE`:\n", cli.render_help());
    for folder in FOLDERS {
        text += &format!("\n{}:\n", folder.title);
        for page in folder.pages {
            let style = Style { columns: Some(COLUMNS), ..Style::default() };
            text += &(style.hanging(&format!("  {:<15}", page.topic(cli)), page.about) + "\n");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::Cli;
    use clap::CommandFactory;
    use std::fs;

    fn help(topic: Option<&str>) -> Result<String, Failure> {
        super::help(Cli::command(), topic)
    }

    #[test]
    fn pages_and_commands_are_found_by_name() {
        let list = help(None).unwrap();
        for page in pages() {
            let row = list
                .lines()
                .find(|row| row.contains(&page.about[..page.about.len().min(40)]))
                .unwrap();
            // Both the name in the list and the path lead to the page.
            for topic in [row.split_whitespace().next(), Some(page.path)] {
                assert!(help(topic).unwrap() == page.text, "{topic:?} is not {}", page.path);
            }
        }

        for name in commands(&Cli::command()) {
            assert!(
                help(Some(name)).unwrap().contains(&format!("Usage: harness {name}")),
                "{name}"
            );
        }

        assert!(help(Some("logs")).unwrap().contains("--verbose"));
        let failure = help(Some("system")).unwrap_err();
        assert_eq!(failure.hints[0], "did you mean `systems`?");
    }

    #[test]
    fn every_page_fits_80_columns_and_has_no_markup_left() {
        let mut errors = Vec::new();
        for page in pages() {
            // Code stays as it is, and so does a command or a URL that is longer than a line.
            let is_code = |line: &str| {
                page.text.split("```").skip(1).step_by(2).any(|code| code.contains(line))
            };
            let is_one_piece = |line: &str| line.starts_with(['`', '(']) || !line.contains(' ');
            for line in page.render(&Cli::command(), 80).lines() {
                let is_wide = line.chars().count() > 80 && !is_one_piece(line);
                let prose: String = line.split('`').step_by(2).collect();
                let has_markup = ["](", "**", "|--", "<br>", "<!--", "<details"]
                    .iter()
                    .any(|mark| prose.contains(mark));
                if (is_wide || has_markup) && !is_code(line) {
                    errors.push(format!("{}: {line}", page.path));
                }
            }
        }
        assert!(errors.is_empty(), "{}", errors.join("\n"));
    }

    #[test]
    fn a_link_becomes_something_that_works_in_a_terminal() {
        let cli = Cli::command();
        let faults = find_page(&cli, "faults").unwrap();
        for (target, shown, why) in [
            ("disks.md#limits", Some("`harness help disks`"), "a page in the same folder"),
            ("../debug/report.md", Some("`harness help reports`"), "`report` is a command"),
            ("../../examples/raft", Some("examples/raft"), "a path in the repository"),
            ("#clocks", None, "the reader is on this page"),
        ] {
            assert_eq!(faults.reference(&cli, target).as_deref(), shown, "{why}");
        }
    }

    #[test]
    fn released_names_show_a_page() {
        let released = "guide walkthrough causes messages commands ci faults histories systems compose promises servers \
            clients claims networks testing results verdict glossary checker tutorial operations scripting cluster hosts \
            scaling backups metrics architecture";
        for name in released.split(' ') {
            assert!(help(Some(name)).unwrap().starts_with("# "), "{name}");
        }
    }

    #[test]
    fn former_paths_and_names_show_a_page() {
        let former = "start/guide start/choosing start/walkthrough start/real-servers servers \
            start/findings start/published-bugs start/comparison test/system-file \
            systems test/compose test/node-kinds kinds test/claims test/clients \
            test/protocols test/tls test/own-model test/assertions promises \
            test/upgrades test/own-faults test/moments test/crash-points \
            test/crash-states test/ci test/known-failures test/cargo-test testing \
            test/hosts test/etcd test/postgres test/maelstrom debug/report reports \
            debug/logs causes debug/messages debug/exact-replay exact debug/shrinking \
            debug/trouble reference/commands reference/glossary reference/support \
            reference/rights reference/faults reference/schedules reference/clocks \
            reference/disks reference/power-loss machines reference/your-files \
            reference/histories reference/consistency models reference/delivery \
            reference/predicates reference/system-keys reference/client-protocol \
            reference/limits reference/run-folder reference/verdict store/playground \
            tutorial store/design cluster store/shards scaling store/operations \
            store/backups store/metrics store/scripting internals/results \
            internals/architecture internals/checker internals/networks internals/rounds \
            internals/decisions";

        let cli = Cli::command();
        for topic in former.split(' ') {
            let text = help(Some(topic)).unwrap();
            assert!(text.starts_with("# "), "{topic}");
            // The last part of a path is enough, unless a command has that name.
            let name = topic.rsplit('/').next().unwrap();
            let is_command = commands(&cli).any(|command| command == name);
            assert!(is_command || help(Some(name)).unwrap() == text, "{name} is not {topic}");
        }
    }

    #[test]
    fn a_merged_name_shows_the_page_with_its_subject() {
        for (name, heading) in [
            ("kinds", "## Kinds of node"),
            ("test/crash-states", "## Crash states"),
            ("clocks", "## Clocks"),
            ("limits", "## Limits on input"),
        ] {
            assert!(help(Some(name)).unwrap().contains(heading), "{name}");
        }
    }

    #[test]
    fn the_help_and_the_site_list_every_page() {
        let listed = Vec::from_iter(pages().map(|page| format!("{}.md", page.path)));
        let folders = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs")).unwrap();
        let files = folders.flatten().flat_map(|folder| fs::read_dir(folder.path())).flatten();
        for path in files.map(|file| file.unwrap().path()) {
            let is_page = path.extension().is_some_and(|extension| extension == "md");
            assert!(
                !is_page || listed.iter().any(|page| path.ends_with(page)),
                "add {path:?} to `FOLDERS`"
            );
        }
        let items =
            include_str!("../../../docs/SUMMARY.md").lines().filter(|line| line.starts_with("- "));
        let on_site = Vec::from_iter(items.filter_map(|item| item.rsplit(['(', ')']).nth(1)));
        assert_eq!(on_site, listed, "docs/SUMMARY.md must list the pages of `FOLDERS`");
    }
}
