//! Classifies one command, after the shell has expanded its words.
//!
//! * `arguments`: options and operands, and the patterns that match them
//! * `builtins`: commands that change the shell's state, or build other commands
//! * `roles`: what follows from an argument
//! * `search`: whether a search prints credentials

mod arguments;
mod builtins;
mod roles;
mod search;

use self::arguments::Arguments;
use crate::{
    Classifier, UNKNOWN,
    effect::{Effect, Part},
    knowledge::{Language, Output, Role, Rule},
    pattern::matches_any,
    site::{Access, normalize},
};

impl<'a> Classifier<'a> {
    /// Adds the command's parts, and returns what it prints.
    pub(crate) fn run_command(&mut self, words: &[String], input: Option<&str>) -> String {
        let Some((first, rest)) = words.split_first() else {
            return String::new();
        };
        self.nested(|this| {
            if let Some(body) = this.state.functions.get(first).cloned() {
                return this.call_function(&body, words, input);
            }
            let Some(program) = this.program_name(first) else {
                return this.run_file(first, words, input);
            };
            let words = [std::slice::from_ref(&program), rest].concat();
            if let Some(output) = this.run_builtin(&words, input) {
                return output;
            }
            if let Some(output) = this.run_wrapper(&words, input) {
                return output;
            }
            this.run_program(&words, input)
        })
    }

    /// Returns the name by which rules know a program, or `None` for one of the project's own files.
    fn program_name(&mut self, word: &str) -> Option<String> {
        let Some((directory, name)) = word.rsplit_once('/') else {
            let unversioned = word.split_once('@').map_or(word, |(name, _)| name);
            // File systems can ignore letter case.
            return Some(unversioned.to_ascii_lowercase());
        };
        let name = name.to_ascii_lowercase();
        let is_installed = ["/bin", "/sbin", "/.bin"]
            .iter()
            .any(|it| directory.ends_with(it));
        if !self.is_known_program(&name) || self.content(word).is_some() {
            return None;
        }
        let paths = self.resolve(word);
        if !is_installed
            || paths
                .iter()
                .any(|it| self.site.is_workplace(self.knowledge, it))
        {
            // The agent may have written this file, so it is no mere inspection.
            self.add(Part::new(Effect::Build, word));
        }
        Some(name)
    }

    pub(crate) fn is_known_program(&self, name: &str) -> bool {
        let rules = self.knowledge.rules.iter().map(|it| &it.commands);
        let wrappers = self.knowledge.wrappers.iter().map(|it| &it.commands);
        let mut patterns = rules.chain(wrappers).flatten();
        builtins::is_builtin(name)
            || patterns.any(|it| matches_any(it.split(' ').next().unwrap_or_default(), name))
    }

    /// Classifies a script or a binary of the project by its name, unless the call has written it.
    pub(crate) fn run_file(&mut self, file: &str, words: &[String], input: Option<&str>) -> String {
        self.access(file, Access::Read);
        let content = self.content(file);
        // A compiler's output has no known content. Running it is like `go run`.
        let is_built = content.as_ref().is_some_and(String::is_empty);
        if let Some(script) = content.filter(|it| !it.is_empty()) {
            return self.in_subshell(|this| {
                this.set_parameters(words);
                this.run_generated(&script, input)
            });
        }
        let words = &[&[self.spell_file(file)], words.get(1..).unwrap_or_default()].concat();
        let arguments = Arguments::parse(self.knowledge, words);
        if let Some((rule, named)) = self.find_rule(&arguments) {
            return self.apply_rule(rule, named, &arguments, input);
        }
        let effect = if is_built {
            Effect::Build
        } else {
            self.apply(Role::Program, file)
        };
        let mut effect = effect.max(self.guess_arguments(words.get(1..).unwrap_or_default()));
        if effect == Effect::Build && !self.is_in_workplace() {
            effect = Effect::Outside;
        }
        self.add(Part::of_command(effect, words));
        UNKNOWN.to_string()
    }

    /// Returns a file of the project as `./path`, so that rules and prefixes match it however it was written.
    fn spell_file(&self, file: &str) -> String {
        let paths = Vec::from_iter(self.resolve(file));
        let inner = match paths.as_slice() {
            [path] => self.site.path_in_project(self.knowledge, path),
            _ => None,
        };
        match inner {
            Some(inner) => format!("./{inner}"),
            None => paths
                .first()
                .map_or_else(|| file.to_owned(), |it| normalize(it)),
        }
    }

