//! An authenticated caller, and the checks of its grants.

use std::collections::BTreeSet;

use contracts::{
    facts::Actor,
    ids::WorkspaceId,
    problem::{Code, Problem},
    registry::{Grant, Operation, Role},
};
use serde_json::{Map, Value};

/// An authenticated caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    pub actor: Actor,
    /// The credential's workspace. The request cannot change it.
    pub workspace: WorkspaceId,
}

impl Principal {
    pub fn require(&self, grant: Grant) -> Result<(), Problem> {
        if grant.is_held_by(&self.actor) {
            Ok(())
        } else {
            Err(Problem::missing_grant(grant))
        }
    }

    /// Checks that the principal belongs to the workspace `global`, as operations on all workspaces require.
    pub fn require_global(&self) -> Result<(), Problem> {
        if self.workspace.is_global() {
            return Ok(());
        }
        let detail = format!(
            "the credential belongs to workspace `{}`: use a principal of the workspace `global` with the role \
             `workspace-admin`",
            self.workspace
        );
        Err(Problem::new(Code::Forbidden, detail))
    }

    /// Checks that the caller is a user in person, as operations on their own accounts require.
    pub fn require_user(&self) -> Result<(), Problem> {
        if self.actor.is_user_in_person() {
            return Ok(());
        }
        let detail = "an agent or a service cannot manage personal accounts: sign in to the console as a user";
        Err(Problem::new(Code::Forbidden, detail))
    }

    /// Checks that the principal may call `operation` with this input.
    pub fn authorize(
        &self,
        operation: &Operation,
        input: &Map<String, Value>,
    ) -> Result<(), Problem> {
        operation
            .authorize(&self.actor, input)
            .map_err(Problem::missing_grant)
    }
}

/// Returns the grants of a task token or an MCP client: the actor's custom grants, and its built-in grants limited to
/// those of an agent and to its own executions. With a wider grant, it could read results that its task has not recorded.
pub(super) fn confined_grants(actor: &Actor) -> BTreeSet<String> {
    let limit = |name: &String| {
        let Ok(grant) = name.parse::<Grant>() else {
            return Some(name.clone());
        };
        let limited = grant.own().unwrap_or(grant);
        let is_for_schedules =
            matches!(limited, Grant::ScheduleListOwn | Grant::ScheduleDisableOwn);
        (Role::Agent.grants().contains(&limited) && !is_for_schedules)
            .then(|| limited.as_str().to_owned())
    };
    actor.grants.iter().filter_map(limit).collect()
}
