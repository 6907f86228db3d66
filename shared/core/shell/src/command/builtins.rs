//! Commands that change the shell's state, or build other commands from their arguments and input.

use super::arguments::{Arguments, wrapper_length};
use crate::{
    Classifier, UNKNOWN,
    effect::{Effect, Part},
    knowledge::Role,
    pattern::matches_any,
    site::{Access, normalize},
};

const SHELLS: &str = "sh|bash|zsh|dash|ash|ksh";
const OTHERS: &str = "cd|pushd|popd|read|eval|trap|source|.|find|xargs|parallel|dd";

/// The scripts that only put a toolchain on the path.
const ACTIVATIONS: &str = "*/bin/activate|*/.cargo/env|*/nvm.sh|*/sdkman-init.sh";

/// The tests of `find` that take a value, and cannot be mistaken for an action.
const FIND_TESTS: &str =
    "-*name|-*path|-*regex|-type|-newer|-*time|-*min|-size|-perm|-user|-*depth|-printf";

pub(super) fn is_builtin(name: &str) -> bool {
    matches_any(SHELLS, name) || matches_any(OTHERS, name)
}

/// Splits `NAME=value`.
pub(super) fn assignment(word: &str) -> Option<(&str, &str)> {
    let is_name = |name: &str| {
        !name.is_empty()
            && name
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || it == '_')
    };
    word.split_once('=').filter(|(name, _)| is_name(name))
}

fn unknown() -> String {
    UNKNOWN.to_string()
}

