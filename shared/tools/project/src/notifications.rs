//! The destinations that a project defines: its `notifications`, and the `approvals` of its Slack channels.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use channels::settings::{self, Settings};
use contracts::{
    bundle::Bundle,
    canonical::Digest,
    ids::{DestinationName, WorkspaceId},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{channels::with_approvals, loaded::Project, record::Record, variables};

/// Identifies the entries that define a destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    notification: Digest,
    channel: Option<Digest>,
}

pub type Versions = BTreeMap<DestinationName, Version>;

/// Returns the destinations of the file from which a workspace's policy was applied.
pub fn applied(active: &Bundle) -> Versions {
    versions(&Record::of(active))
}

pub fn declared(project: &Project) -> Versions {
    versions(&crate::plan::declared_record(&project.file))
}

pub(crate) fn versions(record: &Record) -> Versions {
    let version = |(name, digest): (&DestinationName, &Digest)| {
        let mut channels = record.channels.iter();
        let channel = channels.find(|it| settings::principal(it.0).as_str() == name.as_str());
        let version = Version {
            notification: *digest,
            channel: channel.map(|it| *it.1),
        };
        (name.clone(), version)
    };
    record.notifications.iter().map(version).collect()
}

/// Returns an entry of the notifier's destinations file, or `None` if the project leaves that to the operator.
pub fn definition(
    project: &Project,
    name: &DestinationName,
    workspace: &WorkspaceId,
) -> Result<Option<Value>, String> {
    if let Some(written) = written(project, name) {
        return Ok(Some(written));
    }
    let channel = with_approvals(&project.file.channels).find(|it| it.0 == *name);
    channel
        .map(|it| slack_app(it.1, &project.root, workspace))
        .transpose()
}

/// Returns the fields of an entry under `notifications`, with absolute paths, unless it has only `on`.
pub fn written(project: &Project, name: &DestinationName) -> Option<Value> {
    let fields = &project.file.notifications.get(name)?.destination;
    let mut definition = Value::Object(fields.clone());
    resolve_files(&mut definition, &project.root);
    (!fields.is_empty()).then_some(definition)
}

/// Returns the files that the entries under `notifications` refer to.
pub fn files(project: &Project) -> Vec<PathBuf> {
    fn collect(settings: &Value, files: &mut Vec<PathBuf>) {
        for (name, value) in settings.as_object().into_iter().flatten() {
            match value.as_str() {
                Some(path) if name == "file" || name.ends_with("File") => files.push(path.into()),
                Some(_) | None => collect(value, files),
            }
        }
    }
    let mut files = Vec::new();
    for entry in project.file.notifications.values() {
        collect(&Value::Object(entry.destination.clone()), &mut files);
    }
    files.iter().map(|it| project.root.join(it)).collect()
}

/// The notifier needs only this one of the channels' secrets.
fn slack_app(channel: &Settings, root: &Path, workspace: &WorkspaceId) -> Result<Value, String> {
    let api_url = variables::expand(&channel.api_url, root)?;
    Ok(json!({
        "kind": "slack_app",
        "token": variables::reference(&channel.token, root)?,
        "channel": channel.approvals,
        "workspaces": [workspace],
        "apiUrl": Some(api_url.trim()).filter(|it| !it.is_empty()),
        "private": true,
    }))
}

fn resolve_files(settings: &mut Value, root: &Path) {
    for (name, value) in settings.as_object_mut().into_iter().flatten() {
        match value.as_str() {
            Some(path) if name.ends_with("File") => *value = json!(root.join(path)),
            Some(_) | None => resolve_files(value, root),
        }
    }
}
