//! Turns pinned actions into manifests, and into the bridge file that serves them.
//!
//! The version is a digest of the entry and its actions. Every machine derives the same one, and an edit that is
//! reverted installs nothing new.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use bridge::{
    file::{BridgeFile, HttpApi, McpServer, McpTools, Remote, Tools},
    proposal::{DiscoveredActions, PreviousImport, SkillIdentity, revise},
    serving::Bridge,
};
use client::{failure::Failure, input::InputText};
use contracts::{
    canonical::Digest,
    facts::facts_digest,
    ids::{SkillKey, SkillVersion},
    manifest::{CALLER_ENTRY_POINT, SkillManifest},
    runner::RecordedTool,
    task::STORE_PREFIX,
};
use serde::{Deserialize, Serialize};

use super::{Entry, FUNCTIONS_MANIFEST, START_TIMEOUT_MS, overrides};
use crate::{
    file::Tool,
    lock::Pinned,
    source::{Problem, alternatives},
    variables::Values,
};

/// The skills of one entry. A large API is split into several.
#[derive(Debug, Clone)]
pub struct Skills {
    pub version: SkillVersion,
    /// Unsigned.
    pub manifests: Vec<SkillManifest>,
    /// Its addresses and credentials are empty, unless the entry is `imported`.
    bridge: Option<BridgeFile>,
}

/// What serves an entry's calls.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Server {
    Bridge(BridgeFile),
    Functions(PathBuf),
}

/// An entry and its bridge file, without the values of its variables and secret files.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Unresolved {
    tool: Tool,
    pinned: Option<Pinned>,
    pub bridge: BridgeFile,
}

impl Unresolved {
    /// Reads the current values. `root` is the project's directory.
    pub fn server(&self, name: &SkillKey, root: &Path) -> Result<Server, Problem> {
        self.entry(name, root).bridge_server(self.bridge.clone())
    }

    pub fn entry<'a>(&'a self, name: &'a SkillKey, root: &'a Path) -> Entry<'a> {
        Entry {
            name,
            tool: &self.tool,
            root,
            pinned: self.pinned.as_ref(),
            values: Values::Process,
        }
    }

    pub const fn tool(&self) -> &Tool {
        &self.tool
    }
}

impl Entry<'_> {
    /// Needs none of the entry's variables or secrets.
    pub fn skills(&self) -> Result<Skills, Problem> {
        if !self.is_pinned() {
            return Err(self.problem("", "its tools are not pinned yet: run `controlplane check`"));
        }
        if self.is_reply_tool() {
            return Ok(self.versioned(channels::reply::manifest()));
        }
        if let Some(directory) = &self.tool.functions {
            return self.of_manifest("functions", &directory.join(FUNCTIONS_MANIFEST));
        }
        if let Some(file) = self.in_process_manifest() {
            return self.in_process(file);
        }
        let mut found = self.discovered()?;
        for (name, fields) in &self.tool.overrides {
            let at = format!("overrides/{name}");
            let Some(action) = found.actions.get_mut(name) else {
                let known = alternatives(name.as_str(), found.actions.keys());
                return Err(self.problem(&at, format!("it has no tool `{name}`: {known}")));
            };
            *action = overrides::apply(name.as_str(), action, fields)
                .map_err(|error| self.problem(&at, error))?;
        }
        if let Some(store) = &self.tool.store {
            for action in found.actions.values_mut() {
                action.labels.insert(format!("{STORE_PREFIX}{store}"));
            }
        }
        let content = facts_digest(&(
            self.digest(),
            &found.description,
            &found.actions,
            &found.tools,
        ));
        let names = SkillIdentity::development(self.name, content);
        let proposal = found
            .proposal(&names)
            .map_err(|error| self.problem("", error))?;
        let revision = revise(&proposal, &PreviousImport::default(), true);
        let revision = revision.map_err(|error| self.problem("", error))?;
        if !self.tool.overrides.is_empty() {
            let mut errors = revision
                .manifests
                .iter()
                .flat_map(|it| skills::review::full_review(it).errors);
            if let Some(error) = errors.next() {
                return Err(
                    self.problem("overrides", format!("`{}`: {}", error.path, error.message))
                );
            }
        }
        Ok(Skills {
            version: names.version,
            manifests: revision.manifests,
            bridge: Some(revision.bridge),
        })
    }

    fn discovered(&self) -> Result<DiscoveredActions, Problem> {
        if let Some(file) = &self.tool.imported {
            let imported = read_imported(&self.root.join(file), self.name);
            return imported.map_err(|failure| self.problem("imported", failure));
        }
        let Some(pinned) = self.pinned.cloned() else {
            unreachable!("a pinned server has an entry in the lock file")
        };
        let server = Remote {
            url: pinned.url.unwrap_or_default(),
            personal: self.tool.personal.clone(),
            ..Remote::default()
        };
        let tools = if self.tool.openapi.is_some() {
            Tools::Http(HttpApi {
                server,
                actions: pinned.http,
                routes: pinned.routes,
            })
        } else {
            Tools::Mcp(McpTools {
                server: McpServer::Http(server),
                start_timeout_ms: Some(START_TIMEOUT_MS),
                client: self.mcp_client(),
                actions: pinned.mcp,
            })
        };
        Ok(DiscoveredActions {
            description: pinned.description,
            actions: pinned.actions,
            tools,
            skipped: Vec::new(),
        })
    }

    /// Returns the manifest of functions that run in their agent, and that therefore have no server.
    pub fn in_process_manifest(&self) -> Option<&Path> {
        let file = self.tool.imported.as_deref();
        file.filter(|it| it.to_string_lossy().ends_with(".skill.json"))
    }

    fn in_process(&self, file: &Path) -> Result<Skills, Problem> {
        if !self.tool.overrides.is_empty() || self.tool.store.is_some() {
            return Err(self.problem(
                "imported",
                "`overrides` and `store` do not apply to in-process tools: edit the manifest",
            ));
        }
        let skills = self.of_manifest("imported", file)?;
        if skills
            .manifests
            .iter()
            .any(|it| it.skill.entry_point != CALLER_ENTRY_POINT)
        {
            return Err(self.problem(
                "imported",
                "this manifest has no in-process tools: name its bridge file instead",
            ));
        }
        Ok(skills)
    }

    fn of_manifest(&self, field: &str, file: &Path) -> Result<Skills, Problem> {
        let manifest = read_manifest(&self.root.join(file));
        let manifest = manifest.map_err(|failure| self.problem(field, failure))?;
        let key = &manifest.skill.key;
        if key != self.name.as_str() {
            return Err(self.problem(
                field,
                format!("the code declares the name `{key}`: use it here too"),
            ));
        }
        Ok(self.versioned(manifest))
    }

    fn versioned(&self, mut manifest: SkillManifest) -> Skills {
        let version = functions_version(self.name, self.digest(), &manifest);
        manifest.skill.version = version.to_string();
        Skills {
            version,
            manifests: vec![manifest],
            bridge: None,
        }
    }

    pub fn record(&self, skills: &Skills) -> RecordedTool {
        let manifests = skills.manifests.iter();
        RecordedTool {
            entry: self.digest(),
            version: skills.version.clone(),
            skills: manifests
                .filter_map(|it| it.skill.key.parse().ok())
                .collect(),
        }
    }

    pub fn has_server(&self) -> bool {
        self.in_process_manifest().is_none() && !self.is_reply_tool()
    }

    /// Resolves the entry's variables, and checks that a bridge could start with them.
    pub fn server(&self, skills: &Skills) -> Result<Server, Problem> {
        assert!(
            self.has_server(),
            "in-process tools and replies have no server"
        );
        let Some(file) = skills.bridge.clone() else {
            let directory = self.tool.functions.clone().unwrap_or_default();
            return Ok(Server::Functions(
                self.root.join(directory).components().collect(),
            ));
        };
        self.bridge_server(file)
    }

    /// Returns what is needed to start this entry's bridge after the project has changed.
    pub fn unresolved(&self, skills: &Skills) -> Option<Unresolved> {
        Some(Unresolved {
            tool: self.tool.clone(),
            pinned: self.pinned.cloned(),
            bridge: skills.bridge.clone()?,
        })
    }

    fn bridge_server(&self, mut file: BridgeFile) -> Result<Server, Problem> {
        if let Some(imported) = &self.tool.imported {
            file.resolve_paths(&self.root.join(imported).with_file_name(""));
        } else {
            let tool = self.for_calls();
            let entry = Entry {
                tool: &tool,
                values: if tool.inherit.is_off() {
                    Values::Process
                } else {
                    Values::Deferred
                },
                ..*self
            };
            for skill in &mut file.skills {
                match &mut skill.tools {
                    Tools::Mcp(tools) => tools.server = entry.mcp_server()?,
                    Tools::Http(api) => api.server = entry.remote(Some(&api.server.url))?,
                }
            }
        }
        Bridge::new([file.clone()]).map_err(|error| self.problem("", error))?;
        Ok(Server::Bridge(file))
    }
}