impl Classifier<'_> {
    /// Returns `None` for any other command.
    pub(super) fn run_builtin(&mut self, words: &[String], input: Option<&str>) -> Option<String> {
        let (program, rest) = words.split_first()?;
        let mut operands = rest.iter().filter(|it| !it.starts_with('-') || *it == "-");
        match program.as_str() {
            "cd" | "pushd" => self.change_directory(operands.next().map_or("~", String::as_str)),
            "popd" => self.change_directory("-"),
            "read" => self.read(operands, input),
            "eval" => return Some(self.run_generated(&rest.join(" "), input)),
            "trap" => drop(self.apply(Role::Script, operands.find(|it| *it != "-")?)),
            "source" | "." if matches_any(ACTIVATIONS, rest.first()?) => {
                self.add(Part::of_command(Effect::Build, words));
            }
            "source" | "." => return Some(self.run_file(rest.first()?, rest, input)),
            "find" => return Some(self.find(words)),
            "xargs" | "parallel" => return Some(self.xargs(words, input)),
            "dd" => return Some(self.copy_blocks(words)),
            shell if matches_any(SHELLS, shell) => return self.shell(words, input),
            _ => return None,
        }
        Some(String::new())
    }

    /// Runs a script that is the result of expansions. Unknown text is taken to be an argument, unless it starts the
    /// script.
    pub(crate) fn run_generated(&mut self, script: &str, input: Option<&str>) -> String {
        if script
            .lines()
            .any(|it| it.trim_start().starts_with(UNKNOWN))
        {
            self.add(Part::new(Effect::Opaque, "a generated script"));
        }
        self.run_script(&script.replace(UNKNOWN, "${unknown}"), input)
    }

    pub(super) fn call_function(
        &mut self,
        body: &str,
        words: &[String],
        input: Option<&str>,
    ) -> String {
        let is_parameter = |name: &str| name.parse::<usize>().is_ok() || name == "@" || name == "*";
        let mut outer = self.state.variables.clone();
        outer.retain(|name, _| is_parameter(name));
        self.set_parameters(words);
        let output = self.run_script(body, input);
        self.state.variables.retain(|name, _| !is_parameter(name));
        self.state.variables.extend(outer);
        output
    }

    pub(super) fn set_parameters(&mut self, words: &[String]) {
        let variables = &mut self.state.variables;
        variables.retain(|name, _| name.parse::<usize>().is_err());
        let numbered = words.iter().enumerate();
        variables.extend(numbered.map(|(index, word)| (index.to_string(), word.clone())));
        let all = words.get(1..).unwrap_or_default().join("\u{2}");
        variables.insert("@".to_owned(), all.clone());
        variables.insert("*".to_owned(), all);
    }

    fn change_directory(&mut self, target: &str) {
        let mut next = if target == "-" {
            self.state.previous.clone()
        } else {
            self.resolve(target)
        };
        if next.is_empty() {
            next.insert(unknown());
        }
        let known = |it: String| {
            if it.starts_with(UNKNOWN) {
                unknown()
            } else {
                normalize(&it)
            }
        };
        let next: std::collections::BTreeSet<_> = next.into_iter().map(known).collect();
        let exists = |it: &String| {
            self.site.files.exists(it)
                || self.site.projects.contains(it)
                || self.created.keys().any(|created| created.starts_with(it))
                || it.starts_with("/tmp/tmp.")
        };
        let is_certain = !self.state.is_conditional && next.iter().all(exists);
        self.state.previous = std::mem::replace(&mut self.state.directories, next);
        if !is_certain {
            self.state.fallbacks.extend(self.state.previous.clone());
        }
        self.access(".", Access::List);
    }

    /// A loop reads one line after another, so its variable stands for all of them.
    fn read<'w>(&mut self, names: impl Iterator<Item = &'w String>, input: Option<&str>) {
        let names: Vec<_> = names.filter(|it| !it.is_empty()).collect();
        let lines = input.filter(|it| names.len() == 1 && !it.trim().is_empty());
        let value = lines.map_or_else(unknown, |it| it.trim().replace('\n', "\u{2}"));
        for name in names {
            self.state.assign(name, &value);
        }
    }

    fn shell(&mut self, words: &[String], input: Option<&str>) -> Option<String> {
        let mut rest = words.get(1..)?;
        let mut letters = String::new();
        while let Some((option, later)) = rest.split_first()
            && option.starts_with(['-', '+'])
        {
            rest = later;
            if option == "--version" {
                return Some(unknown());
            } else if !option.starts_with("--") {
                letters.push_str(option);
                rest = rest.get(usize::from(option.ends_with(['o', 'O']))..)?;
            }
        }
        Some(self.in_subshell(|this| {
            this.state.functions.clear();
            match rest.split_first() {
                Some((script, parameters)) if letters.contains('c') => {
                    this.set_parameters(parameters);
                    this.run_generated(script, input)
                }
                Some((file, _)) if letters.contains('n') => {
                    this.access(file, Access::Read);
                    unknown()
                }
                Some((file, _)) if !letters.contains('s') && file != "/dev/stdin" => {
                    this.run_file(file, rest, input)
                }
                Some(_) | None => this.run_generated(input.unwrap_or("\u{1}"), None),
            }
        }))
    }

    fn find(&mut self, words: &[String]) -> String {
        let arguments = words
            .iter()
            .skip(1)
            .skip_while(|it| matches_any("-H|-L|-P|-E", it));
        let is_root = |it: &&String| !it.starts_with(['-', '(', '!']);
        let mut roots: Vec<_> = arguments
            .clone()
            .take_while(is_root)
            .map(String::as_str)
            .collect();
        let mut expression = arguments.skip(roots.len()).map(String::as_str);
        if roots.is_empty() {
            roots.push(".");
        }
        self.add(Part::of_command(Effect::Inspect, words));
        let mut selection = Selection::default();
        while let Some(word) = expression.next() {
            match word {
                "-delete" => {
                    for path in selection.paths(&roots) {
                        self.access(&path, Access::Purge);
                    }
                }
                "-exec" | "-execdir" | "-ok" | "-okdir" => {
                    let command = expression
                        .by_ref()
                        .take_while(|it| !matches!(*it, ";" | "+"));
                    let command: Vec<_> = command.map(str::to_owned).collect();
                    self.run_for_each(&command, "{}", &selection.paths(&roots));
                }
                "-fprint" | "-fprint0" | "-fprintf" | "-fls" => {
                    self.access(expression.next().unwrap_or_default(), Access::Overwrite);
                }
                test if matches_any(FIND_TESTS, test) => {
                    selection.add_test(test, expression.next());
                }
                operator => selection.add_operator(operator),
            }
        }
        let paths = selection.paths(&roots);
        for path in &paths {
            self.access(path, Access::List);
        }
        paths.join("\n")
    }

    fn xargs(&mut self, words: &[String], input: Option<&str>) -> String {
        let Some(length) = wrapper_length(self.knowledge, "xargs|parallel", words) else {
            return input.map_or_else(unknown, str::to_owned);
        };
        let (own, command) = words.split_at(length);
        let own = Arguments::parse(self.knowledge, own);
        self.apply_options(&own, None);
        let mut lists = command.split(|it| it == ":::");
        let mut command = lists.next().unwrap_or_default().to_vec();
        let mut items: Vec<_> = lists.flatten().cloned().collect();
        if items.is_empty() {
            let has_file = own.options.iter().any(|it| it.role == Some(Role::Read));
            let input = input.filter(|it| !has_file && !it.trim().is_empty());
            items.extend(
                input
                    .unwrap_or("\u{1}")
                    .split_whitespace()
                    .map(str::to_owned),
            );
        }
        let replaced = own
            .options
            .iter()
            .find(|it| it.name == "-I" && it.value.is_some());
        let marker = replaced.and_then(|it| it.value).unwrap_or("{}");
        if own.program == "parallel" {
            if !command.iter().any(|it| it.contains(marker)) {
                command.push(marker.to_owned());
            }
            command = vec!["sh".to_owned(), "-c".to_owned(), command.join(" ")];
        }
        if command.iter().any(|it| it.contains(marker)) {
            self.run_for_each(&command, marker, &items);
            return unknown();
        }
        command.extend(items);
        self.in_subshell(|this| this.run_command(&command, None))
    }

    fn run_for_each(&mut self, command: &[String], marker: &str, items: &[String]) {
        for item in items {
            let words: Vec<_> = command.iter().map(|it| it.replace(marker, item)).collect();
            if !self.spend(words.iter().map(String::len).sum()) {
                return;
            }
            self.in_subshell(|this| this.run_command(&words, None));
        }
    }

    fn copy_blocks(&mut self, words: &[String]) -> String {
        self.add(Part::of_command(Effect::Inspect, words));
        for (name, file) in words.iter().filter_map(|it| assignment(it)) {
            match name {
                "if" => self.access(file, Access::Read),
                "of" if file != "/dev/null" => self.access(file, Access::Purge),
                _ => {}
            }
        }
        unknown()
    }
}

