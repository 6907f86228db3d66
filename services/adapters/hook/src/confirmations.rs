//! The user's confirmations on this machine: the calls that wait for one, those that have one, and the command prefixes
//! that are always allowed. They are only offered to the control plane, whose policy decides whether they are enough.

use std::{
    cmp::Reverse,
    path::{Path, PathBuf},
    time::Duration,
};

use client::failure::Failure;
use contracts::facts::value_digest;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shell::effect::Classification;
use terminal::{screen::shell_quote, session::GlobalArgs};

use super::{files, paths, repository::Repository};

/// How long a call waits for a confirmation, and how long an unused confirmation is valid. After that, the user has
/// probably moved on, and would not expect the call to run.
const VALIDITY: Duration = Duration::from_hours(1);

const WAITING: &str = "waiting";
const CONFIRMED: &str = "confirmed";
const SUGGESTED: &str = "suggested";
const ALWAYS: &str = "always";

/// A call that policy allows once the user has confirmed it.
#[derive(Serialize, Deserialize)]
pub struct WaitingCall {
    pub plane: String,
    pub project: PathBuf,
    pub action: String,
    pub inputs: Value,
    pub explanation: String,
    /// The prefixes that would cover the call. Empty if none can.
    pub prefixes: Vec<Vec<String>>,
}

/// An "always allow" rule.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Rule {
    pub project: PathBuf,
    pub prefix: Vec<String>,
}

pub struct Confirmations {
    directory: PathBuf,
    home: Option<PathBuf>,
}

impl WaitingCall {
    /// Identifies the call in any session, because a non-interactive agent repeats it in a new one.
    pub fn id(&self) -> String {
        let project = self.project.to_string_lossy();
        value_digest(&json!([self.plane, project, self.action, self.inputs])).to_string()
    }
}

impl Confirmations {
    pub fn new(global: &GlobalArgs) -> Result<Self, Failure> {
        Ok(Self {
            directory: paths::configuration_directory(global)?.join("hook-confirmations"),
            home: global.home().map(paths::real_path),
        })
    }

    pub fn add_waiting(&self, call: &WaitingCall) -> anyhow::Result<()> {
        self.remove_expired()?;
        files::write(&self.call_file(WAITING, call), call)
    }

    /// Remembers the project for which an agent's prompt has suggested the prefixes of a call.
    pub fn remember_suggestion(&self, call: &WaitingCall) -> anyhow::Result<()> {
        self.remove_expired()?;
        for prefix in &call.prefixes {
            files::write(&self.suggestion_file(prefix), &call.project)?;
        }
        Ok(())
    }

    /// Returns the project that a user in `directory` means. Outside a repository, that is the one for which the prefix
    /// has just been suggested. Returns `None` in the home directory or above it, where a new terminal starts.
    pub fn intended_project(
        &self,
        directory: &Path,
        prefix: &[String],
    ) -> anyhow::Result<Option<PathBuf>> {
        let current = self.project_of(directory);
        let is_home = self
            .home
            .as_ref()
            .is_some_and(|it| it.starts_with(&current));
        let file = self.suggestion_file(prefix);
        if (is_home || !current.join(".git").exists())
            && files::is_recent(&file, VALIDITY)
            && let Some(suggested) = files::read::<PathBuf>(&file)?
        {
            return Ok(Some(self.project_of(&suggested)));
        }
        Ok((!is_home).then_some(current))
    }

    /// Returns the calls that wait for a confirmation, newest first.
    pub fn waiting(&self) -> Vec<WaitingCall> {
        let all = files::read_all(&self.directory.join(WAITING));
        let mut calls: Vec<_> = all
            .filter(|(file, _)| files::is_recent(file, VALIDITY))
            .collect();
        calls.sort_by_cached_key(|(file, _)| {
            Reverse(file.metadata().and_then(|it| it.modified()).ok())
        });
        calls.into_iter().map(|(_, call)| call).collect()
    }

    pub fn confirm(&self, call: &WaitingCall) -> anyhow::Result<()> {
        files::write(&self.call_file(CONFIRMED, call), &true)?;
        self.forget(call)
    }

    pub fn is_confirmed(&self, call: &WaitingCall) -> bool {
        files::is_recent(&self.call_file(CONFIRMED, call), VALIDITY)
    }

    /// Returns `false` if a parallel call has used the confirmation first.
    pub fn use_confirmation(&self, call: &WaitingCall) -> anyhow::Result<bool> {
        files::remove(&self.call_file(CONFIRMED, call))
    }

    /// Removes a call from those that wait.
    pub fn forget(&self, call: &WaitingCall) -> anyhow::Result<()> {
        files::remove(&self.call_file(WAITING, call)).map(drop)
    }

    pub fn rules(&self) -> Vec<Rule> {
        let all = files::read_all(&self.directory.join(ALWAYS));
        let mut rules: Vec<Rule> = all.map(|(_, rule)| rule).collect();
        rules.sort();
        rules
    }

    pub fn add_rule(&self, rule: &Rule) -> anyhow::Result<()> {
        files::write(&self.rule_file(rule), rule)?;
        let rules = self.rules();
        for call in self.waiting() {
            let project = self.project_of(&call.project);
            let is_allowed = |prefix: &Vec<String>| {
                rules
                    .iter()
                    .any(|it| it.project == project && prefix.starts_with(&it.prefix))
            };
            if !call.prefixes.is_empty() && call.prefixes.iter().all(is_allowed) {
                self.forget(&call)?;
            }
        }
        Ok(())
    }

    pub fn remove_rule(&self, rule: &Rule) -> anyhow::Result<()> {
        files::remove(&self.rule_file(rule)).map(drop)
    }

    /// Returns the allowed prefixes that are needed to cover a call. Returns none if they do not cover it.
    pub fn covering(&self, directory: &Path, classification: &Classification) -> Vec<Vec<String>> {
        let project = self.project_of(directory);
        let rules = self.rules().into_iter().filter(|it| it.project == project);
        let mut needed: Vec<_> = rules.map(|it| it.prefix).collect();
        if !classification.is_covered_by(&needed) {
            return Vec::new();
        }
        for index in (0..needed.len()).rev() {
            let prefix = needed.remove(index);
            if !classification.is_covered_by(&needed) {
                needed.insert(index, prefix);
            }
        }
        needed
    }

    /// Returns the project whose rules apply in a directory.
    pub fn project_of(&self, directory: &Path) -> PathBuf {
        Repository::around(directory, self.home.as_deref()).main
    }

    fn remove_expired(&self) -> anyhow::Result<()> {
        for state in [WAITING, CONFIRMED, SUGGESTED] {
            for file in files::list(&self.directory.join(state)) {
                if files::age(&file) > Some(VALIDITY) {
                    files::remove(&file)?;
                }
            }
        }
        Ok(())
    }

    fn suggestion_file(&self, prefix: &[String]) -> PathBuf {
        let name = format!("{}.json", value_digest(&json!(prefix)));
        self.directory.join(SUGGESTED).join(name)
    }

    fn call_file(&self, state: &str, call: &WaitingCall) -> PathBuf {
        self.directory
            .join(state)
            .join(format!("{}.json", call.id()))
    }

    fn rule_file(&self, rule: &Rule) -> PathBuf {
        let digest = value_digest(&json!([rule.project.to_string_lossy(), rule.prefix]));
        self.directory.join(ALWAYS).join(format!("{digest}.json"))
    }
}

/// Formats a prefix as the user would type it.
pub fn spell(prefix: &[String]) -> String {
    let words: Vec<_> = prefix.iter().map(|it| shell_quote(it)).collect();
    words.join(" ")
}
