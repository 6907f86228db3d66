//! Commands map a message to a call, a playbook or a signal.

use std::sync::LazyLock;

use contracts::{canonical::decimal, ids::SignalName, operations::intent::CALL_STEP, pointer};
use regex::{Captures, Regex};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

#[expect(clippy::expect_used, reason = "the expression is constant")]
static PLACEHOLDER: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\{([\w.-]+)(?::(\w+))?\}").expect("the expression is valid"));

/// The placeholder for the verified ID of a message's sender.
pub(crate) const SENDER: &str = "sender";

/// Set one of `call`, `playbook` and `signal`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "ChannelCommand")]
pub struct Command {
    /// A message, such as `refund {order} {amount:number} {reason:text}`, or a webhook's `type`.
    #[serde(rename = "match")]
    pub pattern: String,
    /// The tool to call, such as `shop/refund`. The thread gets its result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub playbook: Option<String>,
    /// For a webhook: the signal to send to the request with the same `key`, or to `execution`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signal: Option<SignalName>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub execution: Option<String>,
    /// For a webhook: names the request, such as `order-{data.id}`. At most one request with a key runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The arguments, parameters or data. `{name}` inserts a placeholder, `{sender}`, or a webhook's field such as
    /// `{data.id}`. The default is all placeholders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub with: Option<Map<String, Value>>,
    /// The fields of a webhook that outsiders cannot write. They count like a user's own words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trusted: Vec<String>,
    /// Allows senders who are not linked to a user.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guests: bool,
    /// For `call`: a text with fields of the result, such as `It is {body.status}`, or `false` for only a status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reply: Option<ReplyFormat>,
    /// Allows the result in a public thread without approval.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub public: bool,
    /// Whether an edit that is not applied yet removes the command.
    #[serde(skip)]
    pub is_suspended: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum ReplyFormat {
    Whole(bool),
    Text(String),
}

/// A command's `match`, compiled.
pub(crate) struct Pattern {
    expression: Regex,
    placeholders: Vec<Placeholder>,
}

struct Placeholder {
    name: String,
    is_number: bool,
}

impl Command {
    pub(crate) fn validate(&self, is_webhook: bool) -> Result<(), String> {
        let targets = [
            self.call.is_some(),
            self.playbook.is_some(),
            self.signal.is_some(),
        ];
        if targets.iter().filter(|it| **it).count() != 1 {
            return Err("set exactly one of `call`, `playbook` and `signal`".to_owned());
        }
        let pattern = Pattern::new(&self.pattern)?;
        if self.reply.is_some() && self.call.is_none() {
            return Err(
                "`reply` requires `call`: a playbook replies with a step `channel/reply`"
                    .to_owned(),
            );
        }
        if is_webhook {
            return self.validate_for_webhook();
        }
        if self.signal.is_some()
            || self.key.is_some()
            || self.execution.is_some()
            || !self.trusted.is_empty()
        {
            return Err(
                "`signal`, `key`, `execution` and `trusted` apply only to webhooks".to_owned(),
            );
        }
        let names = pattern.placeholders.into_iter();
        let sample = names.map(|it| (it.name, Value::Bool(true))).collect();
        self.arguments(&sample, &json!({ SENDER: "" }))
            .map(drop)
            .map_err(|error| format!("{error} from `match`"))
    }

    fn validate_for_webhook(&self) -> Result<(), String> {
        match (&self.signal, &self.key, &self.execution) {
            (None, _, None) | (Some(_), Some(_), None) | (Some(_), None, Some(_)) => {}
            (None, ..) => return Err("`execution` requires `signal`".to_owned()),
            (Some(_), ..) => return Err("`signal` requires either `key` or `execution`".to_owned()),
        }
        if self
            .key
            .as_ref()
            .is_some_and(|it| !PLACEHOLDER.is_match(it))
        {
            return Err("`key` is the same for every event, so only one would run: insert a field, such as `{data.id}`".to_owned());
        }
        match self.trusted.iter().find(|it| !self.inserts(it)) {
            Some(name) => Err(format!(
                "`{name}` is in `trusted`, but `with` has no `{{{name}}}`"
            )),
            None => Ok(()),
        }
    }

    pub(crate) fn inserts(&self, name: &str) -> bool {
        json!(self.with)
            .to_string()
            .contains(&format!("{{{name}}}"))
    }

    /// Returns the strings and numbers in `with` that have no placeholder.
    pub(crate) fn constants(&self) -> Vec<String> {
        let mut constants = Vec::new();
        let mut values: Vec<_> = self.with.iter().flat_map(Map::values).collect();
        while let Some(value) = values.pop() {
            match value {
                Value::Array(items) => values.extend(items),
                Value::Object(fields) => values.extend(fields.values()),
                Value::String(text) if PLACEHOLDER.is_match(text) => {}
                Value::String(_) | Value::Number(_) => constants.push(crate::text::of_value(value)),
                Value::Null | Value::Bool(_) => {}
            }
        }
        constants
    }

