//! The options and operands of a command, and the patterns that match them.

use crate::{
    effect::Effect,
    knowledge::{Knowledge, Role, Rule},
    pattern::{matches, matches_any},
};

/// The shortest abbreviation of a long option that is recognized, such as `--ha` for `--hard`.
const ABBREVIATION_BYTES_MIN: usize = 4;

pub(super) struct Arguments<'w> {
    pub words: &'w [String],
    pub program: &'w str,
    pub options: Vec<GivenOption<'w>>,
    pub operands: Vec<&'w str>,
}

pub(super) struct GivenOption<'w> {
    pub name: String,
    pub value: Option<&'w str>,
    pub role: Option<Role>,
}

/// The options of one program that take a value.
struct Table<'k>(Vec<(&'k str, Role)>);

impl<'k> Table<'k> {
    fn of(knowledge: &'k Knowledge, program: &str) -> Self {
        let entries = knowledge.options.iter();
        let entries = entries.filter(|(programs, _)| matches_any(programs, program));
        let roles = entries.flat_map(|(_, roles)| roles);
        let names = roles.flat_map(|(role, names)| names.split_whitespace().map(|it| (it, *role)));
        Self(names.collect())
    }

    /// An option that is listed as `^-C` takes a value only before the first operand.
    fn role(&self, option: &str, is_leading: bool) -> Option<Role> {
        let is_option =
            |name: &str| name == option || (is_leading && name.strip_prefix('^') == Some(option));
        self.0
            .iter()
            .find(|(name, _)| is_option(name))
            .map(|(_, role)| *role)
    }

    /// Returns whether the program has long options with one dash, and so does not combine letters.
    fn has_single_dash_words(&self) -> bool {
        let mut names = self.0.iter().map(|(name, _)| name.trim_start_matches('^'));
        names.any(|it| it.len() > 2 && !it.starts_with("--"))
    }

    /// Reads a word that starts with `-`. Returns its options, and whether the last one took the next word.
    fn read<'w>(
        &self,
        word: &'w str,
        next: Option<&'w str>,
        is_leading: bool,
    ) -> (Vec<GivenOption<'w>>, bool) {
        let option = |name: &str, value| GivenOption {
            name: name.to_owned(),
            value,
            role: self.role(name, is_leading),
        };
        if word.starts_with("--") || self.has_single_dash_words() {
            if let Some((name, value)) = word.split_once('=') {
                return (vec![option(name, Some(value))], false);
            }
            let has_value = self.role(word, is_leading).is_some();
            return (
                vec![option(word, if has_value { next } else { None })],
                has_value,
            );
        }
        let mut options = vec![GivenOption {
            role: None,
            ..option(word, None)
        }];
        for (index, letter) in word.char_indices().skip(1) {
            let name = format!("-{letter}");
            if self.role(&name, is_leading).is_some() {
                let attached = word
                    .get(index + letter.len_utf8()..)
                    .filter(|it| !it.is_empty());
                options.push(option(&name, attached.or(next)));
                return (options, attached.is_none());
            }
            options.push(option(&name, None));
        }
        (options, false)
    }
}

fn is_option(word: &str) -> bool {
    word.starts_with('-') && word != "-"
}

impl<'w> Arguments<'w> {
    pub fn parse(knowledge: &Knowledge, words: &'w [String]) -> Self {
        let mut rest = words.iter().map(String::as_str).peekable();
        let program = rest.next().unwrap_or_default();
        let table = Table::of(knowledge, program);
        let mut options = Vec::new();
        let mut operands = Vec::new();
        let mut has_ended = false;
        while let Some(word) = rest.next() {
            if has_ended || !is_option(word) {
                operands.push(word);
                continue;
            }
            has_ended = word == "--";
            let (given, took_next) = table.read(word, rest.peek().copied(), operands.is_empty());
            options.extend(given);
            if took_next {
                rest.next();
            }
        }
        Self {
            words,
            program,
            options,
            operands,
        }
    }

    pub fn asks_for_help(&self) -> bool {
        let has_only =
            |name: &str| !self.options.is_empty() && self.options.iter().all(|it| it.name == name);
        has_only("--help") || (has_only("--version") && self.operands.is_empty())
    }

