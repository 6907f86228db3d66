//! Generates manifests and a bridge file for existing tools. A reviewer checks the generated files, especially the
//! effects and risks, and signs the manifests.
//!
//! * `classification`: detects likely payments and deletions, and reads that can exfiltrate data
//! * `amounts`: finds the money fields of a payment
//! * `vocabulary`: the common word lists of the heuristics
//! * `targets`: finds the inputs that select what a call acts on; `purpose`: interprets a tool's verbs
//! * `assumptions`: recognizes reads on servers without hints; `functions`: applies the heuristics to functions
//! * `access`: maps credentials to a server's security schemes
//! * `revision`, `merging`: preserve the reviewer's edits from the previous import
//! * `renaming`, `earlier_versions`: keep action names and earlier skill versions across imports
//! * `splitting`: splits a large import into several skills, called parts
//! * `installable`: skips actions that cannot be installed; `warnings`: suspicious descriptions and pointers

mod access;
mod amounts;
mod assumptions;
mod classification;
mod earlier_versions;
mod functions;
mod installable;
mod merging;
pub(crate) mod named_currency;
mod purpose;
mod renaming;
mod revision;
mod splitting;
mod targets;
mod vocabulary;
mod warnings;

use std::collections::BTreeMap;

use contracts::{
    bundle::DEVELOPMENT,
    canonical::{Digest, NotCanonical},
    ids::{ActionName, Fingerprint, InvalidId, SkillKey, SkillVersion},
    manifest::{
        ActionDefinition, ManifestArtifact, ManifestCompatibility, ManifestPublisher,
        ManifestSkill, Optional, SkillManifest, SkillMetadata,
    },
    truncate,
};
use serde::Serialize;
use serde_json::Value;

pub use self::{
    access::{Access, ConfiguredServer, OAuthClient, Scheme},
    classification::{classify, may_handle_secrets, protect},
    functions::{complete_function, complete_functions},
    installable::skip_uninstallable,
    merging::Change,
    renaming::keep_names,
    revision::{PreviousImport, Revision, RevisionError, Snapshot, revise},
    splitting::Size,
    targets::{propose_targets, update_targets},
    warnings::warning_lines,
};
use crate::file::{BridgeFile, BridgedSkill, Tools};

/// The maximum length of an entry point name.
const ENTRY_POINT_BYTES_MAX: usize = 128;

/// The maximum length of an imported action description, in characters.
pub const DESCRIPTION_CHARS_MAX: usize = 2000;

/// The identifying names of a proposed skill.
#[derive(Debug, Clone)]
pub struct SkillIdentity {
    pub key: SkillKey,
    pub version: SkillVersion,
    pub publisher: String,
    pub provenance: String,
}

impl SkillIdentity {
    /// Returns the names of a development skill whose version is derived from its content.
    pub fn development(key: &SkillKey, content: Digest) -> Self {
        // The letter keeps the identifier from being numeric, which must not have a leading zero.
        let Ok(version) = format!("1.0.0-p{}", Fingerprint::short(content)).parse() else {
            unreachable!("a letter and hexadecimal digits are a valid pre-release identifier")
        };
        Self {
            key: key.clone(),
            version,
            publisher: DEVELOPMENT.to_owned(),
            provenance: DEVELOPMENT.to_owned(),
        }
    }
}

/// The actions that a server offers.
#[derive(Debug, Clone)]
pub struct DiscoveredActions {
    pub description: Option<String>,
    pub actions: BTreeMap<ActionName, ActionDefinition>,
    pub tools: Tools,
    pub skipped: Vec<SkippedTool>,
}

/// A tool that cannot be imported as an action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SkippedTool {
    pub name: String,
    pub reason: String,
}

/// A note for the reviewer about an import or one of its actions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Note {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub action: Option<ActionName>,
    pub message: String,
}

impl Note {
    pub fn general(message: impl Into<String>) -> Self {
        Self {
            action: None,
            message: message.into(),
        }
    }

    pub fn for_action(action: &ActionName, message: String) -> Self {
        Self {
            action: Some(action.clone()),
            message,
        }
    }
}

#[derive(Debug, Clone)]
pub struct Proposal {
    pub manifest: SkillManifest,
    pub bridge: BridgeFile,
}

