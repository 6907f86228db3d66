//! What a person should check before agents use imported tools.

use std::collections::BTreeMap;

use contracts::{
    ids::ActionName,
    manifest::{Effect, OPEN_WORLD, SkillManifest},
    task::{ASSUMED_READ, FieldKinds, TaskSettings},
};
use serde::Serialize;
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