    /// Returns the number of leading operands that the pattern names, if it matches.
    pub fn matches(&self, pattern: &str, effect: Effect) -> Option<usize> {
        let mut tokens = pattern.split_whitespace();
        if !matches_any(tokens.next()?, self.program) {
            return None;
        }
        let mut expected = Vec::new();
        for token in tokens {
            if let Some(absent) = token.strip_prefix('!') {
                if self.has_option(absent, false) {
                    return None;
                }
            } else if !is_option(token) {
                expected.push(token);
            } else if !self.has_option(token, !effect.is_routine()) {
                return None;
            }
        }
        let named = expected
            .iter()
            .take_while(|it| !matches!(**it, "..." | "$" | "*"));
        let named = named.count();
        match_operands(&expected, &self.operands).then_some(named)
    }

    fn has_option(&self, alternatives: &str, accepts_abbreviation: bool) -> bool {
        alternatives.split('|').any(|alternative| {
            let (name, value) = match alternative.split_once('=') {
                Some((name, value)) => (name, Some(value.to_lowercase())),
                None => (alternative, None),
            };
            self.options.iter().any(|given| {
                let is_abbreviation = accepts_abbreviation
                    && given.name.starts_with("--")
                    && given.name.len() >= ABBREVIATION_BYTES_MIN
                    && name.starts_with(&given.name);
                let has_value = |expected: &String| {
                    given
                        .value
                        .is_some_and(|it| matches(expected, &it.to_lowercase()))
                };
                (matches(name, &given.name) || is_abbreviation)
                    && value.as_ref().is_none_or(has_value)
            })
        })
    }

    /// Returns the operands after the `named` ones, with their roles.
    pub fn roles(&self, rule: &Rule, named: usize) -> Vec<(Role, &'w str)> {
        let operands = self.operands.get(named..).unwrap_or_default();
        let skipped = usize::from(self.options.iter().any(|it| it.role == Some(Role::First)));
        let default = if rule.effect == Effect::Inspect {
            Role::Object
        } else {
            Role::Mention
        };
        let role_at = |index: usize| {
            let listed = rule.operands.get(index + skipped).or(rule.operands.last());
            match rule.last {
                Some(last) if index > 0 && index + 1 == operands.len() => last,
                Some(_) | None => listed.copied().unwrap_or(default),
            }
        };
        let operands = operands.iter().enumerate();
        operands.map(|(index, it)| (role_at(index), *it)).collect()
    }
}

/// `...` skips any number of operands, and `$` requires that none is left.
fn match_operands(expected: &[&str], operands: &[&str]) -> bool {
    match expected.split_first() {
        None => true,
        Some((&"$", _)) => operands.is_empty(),
        Some((&"...", rest)) => (0..=operands.len())
            .any(|skipped| match_operands(rest, operands.get(skipped..).unwrap_or_default())),
        Some((token, rest)) => operands.split_first().is_some_and(|(operand, later)| {
            matches_any(token, operand) && match_operands(rest, later)
        }),
    }
}

/// Returns the number of words that belong to a wrapper, if its pattern matches. A pattern that ends with an option
/// takes everything after that option.
pub(super) fn wrapper_length(
    knowledge: &Knowledge,
    pattern: &str,
    words: &[String],
) -> Option<usize> {
    let program = words.first()?;
    let mut tokens = pattern.split_whitespace().peekable();
    if !matches_any(tokens.next()?, program) {
        return None;
    }
    let (absent, expected): (Vec<_>, Vec<_>) = tokens.partition(|it| it.starts_with('!'));
    let mut expected = expected.into_iter().peekable();
    let table = Table::of(knowledge, program);
    let mut length = 1;
    while let Some(word) = words.get(length) {
        let token = expected.peek().copied();
        if absent
            .iter()
            .any(|it| matches_any(it.trim_start_matches('!'), word))
        {
            return None;
        }
        if token.is_some_and(|it| is_option(it) == is_option(word) && matches_any(it, word)) {
            expected.next();
            if is_option(word) && expected.peek().is_none() {
                return Some(length + 1);
            }
        } else if is_option(word) {
            let next = words.get(length + 1).map(String::as_str);
            length += usize::from(table.read(word, next, true).1);
        } else if token.is_none() {
            return Some(length);
        } else if token != Some("--") {
            return None;
        }
        length += 1;
    }
    None
}
