//! Finds comparisons of a visible input with a literal that no normalized value can equal.

use contracts::visible::ValueType;
use unicode_normalization::UnicodeNormalization as _;

use super::{command, url};
use crate::{dependencies, engine::Engine};

impl Engine {
    /// Describes each comparison that can never match, because its literal is not normalized.
    pub fn unmatchable_literals(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (id, tree) in self.syntax_trees() {
            for (name, attribute, literal) in dependencies::compared_input_attributes(tree) {
                let kind = self.overlay.visible.get(&name).map(|it| it.kind);
                let normalized = kind.map(|kind| normalize(kind, &attribute, &literal));
                let advice = match normalized {
                    Some(Ok(it)) if it != literal => format!("write {it:?}"),
                    Some(Err(advice)) => advice.to_owned(),
                    Some(Ok(_)) | None => continue,
                };
                warnings.push(format!(
                    "policy `{id}` compares `context.inputs.{name}.{attribute}` with {literal:?}, which never \
                     matches: {advice}"
                ));
            }
        }
        warnings
    }
}

/// Returns the literal in the form that the attribute has, or advice if it has no such form.
fn normalize(kind: ValueType, attribute: &str, literal: &str) -> Result<String, &'static str> {
    let lowercase = || literal.nfc().collect::<String>().to_lowercase();
    match (kind, attribute) {
        (ValueType::Path, "within" | "text") => paths::argument::normalize(literal, None),
        (ValueType::Path, "parts") if literal.contains('/') => Err("test each name separately"),
        (ValueType::Path, "parts") | (ValueType::Email, "text") => Ok(lowercase()),
        (ValueType::Path, "extension") => Ok(lowercase().rsplit('.').take(1).collect()),
        (ValueType::Url, "text") => url::normalize(literal),
        (ValueType::Url, "scheme") => Ok(lowercase().split(':').take(1).collect()),
        (ValueType::Url, "path") if !literal.starts_with('/') => Ok(format!("/{literal}")),
        (ValueType::Url | ValueType::Email, "host" | "domain" | "domains") => {
            url::normalize_host(literal.trim_start_matches(['*', '.', '@']))
        }
        (ValueType::Command, "program" | "subcommand") if literal.contains(' ') => {
            Err("compare one word")
        }
        (ValueType::Command, "program") => Ok(command::program_name(literal)),
        (ValueType::Command, "options") if !literal.starts_with('-') => {
            Err("an option starts with `-`")
        }
        (ValueType::Command, "options") => Ok(literal.split('=').take(1).collect()),
        _ => Ok(literal.to_owned()),
    }
}
