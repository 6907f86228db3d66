//! What programs, files and tools do. `data/README.md` describes the format.

use std::{cell::OnceCell, collections::BTreeMap};

use paths::protected;
use regex::bytes::{Regex, RegexBuilder};
use serde::Deserialize;

use crate::{Classifier, effect::Effect, pattern::matches_any, site::Site};

const PATHS: &str = include_str!("../data/paths.yaml");

const BUILT_IN: [&str; 8] = [
    PATHS,
    include_str!("../data/texts.yaml"),
    include_str!("../data/tools.yaml"),
    include_str!("../data/shell.yaml"),
    include_str!("../data/git.yaml"),
    include_str!("../data/databases.yaml"),
    include_str!("../data/toolchains.yaml"),
    include_str!("../data/infrastructure.yaml"),
];

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum InvalidKnowledge {
    #[error("{0}")]
    Syntax(String),
    #[error("the rule for `{0}` has no example: add a command to its `examples`")]
    NoExample(String),
    #[error("a rule has an empty command: list patterns such as `make deploy` in `commands`")]
    NoCommand,
    #[error("invalid regular expression `{0}`")]
    Expression(String),
    #[error(
        "the example `{example}` does not match its rule, whose effect {}: {actual}",
        .expected.describe()
    )]
    Example {
        example: String,
        expected: Effect,
        actual: String,
    },
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Knowledge {
    pub(crate) rules: Vec<Rule>,
    pub(crate) wrappers: Vec<Wrapper>,
    /// The options that take a value, by pattern of programs.
    pub(crate) options: BTreeMap<String, BTreeMap<Role, String>>,
    pub(crate) paths: BTreeMap<PathKind, Vec<String>>,
    pub(crate) texts: BTreeMap<Language, Vec<TextRule>>,
    /// Patterns of the names of an agent's other tools.
    pub(crate) tools: BTreeMap<Effect, Vec<String>>,
    /// Patterns of the names of environment variables.
    pub(crate) variables: BTreeMap<VariableKind, Vec<String>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rule {
    pub effect: Effect,
    pub commands: Vec<String>,
    /// The roles of the operands after those that the pattern names. The last role repeats.
    #[serde(default)]
    pub operands: Vec<Role>,
    /// The role of the last operand, if there are several.
    pub last: Option<Role>,
    /// The role of standard input.
    pub input: Option<Role>,
    pub prints: Option<Output>,
    #[serde(default)]
    pub examples: Vec<String>,
    #[serde(skip)]
    pub is_custom: bool,
}

/// A program that runs the command in its remaining arguments.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Wrapper {
    #[serde(default)]
    pub effect: Effect,
    pub commands: Vec<String>,
    /// Whether the arguments are joined and read by a shell.
    #[serde(default)]
    pub script: bool,
    /// Whether the command runs on another machine or in a container.
    #[serde(default)]
    pub remote: bool,
}

/// What a program does with an argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Role {
    Text,
    /// An option that replaces the first operand, such as `-e` of `grep`.
    First,
    /// May be a path.
    Mention,
    /// May be a path that is read.
    Object,
    List,
    Read,
    Scan,
    Search,
    /// A filter on the names of the files that the program reads.
    Filter,
    Create,
    Write,
    Overwrite,
    Delete,
    Purge,
    Directory,
    /// A branch to switch to, or a file whose changes are discarded.
    Branch,
    Url,
    /// A shell script.
    Script,
    /// May be a command or a query.
    Embedded,
    /// A file that is run.
    Program,
    Task,
    Words,
    Code,
    Query,
    Awk,
    Sed,
}

/// What a program writes to standard output.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Output {
    Arguments,
    /// Some of the lines of its input.
    Input,
    /// The paths of files below its operands.
    Paths,
    Directory,
    Project,
    #[serde(untagged)]
    Text(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PathKind {
    Credentials,
    /// Files that look like credentials or settings, but are not.
    Ordinary,
    ControlPlane,
    Settings,
    Ci,
    Data,
    Database,
    Disposable,
    Readable,
    /// Directories that contain more than projects.
    Personal,
    Scratch,
    System,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum VariableKind {
    Secret,
    Command,
    /// The address of a database, often with its password.
    Connection,
    /// Changes which code a program loads.
    Loader,
}

/// A kind of text that is searched with regular expressions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Language {
    Task,
    Words,
    Code,
    Query,
    Awk,
    Sed,
    Url,
}

/// The effect of text that contains a match. A rule without an effect removes its matches from the text.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TextRule {
    effect: Option<Effect>,
    pattern: String,
    /// Compiled on first use, because a hook process classifies one call.
    #[serde(skip)]
    compiled: OnceCell<Option<Regex>>,
}

impl TextRule {
    fn expression(&self) -> Option<&Regex> {
        let compile = || {
            let mut builder = RegexBuilder::new(&self.pattern);
            builder.unicode(false).case_insensitive(true);
            builder.ignore_whitespace(true).build().ok()
        };
        self.compiled.get_or_init(compile).as_ref()
    }
}

