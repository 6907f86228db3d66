//! This host's copy of the project: the only source of its commands, addresses and credentials.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use client::secrets::{read_json, write_private_json};
use contracts::{
    ids::{SkillKey, SkillVersion},
    operations::health::{ToolState, ToolStatus},
    runner::{Applied, AppliedTool, RecordedTool},
};
use project::{
    loaded::Project,
    tools::{
        Entry, FUNCTIONS_MANIFEST,
        skills::{Server, Skills, Unresolved, functions_version},
    },
};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

use super::{Scope, Settings, inheritance::Inheritance};
use crate::{skill_project::process::entry_point, up::project::watch::Watch};

const UPDATE: &str = "update this host's copy, or apply it";

pub(super) struct ProjectCopy {
    file: PathBuf,
    watch: Watch,
    /// Absent if the file is missing or invalid.
    loaded: Option<Loaded>,
    /// Counts the times that the files were read.
    generation: u64,
    scope: Scope,
    state: Option<PathBuf>,
    inheritance: Inheritance,
    /// The server of each tool when it last matched the applied version.
    remembered: BTreeMap<SkillKey, Remembered>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum Remembered {
    Unresolved(Box<Unresolved>),
    /// Functions, or a bridge that a release before 0.4.0 has saved.
    Resolved(Server),
}

struct Loaded {
    project: Project,
    skills: BTreeMap<SkillKey, Result<Skills, String>>,
}

/// What serves one version of a tool.
#[derive(Clone, PartialEq)]
pub(super) struct Match {
    pub server: Server,
    /// For functions, the digest that their code must have.
    pub code: Option<String>,
    /// What to save for a restart. Absent if it was connected in the console.
    pub remembered: Option<Remembered>,
}

impl ProjectCopy {
    pub async fn open(settings: &Settings, inheritance: Inheritance) -> Self {
        let remembered = settings.state.as_deref().and_then(|file| {
            read_json(file).unwrap_or_else(|error| {
                tracing::warn!("{error:#}");
                None
            })
        });
        let mut copy = Self {
            file: settings.file.clone(),
            watch: Watch::new(&settings.file),
            loaded: None,
            generation: 0,
            scope: settings.scope,
            state: settings.state.clone(),
            inheritance,
            remembered: remembered.unwrap_or_default(),
        };
        for remembered in copy.remembered.values() {
            if let Remembered::Unresolved(entry) = remembered {
                copy.inheritance.withheld().add(entry.tool());
            }
        }
        copy.load().await;
        copy
    }

    /// Cancel-safe.
    pub async fn changed(&self) {
        self.watch.changed().await;
    }

    pub async fn refresh(&mut self) {
        if self.watch.has_changed() {
            self.load().await;
        }
    }

    pub const fn generation(&self) -> u64 {
        self.generation
    }

    /// Runs on other threads, because a large API takes seconds, during which calls must continue.
    async fn load(&mut self) {
        self.watch.mark_seen();
        self.generation += 1;
        self.loaded = None;
        let file = self.file.clone();
        let project =
            match spawn_blocking(move || Project::load(&file).map_err(|it| it.chain())).await {
                Ok(Ok(project)) => project,
                Ok(Err(error)) => return tracing::warn!("{error}"),
                Err(error) => return tracing::warn!("{error}"),
            };
        self.inheritance.withheld().add(&project.file);
        // Each file is watched before it is read, so that no edit is missed.
        let mut paths = project.referenced_paths();
        paths.extend(project.tool_secret_files());
        let functions = project.function_directories().into_values();
        paths.extend(functions.map(|it| it.join(FUNCTIONS_MANIFEST)));
        self.watch.set_referenced(paths);
        self.loaded = spawn_blocking(move || Loaded::of(project)).await.ok();
    }

    pub fn places(&self) -> BTreeMap<String, BTreeSet<String>> {
        bridge::path_guard::anchors(self.root().as_deref())
    }

    fn root(&self) -> Option<PathBuf> {
        self.file.with_file_name(".").canonicalize().ok()
    }

    pub fn is_personal(&self, name: &SkillKey) -> bool {
        self.entry(name)
            .is_some_and(|it| !it.tool.personal.is_off())
    }

    /// Returns whether an applied tool is for this runner to serve.
    pub fn is_responsible(&self, name: &SkillKey, tool: &RecordedTool) -> bool {
        let own = self.entry(name).filter(|it| it.digest() == tool.entry);
        let is_excluded = own.is_some_and(|it| {
            !it.has_server() || (self.scope == Scope::Bridges && it.tool.functions.is_some())
        });
        !is_excluded && !project::tools::is_reply_entry(tool.entry)
    }

    /// Describes this copy as if it were applied.
    pub fn as_applied(&self) -> Applied {
        let mut applied = Applied::default();
        for (name, skills) in self.loaded.iter().flat_map(|it| &it.skills) {
            if let Some(entry) = self.entry(name)
                && let Ok(skills) = skills
            {
                let tool = AppliedTool {
                    recorded: entry.record(skills),
                    installed: [skills.version.clone()].into(),
                };
                applied.tools.insert(name.clone(), tool);
            }
        }
        applied
    }