/// The names of the files that the expression of `find` has selected so far.
#[derive(Default)]
struct Selection {
    names: Vec<String>,
    is_negated: bool,
    /// Whether the current alternative has no test on the name.
    is_open: bool,
    /// Whether an earlier alternative had none.
    matches_all: bool,
}

impl Selection {
    fn add_test(&mut self, test: &str, value: Option<&str>) {
        if matches!(test, "-name" | "-iname") && !self.is_negated {
            self.names.extend(value.map(str::to_owned));
            self.is_open = false;
        }
        self.is_negated = false;
    }

    fn add_operator(&mut self, operator: &str) {
        match operator {
            "!" | "-not" => self.is_negated = true,
            "(" if self.is_negated => self.matches_all = true,
            "-o" | "-or" => {
                self.matches_all |= self.is_open || self.names.is_empty();
                self.is_open = true;
            }
            _ => {}
        }
    }

    fn paths(&self, roots: &[&str]) -> Vec<String> {
        let is_any = self.matches_all || self.is_open || self.names.is_empty();
        let names = self
            .names
            .iter()
            .map(String::as_str)
            .chain(is_any.then_some("*"));
        let in_roots = |name| roots.iter().map(move |root| format!("{root}/**/{name}"));
        names.flat_map(in_roots).collect()
    }
}
