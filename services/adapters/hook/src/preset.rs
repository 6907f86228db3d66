//! The skill and the policies for coding agents.

use std::path::Path;

use client::{failure::Failure, input::read_normalized};
use contracts::bundle::{Bundle, HOOK_COMMANDS_BYTES_MAX};
use serde::Serialize;
use shell::knowledge::Knowledge;

pub use rules::coding::{ACTIONS, SKILL, VERSION};

pub const POLICY_FILE: &str = "coding.cedar";
pub const SETTINGS: &str = include_str!("preset/bundle.json");

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Preset {
    Standard,
    Strict,
}

impl Preset {
    pub const fn policy(self) -> &'static str {
        match self {
            Self::Standard => include_str!("preset/standard.cedar"),
            Self::Strict => include_str!("preset/strict.cedar"),
        }
    }

    /// Returns `None` if the policy was edited.
    pub fn of(bundle: &Bundle) -> Option<Self> {
        let policy = bundle.policies.get(POLICY_FILE)?;
        let mut presets = [Self::Standard, Self::Strict].into_iter();
        presets.find(|it| it.policy() == policy)
    }
}

/// Returns whether only the standard preset decides on the calls of coding agents.
pub fn is_standard(bundle: &Bundle) -> bool {
    let mut others = bundle
        .policies
        .iter()
        .filter(|(name, _)| *name != POLICY_FILE);
    Preset::of(bundle) == Some(Preset::Standard)
        && !bundle.trial.contains(SKILL)
        && !others.any(|(_, text)| text.contains(SKILL))
}

/// Reads definitions of commands, and checks their examples.
pub fn read_commands(file: &Path) -> Result<String, Failure> {
    let invalid = |cause: String| {
        Failure::Usage(format!(
            "invalid command definitions in `{}`: {cause}",
            file.display()
        ))
    };
    let text = read_normalized(file)?;
    if text.len() > HOOK_COMMANDS_BYTES_MAX {
        return Err(invalid(format!(
            "the file exceeds the limit of {HOOK_COMMANDS_BYTES_MAX} bytes"
        )));
    }
    Knowledge::load(Some(&text)).map_err(|error| invalid(error.to_string()))?;
    Ok(text)
}
