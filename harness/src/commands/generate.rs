//! `harness generate`: shell completions and the man page, generated from the clap definitions.

use crate::args::{GenerateArgs, GeneratedFile};
use clap::Command;
use clap_complete::Shell;
use clap_mangen::Man;
use records::values::exit::{Exit, Failure};
use report::terminal;
use std::io::{self, Write};

/// Prints the requested file.
///
/// # Errors
/// When standard output cannot be written.
pub(super) fn execute(args: &GenerateArgs) -> Result<Exit, Failure> {
    let all = crate::args::command();
    // Completions would otherwise offer the hidden commands too.
    let verbs = all.get_subcommands().filter(|verb| !verb.is_hide_set()).cloned();
    let shown = Command::new("harness").args(all.get_arguments());
    let mut shown = shown.disable_help_subcommand(true).subcommands(verbs);
    let mut bytes = Vec::new();
    let mut complete = |shell| clap_complete::generate(shell, &mut shown, "harness", &mut bytes);
    match args.what {
        GeneratedFile::Bash => complete(Shell::Bash),
        GeneratedFile::Zsh => complete(Shell::Zsh),
        GeneratedFile::Fish => complete(Shell::Fish),
        GeneratedFile::Man => {
            man_page(all, &mut bytes).map_err(|e| Failure::environment(e.to_string()))?
        }
    }
    terminal::to_stdout(&String::from_utf8_lossy(&bytes))?;
    Ok(Exit::Valid)
}

/// Writes one page with a section for each command.
fn man_page(mut command: Command, out: &mut Vec<u8>) -> io::Result<()> {
    command.build();
    let page = Man::new(command.clone());
    page.render_title(out)?;
    page.render_name_section(out)?;
    page.render_synopsis_section(out)?;
    for subcommand in command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
        let page = Man::new(subcommand.clone());
        let mut sections = Vec::new();
        page.render_synopsis_section(&mut sections)?;
        page.render_description_section(&mut sections)?;
        page.render_options_section(&mut sections)?;
        writeln!(out, ".SH HARNESS {}", subcommand.get_name().to_uppercase())?;
        // The command's own headings (`.SH`) become paragraph breaks (`.PP`).
        for line in String::from_utf8_lossy(&sections).lines() {
            writeln!(out, "{}", if line.starts_with(".SH ") { ".PP" } else { line })?;
        }
    }
    writeln!(out, ".SH EXIT STATUS")?;
    Exit::ALL.iter().try_for_each(|exit| writeln!(out, ".TP\n{}\n{}", exit.code(), exit.sentence()))
}
