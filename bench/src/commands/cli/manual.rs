//! Shell completions and the manual page, made from the definition of the command line.

use std::io;

use clap::{Command, CommandFactory};
use clap_complete::Shell;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

use super::Cli;

const PROGRAM: &str = "qlab";

/// The command line without the verbs that only the laboratory uses.
fn public() -> Command {
    let all = Cli::command();
    Command::new(PROGRAM)
        .version(env!("CARGO_PKG_VERSION"))
        .about(all.get_about().cloned().unwrap_or_default())
        .after_help(all.get_after_help().cloned().unwrap_or_default())
        .after_long_help(all.get_after_long_help().cloned().unwrap_or_default())
        .subcommands(all.get_subcommands().filter(|verb| !verb.is_hide_set()).cloned())
        .disable_help_subcommand(true)
}

/// The program and each of its public verbs, in the order of the help.
pub fn commands() -> Vec<Command> {
    fn with_verbs(command: &Command) -> Vec<Command> {
        [command.clone()].into_iter().chain(command.get_subcommands().flat_map(with_verbs)).collect()
    }
    let mut program = public();
    program.build();
    with_verbs(&program)
}

/// The script that completes commands in this shell.
pub fn completions(shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut public(), PROGRAM, &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

/// One page for the program and all its verbs, in roff.
pub fn page() -> io::Result<String> {
    let mut page = Vec::new();
    for command in commands() {
        let man = Man::new(command.clone());
        let mut sections = Vec::new();
        let is_program = command.get_name() == PROGRAM;
        if is_program {
            man.render_title(&mut page)?;
            man.render_name_section(&mut page)?;
        } else {
            let name = command.get_bin_name().unwrap_or_default().to_uppercase();
            Roff::new().control("SH", [&name[..]]).to_writer(&mut page)?;
            man.render_description_section(&mut sections)?;
        }
        man.render_synopsis_section(&mut sections)?;
        man.render_options_section(&mut sections)?;
        if let Some(text) = command.get_after_long_help().or(command.get_after_help()) {
            // Its tables and examples need their line breaks.
            let mut roff = Roff::new();
            roff.control("SH", ["NOTES"]).control("nf", []).text([roman(text.to_string())]).control("fi", []);
            roff.to_writer(&mut sections)?;
        }
        let level = if is_program { "\n.SH " } else { "\n.SS " };
        page.extend(String::from_utf8_lossy(&sections).replace("\n.SH ", level).bytes());
    }
    Ok(String::from_utf8_lossy(&page).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completions_have_flags_and_names_of_systems_but_no_internal_verb() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let script = completions(shell);
            assert!(script.contains("read-fraction") && script.contains("multi-paxos"), "{shell}");
            assert!(!script.contains("die-with-parent"), "{shell}");
        }
    }

    #[test]
    fn the_manual_page_has_a_section_for_each_verb() {
        let page = page().unwrap();
        for part in
            [".TH qlab 1", ".SH \"QLAB RUN\"", ".SH \"QLAB JOURNAL INSPECT\"", "read\\-fraction", ".nf"]
        {
            assert!(page.contains(part), "{part}");
        }
        assert_eq!(page.matches(".SH OPTIONS").count(), 1);
    }
}
