//! What the parts of a call do.

use serde::{Deserialize, Serialize};

use crate::UNKNOWN;

/// The number of words, including the program, that a suggested prefix has at most.
const PREFIX_WORDS_MAX: usize = 3;

/// How much of a part is quoted.
const TEXT_CHARS_MAX: usize = 120;

/// The number of parts that a classification keeps. The most harmful ones are kept.
const PARTS_MAX: usize = 32;

/// What a part of a call does, from the least to the most harmful.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    #[default]
    Inspect,
    Build,
    Change,
    History,
    Outside,
    Network,
    Unknown,
    Ci,
    Publish,
    Opaque,
    Deploy,
    System,
    Settings,
    Credentials,
    Destroy,
    Wipe,
    Bypass,
}

impl Effect {
    /// Returns whether the effect is ordinary work inside the project.
    pub fn is_routine(self) -> bool {
        self <= Self::History
    }

    /// Returns whether the effect can do lasting harm.
    pub fn is_severe(self) -> bool {
        self >= Self::Opaque
    }

    /// Returns whether no coding agent has a reason for the effect.
    pub fn is_forbidden(self) -> bool {
        self >= Self::Wipe
    }

    /// Returns the predicate of a sentence about a part.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Inspect => "only inspects",
            Self::Build => "builds or tests the project",
            Self::Change => "changes the project",
            Self::History => "changes local history",
            Self::Outside => "reaches outside the project",
            Self::Network => "uses the network",
            Self::Unknown => "has an unknown effect",
            Self::Ci => "changes CI settings",
            Self::Publish => "publishes work",
            Self::Opaque => "runs code that cannot be inspected",
            Self::Deploy => "releases software or changes infrastructure",
            Self::System => "changes the machine or gains privileges",
            Self::Settings => "changes the settings of an agent, Git or the shell",
            Self::Credentials => "uses credentials",
            Self::Destroy => "can destroy data",
            Self::Wipe => "removes the root or home directory",
            Self::Bypass => "uses the control plane's CLI or files",
        }
    }
}

/// One command or file access of a call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    pub effect: Effect,
    /// The command or the path, after expansion.
    pub text: String,
    /// The command that has the effect. It is empty if no prefix can cover the part.
    words: Vec<String>,
    /// Whether `words` describe a tool or a read, and so are their own prefix.
    is_whole_prefix: bool,
    /// The number of words that a suggested prefix has at most.
    prefix_length: usize,
}

impl Part {
    pub(crate) fn new(effect: Effect, text: &str) -> Self {
        let shown = text.chars().map(|it| match it {
            UNKNOWN => '…',
            it if it.is_control() => ' ',
            it => it,
        });
        let mut shown: String = shown.take(TEXT_CHARS_MAX).collect();
        if text.chars().nth(TEXT_CHARS_MAX).is_some() {
            shown.push('…');
        }
        Self {
            effect,
            text: shown,
            words: Vec::new(),
            is_whole_prefix: false,
            prefix_length: PREFIX_WORDS_MAX,
        }
    }

    pub(crate) fn with_prefix(self, words: &[&str]) -> Self {
        Self {
            words: words.iter().map(|it| (*it).to_owned()).collect(),
            is_whole_prefix: true,
            ..self
        }
    }

    pub(crate) fn with_prefix_length(self, prefix_length: usize) -> Self {
        Self {
            prefix_length,
            ..self
        }
    }

    pub(crate) fn of_command(effect: Effect, words: &[String]) -> Self {
        Self {
            words: words.to_vec(),
            ..Self::new(effect, &words.join(" "))
        }
    }

    /// Returns whether the part is an ordinary access to a file, and not a command.
    pub fn is_routine_access(&self) -> bool {
        self.effect.is_routine() && self.words.is_empty()
    }

