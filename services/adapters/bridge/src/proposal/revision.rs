//! Turns a proposal into installable skills, and preserves the edits that a reviewer made to the
//! files of the previous import.

use std::collections::BTreeMap;

use contracts::{
    canonical::NotCanonical,
    ids::{ActionName, InvalidId, SkillKey, SkillVersion},
    manifest::{ActionDefinition, SkillManifest},
};
use domain::skill::{part_key, part_number};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{
    Proposal, artifact_digest,
    earlier_versions::{EarlierVersions, is_same_server},
    entry_point,
    merging::{Change, compare, merge},
    splitting, update_targets,
};
use crate::file::{BridgeFile, BridgedSkill, Tools};

/// The fields of an action that a reviewer is expected to edit.
const EDITABLE_FIELDS: [&str; 13] = [
    "effect",
    "risk",
    "labels",
    "amount",
    "visible",
    "sensitiveInputs",
    "targets",
    "trustedOutputs",
    "timeoutMs",
    "retry",
    "remembersKeys",
    "reportsLater",
    "readsOnly",
];

/// A skill's manifest and bridge file entry, combined and stripped of key and version. Each action has a
/// `definition` (from the manifest) and a `call` (from the bridge file). The unedited proposal is saved in this
/// form, so that the next import can distinguish the reviewer's edits from changes to the server.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Snapshot {
    settings: Value,
    actions: Map<String, Value>,
    /// Edits to actions that this import omits, for example because of `--only`. They are reapplied if the action
    /// is imported again.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    absent: BTreeMap<String, Edit>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Edit {
    proposed: Value,
    /// `None` if the reviewer deleted the action.
    edited: Option<Value>,
}

/// The files of the previous import. All are absent in a first import.
#[derive(Debug, Default)]
pub struct PreviousImport {
    /// The manifests by part number. A large import is split into several skills, called parts.
    pub manifests: BTreeMap<usize, SkillManifest>,
    pub bridge: Option<BridgeFile>,
    pub proposed: Option<Snapshot>,
}

impl PreviousImport {
    /// Returns the actions as they were proposed or, if that was not saved, as they were reviewed.
    pub fn proposed_actions(&self) -> BTreeMap<ActionName, ActionDefinition> {
        let reviewed = self
            .manifests
            .values()
            .flat_map(SkillManifest::skill_metadata);
        let proposed = self.proposed.iter().flat_map(|snapshot| {
            let absent = snapshot
                .absent
                .iter()
                .map(|(name, it)| (name, &it.proposed));
            absent.chain(&snapshot.actions)
        });
        let proposed =
            proposed.filter_map(|(name, it)| Some((name.parse().ok()?, definition(it)?)));
        reviewed.flat_map(|it| it.actions).chain(proposed).collect()
    }

    /// Returns the name, method and path of each HTTP operation, newest first, including deleted ones.
    pub(super) fn routes(&self) -> impl Iterator<Item = (ActionName, String, String)> {
        let proposed = self.proposed.iter().flat_map(|it| &it.actions);
        let proposed = proposed.filter_map(|(name, action)| {
            let text = |field| Some(action.get("call")?.get(field)?.as_str()?.to_owned());
            Some((name.parse().ok()?, text("method")?, text("path")?))
        });
        let apis = self.bridge.iter().flat_map(|file| &file.skills);
        let apis = apis.filter_map(|skill| match &skill.tools {
            Tools::Http(api) => Some(api),
            Tools::Mcp(_) => None,
        });
        let served = apis.flat_map(|api| &api.actions);
        proposed.chain(served.map(|(name, it)| (name.clone(), it.method.clone(), it.path.clone())))
    }
}

/// The files to write.
#[derive(Debug)]
pub struct Revision {
    pub manifests: Vec<SkillManifest>,
    pub bridge: BridgeFile,
    /// The earlier versions that were removed from the bridge file because their server was replaced.
    pub dropped: Vec<(SkillKey, SkillVersion)>,
    pub proposed: Snapshot,
    /// The differences from the previous files.
    pub changes: Vec<Change>,
    /// The edits that were preserved, as differences from the proposal.
    pub preserved_edits: Vec<Change>,
}

