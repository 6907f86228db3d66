//! Reads an agent's settings, and changes only this hook's entries in them.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::failure::Failure;
use contracts::canonical::parsing::text::decode_text;
use desktop::files::write_atomically;
use jsonc_parser::{
    ParseOptions,
    cst::{CstArray, CstInputValue, CstNode, CstObject, CstRootNode},
};
use serde_json::{Value, json};

use super::formats::own_command;
use crate::Program;

/// A change to a settings file that has not been saved yet.
pub struct Edit {
    pub path: PathBuf,
    /// `None` if the file does not exist.
    before: Option<Vec<u8>>,
    /// `None` if the file needs no change.
    after: Option<String>,
    pub old_settings: Value,
    pub settings: Value,
}

impl Edit {
    /// Makes the hooks in `wanted` this hook's only entries in a file. Without `wanted`, removes its entries.
    pub fn new(program: Program, path: PathBuf, wanted: Option<&Value>) -> Result<Self, Failure> {
        let invalid = |problem: String| {
            Failure::Usage(format!(
                "cannot edit `{}`: {problem}\nnothing was changed: fix the file, or specify only the other agents",
                path.display()
            ))
        };
        let before = read_existing(&path).map_err(|error| invalid(error.to_string()))?;
        let bytes = before.as_deref().unwrap_or_default();
        let text = decode_text(bytes).map_err(|error| invalid(error.to_string()))?;
        let text = if text.trim().is_empty() {
            "{}\n"
        } else {
            &text
        };
        // Removal accepts more, so that a file that was edited since cannot keep an agent blocked.
        let options = match wanted {
            Some(_) => accepted_syntax(program),
            None => ParseOptions::default(),
        };
        let document = CstRootNode::parse(text, &options).map_err(|it| invalid(it.to_string()))?;
        let root = document.object_value();
        let root = root.ok_or_else(|| invalid("it must contain an object".to_owned()))?;
        let old_settings = root.to_serde_value().unwrap_or_default();
        merge(&root, wanted).map_err(invalid)?;
        let after = document.to_string();
        // Agents may not read another encoding than plain UTF-8.
        let is_converted = wanted.is_some() && after.as_bytes() != bytes;
        Ok(Self {
            after: (after != text || is_converted).then_some(after),
            settings: root.to_serde_value().unwrap_or_default(),
            path,
            before,
            old_settings,
        })
    }

    pub const fn is_change(&self) -> bool {
        self.after.is_some()
    }

    /// Replaces the file atomically. Keeps its mode, and a link to it, as in a repository of dotfiles.
    pub fn save(&self) -> anyhow::Result<()> {
        let Some(text) = &self.after else {
            return Ok(());
        };
        let saved = (|| {
            if read_existing(&self.path)? != self.before {
                anyhow::bail!("another program has just changed it: run this command again");
            }
            let is_unused = [json!({}), json!({ "version": 1 })].contains(&self.settings);
            if is_unused && !text.contains('/') && !self.path.is_symlink() {
                return Ok(fs::remove_file(&self.path)?);
            }
            if self.path.exists() || self.path.is_symlink() {
                return Ok(write_atomically(&self.path.canonicalize()?, text)?);
            }
            fs::create_dir_all(self.path.with_file_name(""))?;
            Ok(write_atomically(&self.path, text)?)
        })();
        saved.with_context(|| format!("cannot write `{}`", self.path.display()))
    }
}

/// An agent ignores a file in any other syntax, and with it the hook.
fn accepted_syntax(program: Program) -> ParseOptions {
    ParseOptions {
        allow_comments: program == Program::Gemini,
        allow_loose_object_property_names: false,
        allow_trailing_commas: false,
        allow_missing_commas: false,
        allow_single_quoted_strings: false,
        allow_hexadecimal_numbers: false,
        allow_unary_plus_numbers: false,
        allow_bare_decimal_point_numbers: false,
        allow_non_finite_numbers: false,
        allow_extended_string_escapes: false,
    }
}

fn merge(root: &CstObject, wanted: Option<&Value>) -> Result<(), String> {
    if wanted.is_none() && root.object_value("hooks").is_none() {
        return Ok(());
    }
    check_unique(root, "hooks")?;
    if let Some(version) = wanted.and_then(|it| it.get("version"))
        && root.get("version").is_none()
    {
        root.insert(0, "version", to_input(version));
    }
    let hooks = root.object_value_or_create("hooks");
    let hooks = hooks.ok_or("`hooks` must be an object")?;
    let wanted = wanted.and_then(|it| it.get("hooks")?.as_object());
    for event in wanted.into_iter().flat_map(|it| it.keys()) {
        check_unique(&hooks, event)?;
        hooks
            .array_value_or_create(event)
            .ok_or_else(|| format!("`hooks.{event}` must be an array"))?;
    }
    let mut found = 0;
    for property in hooks.properties() {
        let Some(entries) = property.array_value() else {
            continue;
        };
        let event = property.decoded_name().unwrap_or_default();
        let in_event = merge_event(&entries, wanted.and_then(|it| it.get(&event)?.get(0)));
        if in_event > 0 && entries.elements().is_empty() {
            property.remove();
        }
        found += in_event;
    }
    if found > 0
        && hooks.properties().is_empty()
        && let Some(property) = root.get("hooks")
    {
        property.remove();
    }
    Ok(())
}

/// Replaces an older entry in place, because Codex remembers its trust in the other entries by their position.
/// Returns the number of this hook's handlers before the change.
fn merge_event(entries: &CstArray, mut wanted: Option<&Value>) -> usize {
    let is_own = |node: &CstNode| {
        let handler = node.to_serde_value();
        handler.is_some_and(|it| own_command(&it).is_some())
    };
    let mut found = 0;
    for entry in entries.elements() {
        let Some(object) = entry.as_object() else {
            continue;
        };
        let group = object.array_value("hooks");
        let handlers = group.map_or_else(|| vec![entry.clone()], |it| it.elements());
        let (own, others): (Vec<_>, Vec<_>) = handlers.into_iter().partition(is_own);
        found += own.len();
        if own.is_empty() || !others.is_empty() {
            own.into_iter().for_each(CstNode::remove);
            continue;
        }
        match wanted.take() {
            Some(new) if entry.to_serde_value().as_ref() == Some(new) => {}
            Some(new) => drop(object.replace_with(to_input(new))),
            None => entry.remove(),
        }
    }
    if let Some(new) = wanted {
        entries.append(to_input(new));
    }
    found
}

/// Agents read the last of several fields with one name, and an edit would change the first.
fn check_unique(object: &CstObject, name: &str) -> Result<(), String> {
    let names = object.properties().into_iter().map(|it| it.decoded_name());
    if names.flatten().filter(|it| it == name).count() > 1 {
        return Err(format!("`{name}` appears more than once"));
    }
    Ok(())
}

fn to_input(value: &Value) -> CstInputValue {
    match value {
        Value::Null => CstInputValue::Null,
        Value::Bool(it) => CstInputValue::Bool(*it),
        Value::Number(it) => CstInputValue::Number(it.to_string()),
        Value::String(it) => CstInputValue::String(it.clone()),
        Value::Array(items) => CstInputValue::Array(items.iter().map(to_input).collect()),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, it)| (name.clone(), to_input(it)));
            CstInputValue::Object(fields.collect())
        }
    }
}

fn read_existing(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        bytes => bytes.map(Some),
    }
}
