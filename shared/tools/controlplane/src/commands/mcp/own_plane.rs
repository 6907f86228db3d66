//! The control plane of a stdio server, as far as its data directory is on this machine.

use std::{path::PathBuf, time::Duration};

use bridge::file::Root;
use client::{
    api::{Api, ApiTransport},
    failure::Failure,
};
use contracts::{ids::SkillKey, registry::Role};
use local::{
    local_clients::{Clients, OwnClient},
    up::{background::START_TIMEOUT, project::unavailable},
};
use mcp::local::{LocalPlane, Shared, Task};
use ops::doctor::runners;
use terminal::session::GlobalArgs;

/// An answer does not wait longer for its explanation.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct OwnPlane {
    global: GlobalArgs,
    client: OwnClient,
}

impl OwnPlane {
    pub fn new(global: &GlobalArgs) -> Self {
        Self {
            global: global.clone(),
            client: OwnClient::default(),
        }
    }

    fn data(&self) -> PathBuf {
        self.global.context_sibling("")
    }

    async fn reported_problem(&self, skill: &SkillKey) -> Option<String> {
        let admin = Api::new(
            &self.global.context().ok()?,
            Role::Admin.as_str(),
            ApiTransport::Http,
        )
        .ok()?;
        let runners = runners::list(&admin).await?;
        let mut states = runners.iter().filter_map(|it| it.tools.get(skill));
        states
            .find(|it| it.state.needs_attention())?
            .describe(skill)
    }
}

impl LocalPlane for OwnPlane {
    /// The server keeps running after a failure, because its client would not start it again.
    fn start(&self) -> Task<'_, ()> {
        Box::pin(async {
            if let Err(failure) = crate::on_demand::start(&self.global, START_TIMEOUT).await {
                self.global.screen().failure(&failure);
            }
        })
    }

    fn inherits(&self) -> bool {
        Clients::of(&self.data()).are_needed()
    }

    fn share(&self, roots: Vec<Root>) -> Result<Shared, Failure> {
        let clients = Clients::of(&self.data());
        Ok(Shared {
            environment: clients.environment_id(roots.clone())?,
            key: self.client.share(&clients, roots)?,
        })
    }

    fn announced_name(&self, skill: &SkillKey) -> Option<String> {
        desktop::server::announced_name(&self.global.context_file(), skill)
    }

    fn diagnose<'a>(&'a self, skill: &'a SkillKey) -> Task<'a, Option<String>> {
        Box::pin(async {
            if let Some(problem) = unavailable::saved_problems(&self.data()).remove(skill) {
                return Some(problem);
            }
            tokio::time::timeout(DIAGNOSIS_TIMEOUT, self.reported_problem(skill))
                .await
                .ok()?
        })
    }
}
