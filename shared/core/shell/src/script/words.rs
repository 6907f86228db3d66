//! Expands words: quotes, `~`, variables, substitutions and braces. Wildcards stay as they are written.

use super::{Syntax, unknown};
use crate::{
    Classifier, UNKNOWN,
    effect::{Effect, Part},
    knowledge::{Role, VariableKind},
};

/// Marks a place at which an expansion splits a word.
const SPLIT: char = '\u{2}';

/// Mark the unquoted characters of a brace expansion.
const OPEN: char = '\u{3}';
const COMMA: char = '\u{4}';
const CLOSE: char = '\u{5}';

/// The number of words that a brace expansion may produce.
const ALTERNATIVES_MAX: usize = 256;

pub(super) fn is_word(syntax: Syntax<'_>) -> bool {
    is_expansion(syntax)
        || matches!(
            syntax.kind(),
            "word" | "string" | "raw_string" | "ansi_c_string" | "concatenation" | "regex"
        )
}

fn is_expansion(syntax: Syntax<'_>) -> bool {
    matches!(
        syntax.kind(),
        "simple_expansion" | "expansion" | "command_substitution" | "arithmetic_expansion"
    )
}

impl Classifier<'_> {
    /// Expands the words of a command. Nodes without a space between them are one word to Bash.
    pub(super) fn expand_all(&mut self, nodes: &[Syntax<'_>]) -> Vec<String> {
        let mut marked: Vec<String> = Vec::new();
        let mut end = None;
        for syntax in nodes {
            let gap = end.map(|end| syntax.between(end, syntax.node.start_byte()));
            let is_joined = gap.is_some_and(|it| it.replace("\\\n", "").is_empty());
            let text = self.expand(*syntax);
            match marked.last_mut() {
                Some(last) if is_joined => last.push_str(&text),
                Some(_) | None => marked.push(text),
            }
            end = Some(syntax.node.end_byte());
        }
        let mut words = Vec::new();
        for word in marked {
            let alternatives = expand_braces(&word).unwrap_or_else(|| vec![unknown()]);
            for word in alternatives {
                if !self.spend(word.len()) {
                    return words;
                }
                let is_split = word.contains(SPLIT);
                let pieces = word.split(SPLIT).filter(|it| !is_split || !it.is_empty());
                words.extend(pieces.map(unmark));
            }
        }
        words
    }

    /// Expands the value of an assignment.
    pub(super) fn expand_unsplit(&mut self, syntax: Syntax<'_>) -> String {
        let value = self.expand(syntax);
        if syntax.kind() == "array" {
            value
        } else {
            unmark(&value)
        }
    }

    pub(super) fn expand_document(&mut self, body: Syntax<'_>) -> String {
        let range = body.node.byte_range();
        unmark(&self.interpolate(body, range.start, range.end))
    }

    /// Returns a word with its marks.
    pub(super) fn expand(&mut self, syntax: Syntax<'_>) -> String {
        let word = self.expand_node(syntax);
        if has_command_in_subscript(&word) {
            self.misread(&unmark(&word));
        }
        word
    }

    fn expand_node(&mut self, syntax: Syntax<'_>) -> String {
        let text = syntax.text();
        self.nested(|this| match syntax.kind() {
            "raw_string" => text
                .get(1..text.len().saturating_sub(1))
                .unwrap_or_default()
                .to_owned(),
            "ansi_c_string" => ansi_c(text),
            "string" => {
                let range = syntax.node.byte_range();
                this.interpolate(syntax, range.start + 1, range.end.saturating_sub(1))
            }
            "concatenation" | "command_name" | "translated_string" => {
                let mut pieces = syntax.children();
                pieces.retain(|it| it.kind() != "$" || syntax.kind() != "translated_string");
                pieces.into_iter().map(|it| this.expand(it)).collect()
            }
            "array" => this
                .expand_all(&syntax.named_children())
                .join(&SPLIT.to_string()),
            "brace_expression" => "0".to_owned(),
            "process_substitution" => {
                let output = this.statement(syntax, text.starts_with('>').then_some("\u{1}"));
                this.created.insert("/dev/fd/63".to_owned(), output);
                "/dev/fd/63".to_owned()
            }
            _ if is_expansion(syntax) => {
                let value = this
                    .value(syntax)
                    .replace([' ', '\t', '\n'], &SPLIT.to_string());
                // An empty value is no word at all.
                if value.is_empty() {
                    SPLIT.to_string()
                } else {
                    value
                }
            }
            _ if syntax.node.named_child_count() > 0 => {
                this.sequence(syntax, None);
                unknown()
            }
            _ => this.unquoted(syntax),
        })
    }

    fn unquoted(&mut self, syntax: Syntax<'_>) -> String {
        let mut text = syntax.text();
        let mut word = String::new();
        let before = syntax.between(0, syntax.node.start_byte());
        let is_start = !before.ends_with(|it: char| !" \t\n=<>(;|&-".contains(it));
        if let Some(rest) = text.strip_prefix('~')
            && is_start
        {
            let is_own = rest.is_empty() || rest.starts_with('/');
            word.push_str(if is_own { &self.site.home } else { "/home/" });
            text = rest;
        }
        let mut letters = text.chars();
        while let Some(letter) = letters.next() {
            match letter {
                '\\' => word.extend(letters.next().filter(|it| *it != '\n')),
                '{' => word.push(OPEN),
                ',' => word.push(COMMA),
                '}' => word.push(CLOSE),
                '`' | '\n' => self.misread(syntax.text()),
                '$' if letters.as_str().starts_with('(') => self.misread(syntax.text()),
                letter => word.push(letter),
            }
        }
        word
    }

    /// Expands the text of a double-quoted string or a here-document.
    fn interpolate(&mut self, syntax: Syntax<'_>, start: usize, end: usize) -> String {
        let mut text = String::new();
        let mut position = start;
        for child in syntax
            .named_children()
            .into_iter()
            .filter(|it| is_expansion(*it))
        {
            // The grammar can include the spaces before an expansion in its node.
            let spaces = child.text().len() - child.text().trim_start().len();
            text.push_str(&self.quoted(syntax.between(position, child.node.start_byte() + spaces)));
            text.push_str(&self.value(child));
            position = child.node.end_byte();
        }
        text + &self.quoted(syntax.between(position, end))
    }

    /// Removes escapes, and handles the expansions that the grammar overlooks in here-documents.
    fn quoted(&mut self, source: &str) -> String {
        let mut text = String::new();
        let mut letters = source.chars();
        while let Some(letter) = letters.next() {
            let rest = letters.as_str();
            match letter {
                '\\' => match letters.next() {
                    Some('\n') | None => {}
                    Some(escaped @ ('"' | '$' | '`' | '\\')) => text.push(escaped),
                    Some(other) => text.extend(['\\', other]),
                },
                '`' => {
                    let (script, after) = rest.split_once('`').unwrap_or_else(|| {
                        self.misread(source);
                        (rest, "")
                    });
                    text.push_str(
                        &self.nested(|this| this.in_subshell(|it| it.run_script(script, None))),
                    );
                    letters = after.chars();
                }
                '$' if rest.starts_with('(') => {
                    let script = rest.lines().next().unwrap_or_default();
                    let script = script.rsplit_once(')').map_or(script, |(inside, _)| inside);
                    self.misread(script);
                    let script = script.trim_start_matches('(');
                    text.push_str(
                        &self.nested(|this| this.in_subshell(|it| it.run_script(script, None))),
                    );
                }
                '$' if rest
                    .starts_with(|it: char| it.is_ascii_alphabetic() || "_{".contains(it)) =>
                {
                    let name = rest.trim_start_matches('{');
                    let length = name.find(|it: char| !it.is_ascii_alphanumeric() && it != '_');
                    let (name, after) = name.split_at(length.unwrap_or(name.len()));
                    text.push_str(&self.variable(name).unwrap_or_else(unknown));
                    letters = after.strip_prefix('}').unwrap_or(after).chars();
                }
                letter => text.push(letter),
            }
        }
        text
    }

    fn value(&mut self, syntax: Syntax<'_>) -> String {
        let value = match syntax.kind() {
            "command_substitution" => self.statement(syntax, None).trim_matches('\n').to_owned(),
            "arithmetic_expansion" => {
                self.sequence(syntax, None);
                "0".to_owned()
            }
            _ => self.parameter(syntax),
        };
        if self.spend(value.len()) {
            value
        } else {
            unknown()
        }
    }

    /// Expands `$name` and `${name…}`.
    fn parameter(&mut self, syntax: Syntax<'_>) -> String {
        let children = syntax.named_children();
        let Some((name, operands)) = children.split_first() else {
            return unknown();
        };
        let operands: String = operands.iter().map(|it| self.expand(*it)).collect();
        let index = name.field("index").map(|it| self.expand(it));
        let value = self.variable(name.field("name").unwrap_or(*name).text());
        let operators = syntax.fields("operator");
        let operator = operators.first().map(|it| it.text());
        match (operator, value) {
            _ if index.is_some_and(|it| it != "@" && it != "*") => unknown(),
            // `${name@P}` runs the substitutions in a value.
            (Some("@"), _) => {
                self.misread(syntax.text());
                unknown()
            }
            (Some("#"), _) if operands.is_empty() => "0".to_owned(),
            (None | Some(":?" | "?"), Some(value)) => value,
            (Some(":-" | "-" | ":=" | "="), Some(value)) if !value.is_empty() => value,
            // Removing a suffix keeps a file in its directory.
            (Some("%"), Some(value)) if operands.starts_with('.') => value
                .rsplit_once('.')
                .map_or(value.as_str(), |(stem, _)| stem)
                .to_owned(),
            _ => unknown(),
        }
    }

    fn variable(&mut self, name: &str) -> Option<String> {
        if let Some(value) = self.state.variables.get(name) {
            return Some(value.clone());
        }
        if self.knowledge.is_variable(VariableKind::Secret, name) {
            self.add(Part::new(Effect::Credentials, &format!("${name}")));
        }
        if self.knowledge.is_variable(VariableKind::Connection, name) {
            self.add(Part::new(Effect::Network, &format!("${name}")));
        }
        match name {
            "HOME" => Some(self.site.home.clone()),
            "PWD" => Some(self.current_directory()),
            "TMPDIR" => Some("/tmp".to_owned()),
            "CLAUDE_PROJECT_DIR" => self.site.projects.first().cloned(),
            "XDG_CONFIG_HOME" => Some(format!("{}/.config", self.site.home)),
            "?" | "$" | "#" | "!" | "RANDOM" => Some("0".to_owned()),
            _ => None,
        }
    }

    pub(crate) fn set_variable(&mut self, name: &str, value: &str) {
        if self.knowledge.is_variable(VariableKind::Command, name) {
            self.nested(|this| this.in_subshell(|it| it.run_generated(value, None)));
        }
        if self.knowledge.is_variable(VariableKind::Loader, name) {
            self.add(Part::new(Effect::Unknown, &format!("{name}={value}")));
        }
        if self.knowledge.is_variable(VariableKind::Connection, name) {
            let effect = self.apply(Role::Url, value);
            self.add(Part::new(effect, &format!("{name}=…")));
        }
        if name == "PATH" {
            self.add(Part::new(Effect::Build, &format!("{name}={value}")));
        }
        self.state.assign(name, value);
    }

    pub(crate) fn current_directory(&self) -> String {
        let mut directories = self.state.directories.iter();
        match (directories.next(), directories.next()) {
            (Some(only), None) => only.clone(),
            // A relative path is resolved against each of them.
            _ => ".".to_owned(),
        }
    }
}

