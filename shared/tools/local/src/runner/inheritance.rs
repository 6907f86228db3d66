//! Builds the server of a tool with `inherit` for each of the owner's clients.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bridge::{
    file::McpServer,
    mcp::local_clients::{LocalClients, Unstartable},
};
use contracts::ids::{Fingerprint, SkillKey};
use project::tools::{
    inheritance::{LocalClient, Withheld},
    skills::Unresolved,
};

use super::{
    Settings,
    copy::{Match, Remembered},
};
use crate::{local_clients::Clients, skill_project::AWS_CREDENTIALS};

/// What all inheriting tools of a runner have in common.
#[derive(Clone)]
pub(super) struct Inheritance {
    root: PathBuf,
    /// Absent unless `up` has started the runner.
    clients: Option<Clients>,
    withholds_aws: bool,
    /// It only grows, because a tool keeps running while the project file is invalid or lacks it.
    withheld: Arc<Mutex<Withheld>>,
}

struct InheritingTool {
    name: SkillKey,
    entry: Box<Unresolved>,
    common: Inheritance,
}

impl Inheritance {
    pub fn new(settings: &Settings) -> Self {
        let directory = settings.file.with_file_name(".");
        Self {
            root: directory.canonicalize().unwrap_or(directory),
            clients: settings.data.as_deref().map(Clients::of),
            withholds_aws: settings.withholds_aws,
            withheld: Arc::default(),
        }
    }

    pub fn withheld(&self) -> MutexGuard<'_, Withheld> {
        self.withheld.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None` if the tool does not inherit.
    pub fn of_tool(&self, name: &SkillKey, source: &Match) -> Option<Arc<dyn LocalClients>> {
        let Some(Remembered::Unresolved(entry)) = &source.remembered else {
            return None;
        };
        if entry.tool().inherit.is_off() {
            return None;
        }
        Some(Arc::new(InheritingTool {
            name: name.clone(),
            entry: entry.clone(),
            common: self.clone(),
        }))
    }
}

impl InheritingTool {
    fn server_for(&self, mut client: LocalClient) -> Result<McpServer, String> {
        if self.common.withholds_aws {
            let storage = LocalClient::of_process().environment;
            let is_storages = |name: &String, value: &String| {
                AWS_CREDENTIALS.contains(&name.as_str()) && storage.get(name) == Some(value)
            };
            client
                .environment
                .retain(|name, value| !is_storages(name, value));
        }
        let entry = self.entry.entry(&self.name, &self.common.root);
        let server = entry.server_for(&client, &self.common.withheld());
        server.map_err(|it| it.message)
    }
}

impl LocalClients for InheritingTool {
    fn server(&self, client: Option<&Fingerprint>) -> Result<McpServer, Unstartable> {
        if let Some((clients, id)) = self.common.clients.as_ref().zip(client) {
            let values = clients.read(id).ok_or(Unstartable::ClientExpired)?;
            return self.server_for(values).map_err(Unstartable::Incomplete);
        }
        let entry = self.entry.entry(&self.name, &self.common.root);
        entry
            .server_without_client()
            .map_err(|it| Unstartable::Incomplete(it.message))
    }

    fn server_for_listing(&self) -> Result<McpServer, String> {
        self.server_for(LocalClient::of_process())
    }

    fn has_exited(&self, client: &Fingerprint) -> bool {
        self.common
            .clients
            .as_ref()
            .is_none_or(|it| it.has_exited(client))
    }
}
