//! What a person should check before agents use imported tools.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    ids::ActionName,
    manifest::{ActionDefinition, Effect, OPEN_WORLD, SkillManifest},
    task::{ASSUMED_READ, FieldKinds, TaskSettings},
};
use policy::signals;
use serde::Serialize;
use serde_json::{Value, json};
use skills::review::pointers;

/// How tasks protect the tools of one skill.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Protection {
    pub skill: String,
    pub targets: BTreeMap<ActionName, FieldKinds>,
    /// The tools that can change something or send data out, and whose targets are unknown.
    pub unprotected: Vec<ActionName>,
    pub assumed_reads: Vec<ActionName>,
}

impl Protection {
    pub fn of(manifest: &SkillManifest, bundle: &TaskSettings) -> Self {
        let skill = &manifest.skill.key;
        let mut protection = Self {
            skill: skill.clone(),
            ..Self::default()
        };
        for (name, action) in manifest.skill_metadata().unwrap_or_default().actions {
            let is_read = action.effect == Effect::Read;
            if is_read && action.labels.contains(ASSUMED_READ) {
                protection.assumed_reads.push(name.clone());
            }
            let mut marks = action.sensitive_inputs.or(action.targets);
            let scopes = [skill.clone(), format!("{skill}/{name}")];
            for (at, kind) in scopes
                .iter()
                .filter_map(|it| bundle.sensitive_inputs.get(it))
                .flatten()
            {
                if pointers::mismatch(&action.input, at, pointers::Side::Input).is_none() {
                    marks
                        .get_or_insert_default()
                        .insert(at.clone(), kind.clone());
                }
            }
            match marks {
                Some(marks) if !marks.is_empty() => drop(protection.targets.insert(name, marks)),
                None if !is_read || action.labels.contains(OPEN_WORLD) => {
                    protection.unprotected.push(name);
                }
                Some(_) | None => {}
            }
        }
        protection
    }
}

/// Reports descriptions that try to manipulate the model, and pointers that can match nothing.
pub fn warning_lines(manifest: &SkillManifest) -> Vec<String> {
    let skill = &manifest.skill.key;
    let metadata = manifest.skill_metadata().unwrap_or_default();
    let warning = |place: &str, words: String| {
        format!(
            "possible prompt injection in {place} (\"{words}\"): read the text before agents use this server"
        )
    };
    let instructions = metadata
        .description
        .as_deref()
        .and_then(signals::in_description);
    let instructions =
        instructions.map(|it| format!("{skill}: {}", warning("the server's instructions", it)));
    let mut notes = Vec::from_iter(instructions);
    let mut scanner = Scanner::default();
    for (name, action) in &metadata.actions {
        let injection = scanner
            .scan_action(action)
            .map(|(place, words)| warning(place, words));
        let unmatched = pointers::unmatched(action).into_iter();
        let unmatched = unmatched.map(|(field, message)| format!("in `{field}`, {message}"));
        notes.extend(
            injection
                .into_iter()
                .chain(unmatched)
                .map(|it| format!("{skill}/{name}: {it}")),
        );
    }
    notes
}

#[derive(Default)]
struct Scanner {
    /// The operations of an API repeat the same schemas.
    harmless: BTreeSet<String>,
}

impl Scanner {
    /// Returns the first suspicious words that a model would receive with the tool, and their location.
    fn scan_action(&mut self, action: &ActionDefinition) -> Option<(&'static str, String)> {
        let described = json!([action.description, action.mcp]);
        let parts = [
            ("its description", &described),
            ("its input schema", &action.input),
            ("its output schema", &action.output),
        ];
        parts
            .into_iter()
            .find_map(|(place, value)| Some((place, self.scan(value)?)))
    }

    fn scan(&mut self, value: &Value) -> Option<String> {
        match value {
            Value::String(text) => self.scan_text(text),
            Value::Array(items) => items.iter().find_map(|it| self.scan(it)),
            Value::Object(fields) => fields
                .iter()
                .find_map(|(name, it)| self.scan_text(name).or_else(|| self.scan(it))),
            Value::Null | Value::Bool(_) | Value::Number(_) => None,
        }
    }

    fn scan_text(&mut self, text: &str) -> Option<String> {
        if self.harmless.contains(text) {
            return None;
        }
        let found = signals::in_description(text);
        if found.is_none() {
            self.harmless.insert(text.to_owned());
        }
        found
    }
}
