//! Lists the commands that a shell script runs.
//!
//! A script is *complete* if it consists of literal commands, joined by pipes, lists and subshells. The list is then
//! exactly what Bash can run. Otherwise, it contains the commands that could be identified.
//!
//! * `syntax`: parses a script into words
//! * `word`: removes the quotes from a word

mod syntax;
mod word;

/// How deeply commands may run other commands, as in `sudo sh -c 'eval …'`.
const DEPTH_MAX: usize = 4;

/// A program in one of these directories is known by its name alone.
const SYSTEM_DIRECTORIES: [&str; 5] = ["/bin", "/sbin", "/usr/bin", "/usr/local/bin", "/usr/sbin"];

/// Shells whose syntax, for complete scripts, is that of Bash.
const POSIX_SHELLS: [&str; 4] = ["bash", "dash", "sh", "zsh"];
const OTHER_SHELLS: [&str; 7] = ["ash", "csh", "fish", "ksh", "pwsh", "su", "tcsh"];

/// Programs that run the command in their arguments.
const WRAPPERS: [&str; 21] = [
    "builtin",
    "busybox",
    "chroot",
    "command",
    "coproc",
    "doas",
    "env",
    "exec",
    "flock",
    "ionice",
    "nice",
    "nocorrect",
    "noglob",
    "nohup",
    "setsid",
    "stdbuf",
    "sudo",
    "time",
    "timeout",
    "watch",
    "xargs",
];

/// Shell builtins that evaluate their arguments, or change what later commands mean.
const EVALUATING_BUILTINS: [&str; 22] = [
    ".",
    "alias",
    "bind",
    "compgen",
    "complete",
    "declare",
    "enable",
    "export",
    "fc",
    "getopts",
    "hash",
    "jobs",
    "let",
    "local",
    "mapfile",
    "read",
    "readarray",
    "readonly",
    "shopt",
    "source",
    "trap",
    "typeset",
];

const RUNS_COMMANDS: &str = "it uses a program that runs other commands";

#[derive(Debug, Default)]
pub(super) struct Script {
    /// Each command's program, followed by its arguments.
    pub commands: Vec<Vec<String>>,
    /// The first reason why the script may do more than `commands` shows.
    pub incomplete: Option<&'static str>,
}

pub(super) fn parse_script(text: &str) -> Script {
    let mut script = Script::default();
    script.add_script(text, 0);
    script
}

/// Parses a command that runs without a shell.
pub(super) fn parse_words(words: &[&str]) -> Script {
    let mut script = Script::default();
    script.add_command(words.iter().map(|it| (*it).to_owned()).collect(), 0);
    script
}

/// Returns a program as policies see it: without its directory, if that is a system directory.
pub(super) fn program_name(program: &str) -> String {
    let name = program.rsplit_once('/').filter(|(directory, _)| {
        let names = directory.split('/').filter(|it| !matches!(*it, "" | "."));
        let is_same = |system: &&str| system.split('/').skip(1).eq(names.clone());
        program.starts_with('/') && SYSTEM_DIRECTORIES.iter().any(is_same)
    });
    name.map_or(program, |(_, name)| name).to_owned()
}

impl Script {
    fn mark_incomplete(&mut self, cause: &'static str) {
        self.incomplete.get_or_insert(cause);
    }

    fn add_script(&mut self, text: &str, depth: usize) {
        let parsed = syntax::parse(text);
        self.incomplete = self.incomplete.or(parsed.incomplete);
        for words in parsed.commands {
            self.add_command(words, depth);
        }
    }

    fn add_command(&mut self, mut words: Vec<String>, depth: usize) {
        let Some((program, arguments)) = words.split_first_mut() else {
            return;
        };
        if depth > DEPTH_MAX {
            return self.mark_incomplete(RUNS_COMMANDS);
        }
        *program = program_name(program);
        if program.contains(char::is_whitespace) {
            self.mark_incomplete("the name of the program contains a space");
        }
        if let [option, script] = &*arguments
            && POSIX_SHELLS.contains(&program.as_str())
            && matches!(option.as_str(), "-c" | "-lc")
            && !script.starts_with(['-', '+'])
        {
            return self.add_script(script, depth + 1);
        }
        let name = program.rsplit('/').next().unwrap_or_default().to_owned();
        let arguments = arguments.to_vec();
        self.commands.push(words);
        self.add_nested(&name, &arguments, depth + 1);
    }

    /// Adds what a command appears to run. This is a guess, so the script also becomes incomplete.
    fn add_nested(&mut self, name: &str, arguments: &[String], depth: usize) {
        let after = |is_marker: fn(&str) -> bool| {
            let rest = arguments.iter().skip_while(move |it| !is_marker(it));
            rest.skip(1).cloned()
        };
        let has_option = |option: &str| arguments.iter().any(|it| it.starts_with(option));
        if WRAPPERS.contains(&name) {
            self.mark_incomplete(RUNS_COMMANDS);
            let is_own = |it: &&String| {
                it.contains('=') || it.starts_with(|c: char| c == '-' || c.is_ascii_digit())
            };
            self.add_command(
                arguments.iter().skip_while(is_own).cloned().collect(),
                depth,
            );
        } else if POSIX_SHELLS.contains(&name) || OTHER_SHELLS.contains(&name) {
            self.mark_incomplete(RUNS_COMMANDS);
            if let Some(script) = after(|it| it.starts_with('-') && it.ends_with('c')).next() {
                self.add_script(&script, depth);
            }
        } else if name == "eval" {
            self.mark_incomplete(RUNS_COMMANDS);
            self.add_script(&arguments.join(" "), depth);
        } else if name == "find" && (has_option("-exec") || has_option("-ok")) {
            self.mark_incomplete(RUNS_COMMANDS);
            let command = after(|it| it.starts_with("-exec") || it.starts_with("-ok"));
            self.add_command(
                command.take_while(|it| it != ";" && it != "+").collect(),
                depth,
            );
        } else if EVALUATING_BUILTINS.contains(&name)
            // These builtins evaluate the subscript of a variable name, as in `printf -v 'a[$(…)]'`.
            || (matches!(name, "printf" | "test" | "unset" | "wait") && arguments.iter().any(|it| it.contains('[')))
            || (name == "printf" && has_option("-v"))
            || (name == "set" && arguments.iter().any(|it| it.contains('k')))
        {
            self.mark_incomplete("it uses a shell builtin that can change or run other commands");
        }
    }
}