#[derive(Debug, thiserror::Error)]
pub enum RevisionError {
    #[error("cannot combine the existing files with the new import: {0}")]
    Shape(#[from] serde_json::Error),
    #[error("the existing files describe a different kind of server: pass `--key` or `--out`")]
    OtherKind,
    #[error(transparent)]
    Name(#[from] InvalidId),
    #[error(transparent)]
    Digest(#[from] NotCanonical),
}

/// Merges a proposal with the previous files. Unless `is_version_fixed` is set, changed manifests get a higher
/// version, because an installed version is immutable.
pub fn revise(
    proposal: &Proposal,
    previous: &PreviousImport,
    is_version_fixed: bool,
) -> Result<Revision, RevisionError> {
    let key: SkillKey = proposal.manifest.skill.key.parse()?;
    let mut new = Snapshot::of(&proposal.manifest, proposal.bridge.skills.first())?;
    let EditedSnapshot {
        actions: edited,
        settings,
        parts,
    } = EditedSnapshot::of(&key, previous, &new)?;
    let base = match (&previous.proposed, settings.values().next()) {
        (_, None) => Snapshot::default(),
        (Some(proposed), Some(_)) => proposed.clone(),
        (None, Some(settings)) => Snapshot::unreviewed(settings, &edited),
    };
    let actions = new.merge_actions(&base, edited.clone());
    let [edited, new_actions] = [edited, new.actions.clone()].map(Value::Object);
    let mut changes = Vec::new();
    let mut kept = Vec::new();
    if !settings.is_empty() {
        compare("", Some(&edited), Some(&actions), &mut changes);
        compare("", Some(&new_actions), Some(&actions), &mut kept);
    }
    let definitions = actions.as_object().into_iter().flatten();
    let definitions =
        definitions.filter_map(|(name, it)| Some((name.as_str(), it.get("definition")?)));
    let mut skills = Vec::new();
    for (number, names) in splitting::assign(definitions, &parts) {
        let key = part_key(&key, number);
        let own = settings.get(&number);
        let mut merged = match own.or_else(|| settings.values().next()) {
            Some(edited) => merge("", Some(&base.settings), Some(edited), Some(&new.settings)),
            None => Some(new.settings.clone()),
        }
        .unwrap_or_default();
        if own.is_some() {
            compare(&key, own, Some(&merged), &mut changes);
            compare(&key, Some(&new.settings), Some(&merged), &mut kept);
        } else {
            // This part of the split skill is new. It inherits the edited settings of the first part, except for
            // its playbooks.
            let playbooks = new.settings.pointer("/manifest/metadata/playbooks");
            take(&mut merged, "/manifest/metadata", "playbooks");
            put(&mut merged, "/manifest/metadata", "playbooks", playbooks);
        }
        for name in &names {
            if let Some(old) = parts.get(*name).filter(|old| **old != number) {
                changes.push(Change {
                    path: format!("/{name}/part"),
                    from: Some((*old).into()),
                    to: Some(number.into()),
                });
            }
        }
        let skill = assemble(&key.parse()?, proposal, &merged, &actions, &names)?;
        skills.push((number, skill));
    }
    let version = version(&skills, previous, proposal, is_version_fixed)?;
    let (manifests, mut entries) = finish(skills, previous, &version);
    let served = previous
        .bridge
        .as_ref()
        .map_or(&[][..], |file| &file.skills);
    let earlier = EarlierVersions::of(served, &entries);
    entries.extend(earlier.retained);
    Ok(Revision {
        manifests,
        bridge: BridgeFile { skills: entries },
        dropped: earlier.dropped,
        proposed: new,
        changes,
        preserved_edits: kept,
    })
}

/// The previous files in the form of a snapshot.
#[derive(Default)]
struct EditedSnapshot {
    actions: Map<String, Value>,
    /// The settings of each skill that the import was split into, by part number. `parts` maps each action to its
    /// part number.
    settings: BTreeMap<usize, Value>,
    parts: BTreeMap<String, usize>,
}

impl EditedSnapshot {
    fn of(
        key: &SkillKey,
        previous: &PreviousImport,
        new: &Snapshot,
    ) -> Result<Self, RevisionError> {
        let mut edited = Self::default();
        let entries = previous.bridge.iter().flat_map(|file| &file.skills);
        for (number, manifest) in &previous.manifests {
            let own = entries.clone();
            let own = own.filter(|it| it.key.as_str() == manifest.skill.key);
            let entry = own.min_by_key(|it| it.version.as_str() != manifest.skill.version);
            let mut part = Snapshot::of(manifest, entry)?;
            if entry.is_none() {
                // Without a bridge file, there are no bridge file edits to preserve.
                let source = previous.proposed.as_ref().unwrap_or(new);
                put(
                    &mut part.settings,
                    "",
                    "tools",
                    source.settings.get("tools"),
                );
                for (name, action) in &mut part.actions {
                    let call = source.actions.get(name).and_then(|it| it.get("call"));
                    put(action, "", "call", call);
                }
            }
            if server_section_pointer(&part.settings) != server_section_pointer(&new.settings) {
                return Err(RevisionError::OtherKind);
            }
            let names = part.actions.keys();
            edited.parts.extend(names.map(|it| (it.clone(), *number)));
            edited.actions.extend(part.actions);
            edited.settings.insert(*number, part.settings);
        }
        // Put a reimported action back into the skill (part) that contained it before, because policies refer to
        // that skill's key.
        for entry in entries {
            let number = if entry.key == *key {
                Some(1)
            } else {
                part_number(key, entry.key.as_str())
            };
            if let Some(number) = number
                && let Tools::Http(api) = &entry.tools
            {
                for name in api.actions.keys() {
                    edited.parts.entry(name.to_string()).or_insert(number);
                }
            }
        }
        Ok(edited)
    }
}

impl Snapshot {
    fn of(manifest: &SkillManifest, entry: Option<&BridgedSkill>) -> serde_json::Result<Self> {
        let tools = serde_json::to_value(entry.map(|entry| &entry.tools))?;
        let mut settings = json!({ "manifest": serde_json::to_value(manifest)?, "tools": tools });
        for (parent, field) in [
            ("/manifest", "signature"),
            ("/manifest/skill", "key"),
            ("/manifest/skill", "version"),
            ("/manifest/skill", "entryPoint"),
            ("/manifest/artifact", "digest"),
        ] {
            take(&mut settings, parent, field);
        }
        let definitions = take(&mut settings, "/manifest/metadata", "actions");
        let tools = server_section_pointer(&settings);
        let calls = take(&mut settings, &tools, "actions");
        let definitions = definitions.as_object().into_iter().flatten();
        let actions = definitions.map(|(name, definition)| {
            let mut action = json!({ "definition": definition });
            put(&mut action, "", "call", calls.get(name));
            (name.clone(), action)
        });
        Ok(Self {
            actions: actions.collect(),
            settings,
            absent: BTreeMap::new(),
        })
    }

    /// Builds the merge base when the previous proposal was not saved. It omits `EDITABLE_FIELDS`, the server
    /// settings and the playbooks, so that the merge treats their current values as edits.
    fn unreviewed(settings: &Value, actions: &Map<String, Value>) -> Self {
        let mut settings = settings.clone();
        let mut actions = actions.clone();
        let tools = server_section_pointer(&settings);
        take(&mut settings, &tools, "server");
        take(&mut settings, "/manifest/metadata", "playbooks");
        for action in actions.values_mut() {
            for field in EDITABLE_FIELDS {
                take(action, "/definition", field);
                take(action, "/call", field);
            }
        }
        Self {
            settings,
            actions,
            absent: BTreeMap::new(),
        }
    }

    /// Applies the edits between the actions of `base` and `edited` to this snapshot's actions. Edits to actions
    /// that this import omits are saved in `absent`.
    fn merge_actions(&mut self, base: &Self, mut edited: Map<String, Value>) -> Value {
        let mut proposed = base.actions.clone();
        for (name, edit) in &base.absent {
            proposed.insert(name.clone(), edit.proposed.clone());
            edited.extend(edit.edited.clone().map(|it| (name.clone(), it)));
        }
        for (name, action) in &mut self.actions {
            // An MCP tool with the same digest differs at most in ways that have no meaning.
            let digest = action.pointer("/call/digest");
            if let Some(old) = proposed.get(name)
                && digest.is_some()
                && old.pointer("/call/digest") == digest
            {
                for field in ["description", "input", "output"] {
                    let value = old.get("definition").and_then(|it| it.get(field));
                    put(action, "/definition", field, value);
                }
            }
            let merged = merge("", proposed.get(name), edited.get(name), Some(action));
            if let Some(reviewed) = merged
                .filter(|it| it != action)
                .as_ref()
                .and_then(definition)
            {
                adapt_targets(name, action, &reviewed);
            }
        }
        for (name, proposed) in &proposed {
            if !self.actions.contains_key(name) && edited.get(name) != Some(proposed) {
                let edit = Edit {
                    proposed: proposed.clone(),
                    edited: edited.get(name).cloned(),
                };
                self.absent.insert(name.clone(), edit);
            }
        }
        let [proposed, edited, new] = [proposed, edited, self.actions.clone()].map(Value::Object);
        merge("", Some(&proposed), Some(&edited), Some(&new)).unwrap_or_default()
    }
}

fn definition(action: &Value) -> Option<ActionDefinition> {
    ActionDefinition::deserialize(action.get("definition")?).ok()
}

/// Proposes the targets for the effect and the risk that the reviewer chose.
fn adapt_targets(name: &str, action: &mut Value, reviewed: &ActionDefinition) {
    let Some(proposed) = definition(action) else {
        return;
    };
    let mut adapted = ActionDefinition {
        effect: reviewed.effect,
        risk: reviewed.risk,
        ..proposed.clone()
    };
    update_targets(name, &mut adapted, &proposed);
    put(
        action,
        "",
        "definition",
        Some(&json!(ActionDefinition {
            targets: adapted.targets,
            ..proposed
        })),
    );
}

type Skill = (SkillManifest, BridgedSkill);

/// Builds the manifest and bridge file entry of one skill from `settings` and the actions in `names`.
fn assemble(
    key: &SkillKey,
    proposal: &Proposal,
    settings: &Value,
    actions: &Value,
    names: &[&str],
) -> Result<Skill, RevisionError> {
    let side = |side: &str| {
        let entries = names.iter();
        let entries =
            entries.filter_map(|name| Some((*name, actions.get(name)?.get(side)?.clone())));
        entries.collect::<Value>()
    };
    let mut skill = settings.clone();
    put(
        &mut skill,
        &server_section_pointer(settings),
        "actions",
        Some(&side("call")),
    );
    let tools: Tools = serde_json::from_value(take(&mut skill, "", "tools"))?;
    let entry = BridgedSkill {
        key: key.clone(),
        version: proposal.manifest.skill.version.parse()?,
        entry_point: entry_point(key),
        tools,
    };
    let mut manifest = take(&mut skill, "", "manifest");
    let entry_point = format!("nats:{}", entry.entry_point);
    for (parent, field, value) in [
        ("/skill", "key", json!(key)),
        ("/skill", "version", json!(entry.version)),
        ("/skill", "entryPoint", json!(entry_point)),
        ("/artifact", "digest", json!(artifact_digest(&entry.tools)?)),
        ("/metadata", "actions", side("definition")),
    ] {
        put(&mut manifest, parent, field, Some(&value));
    }
    // The reviewer may have set `personal` in the bridge file.
    let personal = entry.tools.is_personal().then_some(Value::Bool(true));
    put(
        &mut manifest,
        "/metadata",
        "personalAccounts",
        personal.as_ref(),
    );
    Ok((serde_json::from_value(manifest)?, entry))
}

fn version(
    skills: &[(usize, Skill)],
    previous: &PreviousImport,
    proposal: &Proposal,
    is_fixed: bool,
) -> Result<SkillVersion, InvalidId> {
    let proposed = &proposal.manifest.skill.version;
    let parse = |text: &str| semver::Version::parse(text).ok();
    let manifests = previous.manifests.values();
    let last = manifests.filter_map(|it| parse(&it.skill.version)).max();
    let Some(last) = last.filter(|last| !is_fixed && parse(proposed).as_ref() <= Some(last)) else {
        return proposed.parse();
    };
    let is_unchanged = skills.iter().all(|(number, (manifest, entry))| {
        // Pending calls were approved for the previous server, so a different server requires a new version.
        let mut served = previous.bridge.iter().flat_map(|file| &file.skills);
        let served = served.find(|it| it.key == entry.key);
        let old = previous.manifests.get(number);
        old.is_some_and(|old| has_same_content(old, manifest))
            && served.is_none_or(|it| is_same_server(&it.tools, &entry.tools))
    });
    if is_unchanged {
        return last.to_string().parse();
    }
    let patch = last.patch.saturating_add(1);
    format!("{}.{}.{patch}", last.major, last.minor).parse()
}

fn has_same_content(one: &SkillManifest, other: &SkillManifest) -> bool {
    one.metadata == other.metadata
        && one.artifact == other.artifact
        && one.publisher == other.publisher
        && one.compatibility == other.compatibility
        && one.skill.entry_point == other.skill.entry_point
}

/// Sets the version in the manifests and in the entries of the bridge file.
fn finish(
    skills: Vec<(usize, Skill)>,
    previous: &PreviousImport,
    version: &SkillVersion,
) -> (Vec<SkillManifest>, Vec<BridgedSkill>) {
    let mut manifests = Vec::new();
    let mut entries = Vec::new();
    for (number, (mut manifest, mut entry)) in skills {
        manifest.skill.version = version.to_string();
        entry.version = version.clone();
        // An unchanged manifest keeps its signature.
        let old = previous.manifests.get(&number);
        let old = old.filter(|old| old.skill == manifest.skill && has_same_content(old, &manifest));
        manifests.push(old.cloned().unwrap_or(manifest));
        entries.push(entry);
    }
    (manifests, entries)
}

/// Returns the JSON pointer to the section for the server kind: `/tools/http` or `/tools/mcp`.
fn server_section_pointer(settings: &Value) -> String {
    let tools = settings.get("tools").and_then(Value::as_object);
    let kind = tools.and_then(|tools| tools.keys().next());
    format!("/tools/{}", kind.map_or("", String::as_str))
}

fn take(document: &mut Value, parent: &str, field: &str) -> Value {
    let parent = document.pointer_mut(parent).and_then(Value::as_object_mut);
    parent.and_then(|it| it.remove(field)).unwrap_or_default()
}

fn put(document: &mut Value, parent: &str, field: &str, value: Option<&Value>) {
    let parent = document.pointer_mut(parent).and_then(Value::as_object_mut);
    if let Some(parent) = parent
        && let Some(value) = value
    {
        parent.insert(field.to_owned(), value.clone());
    }
}
