//! `harness help`: shows a page of the manual or the help of a command.

use super::cli::HelpArgs;
use super::markdown::Renderer;
use super::pager;
use crate::terminal::style::Style;
use clap::Command;
use records::values::exit::{Exit, Failure};

/// The width of a page if the output has none.
const COLUMNS: usize = 80;

/// The pages of the manual, which [`manual!`](crate::manual) embeds.
#[derive(Clone, Copy)]
pub struct Manual(pub &'static [ManualPage]);

/// One page of the manual.
pub struct ManualPage {
    pub section: &'static str,
    /// The path of the file in the repository.
    pub path: &'static str,
    /// The word after `harness help` that shows the page.
    pub topic: &'static str,
    /// Further words that show the page, such as the subjects of its sections.
    pub synonyms: &'static [&'static str],
    pub about: &'static str,
    pub text: &'static str,
}

impl ManualPage {
    /// Returns all words that show the page.
    fn names(&self) -> impl Iterator<Item = &'static str> {
        std::iter::once(self.topic).chain(self.synonyms.iter().copied())
    }
}

impl Manual {
    /// Shows the page or the help that `args` names.
    pub fn show(self, cli: Command, args: &HelpArgs) -> Result<Exit, Failure> {
        let style = Style::stdout();
        let text = match args.topic.as_deref().and_then(|topic| self.page(topic)) {
            Some(page) => style.plain(&self.render(page, style.columns.unwrap_or(COLUMNS))),
            None => self.help(cli, args.topic.as_deref())?,
        };
        pager::show(&text)?;
        Ok(Exit::Valid)
    }

    /// Returns the manual page, in Markdown, or the command help named `topic`. Without a topic, returns the general help
    /// and a list of the manual's pages.
    ///
    /// # Errors
    /// When there is neither a page nor a command of that name.
    pub fn help(self, mut cli: Command, topic: Option<&str>) -> Result<String, Failure> {
        let Some(topic) = topic else { return Ok(self.overview(&mut cli)) };
        if let Some(page) = self.page(topic) {
            return Ok(page.text.to_owned());
        }

        // Building gives each command its full name and the global flags.
        cli.build();
        if let Some(command) = cli.find_subcommand_mut(topic) {
            return Ok(command.render_long_help().to_string());
        }

        let mut known: Vec<&str> = self.0.iter().flat_map(ManualPage::names).collect();
        known.extend(commands(&cli));
        Err(Failure::unknown_name("topic", topic, "harness help", &known))
    }

    /// Finds a page by one of its names, or by its path below `docs/`, such as `start/guide`.
    fn page(self, topic: &str) -> Option<&'static ManualPage> {
        let path = format!("docs/{topic}.md");
        self.0.iter().find(|page| page.path == path || page.names().any(|name| name == topic))
    }

    /// Returns a page as plain text.
    fn render(self, page: &ManualPage, columns: usize) -> String {
        Renderer { columns, reference: &|target| self.reference(page, target) }.render(page.text)
    }

    /// Returns how a user in a terminal follows a link of a page: by a command, a path in the repository, or a URL.
    fn reference(self, from: &ManualPage, target: &str) -> Option<String> {
        if target.contains("://") {
            return Some(target.to_owned());
        }
        let file = target.split('#').next().filter(|file| !file.is_empty())?;

        // A link is relative to the folder of its page.
        let mut parts = Vec::from_iter(from.path.split('/'));
        parts.pop();
        for part in file.split('/') {
            match part {
                ".." => drop(parts.pop()),
                _ => parts.push(part),
            }
        }
        let path = parts.join("/");
        let page = self.0.iter().find(|page| page.path == path);
        Some(page.map_or(path, |page| format!("`harness help {}`", page.topic)))
    }

    /// Returns the general help, followed by the list of the manual's pages.
    fn overview(self, cli: &mut Command) -> String {
        let style = Style { columns: Some(COLUMNS), ..Style::default() };
        let mut text =
            format!("{}\nPages of the manual, for `harness help PAGE`:\n", cli.render_help());
        for pages in self.0.chunk_by(|page, next| page.section == next.section) {
            text += &format!("\n{}:\n", pages[0].section);
            for page in pages {
                text += &(style.hanging(&format!("  {:<15}", page.topic), page.about) + "\n");
            }
        }
        text
    }
}