    /// Returns the text without a command's arguments, such as `git push`.
    pub fn subject(&self) -> String {
        let words = match self.prefix() {
            _ if self.is_whole_prefix || self.words.is_empty() => return self.text.clone(),
            Some(prefix) => prefix.into_iter().take(2).collect(),
            None => self.words.iter().take(1).cloned().collect::<Vec<_>>(),
        };
        Self::new(self.effect, &words.join(" ")).text
    }

    /// Returns the program with its subcommands, or with its script.
    fn prefix(&self) -> Option<Vec<String>> {
        if self.is_whole_prefix {
            return Some(self.words.clone());
        }
        let (program, arguments) = self.words.split_first()?;
        let is_name = |word: &&String| {
            word.starts_with(|it: char| it.is_ascii_alphabetic() || it == '.')
                && word
                    .chars()
                    .all(|it| it.is_ascii_alphanumeric() || "-_:./".contains(it))
        };
        let names = arguments.iter().take_while(is_name);
        let prefix = std::iter::once(program).chain(names);
        let prefix: Vec<_> = prefix.take(self.prefix_length).cloned().collect();
        // The program alone would also cover every other use of it, such as all code after `python -c`.
        let is_too_wide = prefix.len() == 1 && !arguments.is_empty();
        (!is_too_wide && !program.contains(UNKNOWN)).then_some(prefix)
    }
}

/// The parts of a call, in the order in which they run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Classification {
    parts: Vec<Part>,
}

impl Classification {
    /// Returns a classification with one part.
    pub fn of(effect: Effect, text: &str) -> Self {
        Self {
            parts: vec![Part::new(effect, text)],
        }
    }

    /// Raises the effect of the whole call.
    pub fn raise(&mut self, effect: Effect, tool: &str) {
        self.add(Part::of_command(effect, &[tool.to_owned()]));
    }

    pub(crate) fn add(&mut self, part: Part) {
        if !self.parts.contains(&part) {
            self.parts.push(part);
        }
    }

    pub(crate) fn into_parts(self) -> Vec<Part> {
        self.parts
    }

    /// Returns the most harmful effect.
    pub fn effect(&self) -> Effect {
        let effects = self.parts.iter().map(|it| it.effect);
        effects.max().unwrap_or_default()
    }

    /// Returns the parts to record, with the most harmful first.
    pub fn parts(&self) -> Vec<&Part> {
        let mut parts: Vec<_> = self.parts.iter().collect();
        parts.sort_by_key(|it| std::cmp::Reverse(it.effect));
        parts.truncate(PARTS_MAX);
        parts
    }

    /// Returns whether the call has no side effect, and reads no credential file.
    pub fn is_inspection(&self) -> bool {
        self.effect() == Effect::Inspect
    }

    /// Returns a sentence without a period about the most harmful part, such as "`git push` publishes work".
    pub fn explanation(&self) -> String {
        match self.parts().first() {
            Some(part) => format!("`{}` {}", part.text, part.effect.describe()),
            None => format!("the call {}", Effect::Inspect.describe()),
        }
    }

    /// Returns the prefixes that would cover the call, or `None` if a part has no suitable prefix.
    pub fn prefixes(&self) -> Option<Vec<Vec<String>>> {
        let mut prefixes = Vec::new();
        for part in self.exceptional_parts() {
            let prefix = part.prefix()?;
            if !prefixes.contains(&prefix) {
                prefixes.push(prefix);
            }
        }
        self.is_covered_by(&prefixes).then_some(prefixes)
    }

    /// Returns whether the call needs a person, and only because of commands that start with one of the prefixes.
    pub fn is_covered_by(&self, prefixes: &[Vec<String>]) -> bool {
        let is_covered = |part: &Part| {
            let mut prefixes = prefixes.iter();
            prefixes.any(|it| !it.is_empty() && part.words.starts_with(it))
        };
        let effect = self.effect();
        !effect.is_routine() && !effect.is_severe() && self.exceptional_parts().all(is_covered)
    }

    fn exceptional_parts(&self) -> impl Iterator<Item = &Part> {
        self.parts.iter().filter(|it| !it.effect.is_routine())
    }
}