impl DiscoveredActions {
    /// Removes an action and records the reason.
    pub fn skip(&mut self, action: &ActionName, reason: String) {
        self.actions.remove(action);
        match &mut self.tools {
            Tools::Mcp(tools) => drop(tools.actions.remove(action)),
            Tools::Http(api) => drop(api.actions.remove(action)),
        }
        self.skipped.push(SkippedTool {
            name: action.to_string(),
            reason,
        });
    }

    pub fn proposal(&self, names: &SkillIdentity) -> Result<Proposal, NotCanonical> {
        let entry_point = entry_point(&names.key);
        let metadata = SkillMetadata {
            personal_accounts: self.tools.is_personal(),
            description: self.description.clone(),
            actions: self.actions.clone(),
            playbooks: BTreeMap::new(),
        };
        let manifest = SkillManifest {
            schema_version: "1.0.0".to_owned(),
            skill: ManifestSkill {
                key: names.key.to_string(),
                version: names.version.to_string(),
                entry_point: format!("nats:{entry_point}"),
            },
            publisher: ManifestPublisher {
                id: names.publisher.clone(),
                provenance: names.provenance.clone(),
                repository_url: Optional::Absent,
            },
            artifact: ManifestArtifact {
                digest: artifact_digest(&self.tools)?,
                files: Optional::Absent,
            },
            compatibility: ManifestCompatibility {
                contracts_spec: Optional::Absent,
                control_plane_feature: Optional::Absent,
                required_capabilities: Optional::Absent,
            },
            metadata: match serde_json::to_value(metadata) {
                Ok(Value::Object(fields)) => Optional::Present(fields),
                Ok(_) | Err(_) => Optional::Absent,
            },
            signature: None,
        };
        let skill = BridgedSkill {
            key: names.key.clone(),
            version: names.version.clone(),
            entry_point,
            tools: self.tools.clone(),
        };
        Ok(Proposal {
            manifest,
            bridge: BridgeFile {
                skills: vec![skill],
            },
        })
    }
}

/// Returns the artifact digest that a manifest signs. It covers how each action is called, but not the credentials.
fn artifact_digest(tools: &Tools) -> Result<String, NotCanonical> {
    let digest = match tools {
        Tools::Mcp(tools) => Digest::of_json(&tools.actions)?,
        Tools::Http(api) => Digest::of_json(&api.actions)?,
    };
    Ok(format!("sha256:{digest}"))
}

/// Derives the entry point from a skill's key, keeping letters and digits and replacing other characters with `-`.
fn entry_point(key: &SkillKey) -> String {
    let name = truncate::chars(&slug(key.as_str()), ENTRY_POINT_BYTES_MAX);
    if name.is_empty() {
        "tools".to_owned()
    } else {
        name
    }
}

/// Derives a skill key from a server's name: `@acme/Files Server` becomes `files-server`.
pub fn derive_key(server: &str) -> Result<SkillKey, InvalidId> {
    let last = server.rsplit('/').next().unwrap_or(server);
    let name = slug(last);
    let name = if name.is_empty() { "tools" } else { &name };
    name.parse()
}

fn slug(text: &str) -> String {
    let mut slug = String::new();
    for c in text.chars().flat_map(char::to_lowercase) {
        if c.is_ascii_alphanumeric() || c == '_' {
            slug.push(c);
        } else if !slug.is_empty() && !slug.ends_with('-') {
            slug.push('-');
        }
    }
    slug.trim_end_matches('-').to_owned()
}

/// Derives an action name from the name of a tool or an operation.
pub fn action_name(text: &str) -> Option<ActionName> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
    let name: String = text
        .chars()
        .map(|c| if allowed(c) { c } else { '_' })
        .collect();
    name.parse().ok()
}

pub fn truncate_text(text: &str) -> String {
    truncate::with_ellipsis(text, DESCRIPTION_CHARS_MAX)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test fails by panicking")]
mod tests {
    use super::*;

    #[test]
    fn names_of_servers_become_keys() {
        for (server, key) in [
            (
                "@modelcontextprotocol/server-everything",
                "server-everything",
            ),
            ("Acme Files (beta)", "acme-files-beta"),
            ("сервер", "tools"),
        ] {
            assert_eq!(derive_key(server).unwrap().as_str(), key);
        }
        assert_eq!(
            entry_point(&"support.refunds".parse().unwrap()),
            "support-refunds"
        );
    }
}
