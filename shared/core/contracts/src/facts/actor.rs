//! The principal that performs an action.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{PrincipalId, TaskId};

/// The principal that performed an action, with the grants it held at that time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Actor {
    #[serde(rename = "type")]
    pub kind: ActorType,
    pub id: PrincipalId,
    pub grants: BTreeSet<String>,
    /// The principal that acted on behalf of this one using the `act-as` grant, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub via: Option<PrincipalId>,
    /// Present if `id` or `via` previously belonged to a revoked principal: the catalog sequence at which the name
    /// was last reassigned. It distinguishes this actor from earlier ones with the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_since: Option<u64>,
    /// Present if the actor used a task token. `id` is then the agent, and `via` is the host that opened the task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<TaskScope>,
    /// Present if the user `id` signed in to an MCP client: the client's name for itself. The actor is then an agent
    /// that acts for that user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
}

impl Actor {
    /// Returns `id`, and `via` if present.
    pub fn names(&self) -> impl Iterator<Item = &PrincipalId> {
        std::iter::once(&self.id).chain(&self.via)
    }

    /// Returns whether `name` is one of [`Self::names`]. A host may write a person's address in another letter case than
    /// the identity provider does.
    pub fn is_named(&self, name: &PrincipalId) -> bool {
        self.names()
            .any(|it| it.as_str().eq_ignore_ascii_case(name.as_str()))
    }

    /// Returns whether work that `requester` requested belongs to this caller. If one principal acted on behalf of
    /// another, it belongs to both. It does not belong to a later principal with the same name, or to the token
    /// of another task.
    pub fn owns(&self, requester: &Self) -> bool {
        let task_id = |actor: &Self| actor.task.map(|it| it.id);
        requester.names().any(|name| *name == self.id)
            && requester.name_since >= self.name_since
            && (self.task.is_none() || task_id(self) == task_id(requester))
    }

    /// Returns the principal that sent the request: `via` if it acted on behalf of another principal, and otherwise
    /// `id`. The requests of a task are sent by its agent.
    pub fn acting_principal(&self) -> &PrincipalId {
        if self.task.is_some() {
            return &self.id;
        }
        self.via.as_ref().unwrap_or(&self.id)
    }

    /// Returns whether this is a user in person, and not a client, agent or host that acts for one.
    pub fn is_user_in_person(&self) -> bool {
        self.kind == ActorType::User && self.via.is_none() && self.client.is_none()
    }

    /// Returns `id` if another principal acted on its behalf.
    pub fn on_behalf_of(&self) -> Option<&PrincipalId> {
        self.via.as_ref().map(|_| &self.id)
    }

    /// Returns whether both actors are the same person, or one is acting on behalf of the other.
    pub fn shares_principal_with(&self, other: &Self) -> bool {
        self.names().any(|name| other.names().any(|it| it == name))
    }
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum ActorType {
    User,
    Service,
    /// An AI agent. Agents can never approve.
    Agent,
}

/// The task that a credential is limited to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TaskScope {
    pub id: TaskId,
    /// The number of the subtask, starting at 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subtask: Option<u32>,
}