    /// Returns arguments of the types that a message produces. A webhook's fields are `null`, because theirs are unknown.
    pub fn sample_arguments(&self) -> Value {
        let sample = |it: Captures<'_>| {
            let is_number = it.get(2).is_some_and(|kind| kind.as_str() == "number");
            (
                it[1].to_owned(),
                if is_number { json!(1) } else { json!("") },
            )
        };
        let placeholders = PLACEHOLDER
            .captures_iter(&self.pattern)
            .map(sample)
            .collect();
        match &self.with {
            Some(with) => fill_known(&json!(with), &placeholders),
            None => placeholders,
        }
    }

    /// Returns the binding that posts the call's result. It contains nothing that a sender wrote.
    pub(crate) fn reply_binding(&self) -> Option<Value> {
        let output = format!("/steps/{CALL_STEP}/output");
        match &self.reply {
            Some(ReplyFormat::Whole(false)) => None,
            None | Some(ReplyFormat::Whole(true)) => Some(json!({ "$from": output })),
            Some(ReplyFormat::Text(text)) => {
                let field = |it: &Captures<'_>| {
                    format!("{{{{{output}/{}|(none)}}}}", it[1].replace('.', "/"))
                };
                Some(json!({ "$text": PLACEHOLDER.replace_all(text, field) }))
            }
        }
    }

    /// `payload` is a webhook's body, or has a message's [`SENDER`].
    pub(crate) fn arguments(&self, placeholders: &Value, payload: &Value) -> Result<Value, String> {
        match &self.with {
            Some(with) => fill(&Value::Object(with.clone()), &[placeholders, payload]),
            None => Ok(placeholders.clone()),
        }
    }
}

impl Pattern {
    pub fn new(text: &str) -> Result<Self, String> {
        let literal = |part: &str| {
            if part.contains(['{', '}']) {
                return Err(format!("invalid placeholder in `{text}`: write `{{name}}`"));
            }
            Ok(regex::escape(part).replace(' ', r"\s+"))
        };
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let mut literals = PLACEHOLDER.split(&text);
        let mut expression = literal(literals.next().unwrap_or_default())?;
        let mut placeholders: Vec<Placeholder> = Vec::new();
        for (found, following) in PLACEHOLDER.captures_iter(&text).zip(literals) {
            let name = &found[1];
            if name == SENDER {
                return Err("`{sender}` is the verified ID, and cannot come from the message: use it in `with`".to_owned());
            }
            if name.contains('.') || placeholders.iter().any(|it| it.name == name) {
                return Err(format!(
                    "the placeholder `{name}` must be unique and have no dot: nest arguments in `with`"
                ));
            }
            let kind = found.get(2).map(|it| it.as_str());
            expression += match kind {
                None => r"`?([^\s`]+?)`?",
                Some("number") => r"(-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?)",
                Some("text") => "(.+?)",
                Some(other) => {
                    return Err(format!(
                        "unknown placeholder type `{other}`: use `number` or `text`"
                    ));
                }
            };
            expression += &literal(following)?;
            placeholders.push(Placeholder {
                name: name.to_owned(),
                is_number: kind == Some("number"),
            });
        }
        // A question mark after the last word is not part of it.
        if !text.ends_with(":text}") {
            expression += "[?!]*";
        }
        let expression =
            Regex::new(&format!("(?is)^{expression}$")).map_err(|it| it.to_string())?;
        Ok(Self {
            expression,
            placeholders,
        })
    }

    /// Returns the placeholders' values, if the whole text matches.
    pub fn read(&self, text: &str) -> Option<Value> {
        let found = self.expression.captures(text)?;
        let mut values = Map::new();
        for (placeholder, part) in self.placeholders.iter().zip(found.iter().skip(1)) {
            let part = part?.as_str();
            let value = if placeholder.is_number {
                serde_json::from_slice(&decimal::tag(part.as_bytes())).ok()?
            } else {
                part.into()
            };
            values.insert(placeholder.name.clone(), value);
        }
        Some(values.into())
    }
}

/// Returns the field with a name such as `data.id` from the first source that has it.
pub(crate) fn field<'a>(name: &str, sources: &[&'a Value]) -> Result<&'a Value, String> {
    let at = name
        .split('.')
        .fold(String::new(), |at, part| pointer::join(&at, part));
    let found = sources.iter().find_map(|it| it.pointer(&at));
    found.ok_or_else(|| format!("`{name}` is missing"))
}