    /// Returns the server of the applied version, or why this copy does not have it.
    pub fn find(&self, name: &SkillKey, applied: &RecordedTool) -> Result<Match, ToolStatus> {
        let differs =
            |what: &str| ToolStatus::because(ToolState::Differs, format!("{what}: {UPDATE}"));
        let Some(loaded) = &self.loaded else {
            // The error can quote the file, so only the log has it.
            let file = self.file.display();
            let reason = format!(
                "`{file}` is missing or invalid: run `controlplane check --locked` in its directory"
            );
            return Err(ToolStatus::because(ToolState::Differs, reason));
        };
        let Some((entry, skills)) = self.entry(name).zip(loaded.skills.get(name)) else {
            return Err(differs("the project file does not have it"));
        };
        if entry.digest() != applied.entry {
            return Err(differs(
                "its entry in the project file is not the applied one",
            ));
        }
        let skills = skills
            .as_ref()
            .map_err(|it| ToolStatus::because(ToolState::Differs, it))?;
        if skills.version != applied.version {
            return Err(differs(if entry.tool.functions.is_some() {
                "its manifest is not the applied one"
            } else {
                "its pinned tools are not the applied ones"
            }));
        }
        let server = entry
            .server(skills)
            .map_err(|it| ToolStatus::because(ToolState::Failed, it.message))?;
        let code = match &server {
            Server::Bridge(_) => None,
            Server::Functions(_) => skills
                .manifests
                .first()
                .map(|it| it.artifact.digest.clone()),
        };
        let remembered = entry.unresolved(skills).map_or_else(
            || Remembered::Resolved(server.clone()),
            |it| Remembered::Unresolved(Box::new(it)),
        );
        Ok(Match {
            server,
            code,
            remembered: Some(remembered),
        })
    }

    /// Returns a version that calls are still planned for, because an interrupted `apply` has not installed the new one.
    pub fn find_installed(
        &self,
        name: &SkillKey,
        applied: &AppliedTool,
    ) -> Option<(SkillVersion, Match)> {
        let own = self.as_applied().tools.remove(name).map(|it| it.recorded);
        if let Some(own) = own
            .filter(|it| applied.installed.contains(&it.version) && self.is_responsible(name, it))
        {
            let found = self.find(name, &own).ok()?;
            return Some((own.version, found));
        }
        applied.installed.iter().find_map(|version| {
            let earlier = RecordedTool {
                version: version.clone(),
                ..applied.recorded.clone()
            };
            Some((version.clone(), self.recall(name, &earlier)?))
        })
    }

    /// Returns the server that an earlier state of this copy had for the applied version.
    pub fn recall(&self, name: &SkillKey, applied: &RecordedTool) -> Option<Match> {
        let remembered = self.remembered.get(name)?;
        let server = match remembered {
            Remembered::Resolved(server) => server.clone(),
            Remembered::Unresolved(entry) => {
                let server = entry.server(name, &self.root()?);
                server
                    .inspect_err(|it| tracing::warn!("{}", it.message))
                    .ok()?
            }
        };
        let code = match &server {
            Server::Bridge(file) => {
                file.skills
                    .first()
                    .filter(|it| it.version == applied.version)?;
                None
            }
            Server::Functions(directory) => {
                let manifest =
                    ops::manifest::read_manifest(&directory.join(FUNCTIONS_MANIFEST)).ok()?;
                if functions_version(name, applied.entry, &manifest) != applied.version {
                    return None;
                }
                Some(manifest.artifact.digest)
            }
        };
        Some(Match {
            server,
            code,
            remembered: Some(remembered.clone()),
        })
    }

    /// Adds the servers that are running, and forgets those of tools that are no longer applied.
    pub fn remember(&mut self, applied: &Applied, running: BTreeMap<SkillKey, Remembered>) {
        let Some(file) = &self.state else { return };
        let mut servers = self.remembered.clone();
        servers.extend(running);
        servers.retain(|name, _| applied.tools.contains_key(name));
        if servers != self.remembered {
            if let Err(error) = write_private_json(file, &servers) {
                tracing::warn!("cannot write `{}`: {error}", file.display());
            }
            self.remembered = servers;
        }
    }

    fn entry(&self, name: &SkillKey) -> Option<Entry<'_>> {
        self.loaded
            .as_ref()?
            .project
            .entries()
            .find(|it| it.name == name)
    }
}

impl Match {
    pub fn entry_points(&self, name: &SkillKey) -> Vec<String> {
        match &self.server {
            Server::Bridge(file) => file
                .skills
                .iter()
                .map(|it| it.entry_point.clone())
                .collect(),
            Server::Functions(_) => vec![entry_point(name)],
        }
    }
}

impl Loaded {
    fn of(project: Project) -> Self {
        let skills_of = |it: Entry<'_>| {
            (
                it.name.clone(),
                it.skills().map_err(|problem| problem.message),
            )
        };
        let skills = project.entries().map(skills_of).collect();
        Self { project, skills }
    }
}
