//! The creation of a workspace. A workspace can also exist without this record, because the principals file or an
//! identity provider introduced it.

use std::sync::Arc;

use contracts::{
    event::Event,
    events::workspace::WorkspaceCreated,
    ids::WorkspaceId,
    operations::workspace::WorkspaceSummary,
    principal::PrincipalSource,
    record::{Head, RecordedEvent},
};

use crate::catalogue::Catalogue;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct WorkspaceCreation {
    pub head: Option<Head>,
    pub created: Option<Arc<WorkspaceCreated>>,
}

/// The workspace exists, and the request does not repeat the one that created it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Exists;

impl WorkspaceCreation {
    #[must_use]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        if let Event::WorkspaceCreated(event) = &recorded.event {
            self.created = Some(Arc::clone(event));
        }
        self.head = Some(recorded.head());
        self
    }
}

/// Creates a workspace, unless it `is_in_use` already. Appends nothing if it was created with the same administrator
/// and token.
pub fn create(
    state: &WorkspaceCreation,
    requested: WorkspaceCreated,
    is_in_use: bool,
) -> Result<Vec<Event>, Exists> {
    let is_repeated = |created: &WorkspaceCreated| {
        created.admin_id == requested.admin_id
            && created.admin_token_hash == requested.admin_token_hash
    };
    match &state.created {
        Some(created) if is_repeated(created) => Ok(Vec::new()),
        None if !is_in_use => Ok(vec![requested.into()]),
        Some(_) | None => Err(Exists),
    }
}

pub fn summary(catalogue: &Catalogue, name: &WorkspaceId) -> WorkspaceSummary {
    let created = catalogue.workspaces().get(name).and_then(Option::as_ref);
    let entries = catalogue.principals().in_workspace(name);
    let accounts = entries.filter_map(|(_, entry)| entry.history.active());
    let local = accounts.filter(|it| it.source != PrincipalSource::Provider);
    WorkspaceSummary {
        name: name.clone(),
        principal_count: local.count() as u64,
        has_policy: catalogue.active_policy(name).is_some(),
        created_at: created.map(|it| it.created_at),
        created_by: created.map(|it| it.by.id.clone()),
    }
}
