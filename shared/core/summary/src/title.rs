//! Fills an action's template with the inputs of a call.

use contracts::{
    canonical::decimal,
    facts::Amount,
    ids::{ActionName, SkillKey},
    manifest::ActionDefinition,
    operations::summary::{PartKind, Sentence, SentencePart},
    template::{AMOUNT, Clause, Template},
    truncate,
    wording::sanitize_text,
};
use masking::Secrets;
use serde_json::{Value, json};

use crate::proposal;

const VALUE_CHARS_MAX: usize = 80;
const CODE_CHARS_MAX: usize = 120;
/// How many items of a list are named.
const ITEMS_MAX: usize = 3;

/// The words that cannot end a title when the value after them is omitted.
pub(crate) const PREPOSITIONS: [&str; 10] = [
    "to", "for", "from", "in", "into", "on", "at", "with", "of", "as",
];

/// The definitions of built-in skills cannot gain a template, because plans pin their digests.
const BUILT_IN: [(&str, &str); 5] = [
    ("core.date", "Wait until {until}"),
    ("core.echo", "Echo the inputs"),
    ("core.fail", "Stop with an error"),
    ("core.signal", "Wait for the signal {name}"),
    ("core.wait", "Wait for a set time"),
];

#[derive(Clone, Copy)]
pub struct Call<'a> {
    pub skill: &'a SkillKey,
    pub action: &'a ActionName,
    /// `None` if the catalog does not have the action.
    pub definition: Option<&'a ActionDefinition>,
    /// `None` if they are unknown, or if the call is a batch.
    pub inputs: Option<&'a Value>,
}

/// A title that lacks only the amount, which is known once policy has evaluated the call.
#[derive(Debug, Clone)]
pub struct Draft {
    clauses: Vec<(String, Slot)>,
    ending: String,
}

#[derive(Debug, Clone)]
enum Slot {
    Amount,
    Input(Option<SentencePart>),
}

impl Draft {
    pub fn of(call: Call<'_>, secrets: &Secrets) -> Self {
        let text = template_text(call);
        let Ok(template) = Template::parse(&text) else {
            return Self {
                clauses: Vec::new(),
                ending: proposal::phrase(call.action.as_str()),
            };
        };
        let has_amount = call.definition.is_some_and(|it| it.amount.is_some());
        let fill = |clause: &Clause<'_>| {
            let slot = if has_amount && clause.input == AMOUNT {
                Slot::Amount
            } else {
                Slot::Input(
                    call.inputs
                        .and_then(|it| describe_input(it, clause, secrets)),
                )
            };
            (sanitize_text(clause.words), slot)
        };
        // A bare verb, such as `List`, does not say what it applies to.
        let is_bare = template.clauses.is_empty() && !text.contains(' ');
        Self {
            clauses: template.clauses.iter().map(fill).collect(),
            ending: if is_bare {
                sanitize_text(&format!("{text} ({})", call.skill))
            } else {
                sanitize_text(template.ending)
            },
        }
    }

    pub fn finish(&self, amount: Option<&Amount>) -> Sentence {
        let money = amount.cloned().map(SentencePart::money);
        let clauses = self.clauses.iter().map(|(introduction, slot)| match slot {
            Slot::Amount => (introduction.clone(), money.clone()),
            Slot::Input(value) => (introduction.clone(), value.clone()),
        });
        let mut parts = join(clauses.collect(), &self.ending);
        // A template must not hide the money.
        if let Some(money) = money
            && !parts.contains(&money)
        {
            parts.extend([words(" ("), money, words(")")]);
        }
        Sentence::of(parts)
    }
}

/// Returns a title as it would be if the call had no inputs but its amount.
pub fn without_values(title: &Sentence) -> Sentence {
    let mut clauses = Vec::new();
    let mut introduction = String::new();
    for part in &title.parts {
        let value = match part.kind {
            PartKind::Text => {
                introduction.push_str(&part.text);
                continue;
            }
            PartKind::Money => Some(part.clone()),
            PartKind::Value | PartKind::Code => None,
        };
        clauses.push((std::mem::take(&mut introduction), value));
    }
    if clauses.iter().all(|it| it.1.is_some()) {
        return title.clone();
    }
    Sentence::of(join(clauses, &introduction))
}