    fn run_wrapper(&mut self, words: &[String], input: Option<&str>) -> Option<String> {
        let knowledge = self.knowledge;
        let (wrapper, length) = knowledge.wrappers.iter().find_map(|wrapper| {
            let mut patterns = wrapper.commands.iter();
            let length = patterns.find_map(|it| arguments::wrapper_length(knowledge, it, words))?;
            Some((wrapper, length))
        })?;
        let (own, mut inner) = words.split_at_checked(length)?;
        let settings = inner
            .iter()
            .take_while(|it| builtins::assignment(it).is_some());
        let settings: Vec<_> = settings.filter_map(|it| builtins::assignment(it)).collect();
        inner = inner.get(settings.len()..).filter(|it| !it.is_empty())?;
        let run = |this: &mut Self| {
            let effect = this.apply_options(&Arguments::parse(knowledge, own), None);
            if effect.max(wrapper.effect) > Effect::Inspect {
                this.add(Part::of_command(effect.max(wrapper.effect), words));
            }
            for (name, value) in &settings {
                this.set_variable(name, value);
            }
            if wrapper.remote {
                this.run_remotely(inner, wrapper.script, input);
                UNKNOWN.to_string()
            } else if wrapper.script {
                this.run_generated(&inner.join(" "), input)
            } else {
                this.run_command(inner, input)
            }
        };
        let is_in_shell = matches!(own.first()?.as_str(), "builtin" | "command" | "time");
        Some(if is_in_shell {
            run(self)
        } else {
            self.in_subshell(run)
        })
    }

    /// Adds the severe parts of a command that runs elsewhere. The wrapper's own effect covers the others.
    fn run_remotely(&mut self, words: &[String], is_script: bool, input: Option<&str>) {
        let parts = self.aside(|this| {
            this.state.directories = [UNKNOWN.to_string()].into();
            if is_script {
                this.run_generated(&words.join(" "), input);
            } else {
                this.run_command(words, input);
            }
        });
        self.add_severe(parts);
    }

    fn add_severe(&mut self, parts: Vec<Part>) {
        for mut part in parts.into_iter().filter(|it| it.effect.is_severe()) {
            if part.effect == Effect::Wipe {
                part.effect = Effect::Destroy;
            }
            self.add(part);
        }
    }

    fn run_program(&mut self, words: &[String], input: Option<&str>) -> String {
        let arguments = Arguments::parse(self.knowledge, words);
        let rule = self.find_rule(&arguments);
        // Some programs take `--help` for a file name if it follows one.
        let takes_files = |rule: &Rule| rule.operands.iter().any(|it| it.access().is_some());
        let is_plain = rule.is_none_or(|(it, _)| it.effect != Effect::Bypass && !takes_files(it));
        if is_plain && arguments.asks_for_help() && !arguments.program.contains(UNKNOWN) {
            self.add(Part::of_command(Effect::Inspect, words));
            return UNKNOWN.to_string();
        }
        if let Some((rule, named)) = rule {
            return self.apply_rule(rule, named, &arguments, input);
        }
        let effect = self.in_subshell(|this| this.apply_options(&arguments, None));
        let effect = effect
            .max(self.guess_arguments(words))
            .max(self.guess_input(input));
        self.add(Part::of_command(effect.max(Effect::Unknown), words));
        UNKNOWN.to_string()
    }

    /// An unknown program may run its input as code or as a query.
    fn guess_input(&self, input: Option<&str>) -> Effect {
        let scan = |language| self.knowledge.scan(language, input?);
        let effects = [Language::Code, Language::Query]
            .into_iter()
            .filter_map(scan);
        effects
            .filter(|it| *it == Effect::Destroy)
            .max()
            .unwrap_or_default()
    }

    /// Returns the harm that the arguments of an unknown program suggest.
    fn guess_arguments(&mut self, words: &[String]) -> Effect {
        let mut effect = Effect::Inspect;
        let mut names = Vec::new();
        for word in words {
            self.apply(Role::Mention, word);
            if word.contains(' ') {
                effect = effect.max(self.embedded_effect(word));
            } else {
                names.push(word.as_str());
            }
        }
        effect.max(
            self.guess(Language::Words, &names.join(" "))
                .unwrap_or_default(),
        )
    }