/// Bash runs the command in `a[$(…)]` wherever it takes such a word for a variable, even if the word was quoted.
fn has_command_in_subscript(word: &str) -> bool {
    word.split_once('[').is_some_and(|(name, subscript)| {
        let is_name = name.ends_with(|it: char| it.is_ascii_alphanumeric() || it == '_');
        // In a sentence or in code, only the first pair of brackets counts.
        let inside = match subscript.split_once(']') {
            Some((inside, _)) if word.contains('\n') || name.contains(' ') => inside,
            Some(_) | None => subscript,
        };
        is_name && (inside.contains("$(") || inside.contains('`'))
    })
}

fn unmark(word: &str) -> String {
    let plain = |letter| match letter {
        SPLIT => ' ',
        OPEN => '{',
        COMMA => ',',
        CLOSE => '}',
        letter => letter,
    };
    word.chars().map(plain).collect()
}

/// Returns `None` if there are too many alternatives.
fn expand_braces(word: &str) -> Option<Vec<String>> {
    let mut done = Vec::new();
    let mut pending = vec![word.to_owned()];
    for _ in 0..ALTERNATIVES_MAX {
        let Some(word) = pending.pop() else {
            return Some(done);
        };
        let innermost = word.split_once(CLOSE).and_then(|(start, after)| {
            let (before, inside) = start.rsplit_once(OPEN)?;
            Some((before, inside, after))
        });
        match innermost {
            Some((before, inside, after)) if inside.contains(COMMA) => {
                pending.extend(
                    inside
                        .rsplit(COMMA)
                        .map(|it| format!("{before}{it}{after}")),
                );
            }
            Some((before, inside, after)) if inside.contains("..") => {
                pending.push(format!("{before}?{after}"));
            }
            Some((before, inside, after)) => pending.push(format!("{before}{{{inside}}}{after}")),
            None => done.push(word),
        }
    }
    None
}

/// Reads `$'…'`. Numeric escapes can spell anything, so they are unknown.
fn ansi_c(source: &str) -> String {
    let inside = source
        .get(2..source.len().saturating_sub(1))
        .unwrap_or_default();
    let mut text = String::new();
    let mut letters = inside.chars();
    while let Some(letter) = letters.next() {
        text.push(match letter {
            '\\' => match letters.next() {
                Some('n') => '\n',
                Some('t') => '\t',
                Some(escaped @ ('\\' | '\'' | '"')) => escaped,
                Some(_) | None => UNKNOWN,
            },
            letter => letter,
        });
    }
    text
}
