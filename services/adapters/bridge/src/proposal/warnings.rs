//! What a reviewer should know about imported descriptions and schemas.

use std::collections::BTreeSet;

use contracts::manifest::{ActionDefinition, SkillManifest};
use policy::signals;
use serde_json::{Value, json};
use skills::review::pointers;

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
