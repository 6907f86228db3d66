//! A version of the project that is known to work on this machine: its plan, its servers and its destinations.

use std::collections::BTreeMap;

use client::failure::Failure;
use contracts::{
    ids::{DestinationName, SkillKey},
    pointer,
};
use host::clock::{Ambient as _, System};
use notifier::destinations::{ValidatedDestination, check_fields};
use project::{
    channels::with_approvals, loaded::Project, notifications, plan::Plan, source::Problem,
    tools::skills::Server, workspace::Workspace,
};

pub struct Prepared {
    pub plan: Plan,
    pub(super) servers: BTreeMap<SkillKey, Server>,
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
        let servers = servers(project, &plan)?;
        check_destinations(project, has_own_destinations, Checked::Everything)?;
        Ok(Self { plan, servers })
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

/// What to check in the destinations of notifications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checked {
    /// Only what does not depend on this machine.
    Fields,
    Everything,
}

/// Fails if the notifier would reject an entry under `notifications`.
pub fn check_destinations(
    project: &Project,
    has_own_destinations: bool,
    checked: Checked,
) -> Result<(), Failure> {
    for name in project.file.notifications.keys() {
        let is_implied = || with_approvals(&project.file.channels).any(|it| it.0 == *name);
        let result = match (notifications::written(project, name), has_own_destinations) {
            (None, true) => Ok(()),
            (None, false) if checked == Checked::Fields || is_implied() => Ok(()),
            (None, false) => Err("set `kind` and the other fields of its destination".to_owned()),
            (Some(_), true) => Err(
                "`--notices` defines the destinations: keep only `on`, or pass `--notices off`"
                    .to_owned(),
            ),
            (Some(written), false) if checked == Checked::Fields => check_fields(&written),
            (Some(written), false) => ValidatedDestination::new(&written, &project.root).map(drop),
        };
        result.map_err(|message| invalid_destination(project, name, &message))?;
    }
    Ok(())
}

fn invalid_destination(project: &Project, name: &DestinationName, message: &str) -> Failure {
    let at = pointer::join("/notifications", name.as_str());
    let problem = Problem::new(at, format!("notification `{name}`: {message}"));
    project.source.failure(&[problem])
}
