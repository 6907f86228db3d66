//! The syntax of an action's `summary`, such as ``Run `{command}` in {options.directory}``.

/// The maximum length of a template.
pub const CHARS_MAX: usize = 200;

/// The placeholder for the money that a call moves, if its action declares an `amount`.
pub const AMOUNT: &str = "amount";

/// A placeholder, and the words that introduce it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clause<'a> {
    pub words: &'a str,
    /// The name of an input. Dots separate the names of nested inputs.
    pub input: &'a str,
    /// Whether the placeholder is enclosed in backticks.
    pub is_code: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template<'a> {
    pub clauses: Vec<Clause<'a>>,
    /// The words after the last placeholder.
    pub ending: &'a str,
}

impl<'a> Template<'a> {
    /// Parses a template. The error describes a valid one.
    pub fn parse(text: &'a str) -> Result<Self, &'static str> {
        const SYNTAX: &str =
            "words with input names in braces, such as `Refund {amount} to {account}`";
        if text.chars().count() > CHARS_MAX {
            return Err("at most 200 characters");
        }
        let mut clauses = Vec::new();
        let mut rest = text;
        while let Some((words, after)) = rest.split_once('{') {
            let (input, after) = after.split_once('}').ok_or(SYNTAX)?;
            if input.is_empty() || input.contains('{') || words.contains('}') {
                return Err(SYNTAX);
            }
            let unquoted = words.strip_suffix('`').zip(after.strip_prefix('`'));
            let (words, after) = unquoted.unwrap_or((words, after));
            clauses.push(Clause {
                words,
                input,
                is_code: unquoted.is_some(),
            });
            rest = after;
        }
        if rest.contains('}') {
            return Err(SYNTAX);
        }
        // Otherwise the requester would choose the verb.
        let opening = clauses.first().map_or(rest, |it| it.words);
        if opening.trim().is_empty() {
            return Err("a sentence that starts with a word, such as `Write {path}`");
        }
        Ok(Self {
            clauses,
            ending: rest,
        })
    }
}
