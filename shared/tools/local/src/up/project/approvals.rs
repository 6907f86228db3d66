//! A Slack channel's `approvals`: generates the notifier's destination, and intake's file of linked users.

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::Context as _;
use client::{
    failure::Failure,
    secrets::{random_secret, write_private, write_private_json},
};
use contracts::ids::WorkspaceId;
use project::{
    channels::{Channels, token_reference, with_approvals},
    loaded::Project,
};
use serde_json::{Value, json};

use crate::up::directory::{Directory, Settings};

const FILE: &str = "votes.json";
const SECRET_FILE: &str = "votes.secret";

/// Returns intake's Slack file: the operator's or, for a project, one in which nobody is linked yet.
pub(in crate::up) fn prepare(
    directory: &Directory,
    settings: &Settings,
) -> anyhow::Result<Option<PathBuf>> {
    if settings.slack.is_some() || !directory.project_notices().exists() {
        return Ok(settings.slack.clone());
    }
    write_private(
        &directory.run().join(SECRET_FILE),
        random_secret().as_bytes(),
    )
    .context("cannot write the secret for votes")?;
    link_voters(directory, &settings.workspace, &Channels::new())?;
    Ok(Some(directory.run().join(FILE)))
}

/// Returns the secret with which channels pass clicks to intake, unless intake reads the operator's file.
pub(super) fn secret(directory: &Directory) -> Result<Option<String>, Failure> {
    if Settings::read(directory.root())?.slack.is_some() {
        return Ok(None);
    }
    Ok(outbound::secret::read(&directory.run().join(SECRET_FILE)).ok())
}

pub(super) fn link_voters(
    directory: &Directory,
    workspace: &WorkspaceId,
    resolved: &Channels,
) -> anyhow::Result<()> {
    let users: BTreeMap<_, _> = with_approvals(resolved)
        .flat_map(|it| &it.1.users)
        .collect();
    // Slack receives the replies to clicks on a subdomain of its API.
    let origin = with_approvals(resolved)
        .next()
        .map(|it| it.1.api_url.replace("https://slack", "https://hooks.slack"));
    let document = json!({
        "signingSecretFile": SECRET_FILE,
        "relayed": true,
        "teamId": [],
        "users": { workspace.as_str(): users },
        "responseOrigin": origin,
        "private": true,
    });
    write_private_json(&directory.run().join(FILE), &document)
        .context("cannot write the users who vote in Slack")
}

/// Adds to the content of the notifier's file.
pub(super) fn add_destinations(
    document: &mut Value,
    project: &Project,
    workspace: &WorkspaceId,
) -> Result<(), Failure> {
    let Some(Value::Object(destinations)) = document.get_mut("destinations") else {
        unreachable!("the document is generated")
    };
    let resolved = project.channels()?;
    for ((name, written), (_, channel)) in
        with_approvals(&project.file.channels).zip(with_approvals(&resolved))
    {
        let destination = json!({
            "kind": "slack_app",
            "token": token_reference(written, &project.root).map_err(Failure::Usage)?,
            "channel": channel.approvals,
            "workspaces": [workspace],
            "apiUrl": channel.api_url,
            "private": true,
        });
        destinations.entry(name.as_str()).or_insert(destination);
    }
    Ok(())
}