/// Replaces the placeholders in all strings. A string that is only a placeholder gets the value's type.
pub(crate) fn fill(template: &Value, sources: &[&Value]) -> Result<Value, String> {
    match template {
        Value::String(text) => fill_text(text, sources),
        Value::Array(items) => items.iter().map(|it| fill(it, sources)).collect(),
        Value::Object(fields) => fields
            .iter()
            .map(|(name, it)| Ok((name.clone(), fill(it, sources)?)))
            .collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) => Ok(template.clone()),
    }
}

/// Fills a `key`. Unrelated events would share one that has an empty field.
pub(crate) fn fill_key(template: &str, payload: &Value) -> Result<Value, String> {
    for found in PLACEHOLDER.captures_iter(template) {
        let value = field(&found[1], &[payload])?;
        if value.is_null() || value.as_str().is_some_and(|it| it.trim().is_empty()) {
            return Err(format!(
                "`{}` is part of the `key`, and cannot be empty",
                &found[1]
            ));
        }
    }
    fill_text(template, &[payload])
}

fn fill_known(template: &Value, source: &Value) -> Value {
    match template.as_object() {
        Some(fields) => fields
            .iter()
            .map(|(name, it)| (name.clone(), fill_known(it, source)))
            .collect(),
        None => fill(template, &[source]).unwrap_or_default(),
    }
}

fn fill_text(text: &str, sources: &[&Value]) -> Result<Value, String> {
    let mut literals = PLACEHOLDER.split(text);
    let mut filled = literals.next().unwrap_or_default().to_owned();
    for (found, following) in PLACEHOLDER.captures_iter(text).zip(literals) {
        let value = field(&found[1], sources)?;
        if &found[0] == text {
            return Ok(value.clone());
        }
        filled += &crate::text::of_value(value);
        filled += following;
    }
    if paths::argument::leaves_template(&filled, text) {
        return Err("a value that is inserted into a path cannot contain `..`".to_owned());
    }
    Ok(filled.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_only_the_whole_message() {
        let pattern = Pattern::new("refund #{order} {amount:number} {reason:text}").unwrap();
        assert_eq!(
            pattern.read("Refund  #A-1\u{a0}12.5 it was\nlate"),
            Some(json!({ "order": "A-1", "amount": 12.5, "reason": "it was\nlate" }))
        );
        for text in [
            "do not refund #A-1 12 late",
            "refund #A-1 1,200 late",
            "refund #A-1 12",
        ] {
            assert_eq!(pattern.read(text), None, "{text}");
        }
        let order = Pattern::new("order {id}").unwrap();
        assert_eq!(order.read("Order `A-1`?"), Some(json!({ "id": "A-1" })));
        for text in ["{a} {a}", "{a:date}", "{a", "{a.b}", "{sender}"] {
            assert!(Pattern::new(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_value_cannot_leave_the_directory_of_its_template() {
        for (template, value, is_valid) in [
            ("docs/{name}.md", "../private", false),
            ("docs/{name}", "a\\..\\..", false),
            ("docs/.{name}/index", ".", false),
            ("https://example.com/docs/{name}", "%2E.?a", false),
            ("../docs/{name}", "..", false),
            ("../docs/{name}", "a/b..c", true),
            ("Note: {name}", "see a/../b", true),
        ] {
            let filled = fill(&json!(template), &[&json!({ "name": value })]);
            assert_eq!(filled.is_ok(), is_valid, "{template} {value}");
        }
    }

    #[test]
    fn a_key_must_distinguish_events() {
        let entry = json!({ "match": "paid", "call": "shop/store", "key": "data.id" });
        let command: Command = serde_json::from_value(entry).unwrap();
        assert!(command.validate(true).unwrap_err().contains("`{data.id}`"));
        for id in [json!(null), json!(""), json!(" ")] {
            assert!(
                fill_key("order-{id}", &json!({ "id": id })).is_err(),
                "{id}"
            );
        }
        assert_eq!(
            fill_key("order-{id}", &json!({ "id": 0 })).unwrap(),
            "order-0"
        );
    }

    #[test]
    fn inserted_values_keep_their_type_and_are_not_expanded_again() {
        let payload = json!({ "data": { "n": 2, "note": "{data.n}" } });
        let template = json!({ "all": ["{data.n}", "{data.note} x{data.n}"] });
        assert_eq!(
            fill(&template, &[&payload]).unwrap(),
            json!({ "all": [2, "{data.n} x2"] })
        );
        assert_eq!(
            fill(&json!("{data.id}"), &[&payload]).unwrap_err(),
            "`data.id` is missing"
        );
    }
}
