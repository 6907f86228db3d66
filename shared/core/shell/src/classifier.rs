//! The entry points, and the state that a script changes as it runs.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    UNKNOWN,
    effect::{Classification, Effect, Part},
    knowledge::{Knowledge, Language, Role},
    pattern::matches_any,
    site::{Access, Site, normalize},
};

/// How deeply statements, substitutions and wrappers may nest. Each level uses the stack.
const DEPTH_MAX: usize = 200;

/// How many statements, words and paths one call may have, with loops unrolled. This bounds the time, because an
/// agent runs the call if its hook times out.
const STEPS_MAX: usize = 20_000;

/// How many bytes the scripts and expanded words of one call may have in total.
const BYTES_MAX: usize = 4 * 1024 * 1024;

/// How many current directories are followed at once.
const DIRECTORIES_MAX: usize = 8;

/// The length of a path on Linux. A longer word cannot name a file.
const PATH_BYTES_MAX: usize = 4096;

/// Classifies one call.
pub struct Classifier<'a> {
    pub(crate) knowledge: &'a Knowledge,
    pub(crate) site: &'a Site<'a>,
    pub(crate) state: State,
    /// The files and directories that the script has created, with the content of the files.
    pub(crate) created: BTreeMap<String, String>,
    result: Classification,
    depth: usize,
    steps: usize,
    bytes: usize,
}

/// What a subshell has its own copy of.
#[derive(Debug, Clone, Default)]
pub(crate) struct State {
    /// The possible current directories.
    pub directories: BTreeSet<String>,
    /// The directories that the next statement may also be in, because a `cd` failed or was skipped.
    pub fallbacks: BTreeSet<String>,
    pub previous: BTreeSet<String>,
    pub variables: BTreeMap<String, String>,
    /// The variables whose last assignment may have been skipped.
    pub doubtful: BTreeSet<String>,
    /// The bodies of the script's functions.
    pub functions: BTreeMap<String, String>,
    /// Whether the current command runs only under a condition.
    pub is_conditional: bool,
}

impl State {
    /// Forgets what held only if the earlier commands of a statement succeeded.
    pub fn end_statement(&mut self) {
        self.directories.append(&mut self.fallbacks);
        if self.directories.len() > DIRECTORIES_MAX {
            self.directories = BTreeSet::from([UNKNOWN.to_string()]);
        }
        if !self.is_conditional {
            for name in std::mem::take(&mut self.doubtful) {
                self.variables.insert(name, UNKNOWN.to_string());
            }
        }
    }

    pub fn assign(&mut self, name: &str, value: &str) {
        let old = self.variables.insert(name.to_owned(), value.to_owned());
        if self.is_conditional && old.is_some_and(|it| it != value) {
            self.doubtful.insert(name.to_owned());
        }
    }
}

impl<'a> Classifier<'a> {
    /// `directory` is the call's current directory, if it is known.
    pub fn new(knowledge: &'a Knowledge, site: &'a Site<'a>, directory: Option<&str>) -> Self {
        let directory = directory.map_or_else(|| UNKNOWN.to_string(), str::to_owned);
        Self {
            knowledge,
            site,
            state: State {
                directories: BTreeSet::from([directory]),
                ..State::default()
            },
            created: BTreeMap::new(),
            result: Classification::default(),
            depth: 0,
            steps: 0,
            bytes: 0,
        }
    }

    /// Classifies a Bash script.
    pub fn script(mut self, text: &str) -> Classification {
        let plain = |it: char| match it {
            '\n' | '\t' => it,
            // Bash reads these as part of a word, but the parser would not.
            it if it.is_control() || (it.is_whitespace() && it != ' ') => '_',
            it => it,
        };
        self.run_script(&text.chars().map(plain).collect::<String>(), None);
        self.result
    }

    /// Classifies a call of a file tool.
    pub fn files(mut self, access: Access, paths: &[&str]) -> Classification {
        for path in paths {
            self.access(path, access);
        }
        self.result
    }

    /// Classifies a request for a URL.
    pub fn fetch(mut self, url: &str) -> Classification {
        let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
        let host = rest.split(['/', '?', '#', '\\']).next().unwrap_or_default();
        let effect = self.apply(Role::Url, url).max(Effect::Network);
        self.add(Part::new(effect, &format!("fetch {url}")).with_prefix(&["fetch", host]));
        self.result
    }

    /// Classifies another tool by its name, and by the names and values of its string arguments.
    pub fn tool(mut self, name: &str, arguments: &[(&str, &str)]) -> Classification {
        let mut known = self.knowledge.tools.iter().rev();
        let known = known.find(|(_, patterns)| patterns.iter().any(|it| matches_any(it, name)));
        let effect = match known {
            Some((effect, _)) => *effect,
            None => self.guess_tool(name, arguments),
        };
        self.add(Part::of_command(effect, &[name.to_owned()]));
        self.result
    }