fn commands(cli: &Command) -> impl Iterator<Item = &str> {
    cli.get_subcommands().filter(|command| !command.is_hide_set()).map(Command::get_name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::Cli;
    use clap::CommandFactory;
    use std::fs;

    const MANUAL: Manual = crate::manual!("../..");

    fn help(topic: Option<&str>) -> Result<String, Failure> {
        MANUAL.help(Cli::command(), topic)
    }

    #[test]
    fn pages_and_commands_are_found_by_name() {
        let list = help(None).unwrap();
        for page in MANUAL.0 {
            let row = list
                .lines()
                .find(|row| row.contains(&page.about[..page.about.len().min(40)]))
                .unwrap();
            assert_eq!(row.split_whitespace().next(), Some(page.topic));
            // This fails if two pages share a name.
            for name in page.names() {
                assert!(help(Some(name)).unwrap() == page.text, "{name} is not {}", page.path);
            }
        }

        for name in commands(&Cli::command()) {
            assert!(
                help(Some(name)).unwrap().contains(&format!("Usage: harness {name}")),
                "{name}"
            );
        }

        assert!(help(Some("logs")).unwrap().contains("--verbose"));
        let failure = help(Some("claim")).unwrap_err();
        assert_eq!(failure.hints[0], "did you mean `claims`?");
    }

    #[test]
    fn a_subject_leads_to_the_page_with_its_section() {
        for (topic, heading) in [
            ("tutorial", "# Tutorial: test Redis"),
            ("start/guide", "## Exit codes"),
            ("glossary", "## Terms"),
            ("upgrades", "## Upgrades"),
            ("assertions", "## Assertions"),
            ("compose", "## Compose files"),
            ("hosts", "## Hosts"),
            ("moments", "## Moments"),
            ("consistency", "## Consistency models"),
        ] {
            assert!(help(Some(topic)).unwrap().contains(heading), "{topic}");
        }
    }

    #[test]
    fn every_page_fits_80_columns_and_has_no_markup_left() {
        let mut errors = Vec::new();
        for page in MANUAL.0 {
            // Code stays as it is, and so does a command or a URL that is longer than a line.
            let is_code = |line: &str| {
                page.text.split("```").skip(1).step_by(2).any(|code| code.contains(line))
            };
            let is_one_piece = |line: &str| line.starts_with(['`', '(']) || !line.contains(' ');
            for line in MANUAL.render(page, 80).lines() {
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
        let faults = MANUAL.page("faults").unwrap();
        for (target, shown, why) in [
            ("disks.md#limits", Some("`harness help disks`"), "a page in the same folder"),
            ("../debug/report.md", Some("`harness help reports`"), "`report` is a command"),
            ("../../cluster/docs/shards.md", Some("`harness help shards`"), "a page beside code"),
            ("../../examples/raft", Some("examples/raft"), "a path in the repository"),
            ("#clocks", None, "the reader is on this page"),
        ] {
            assert_eq!(MANUAL.reference(faults, target).as_deref(), shown, "{why}");
        }
    }

    #[test]
    fn the_help_and_the_site_list_every_page() {
        let listed =
            Vec::from_iter(MANUAL.0.iter().filter_map(|page| page.path.strip_prefix("docs/")));
        let folders = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs")).unwrap();
        let files = folders.flatten().flat_map(|folder| fs::read_dir(folder.path())).flatten();
        for path in files.map(|file| file.unwrap().path()) {
            let is_page = path.extension().is_some_and(|extension| extension == "md");
            assert!(
                !is_page || listed.iter().any(|page| path.ends_with(page)),
                "add {path:?} to `manual!`"
            );
        }
        let items = include_str!("../../../../docs/SUMMARY.md")
            .lines()
            .filter(|line| line.starts_with("- "));
        let on_site = Vec::from_iter(items.filter_map(|item| item.rsplit(['(', ')']).nth(1)));
        assert_eq!(on_site, listed, "docs/SUMMARY.md must list the pages of `manual!`");
    }
}