    /// Returns the first matching rule, and the number of operands that its pattern names. A custom rule cannot
    /// lower a severe effect, so that one for `git push` does not cover `git push --force`.
    fn find_rule(&self, arguments: &Arguments<'_>) -> Option<(&'a Rule, usize)> {
        let find = |is_custom: bool| {
            let mut rules = self
                .knowledge
                .rules
                .iter()
                .filter(|it| it.is_custom == is_custom);
            rules.find_map(|rule| {
                let mut patterns = rule.commands.iter();
                let named = patterns.find_map(|it| arguments.matches(it, rule.effect))?;
                Some((rule, named))
            })
        };
        match (find(true), find(false)) {
            (Some((custom, _)), Some(built_in))
                if built_in.0.effect.is_severe() && built_in.0.effect > custom.effect =>
            {
                Some(built_in)
            }
            (custom, built_in) => custom.or(built_in),
        }
    }

    fn apply_rule(
        &mut self,
        rule: &Rule,
        named: usize,
        arguments: &Arguments<'_>,
        input: Option<&str>,
    ) -> String {
        let operands = arguments.roles(rule, named);
        // An option such as `-C` changes the directory only for this command.
        self.in_subshell(|this| {
            let mut effect = rule.effect.max(this.apply_options(arguments, Some(rule)));
            for (role, operand) in &operands {
                effect = effect.max(this.apply(*role, operand));
                if *role == Role::Overwrite && rule.prints == Some(Output::Input) {
                    this.remember_file(operand, input.unwrap_or("\u{1}"), false);
                }
            }
            if rule.operands == [Role::Text, Role::Search] && rule.prints.is_none() {
                this.check_search(arguments, &operands);
            }
            if let Some(role) = rule.input {
                effect = effect.max(this.apply_input(role, arguments, &operands, input));
            }
            let has_files = operands
                .iter()
                .any(|(role, _)| role.access().is_some_and(|it| it != Access::Mention));
            // Without a file, a program reads its input or the current directory.
            if let Some(role @ (Role::List | Role::Read | Role::Scan | Role::Search)) =
                rule.operands.last()
                && !has_files
                && (input.is_none() || *role == Role::Search)
            {
                this.apply(*role, ".");
            }
            let uses_directory =
                !has_files && (rule.effect > Effect::Inspect || rule.operands.is_empty());
            if uses_directory && effect.is_routine() {
                effect = effect.max(this.directory_effect(rule.effect));
            }
            let part = Part::of_command(effect, arguments.words);
            // The remote and the branch vary from one publication to the next.
            let is_named = effect == Effect::Publish && named > 0;
            this.add(if is_named {
                part.with_prefix_length(1 + named)
            } else {
                part
            });
            this.output(rule, &operands, has_files, input)
        })
    }

    /// Returns the effect of working in the current directory.
    fn directory_effect(&mut self, effect: Effect) -> Effect {
        if effect == Effect::Inspect {
            self.access(".", Access::Read);
        } else if !self.is_in_workplace() {
            self.access(".", Access::Read);
            self.add(Part::new(
                Effect::Outside,
                &format!("cd {}", self.current_directory()),
            ));
        }
        effect
    }

    fn is_in_workplace(&self) -> bool {
        let mut directories = self.state.directories.iter();
        directories.all(|it| self.site.is_workplace(self.knowledge, it))
    }

    fn output(
        &self,
        rule: &Rule,
        operands: &[(Role, &str)],
        has_files: bool,
        input: Option<&str>,
    ) -> String {
        let files = operands.iter().filter(|(role, _)| role.access().is_some());
        match &rule.prints {
            Some(Output::Arguments) => {
                let words: Vec<_> = operands.iter().map(|(_, it)| *it).collect();
                words.join(" ").replace("\\n", "\n")
            }
            Some(Output::Input) if !has_files => input.unwrap_or("\u{1}").to_owned(),
            Some(Output::Input) => {
                let contents =
                    files.map(|(_, it)| self.content(it).unwrap_or_else(|| UNKNOWN.to_string()));
                contents.collect::<Vec<_>>().join("\n")
            }
            Some(Output::Paths) if !has_files => "./**/*".to_owned(),
            Some(Output::Paths) => {
                let paths = files.map(|(_, it)| format!("{it}\n{it}/**/*"));
                paths.collect::<Vec<_>>().join("\n")
            }
            Some(Output::Directory) => self.current_directory(),
            Some(Output::Project) if self.is_in_workplace() => {
                self.site.projects.first().cloned().unwrap_or_default()
            }
            Some(Output::Text(text)) => text.replacen('~', &self.site.home, 1),
            Some(Output::Project) | None => UNKNOWN.to_string(),
        }
    }
}