/// Returns the first input value in a title.
pub fn target(title: &Sentence) -> Option<String> {
    let mut parts = title.parts.iter();
    let part = parts.find(|it| matches!(it.kind, PartKind::Value | PartKind::Code))?;
    Some(part.text.clone())
}

fn template_text(call: Call<'_>) -> String {
    let built_in = BUILT_IN.iter().find(|it| it.0 == call.skill.as_str());
    match (built_in, call.definition) {
        (Some((_, text)), _) => (*text).to_owned(),
        (None, Some(definition)) => definition
            .summary
            .clone()
            .unwrap_or_else(|| proposal::template(call.action.as_str(), definition)),
        (None, None) => proposal::phrase(call.action.as_str()),
    }
}

/// Omits each absent value with the words that introduce it. The opening words stay, because they contain the verb.
fn join(clauses: Vec<(String, Option<SentencePart>)>, ending: &str) -> Vec<SentencePart> {
    let mut parts = Vec::new();
    for (index, (introduction, value)) in clauses.into_iter().enumerate() {
        match value {
            Some(value) => parts.extend([words(&introduction), value]),
            None if index == 0 => parts.push(words(without_preposition(&introduction))),
            None => {}
        }
    }
    parts.push(words(ending));
    parts
}

/// Shortens `Send email to ` to `Send email`, and `List orders for customer ` to `List orders`.
fn without_preposition(opening: &str) -> &str {
    let opening = opening.trim_end_matches([' ', ':']);
    let mut rest = opening;
    for _ in 0..2 {
        let Some((before, word)) = rest.rsplit_once(' ') else {
            break;
        };
        if PREPOSITIONS.contains(&word) {
            return before;
        }
        rest = before;
    }
    opening
}

fn words(text: &str) -> SentencePart {
    SentencePart::new(PartKind::Text, text)
}

fn describe_input(inputs: &Value, clause: &Clause<'_>, secrets: &Secrets) -> Option<SentencePart> {
    let path: Vec<_> = clause.input.split('.').collect();
    let name = *path.first()?;
    // Some secrets are recognized by the names of their fields.
    let mut field = json!({ name: inputs.get(name)? });
    secrets.mask_data(&mut field);
    let mut values = Vec::new();
    collect(&field, &path, &mut values);
    let (kind, shorten): (_, fn(&str) -> String) = if clause.is_code {
        (PartKind::Code, shorten_code)
    } else {
        (PartKind::Value, shorten_value)
    };
    let named = values.iter().take(ITEMS_MAX).map(|it| shorten(it));
    let text = named.collect::<Vec<_>>().join(", ");
    match values.len().saturating_sub(ITEMS_MAX) {
        _ if text.is_empty() => None,
        0 => Some(SentencePart::new(kind, text)),
        more => Some(SentencePart::new(kind, format!("{text} and {more} more"))),
    }
}

/// Collects the scalars at a path, in every item of the lists on the way.
fn collect(value: &Value, path: &[&str], values: &mut Vec<String>) {
    match (value, path.split_first()) {
        (Value::Array(items), _) => {
            for item in items {
                collect(item, path, values);
            }
        }
        (Value::Object(fields), Some((name, rest))) => {
            if let Some(field) = fields.get(*name) {
                collect(field, rest, values);
            }
        }
        (Value::String(text), None) if !text.trim().is_empty() => {
            values.push(decimal::digits(text).unwrap_or(text).to_owned());
        }
        (Value::Number(_) | Value::Bool(_), None) => values.push(value.to_string()),
        _ => {}
    }
}

/// Keeps both ends, because a path ends with the file's name, and an address with its domain.
fn shorten_value(text: &str) -> String {
    let length = text.chars().count();
    if length <= VALUE_CHARS_MAX {
        return sanitize_text(text);
    }
    let kept = VALUE_CHARS_MAX / 2;
    let end: String = text.chars().skip(length - kept).collect();
    sanitize_text(&format!("{}…{end}", truncate::chars(text, kept)))
}

/// Marks line breaks, because each line can be another command.
fn shorten_code(text: &str) -> String {
    let start = truncate::with_ellipsis(text.trim(), CODE_CHARS_MAX);
    sanitize_text(&start.lines().collect::<Vec<_>>().join(" ↵ "))
}
