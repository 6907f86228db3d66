//! The lock file, which pins what each server offered when it was reviewed. It contains no secret and no local path.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::ErrorKind,
    path::Path,
};

use anyhow::Context as _;
use bridge::file::{HttpAction, McpAction};
use client::{failure::Failure, input::InputText};
use contracts::{
    canonical::Digest,
    ids::{ActionName, SkillKey},
    manifest::ActionDefinition,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The nesting depth from which values are written on one line: one line for each action.
const EXPANDED_DEPTH: usize = 4;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lock {
    pub tools: BTreeMap<SkillKey, Pinned>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Pinned {
    /// The digest of the settings that the actions were listed with.
    pub source: Digest,
    /// Whether the server required a sign-in.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub signs_in: bool,
    /// What a server with `inherit` calls itself. See [`desktop::server::announced_name`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub announced_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    pub actions: BTreeMap<ActionName, ActionDefinition>,
    /// How to call each action of an MCP server.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mcp: BTreeMap<ActionName, McpAction>,
    /// How to call each action of an HTTP API.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub http: BTreeMap<ActionName, HttpAction>,
    /// The address in the API's document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<String>,
}

impl Lock {
    /// A missing file pins nothing.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        if fs::metadata(path).is_err_and(|it| it.kind() == ErrorKind::NotFound) {
            return Ok(Self::default());
        }
        let lock = InputText::read_file(path).and_then(|it| it.document(&json!({})));
        lock.map_err(|failure| {
            Failure::Unsuccessful(format!(
                "{failure}\nrestore the file from git, or delete it to pin all tools again"
            ))
        })
    }

    /// Replaces the file atomically, because a running control plane reads it whenever it changes.
    pub fn write(&self, path: &Path) -> anyhow::Result<()> {
        let text = format_value(&serde_json::to_value(self)?, 0) + "\n";
        let part = path.with_extension("lock.part");
        let written = fs::write(&part, text).and_then(|()| fs::rename(&part, path));
        written.with_context(|| format!("cannot write `{}`", path.display()))
    }
}

fn format_value(value: &Value, depth: usize) -> String {
    match value.as_object() {
        Some(fields) if depth < EXPANDED_DEPTH && !fields.is_empty() => {
            let indent = "  ".repeat(depth);
            let line = |(name, field): (&String, _)| {
                format!(
                    "{indent}  {}: {}",
                    json!(name),
                    format_value(field, depth + 1)
                )
            };
            let lines: Vec<_> = fields.iter().map(line).collect();
            format!("{{\n{}\n{indent}}}", lines.join(",\n"))
        }
        Some(_) | None => contracts::canonical::decimal::untag(&value.to_string()).into_owned(),
    }
}

impl Pinned {
    /// Describes how a server's tools differ from an earlier list, with the old and the new value of each changed field.
    pub fn differences(&self, earlier: &Self) -> Vec<String> {
        let mut lines = Vec::new();
        for (name, action) in &self.actions {
            let Some(before) = earlier.actions.get(name) else {
                lines.push(format!("+ {name}"));
                continue;
            };
            let [old, new] = [before, action].map(|it| leaves(&json!(it), ""));
            if old != new {
                lines.push(format!("~ {name}"));
            }
            for field in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
                if old.get(field) != new.get(field) {
                    lines.extend(old.get(field).map(|it| format!("    - {field}: {it}")));
                    lines.extend(new.get(field).map(|it| format!("    + {field}: {it}")));
                }
            }
        }
        let removed = earlier
            .actions
            .keys()
            .filter(|it| !self.actions.contains_key(*it));
        lines.extend(removed.map(|it| format!("- {it}")));
        if self.description != earlier.description {
            lines.push("~ the server's instructions".to_owned());
            lines.extend(earlier.description.iter().map(|it| format!("    - {it:?}")));
            lines.extend(self.description.iter().map(|it| format!("    + {it:?}")));
        }
        lines
    }
}

/// Returns the values in nested objects, as JSON, by their dotted paths.
fn leaves(value: &Value, path: &str) -> BTreeMap<String, String> {
    let Some(fields) = value.as_object().filter(|it| !it.is_empty()) else {
        return [(path.trim_start_matches('.').to_owned(), value.to_string())].into();
    };
    let inner = fields
        .iter()
        .flat_map(|(name, it)| leaves(it, &format!("{path}.{name}")));
    inner.collect()
}
