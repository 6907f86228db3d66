//! The destinations that a workspace can use: those of the operator's file, and then those of its project file.

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use contracts::{
    ids::{DestinationName, WorkspaceId},
    notice::{Destination, DestinationState},
    time::Timestamp,
};
use domain::catalogue::{ActivePolicy, Catalogue};

use crate::{
    destinations::{DestinationMap, Destinations, ValidatedDestination},
    send::SendError,
};

/// Each destination of the applied project file, or why this notifier cannot use it.
pub type ProjectDestinations = BTreeMap<DestinationName, Result<Arc<ValidatedDestination>, String>>;

/// This host's copy of a project. The log records only the digests of its destinations, never their addresses.
#[async_trait]
pub trait ProjectCopy: Send + Sync {
    fn workspace(&self) -> &WorkspaceId;

    async fn destinations(&self, applied: &ActivePolicy) -> ProjectDestinations;
}

pub(crate) struct Definitions {
    pub file: Destinations,
    pub project: Option<Arc<dyn ProjectCopy>>,
}

pub(crate) struct Available {
    file: Arc<DestinationMap>,
    project: ProjectDestinations,
}

impl Definitions {
    pub async fn available(&self, workspace: &WorkspaceId, catalogue: &Catalogue) -> Available {
        let copy = self.project.as_ref();
        let copy = copy.filter(|it| it.workspace() == workspace);
        let project = match copy.zip(catalogue.active_policy(workspace)) {
            Some((copy, applied)) => copy.destinations(applied).await,
            None => ProjectDestinations::new(),
        };
        Available {
            file: self.file.current(),
            project,
        }
    }
}

impl Available {
    pub fn get(&self, name: &DestinationName) -> Option<&ValidatedDestination> {
        let in_project = || self.project.get(name)?.as_ref().ok();
        self.file.get(name).or_else(in_project).map(AsRef::as_ref)
    }

    /// A destination that is temporarily unusable may have posted messages.
    pub fn may_have_slack_app(&self) -> bool {
        let is_app = |it: &Arc<ValidatedDestination>| it.is_slack_app();
        let mut in_project = self.project.values();
        self.file.values().any(is_app) || in_project.any(|it| it.as_ref().map_or(true, is_app))
    }

    /// Returns the name for a metric. Unknown names are caller-supplied, so they share one series.
    pub fn label<'a>(&self, name: &'a DestinationName) -> &'a str {
        if self.file.contains_key(name) || self.project.contains_key(name) {
            name.as_str()
        } else {
            "(unknown)"
        }
    }

    /// Returns the status of a destination after a delivery, if there was one.
    pub fn status(
        &self,
        name: &DestinationName,
        failed: Option<&SendError>,
        now: Timestamp,
    ) -> Destination {
        let configured = self.get(name);
        let (state, error) = match (configured, failed) {
            (None, _) => (DestinationState::Unknown, Some(self.why_missing(name))),
            (Some(_), Some(failed)) => (DestinationState::Failing, Some(failed.to_string())),
            (Some(_), None) => (DestinationState::Ready, None),
        };
        Destination {
            name: name.clone(),
            kind: configured.map(ValidatedDestination::kind),
            state,
            error,
            since: now,
        }
    }

    fn why_missing(&self, name: &DestinationName) -> String {
        match self.project.get(name) {
            Some(Err(reason)) => reason.clone(),
            Some(Ok(_)) | None => "no destination with this name is configured in the operator's destinations file, or in \
                the notifier's copy of the project"
                .to_owned(),
        }
    }
}