impl Knowledge {
    /// Returns the built-in knowledge, extended by a YAML document whose examples are checked.
    pub fn load(extension: Option<&str>) -> Result<Self, InvalidKnowledge> {
        let mut custom = extension.map_or_else(|| Ok(Self::default()), Self::parse)?;
        for rule in &mut custom.rules {
            rule.is_custom = true;
        }
        custom.check_expressions()?;
        let mut knowledge = custom.with_protected_paths();
        for text in BUILT_IN {
            let part = Self::parse(text)?;
            assert!(
                part.paths.is_empty() || text == PATHS,
                "one file has all built-in paths"
            );
            knowledge.append(part);
        }
        for rule in knowledge.rules.iter().filter(|it| it.is_custom) {
            knowledge.check_rule(rule)?;
        }
        Ok(knowledge)
    }

    /// Like [`Self::load`], but may omit what [`Classifier::files`] does not read. A hook loads this for every call.
    pub fn load_for_files(extension: Option<&str>) -> Result<Self, InvalidKnowledge> {
        match extension {
            // Its examples can use any command.
            Some(_) => Self::load(extension),
            None => Self::parse(PATHS).map(Self::with_protected_paths),
        }
    }

    /// Checks the built-in examples and expressions too, and returns every error.
    pub fn check(&self) -> Vec<InvalidKnowledge> {
        let rules = self.rules.iter().map(|it| self.check_rule(it));
        let results = rules.chain([self.check_expressions()]);
        results.filter_map(Result::err).collect()
    }

    fn with_protected_paths(mut self) -> Self {
        for (kind, names) in [
            (PathKind::ControlPlane, protected::SECRETS.as_slice()),
            (PathKind::Settings, &protected::SETTINGS),
            (PathKind::Settings, &protected::MANAGED),
            (PathKind::Ordinary, &[protected::PLANS]),
        ] {
            self.paths.entry(kind).or_default().push(names.join(" "));
        }
        self
    }

    fn parse(text: &str) -> Result<Self, InvalidKnowledge> {
        let parsed: Result<Option<Self>, _> = yaml_serde::from_str(text);
        parsed
            .map(Option::unwrap_or_default)
            .map_err(|error| InvalidKnowledge::Syntax(error.to_string()))
    }

    fn append(&mut self, other: Self) {
        fn merge<K: Ord, V>(into: &mut BTreeMap<K, Vec<V>>, from: BTreeMap<K, Vec<V>>) {
            for (key, values) in from {
                into.entry(key).or_default().extend(values);
            }
        }
        self.rules.extend(other.rules);
        self.wrappers.extend(other.wrappers);
        for (programs, options) in other.options {
            let known = self.options.entry(programs).or_default();
            for (role, names) in options {
                let all = known.entry(role).or_default();
                all.push(' ');
                all.push_str(&names);
            }
        }
        merge(&mut self.paths, other.paths);
        merge(&mut self.texts, other.texts);
        merge(&mut self.tools, other.tools);
        merge(&mut self.variables, other.variables);
    }

    fn check_expressions(&self) -> Result<(), InvalidKnowledge> {
        let mut rules = self.texts.values().flatten();
        match rules.find(|it| it.expression().is_none()) {
            Some(rule) => Err(InvalidKnowledge::Expression(rule.pattern.clone())),
            None => Ok(()),
        }
    }

    fn check_rule(&self, rule: &Rule) -> Result<(), InvalidKnowledge> {
        let first = rule.commands.first().ok_or(InvalidKnowledge::NoCommand)?;
        if rule.commands.iter().any(|it| it.trim().is_empty()) {
            return Err(InvalidKnowledge::NoCommand);
        }
        if rule.examples.is_empty() {
            return Err(InvalidKnowledge::NoExample(first.clone()));
        }
        let site = Site::example();
        for example in &rule.examples {
            let actual = Classifier::new(self, &site, site.projects.first().map(String::as_str))
                .script(example);
            if actual.effect() != rule.effect {
                return Err(InvalidKnowledge::Example {
                    example: example.clone(),
                    expected: rule.effect,
                    actual: actual.explanation(),
                });
            }
        }
        Ok(())
    }

    /// Returns the effect of the first rule that matches the text.
    pub(crate) fn scan(&self, language: Language, text: &str) -> Option<Effect> {
        let mut text = text.as_bytes().to_vec();
        for rule in self.texts.get(&language).into_iter().flatten() {
            let Some(expression) = rule.expression() else {
                return Some(Effect::Unknown);
            };
            if rule.effect.is_none() {
                text = expression.replace_all(&text, &b" "[..]).into_owned();
            } else if expression.is_match(&text) {
                return rule.effect;
            }
        }
        None
    }

    pub(crate) fn is_variable(&self, kind: VariableKind, name: &str) -> bool {
        let name = name.to_ascii_uppercase();
        let mut patterns = self.variables.get(&kind).into_iter().flatten();
        patterns.any(|it| matches_any(it, &name))
    }
}
