//! The settings with which an agent silently skips the hook.

use std::path::PathBuf;

use serde_json::Value;

use super::{formats::GEMINI_NAME, locations::Locations};
use crate::Program;

/// A setting, as a dotted path, and the value with which it turns the hook off.
type Switch = (&'static str, Off);

#[derive(Clone, Copy)]
enum Off {
    When(bool),
    WhenListed,
}

const DISABLE_ALL: Switch = ("disableAllHooks", Off::When(true));
const CLAUDE_MANAGED_ONLY: Switch = ("allowManagedHooksOnly", Off::When(true));
const CODEX_FEATURE: Switch = ("features.hooks", Off::When(false));
const CODEX_OLD_FEATURE: Switch = ("features.codex_hooks", Off::When(false));
const CODEX_MANAGED_ONLY: Switch = ("allow_managed_hooks_only", Off::When(true));
const GEMINI_ENABLED: Switch = ("hooksConfig.enabled", Off::When(false));
const GEMINI_DISABLED: Switch = ("hooksConfig.disabled", Off::WhenListed);

/// Describes each setting of the machine, the user or the current directory that turns the hook off.
pub fn find(locations: &Locations, is_managed: bool) -> Vec<String> {
    let (machine_wide, in_others): (&[Switch], &[Switch]) = match (locations.program, is_managed) {
        (Program::ClaudeCode, false) => (&[DISABLE_ALL, CLAUDE_MANAGED_ONLY], &[DISABLE_ALL]),
        (Program::ClaudeCode, true) => (&[DISABLE_ALL], &[]),
        (Program::Codex, false) => (
            &[CODEX_FEATURE, CODEX_MANAGED_ONLY],
            &[CODEX_FEATURE, CODEX_OLD_FEATURE],
        ),
        (Program::Codex, true) => (&[CODEX_FEATURE], &[]),
        (Program::Gemini, false) => (
            &[GEMINI_ENABLED, GEMINI_DISABLED],
            &[GEMINI_ENABLED, GEMINI_DISABLED],
        ),
        (Program::Gemini, true) => (&[GEMINI_ENABLED, GEMINI_DISABLED], &[GEMINI_DISABLED]),
        (Program::Copilot, false) => (&[], &[DISABLE_ALL]),
        (Program::Copilot, true) | (Program::Cursor, _) => (&[], &[]),
    };
    let mut found = find_in(locations.managed_files(), machine_wide);
    found.extend(find_in(other_files(locations), in_others));
    found
}

/// Returns the step without which an agent skips the hook, if it has one.
pub const fn trust_warning(program: Program, is_managed: bool) -> Option<&'static str> {
    match program {
        Program::Codex if !is_managed => Some(
            "Codex silently skips a new or changed hook: trust it with `/hooks` each time these settings change",
        ),
        Program::Gemini => Some("Gemini CLI runs no hooks in a folder that you have not trusted"),
        Program::ClaudeCode | Program::Codex | Program::Cursor | Program::Copilot => None,
    }
}

fn other_files(locations: &Locations) -> Vec<PathBuf> {
    let claude = [".claude/settings.json", ".claude/settings.local.json"];
    let (of_user, of_project): (&[&str], Vec<&str>) = match locations.program {
        Program::ClaudeCode => (&["settings.json"], claude.into()),
        Program::Codex => (&["config.toml"], vec![".codex/config.toml"]),
        Program::Cursor => (&[], Vec::new()),
        Program::Gemini => (&["settings.json"], vec![".gemini/settings.json"]),
        Program::Copilot => {
            let own = [
                ".github/copilot/settings.json",
                ".github/copilot/settings.local.json",
            ];
            let of_user = &["settings.json", "config.json", "hooks/controlplane.json"];
            (of_user, [own, claude].concat())
        }
    };
    let of_user = of_user.iter().map(|it| locations.directory.join(it));
    let of_project = of_project
        .into_iter()
        .filter_map(|it| std::path::absolute(it).ok());
    let mut files: Vec<_> = of_user.chain(of_project).collect();
    // In the home directory, the project's files are the user's.
    files.dedup();
    files
}

fn find_in(files: Vec<PathBuf>, switches: &[Switch]) -> Vec<String> {
    let mut found = Vec::new();
    for file in files {
        let settings = desktop::configuration::read_settings(&file).unwrap_or_default();
        for (name, off) in switches {
            let value = name.split('.').try_fold(&settings, |it, key| it.get(key));
            let is_off = match off {
                Off::When(off) => value.and_then(Value::as_bool) == Some(*off),
                Off::WhenListed => value
                    .and_then(Value::as_array)
                    .is_some_and(|names| names.iter().any(|it| it == GEMINI_NAME)),
            };
            if is_off {
                let file = file.display();
                found.push(format!("`{name}` in `{file}` turns the hook off"));
            }
        }
    }
    found
}
