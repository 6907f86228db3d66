//! What follows from an argument, given what its program does with it.

use super::arguments::Arguments;
use crate::{
    Classifier, UNKNOWN,
    effect::Effect,
    knowledge::{Language, Role, Rule},
    site::{Access, normalize},
};

/// The number of string literals in inline code that are checked as paths and commands.
const LITERALS_MAX: usize = 200;

impl Role {
    pub(super) const fn access(self) -> Option<Access> {
        match self {
            Self::Mention | Self::Object => Some(Access::Mention),
            Self::List => Some(Access::List),
            Self::Read => Some(Access::Read),
            Self::Scan => Some(Access::Scan),
            Self::Search => Some(Access::Search),
            Self::Create | Self::Write => Some(Access::Write),
            Self::Overwrite => Some(Access::Overwrite),
            Self::Delete => Some(Access::Delete),
            Self::Purge => Some(Access::Purge),
            Self::Text
            | Self::First
            | Self::Filter
            | Self::Directory
            | Self::Branch
            | Self::Url
            | Self::Script
            | Self::Embedded
            | Self::Program
            | Self::Task
            | Self::Words
            | Self::Code
            | Self::Query
            | Self::Awk
            | Self::Sed => None,
        }
    }
}

impl Classifier<'_> {
    /// Adds the file accesses of an argument, and returns the effect that it gives its command.
    pub(crate) fn apply(&mut self, role: Role, value: &str) -> Effect {
        let scan = |language| self.knowledge.scan(language, value).unwrap_or_default();
        match role {
            Role::Text | Role::First => {}
            Role::Mention => self.mention(value, Access::Mention),
            Role::Object => self.mention(value, Access::Read),
            Role::Filter if value.starts_with('!') => {}
            // Only the name matters, wherever the program looks for it.
            Role::Filter => self.access(&format!("{UNKNOWN}/{value}"), Access::Mention),
            Role::Create => {
                self.access(value, Access::Write);
                let paths = self.resolve(value).into_iter();
                self.created
                    .extend(paths.map(|it| (normalize(&it), String::new())));
            }
            Role::List
            | Role::Read
            | Role::Scan
            | Role::Search
            | Role::Write
            | Role::Overwrite
            | Role::Delete
            | Role::Purge => {
                if let Some(access) = role.access()
                    && value != "-"
                {
                    self.access(value, access);
                }
            }
            Role::Directory => self.state.directories = self.resolve(value),
            Role::Branch => return self.branch_effect(value),
            Role::Url => match value.strip_prefix("file://") {
                Some(path) => self.access(path, Access::Read),
                None => return scan(Language::Url),
            },
            Role::Script => drop(self.in_subshell(|this| this.run_generated(value, None))),
            Role::Embedded => return self.embedded_effect(value),
            Role::Program => return self.program_effect(value),
            // `make test VERBOSE=1` sets a variable.
            Role::Task if value.contains('=') => return self.apply(Role::Words, value),
            Role::Task => return self.task_effect(value),
            Role::Words => {
                self.mention(value, Access::Mention);
                return self.guess(Language::Words, value).unwrap_or_default();
            }
            Role::Code => return self.code_effect(value),
            // A single word is a database or a file.
            Role::Query if !value.contains([' ', '(']) => return self.apply(Role::Words, value),
            Role::Query => return scan(Language::Query),
            Role::Awk => {
                return scan(Language::Awk).max(self.literals_effect(Language::Awk, value));
            }
            Role::Sed => return scan(Language::Sed),
        }
        Effect::Inspect
    }

    pub(super) fn apply_options(
        &mut self,
        arguments: &Arguments<'_>,
        matched: Option<&Rule>,
    ) -> Effect {
        let mut effect = Effect::Inspect;
        let guesses = matched.is_some_and(|it| it.operands.last() == Some(&Role::Words));
        for option in &arguments.options {
            let role = match option.role {
                None if guesses => Some(Role::Words),
                Some(Role::First) => matched.and_then(|it| it.operands.first().copied()),
                role => role,
            };
            if let Some(value) = option.value {
                effect = effect.max(self.apply(role.unwrap_or(Role::Mention), value));
            }
        }
        effect
    }

    /// Classifies standard input. An interpreter runs it only if no argument supplies the code.
    pub(super) fn apply_input(
        &mut self,
        role: Role,
        arguments: &Arguments<'_>,
        operands: &[(Role, &str)],
        input: Option<&str>,
    ) -> Effect {
        let supplies = |it: Role| it == role || it == Role::Program;
        let is_supplied = arguments
            .options
            .iter()
            .any(|it| it.role.is_some_and(supplies))
            || operands
                .iter()
                .any(|(it, value)| supplies(*it) && *value != "-");
        match input {
            _ if is_supplied && role == Role::Code => Effect::Inspect,
            Some(code) if role == Role::Code && code.starts_with(UNKNOWN) => Effect::Opaque,
            Some(text) => self.apply(role, text),
            None => Effect::Unknown,
        }
    }

    /// Checks the paths that an argument may contain, as in `@file`, `name=file` and `HEAD:file`.
    fn mention(&mut self, value: &str, access: Access) {
        if value.contains(char::is_whitespace) || value.contains("://") {
            return;
        }
        for piece in value.split(['=', '@', ':', ',', '<']) {
            // Without a slash or a dot, a word is more likely a subcommand than a file.
            if piece.contains(['/', '.', '_']) {
                // Unknown text is more likely a revision, and another absolute path a route.
                let is_local =
                    !piece.starts_with(['/', UNKNOWN]) || piece.starts_with(&self.site.home);
                self.access(piece, if is_local { access } else { Access::Mention });
            }
        }
    }

    fn branch_effect(&self, name: &str) -> Effect {
        let extension = name.rsplit_once('.').map(|(_, it)| it);
        let looks_like_file = name.ends_with(['/', '.'])
            || name.contains('*')
            || extension
                .is_some_and(|it| it != "x" && it.chars().all(|it| it.is_ascii_alphabetic()));
        if looks_like_file
            || self
                .resolve(name)
                .iter()
                .any(|it| self.site.files.exists(it))
        {
            Effect::Destroy
        } else if name.starts_with(UNKNOWN) {
            Effect::Unknown
        } else {
            Effect::Inspect
        }
    }

    /// A file that is run is known only by its name, like the task of a task runner.
    fn program_effect(&mut self, file: &str) -> Effect {
        if file == "-" {
            return Effect::Inspect;
        }
        self.access(file, Access::Read);
        if let Some(code) = self.content(file) {
            return self.code_effect(&code);
        }
        let name = file.rsplit('/').next().unwrap_or(file);
        let effect = self.task_effect(name);
        let paths = self.resolve(file);
        if paths
            .iter()
            .all(|it| self.site.is_in_project(self.knowledge, it))
        {
            effect
        } else {
            effect.max(Effect::Unknown)
        }
    }

    fn task_effect(&self, name: &str) -> Effect {
        let effect = self.guess(Language::Task, name);
        let harm = self.guess(Language::Words, name);
        match effect {
            _ if name.contains(UNKNOWN) => harm.unwrap_or(Effect::Unknown),
            // The name of a test can describe anything.
            Some(Effect::Inspect) => Effect::Build,
            Some(_) | None => effect.max(harm).unwrap_or(Effect::Unknown),
        }
    }

    fn code_effect(&mut self, code: &str) -> Effect {
        let effect = self
            .knowledge
            .scan(Language::Code, code)
            .unwrap_or(Effect::Build);
        effect.max(self.literals_effect(Language::Code, code))
    }

    /// Checks the string literals of code that can reach files or run commands.
    fn literals_effect(&mut self, language: Language, code: &str) -> Effect {
        if self
            .knowledge
            .scan(language, code)
            .is_none_or(Effect::is_routine)
        {
            return Effect::Inspect;
        }
        let quoted = ['\'', '"', '`'].map(|quote| code.split(quote).skip(1).step_by(2));
        let mut effect = Effect::Inspect;
        for literal in quoted.into_iter().flatten().take(LITERALS_MAX) {
            self.mention(literal, Access::Mention);
            effect = effect.max(self.embedded_effect(literal));
        }
        // A command can also be a list of its words.
        for list in code.split('[').skip(1).take(LITERALS_MAX) {
            let items = list.split(']').next().unwrap_or_default().split(',');
            let words: Vec<_> = items
                .map(|it| it.trim().trim_matches(['\'', '"']))
                .collect();
            effect = effect.max(self.embedded_effect(&words.join(" ")));
        }
        effect
    }

    /// Checks a string that may be a command or a query. It may also be a message, so only severe effects count.
    pub(super) fn embedded_effect(&mut self, text: &str) -> Effect {
        let Some((program, _)) = text.split_once(' ') else {
            return Effect::Inspect;
        };
        if self.is_known_program(program) && !text.contains('\n') {
            let parts = self.aside(|this| drop(this.nested(|it| it.run_generated(text, None))));
            self.add_severe(parts);
        }
        let query = self.knowledge.scan(Language::Query, text);
        query
            .filter(|it| *it == Effect::Destroy)
            .unwrap_or_default()
    }
}
