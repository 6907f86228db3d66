//! A version of the project that is known to work on this machine: its plan, its servers and its destinations.

use std::{collections::BTreeMap, path::Path};

use anyhow::Context as _;
use client::{failure::Failure, secrets::write_private_json};
use contracts::{ids::SkillKey, pointer};
use host::clock::{Ambient as _, System};
use journal::format_error_chain;
use notifier::destinations::{Destinations, InvalidFile};
use project::{
    channels::with_approvals, loaded::Project, plan::Plan, source::Problem, tools::skills::Server,
    workspace::Workspace,
};
use serde_json::{Map, Value, json};

use crate::up::directory::Directory;

pub struct Prepared {
    pub plan: Plan,
    pub(super) servers: BTreeMap<SkillKey, Server>,
    /// The content of the notifier's destinations file.
    pub(super) destinations: Value,
}

impl Prepared {
    /// `has_own_destinations` is true if `--notices` specifies the notifier's file.
    pub fn new(
        project: &Project,
        workspace: &Workspace,
        has_own_destinations: bool,
    ) -> Result<Self, Failure> {
        let plan = Plan::new(project, workspace)?;
        project::examples::verify(project, &plan, System.now())?;
        Ok(Self {
            servers: servers(project, &plan)?,
            destinations: destinations(project, has_own_destinations, Checked::Everything)?,
            plan,
        })
    }
}

/// Fails if a variable, a secret or a directory is missing.
pub fn servers(project: &Project, plan: &Plan) -> Result<BTreeMap<SkillKey, Server>, Failure> {
    project.channels()?;
    let mut servers = BTreeMap::new();
    let mut problems = Vec::new();
    for (entry, skills) in project.entries().zip(plan.tools.values()) {
        if !entry.has_server() {
            continue;
        }
        match entry.server(skills) {
            Ok(server) => drop(servers.insert(entry.name.clone(), server)),
            Err(problem) => problems.push(problem),
        }
    }
    if problems.is_empty() {
        Ok(servers)
    } else {
        Err(project.source.failure(&problems))
    }
}

pub(super) fn no_destinations() -> Value {
    json!({ "destinations": {} })
}

/// What to check in the destinations of notifications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checked {
    /// Only what does not depend on this machine.
    Fields,
    Everything,
}

pub fn destinations(
    project: &Project,
    has_own_destinations: bool,
    checked: Checked,
) -> Result<Value, Failure> {
    let mut all = Map::new();
    for (name, notification) in &project.file.notifications {
        let mut destination = Value::Object(notification.destination.clone());
        resolve_files(&mut destination, &project.root);
        let result = match (notification.destination.is_empty(), has_own_destinations) {
            (true, true) => continue,
            (true, false)
                if checked == Checked::Fields
                    || with_approvals(&project.file.channels).any(|it| it.0 == *name) =>
            {
                continue;
            }
            (true, false) => Err("set `kind` and the other fields of its destination".to_owned()),
            (false, true) => Err(
                "`--notices` defines the destinations: keep only `on`, or pass `--notices off`"
                    .to_owned(),
            ),
            (false, false) => validate(
                &json!({ "destinations": { name.as_str(): destination } }),
                checked,
            )?,
        };
        if let Err(message) = result {
            let at = pointer::join("/notifications", name.as_str());
            return Err(project.source.failure(&[Problem::new(
                at,
                format!("notification `{name}`: {message}"),
            )]));
        }
        all.insert(name.to_string(), destination);
    }
    Ok(json!({ "destinations": all }))
}

/// Makes the paths absolute, because the notifier's file is in another directory.
fn resolve_files(settings: &mut Value, root: &Path) {
    for (name, value) in settings.as_object_mut().into_iter().flatten() {
        match value.as_str() {
            Some(path) if name.ends_with("File") => *value = json!(root.join(path)),
            Some(_) | None => resolve_files(value, root),
        }
    }
}

/// Returns the notifier's objection to a destinations file, without the path of that file.
fn validate(document: &Value, checked: Checked) -> anyhow::Result<Result<(), String>> {
    let file = tempfile::Builder::new().suffix(".json").tempfile()?;
    serde_json::to_writer(&file, document)?;
    let error = match Destinations::open(Some(file.path())) {
        Err(error)
            if checked == Checked::Everything || matches!(error, InvalidFile::Malformed { .. }) =>
        {
            error
        }
        Ok(_) | Err(_) => return Ok(Ok(())),
    };
    let text = format_error_chain(&error);
    let cause = text.split_once("`: ").map_or(text.as_str(), |it| it.1);
    Ok(Err(cause
        .split(" at line ")
        .next()
        .unwrap_or(cause)
        .to_owned()))
}

pub(super) fn save_destinations(directory: &Directory, document: &Value) -> Result<(), Failure> {
    let file = directory.project_notices();
    if client::secrets::read_json(&file)
        .is_ok_and(|it: Option<Value>| it.as_ref() == Some(document))
    {
        return Ok(());
    }
    directory.create_project()?;
    Ok(write_private_json(&file, document)
        .with_context(|| format!("cannot write `{}`", file.display()))?)
}
