//! Identifies whose quota a request counts against.

use std::fmt;

use auth::principals::Principal;
use contracts::{
    ids::{PrincipalId, WorkspaceId},
    problem::{Code, Problem},
};
use serde::{Deserialize, Serialize};

/// The principal that work is counted against: the owner of the credential, even if it acts for someone else.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Key {
    pub workspace: WorkspaceId,
    pub principal: PrincipalId,
}

impl Key {
    pub fn of(caller: &Principal) -> Self {
        Self {
            workspace: caller.workspace.clone(),
            principal: caller.actor.id.clone(),
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` in workspace `{}`", self.principal, self.workspace)
    }
}

/// Returns the error for an exceeded quota. It states the delay, because the users of the CLI and of MCP clients do not
/// see `Retry-After`.
pub(super) fn exceeded(violation: &str) -> Problem {
    let detail = format!("{violation}: retry in one second");
    Problem::new(Code::RateLimited, detail)
}

#[cfg(test)]
pub(super) fn key(workspace: &str, principal: &str) -> Key {
    Key {
        workspace: workspace.parse().unwrap(),
        principal: principal.parse().unwrap(),
    }
}
