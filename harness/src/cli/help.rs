//! The help texts. `--help` fits a screen, and `ordeal help COMMAND` has everything.

use std::fmt::Write as _;

use clap::{Arg, ArgAction, Command};

/// Each heading with its commands, the most common first.
const GROUPS: [(&str, &[&str]); 4] = [
    (
        "Run tests",
        &[
            "run", "demo", "gallery", "new", "try", "playbook", "replay", "hunt", "sweep",
            "bisect", "bench",
        ],
    ),
    (
        "Review results",
        &[
            "findings", "report", "runs", "serve", "diff", "explain", "shrink", "recheck", "check",
            "history",
        ],
    ),
    (
        "Operate a cluster",
        &["use", "cluster", "members", "kv", "fault", "heal"],
    ),
    ("Set up", &["doctor", "lab", "uninstall"]),
];

/// For some commands, the flags that `--help` only names.
const RARE: [(&str, &[&str]); 4] = [
    (
        "check",
        &[
            "option",
            "by",
            "failed-cas-differs",
            "answers",
            "total",
            "accounts",
            "negative-balances",
            "threads",
            "format",
            "independent",
        ],
    ),
    (
        "gallery",
        &["recorded", "hunt", "planted", "scenario", "resume"],
    ),
    ("hunt", &["scenario", "episodes", "shard", "confirm"]),
    ("run", &["shard", "only", "flight-recorder", "keep"]),
];

/// Makes `--help` print the short text, for a command and all its subcommands.
pub(super) fn concise(command: Command) -> Command {
    let help = Arg::new("help")
        .short('h')
        .long("help")
        .action(ArgAction::HelpShort)
        .global(true);
    let help = help.help("Print help; `ordeal help COMMAND` has details");
    let mut command = command.disable_help_flag(true).arg(help);
    for (verb, flags) in RARE {
        command = command.mut_subcommand(verb, |command| {
            let examples = command
                .get_after_help()
                .map(ToString::to_string)
                .unwrap_or_default();
            let names = flags.join(", --");
            let is_rare =
                |argument: &Arg| argument.get_long().is_some_and(|it| flags.contains(&it));
            command
                .mut_args(|argument| {
                    if is_rare(&argument) {
                        argument.hide_short_help(true)
                    } else {
                        argument
                    }
                })
                .after_help(format!(
                    "Rarely needed, see `ordeal help {verb}`:\n  --{names}\n\n{examples}"
                ))
                .after_long_help(examples)
        });
    }
    command
}

/// Replaces the flat list of commands in the help text, because clap has no headings for subcommands.
/// Commands that are in no group are listed under the last heading.
pub(super) fn grouped(command: Command) -> Command {
    let styles = command.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let visible = || command.get_subcommands().filter(|it| !it.is_hide_set());
    let width = visible().map(|it| it.get_name().len()).max().unwrap_or(0);
    let is_listed = |name| GROUPS.iter().any(|(_, names)| names.contains(&name));
    let mut list = String::new();
    for (at, (heading, names)) in GROUPS.iter().enumerate() {
        let listed = names
            .iter()
            .filter_map(|name| command.find_subcommand(name));
        let others = visible().filter(|it| at == GROUPS.len() - 1 && !is_listed(it.get_name()));
        let _ = writeln!(list, "{header}{heading}:{header:#}");
        for verb in listed.chain(others) {
            let about = verb
                .get_about()
                .map(ToString::to_string)
                .unwrap_or_default();
            let _ = writeln!(
                list,
                "  {literal}{:width$}{literal:#}  {about}",
                verb.get_name()
            );
        }
        list.push('\n');
    }
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{list}\
         {header}Options:{header:#}\n{{options}}{{after-help}}"
    );
    command.help_template(template)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_of_each_command_fits_a_screen_and_names_all_flags() {
        fn check(command: &mut Command) {
            let help = command.render_help().to_string();
            assert!(help.lines().count() <= 56, "{help}");
            for flag in command
                .get_arguments()
                .filter(|it| !it.is_hide_set())
                .filter_map(Arg::get_long)
            {
                assert!(help.contains(&format!("--{flag}")), "{flag} in:\n{help}");
            }
            command.get_subcommands_mut().for_each(check);
        }
        let mut command = crate::cli::command().term_width(100);
        command.build();
        check(&mut command);
        for (verb, flags) in RARE {
            let known = || {
                command
                    .find_subcommand(verb)
                    .unwrap()
                    .get_arguments()
                    .filter_map(Arg::get_long)
            };
            assert!(
                flags.iter().all(|flag| known().any(|it| it == *flag)),
                "{verb}"
            );
        }
    }

    #[test]
    fn the_help_lists_every_command_once_under_a_heading() {
        let mut command = crate::cli::command();
        let names: Vec<String> = command
            .get_subcommands()
            .filter(|it| !it.is_hide_set())
            .map(|it| it.get_name().to_owned())
            .collect();
        let help = command.render_help().to_string();
        for name in &names {
            let lines = help
                .lines()
                .filter(|it| it.starts_with(&format!("  {name} ")));
            assert_eq!(lines.count(), 1, "{name} in:\n{help}");
        }
        for (heading, verbs) in GROUPS {
            assert!(help.contains(&format!("\n{heading}:\n")), "{help}");
            assert!(verbs.iter().all(|verb| names.iter().any(|it| it == verb)));
        }
        assert!(
            help.contains("--store") && help.contains("Exit codes"),
            "{help}"
        );
    }
}
