//! An authenticated caller, and the checks of its grants.

use contracts::{
    facts::Actor,
    ids::WorkspaceId,
    problem::{Code, Problem},
    registry::{Grant, Operation},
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
