//! Inputs that a policy bundle makes visible to its own policies, and the values that a step has for them.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    ids::{ActionName, Pin},
    pattern::matches_action,
};

/// An input that policies read as `context.inputs.<name>`, without a change to any manifest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct VisibleInput {
    #[serde(rename = "type")]
    pub kind: ValueType,
    /// JSON pointers into a step's inputs, by `skill.key` or `skill.key/action`. The segment `*` matches every item
    /// of a list.
    pub from: BTreeMap<String, BTreeSet<String>>,
    /// For the type `path`: the directory that the tool resolves relative paths against. Without it, a relative
    /// path is unreadable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<String>,
    /// Like `from`, for a call's other targets of the same kind. Policy is also evaluated with each of them in this
    /// input's place.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub others: BTreeMap<String, BTreeSet<String>>,
    /// For the type `path`: the folders that a symbolic link must not lead out of, by skill or action.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub allowed: BTreeMap<String, BTreeSet<String>>,
    /// For the type `path`: the folders that a symbolic link must not lead into, by skill or action.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub restricted: BTreeMap<String, BTreeSet<String>>,
    /// How to read this input without a schema, which also works for the skills that are installed later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub later: Option<LaterSkills>,
}

/// How to read an input without knowing the skill's schema. Every field of a call whose name or value shows that it is a
/// recipient, an account, a path or SQL counts as another target of an input of that type.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct LaterSkills {
    /// Patterns for the actions, such as `skill.key/send_*`, or `*/*` for all that are not built in.
    pub of: BTreeSet<String>,
    /// The skills to leave out, because other inputs or fields describe them: `skill.key` or `skill.key@version`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub known: BTreeSet<String>,
    /// JSON pointers to the input's own values. A list on the way needs no `*`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub from: BTreeSet<String>,
    /// JSON pointers to the fields that do not count as other targets.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub except: BTreeSet<String>,
    /// For the type `path`: the folders that policies deny or require approval for.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub restricted: BTreeSet<String>,
}

impl VisibleInput {
    pub const fn new(kind: ValueType) -> Self {
        Self {
            kind,
            from: BTreeMap::new(),
            base: None,
            others: BTreeMap::new(),
            allowed: BTreeMap::new(),
            restricted: BTreeMap::new(),
            later: None,
        }
    }

    /// Returns how to read the input for this version of an action, without its schema.
    pub fn later_for(&self, skill: &Pin, action: &ActionName) -> Option<&LaterSkills> {
        let later = self.later.as_ref()?;
        let key = skill.key.as_str();
        let is_named = later
            .of
            .iter()
            .any(|it| matches_action(it, &skill.key, action));
        let is_known = || {
            later.known.contains(key) || later.known.contains(&format!("{key}@{}", skill.version))
        };
        (is_named && !is_known()).then_some(later)
    }

    /// Returns the folders that policies compare this input with.
    pub fn folders(&self) -> impl Iterator<Item = &String> {
        self.allowed
            .values()
            .chain(self.restricted.values())
            .chain(self.later.iter().map(|it| &it.restricted))
            .flatten()
    }

    pub fn has_folders(&self) -> bool {
        self.folders().next().is_some()
    }
}

/// How the values of a visible input are parsed and normalized.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ValueType {
    String,
    Integer,
    /// A number with or without decimals, or a string that contains one.
    Number,
    Boolean,
    /// A POSIX file path.
    Path,
    /// An absolute URL.
    Url,
    /// One or more email addresses.
    Email,
    /// An account number, in uppercase and without separators.
    Account,
    /// A shell script, or a list that contains a program and its arguments.
    Command,
    /// SQL, which policies see as `read` or `write`.
    Sql,
}

/// What a step's inputs contain for one visible input.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InputReading {
    /// The values that could be read. Policy is evaluated once for each.
    pub values: Vec<LocatedValue>,
    /// The first value that could not be read, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreadable: Option<UnreadableValue>,
    /// The call's other targets of the same kind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<OtherTarget>,
}

/// A value in another argument of the same kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OtherTarget {
    /// A JSON pointer into the step's inputs.
    pub at: String,
    /// Omitted if it has another type, such as a phone number beside an email address. It then matches no condition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<NormalizedValue>,
}

/// A value and its location.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocatedValue {
    /// A JSON pointer into the step's inputs.
    pub at: String,
    pub value: NormalizedValue,
}

/// A value in the form that policies see.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NormalizedValue {
    String(String),
    Integer(i64),
    /// The exact digits of a number, in JSON's notation.
    Number(String),
    Boolean(bool),
    Path(String),
    Url(String),
    Email(String),
    /// One command of a script: the program, followed by its arguments.
    Command(Vec<String>),
}

/// A value that policy cannot evaluate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UnreadableValue {
    /// A JSON pointer into the step's inputs.
    pub at: String,
    /// The problem with the value. It never quotes the value.
    pub cause: String,
}

impl NormalizedValue {
    /// Returns the value as one string. The words of a command are quoted if they would otherwise be ambiguous.
    pub fn text(&self) -> String {
        let quote = |word: &String| {
            let is_special = |c: char| c.is_whitespace() || matches!(c, '\'' | '"' | '\\');
            if word.is_empty() || word.contains(is_special) {
                format!("'{}'", word.replace('\'', r"'\''"))
            } else {
                word.clone()
            }
        };
        match self {
            Self::String(text)
            | Self::Number(text)
            | Self::Path(text)
            | Self::Url(text)
            | Self::Email(text) => text.clone(),
            Self::Integer(value) => value.to_string(),
            Self::Boolean(value) => value.to_string(),
            Self::Command(words) => words.iter().map(quote).collect::<Vec<_>>().join(" "),
        }
    }
}