    fn guess_tool(&mut self, name: &str, arguments: &[(&str, &str)]) -> Effect {
        let own_name = name.rsplit("__").next().unwrap_or(name);
        let mut effect = self.apply(Role::Words, own_name).max(Effect::Unknown);
        for (key, value) in arguments {
            let role = match key.to_ascii_lowercase().as_str() {
                "sql" | "query" | "statement" => Role::Query,
                "action" | "method" | "operation" => Role::Words,
                key if matches_any("*command*|cmd|script", key) => Role::Embedded,
                _ => Role::Mention,
            };
            effect = effect.max(self.apply(role, value));
        }
        effect
    }

    pub(crate) fn add(&mut self, part: Part) {
        self.result.add(part);
    }

    /// Runs `classify` on a copy of the state, and returns its parts instead of adding them.
    pub(crate) fn aside(&mut self, classify: impl FnOnce(&mut Self)) -> Vec<Part> {
        let result = std::mem::take(&mut self.result);
        self.in_subshell(classify);
        std::mem::replace(&mut self.result, result).into_parts()
    }

    pub(crate) fn in_subshell<T>(&mut self, run: impl FnOnce(&mut Self) -> T) -> T {
        let state = self.state.clone();
        self.state.is_conditional = false;
        let result = run(self);
        self.state = state;
        result
    }

    /// Runs `run` one level deeper, unless the call has exceeded a limit.
    pub(crate) fn nested(&mut self, run: impl FnOnce(&mut Self) -> String) -> String {
        self.depth += 1;
        let output = if self.spend(0) {
            run(self)
        } else {
            UNKNOWN.to_string()
        };
        self.depth -= 1;
        output
    }

    /// Counts one step that handles this many bytes. Returns whether the call is still within its limits.
    pub(crate) fn spend(&mut self, bytes: usize) -> bool {
        self.steps += 1;
        self.bytes = self.bytes.saturating_add(bytes);
        if self.depth > DEPTH_MAX {
            self.steps = STEPS_MAX + 1;
        }
        let is_within = self.steps <= STEPS_MAX && self.bytes <= BYTES_MAX;
        if !is_within {
            self.add(Part::new(Effect::Opaque, "a script that is too complex"));
        }
        is_within
    }

    /// Returns the absolute paths that a word can refer to.
    pub(crate) fn resolve(&self, path: &str) -> BTreeSet<String> {
        if path.starts_with(['/', UNKNOWN]) {
            return BTreeSet::from([path.to_owned()]);
        }
        // Some programs expand `~` themselves.
        if path == "~" || path.starts_with("~/") {
            return BTreeSet::from([path.replacen('~', &self.site.home, 1)]);
        }
        let directories = self.state.directories.iter();
        directories.map(|it| format!("{it}/{path}")).collect()
    }

    /// Adds an access to a path, if it does more than inspect.
    pub(crate) fn access(&mut self, path: &str, access: Access) {
        if path.is_empty() || path.len() > PATH_BYTES_MAX {
            return;
        }
        for path in self.resolve(path) {
            if !self.spend(path.len() * 16) {
                return;
            }
            let effect = self.site.access(self.knowledge, &path, access);
            let part = Part::new(effect, &self.describe(&path, access));
            if effect == Effect::Outside
                && matches!(access, Access::Read | Access::Scan | Access::Search)
            {
                self.add(part.with_prefix(&["read", &self.site.surrounding_directory(&path)]));
            } else if effect > Effect::Inspect {
                self.add(part);
            }
        }
    }

    fn describe(&self, path: &str, access: Access) -> String {
        let verb = match access {
            Access::Mention => "use",
            Access::List => "list",
            Access::Read | Access::Scan => "read",
            Access::Search => "search",
            Access::Write => "write",
            Access::Overwrite => "overwrite",
            Access::Delete | Access::Purge => "delete",
        };
        if path.starts_with(UNKNOWN) {
            return format!("{verb} {path}");
        }
        let path = normalize(path);
        let project = self.site.projects.first();
        let short = project.and_then(|it| path.strip_prefix(it)?.strip_prefix('/'));
        format!("{verb} {}", short.unwrap_or(&path))
    }

    /// Returns the effect that the words of a name or a command line suggest.
    pub(crate) fn guess(&self, language: Language, text: &str) -> Option<Effect> {
        let mut words = String::from(" ");
        let mut previous = ' ';
        for letter in text.chars() {
            if letter.is_ascii_uppercase() && previous.is_ascii_lowercase() {
                words.push(' ');
            }
            if letter.is_ascii_alphanumeric() {
                words.push(letter);
            } else if !words.ends_with(' ') {
                words.push(' ');
            }
            previous = letter;
        }
        self.knowledge.scan(language, words.trim())
    }
}
