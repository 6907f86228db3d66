//! Decisions about a user's own accounts at tools.

use contracts::{
    connection::{AllowedHost, Connection, HOSTS_MAX},
    event::Event,
    events::{RULES_VERSION, principal::ConnectionChanged},
    facts::Actor,
    ids::{ConnectionId, PrincipalId, SkillKey, WorkspaceId},
    time::Timestamp,
};

use super::{PrincipalHistory, directory::Directory};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error("`{0}` has been revoked")]
    Revoked(PrincipalId),
    #[error("you have no account connected to `{0}`: connect one first")]
    NotConnected(SkillKey),
    #[error("at most {HOSTS_MAX} hosts can use one account: remove some first")]
    TooManyHosts,
}

/// A credential that a bridge has stored.
#[derive(Debug, Clone)]
pub struct NewCredential {
    pub id: ConnectionId,
    pub account: Option<String>,
}

/// A request to change the connection of `user` to `skill`.
#[derive(Debug, Clone, Copy)]
pub struct Change<'a> {
    pub user: &'a PrincipalId,
    pub skill: &'a SkillKey,
    pub by: &'a Actor,
    pub now: Timestamp,
}

impl Change<'_> {
    /// Replaces the credential, if there is a new one, and allows `hosts` besides the earlier ones.
    pub fn add(
        self,
        history: &PrincipalHistory,
        credential: Option<&NewCredential>,
        hosts: &[AllowedHost],
    ) -> Result<Vec<Event>, Rejection> {
        if history.revoked.is_some() {
            return Err(Rejection::Revoked(self.user.clone()));
        }
        let current = history.connections.get(self.skill);
        let mut connection = match credential {
            Some(new) if current.is_none_or(|it| it.id != new.id) => Connection {
                id: new.id,
                account: new.account.clone(),
                hosts: current.map(|it| it.hosts.clone()).unwrap_or_default(),
                connected_at: self.now,
            },
            Some(_) | None => current
                .cloned()
                .ok_or_else(|| Rejection::NotConnected(self.skill.clone()))?,
        };
        for host in hosts {
            connection.hosts.retain(|it| it.id != host.id);
            connection.hosts.push(host.clone());
        }
        if connection.hosts.len() > HOSTS_MAX {
            return Err(Rejection::TooManyHosts);
        }
        connection.hosts.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(self.set(history, Some(connection)))
    }

    pub fn remove_host(self, history: &PrincipalHistory, host: &PrincipalId) -> Vec<Event> {
        let mut connection = history.connections.get(self.skill).cloned();
        if let Some(connection) = &mut connection {
            connection.hosts.retain(|it| it.id != *host);
        }
        self.set(history, connection)
    }

    pub fn revoke(self, history: &PrincipalHistory) -> Vec<Event> {
        self.set(history, None)
    }

    fn set(self, history: &PrincipalHistory, connection: Option<Connection>) -> Vec<Event> {
        if history.connections.get(self.skill) == connection.as_ref() {
            return Vec::new();
        }
        let event = ConnectionChanged {
            principal_id: self.user.clone(),
            skill: self.skill.clone(),
            connection,
            by: self.by.clone(),
            changed_at: self.now,
            rules: RULES_VERSION,
        };
        vec![event.into()]
    }
}

impl Directory {
    pub fn connection(
        &self,
        workspace: &WorkspaceId,
        user: &PrincipalId,
        skill: &SkillKey,
    ) -> Option<&Connection> {
        self.get(workspace, user)?.history.connections.get(skill)
    }

    /// Identifies the principal that currently has this name.
    pub fn host(&self, workspace: &WorkspaceId, id: &PrincipalId) -> AllowedHost {
        AllowedHost {
            id: id.clone(),
            name_since: self.get(workspace, id).and_then(|it| it.name_since),
        }
    }
}
