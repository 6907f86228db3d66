//! The remote MCP servers and HTTP APIs that an administrator connects in the console. The gateway lists their tools, signs
//! and installs them with the administrator's own credentials, and stores the connection for the runners.
//!
//! Nothing in a request can specify a command, a variable or a file on any machine.
//!
//! * `routes`: the HTTP endpoints; `caller`: calls the API with the request's own credentials
//! * `discovery`: validates a request, and lists the server's tools; `restrictions`: the rules that they would escape
//! * `changes`: adds and removes a connection; `publisher`: signs its tools

mod caller;
mod changes;
mod discovery;
mod publisher;
mod restrictions;
mod routes;

use std::{
    collections::BTreeSet,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use bridge::connected::Connections;
use client::api::TokenClient;
use contracts::{
    ids::{SkillKey, WorkspaceId},
    runner::Applied,
};
use shared_state::StoreError;

use self::publisher::Publisher;
pub use self::routes::routes;
use crate::session_key::SessionKey;

pub struct Settings {
    pub store: Connections,
    /// The workspace of the runners.
    pub workspace: WorkspaceId,
    /// A publisher's key, which signs the tools instead of the gateway's own if the policy trusts it.
    pub publisher_key: Option<PathBuf>,
    pub allows_private: bool,
}

pub struct Endpoint {
    store: Connections,
    workspace: WorkspaceId,
    publisher: Publisher,
    allows_private: bool,
    api: TokenClient,
    /// The skills that the project file manages.
    managed: Mutex<BTreeSet<SkillKey>>,
}

impl Endpoint {
    pub fn new(settings: Settings, api: TokenClient, key: &SessionKey) -> Arc<Self> {
        Arc::new(Self {
            store: settings.store,
            workspace: settings.workspace,
            publisher: Publisher::new(settings.publisher_key, key),
            allows_private: settings.allows_private,
            api,
            managed: Mutex::default(),
        })
    }

    /// Returns nothing for a key that was created automatically, which only the processes of one host share.
    pub fn key_fingerprints(&self) -> Option<Vec<String>> {
        let key = self.store.key();
        key.is_provided().then(|| key.fingerprints())
    }

    /// Deletes the connections whose names the project file has taken over.
    pub async fn follow(&self, applied: &Applied) -> Result<(), StoreError> {
        let tools = applied.tools.values();
        let skills = tools.flat_map(|it| it.recorded.skills.clone()).collect();
        *self.managed.lock().unwrap_or_else(PoisonError::into_inner) = skills;
        let mut tools = applied.tools.clone();
        // Until then, calls are still planned for the connection.
        tools.retain(|_, it| it.installed.contains(&it.recorded.version));
        if tools.is_empty() {
            return Ok(());
        }
        for name in self.store.names().await? {
            if tools.contains_key(&name) {
                self.store.delete(&name, None).await?;
            }
        }
        Ok(())
    }

    fn is_managed(&self, skill: &SkillKey) -> bool {
        let managed = self.managed.lock().unwrap_or_else(PoisonError::into_inner);
        managed.contains(skill)
    }
}