/// Returns the version of a tool that a manifest describes, given the digest of its entry.
pub fn functions_version(name: &SkillKey, entry: Digest, manifest: &SkillManifest) -> SkillVersion {
    let content = facts_digest(&(entry, &manifest.metadata, &manifest.artifact));
    SkillIdentity::development(name, content).version
}

fn read_manifest(file: &Path) -> Result<SkillManifest, Failure> {
    InputText::read_file(file)?.document(&SkillManifest::schema())
}

/// Reads what `skill import` wrote for a skill and its parts. Earlier versions in the bridge file are ignored.
pub(crate) fn read_imported(file: &Path, key: &SkillKey) -> Result<DiscoveredActions, Failure> {
    let bridge: BridgeFile = InputText::read_file(file)?.document(&BridgeFile::schema())?;
    let mut merged: Option<DiscoveredActions> = None;
    for skill in bridge.skills {
        let is_own =
            skill.key == *key || domain::skill::part_number(key, skill.key.as_str()).is_some();
        let path = file.with_file_name(format!("{}.skill.json", skill.key));
        if !is_own || (merged.is_some() && !path.exists()) {
            continue;
        }
        let manifest = read_manifest(&path)?;
        if manifest.skill.version != skill.version.as_str() {
            continue;
        }
        let metadata = manifest.skill_metadata().map_err(anyhow::Error::new)?;
        if !metadata.playbooks.is_empty() {
            let message = format!(
                "`{}` has playbooks: install it with `skill install`",
                path.display()
            );
            return Err(Failure::Usage(message));
        }
        let all = merged.get_or_insert_with(|| DiscoveredActions {
            description: metadata.description,
            actions: BTreeMap::new(),
            tools: skill.tools.clone(),
            skipped: Vec::new(),
        });
        all.actions.extend(metadata.actions);
        match (&mut all.tools, skill.tools) {
            (Tools::Mcp(all), Tools::Mcp(part)) => all.actions.extend(part.actions),
            (Tools::Http(all), Tools::Http(part)) => all.actions.extend(part.actions),
            (Tools::Mcp(_) | Tools::Http(_), _) => {}
        }
    }
    merged.ok_or_else(|| Failure::Usage(format!("`{}` does not serve `{key}`", file.display())))
}
