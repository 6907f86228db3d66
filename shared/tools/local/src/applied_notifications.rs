//! Gives the notifier the destinations of a project.
//!
//! Their addresses and secrets come from this host's copy, and only if it has the applied version. Neither an API token
//! nor an edit of the copy is therefore enough to redirect notifications.

mod remembered;

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use auth::watched::Stamp;
use contracts::{
    canonical::Digest,
    ids::{DestinationName, WorkspaceId},
    operations::health::ReplicaStatus,
};
use domain::catalogue::ActivePolicy;
use edge::{
    config::{Config, ProjectLocation},
    replica,
    serve::Work,
};
use host::process::Host;
use notifier::{
    available::{ProjectCopy, ProjectDestinations},
    destinations::ValidatedDestination,
};
use project::{
    loaded::Project,
    notifications::{self, Version, Versions},
};
use serde_json::Value;
use tokio::{sync::Mutex, task::spawn_blocking, time::Instant};

use self::remembered::Remembered;

struct AppliedNotifications {
    host: Arc<Host>,
    location: ProjectLocation,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The hash of the policy from which `applied` was read.
    policy: Option<Digest>,
    applied: Versions,
    /// The applied destinations that the copy does not have yet, or that lack a secret.
    missing: Versions,
    /// A destination stays here while it is applied, even if the copy moves ahead.
    found: ProjectDestinations,
    copy: Option<Loaded>,
    remembered: Remembered,
}

struct Loaded {
    stamp: Option<Stamp>,
    project: Project,
    versions: Versions,
}

/// Starts the notifier.
#[expect(clippy::unused_async, reason = "all services share this signature")]
pub async fn start(host: Arc<Host>, config: Config) -> anyhow::Result<Work> {
    let copy = config.project.clone().map(|location| {
        let state = Mutex::new(State {
            remembered: Remembered::read(location.state.clone()),
            ..State::default()
        });
        Arc::new(AppliedNotifications {
            host: Arc::clone(&host),
            location,
            state,
        })
    });
    if let Some(copy) = copy.clone() {
        tokio::spawn(copy.check_in());
    }
    notifier::start_with(host, &config, copy.map(|it| it as Arc<dyn ProjectCopy>))
}

#[async_trait]
impl ProjectCopy for AppliedNotifications {
    fn workspace(&self) -> &WorkspaceId {
        &self.location.workspace
    }

    async fn destinations(&self, applied: &ActivePolicy) -> ProjectDestinations {
        let mut state = self.state.lock().await;
        let before = state.reasons();
        if state.policy != Some(applied.hash) {
            state.follow(applied);
        }
        if !state.missing.is_empty() {
            self.reload(&mut state).await;
            state.find_missing(&self.location);
        }
        if state.reasons() != before {
            self.report(&state).await;
        }
        state.found.clone()
    }
}

impl AppliedNotifications {
    /// The log has one status for each destination, which cannot show that only this replica lacks it.
    async fn report(&self, state: &State) {
        let status = ReplicaStatus {
            missing_destinations: Some(state.reasons()),
            ..notifier::describe_replica()
        };
        let status = replica::with_invalid_files(status);
        replica::send(&self.host, self.workspace(), Some(&status)).await;
    }

    async fn check_in(self: Arc<Self>) {
        let host = &self.host;
        while !host.shutdown.is_cancelled() {
            if let Ok(catalogue) = host.catalogue.catalogue_since(Instant::now()).await {
                if let Some(applied) = catalogue.active_policy(self.workspace()) {
                    self.destinations(applied).await;
                }
                self.report(&*self.state.lock().await).await;
            }
            replica::pause(host).await;
        }
        replica::send(host, self.workspace(), None).await;
    }

    async fn reload(&self, state: &mut State) {
        let file = self.location.file.clone();
        let stamp = Stamp::of(&file);
        if state.copy.as_ref().is_some_and(|it| it.stamp == stamp) {
            return;
        }
        // A large API takes seconds.
        let loaded = spawn_blocking(move || Project::load(&file)).await;
        state.copy = loaded.ok().and_then(Result::ok).map(|project| Loaded {
            stamp,
            versions: notifications::declared(&project),
            project,
        });
    }
}

impl State {
    /// Returns why each unusable destination is so.
    fn reasons(&self) -> BTreeMap<DestinationName, String> {
        let found = self.found.iter();
        found
            .filter_map(|(name, it)| Some((name.clone(), it.as_ref().err()?.clone())))
            .collect()
    }

    fn follow(&mut self, active: &ActivePolicy) {
        let applied = notifications::applied(&active.bundle);
        let is_unchanged = |name: &DestinationName| self.applied.get(name) == applied.get(name);
        let mut missing = applied.clone();
        missing.retain(|name, _| !is_unchanged(name) || self.missing.contains_key(name));
        self.found.retain(|name, _| is_unchanged(name));
        self.remembered.keep(&applied);
        self.missing = missing;
        self.applied = applied;
        self.policy = Some(active.hash);
    }

    fn find_missing(&mut self, location: &ProjectLocation) {
        let root = std::path::absolute(location.file.with_file_name(".")).unwrap_or_default();
        for (name, version) in self.missing.clone() {
            let definition = self.definition(&name, version, &location.workspace);
            if let Ok(Some(definition)) = &definition {
                self.remembered.add(&name, version, definition);
            }
            let open = |it: Value| ValidatedDestination::new(&it, &root).map(Arc::new);
            let destination = definition.and_then(|it| it.map(open).transpose());
            if destination.is_ok() {
                self.missing.remove(&name);
            }
            match destination.transpose() {
                Some(found) => self.found.insert(name, found),
                None => self.found.remove(&name),
            };
        }
    }

    /// Returns `None` if the project leaves the destination to the operator.
    fn definition(
        &self,
        name: &DestinationName,
        version: Version,
        workspace: &WorkspaceId,
    ) -> Result<Option<Value>, String> {
        let problem = match &self.copy {
            Some(copy) if copy.versions.get(name) == Some(&version) => {
                return notifications::definition(&copy.project, name, workspace);
            }
            Some(_) => {
                "the notifier's copy of the project file has another version of it: update that copy"
            }
            // The cause can quote the file, which may contain a secret.
            None => {
                "the notifier's copy of the project is missing or invalid: run `controlplane check` on it"
            }
        };
        let remembered = self.remembered.get(name).cloned();
        remembered.map(Some).ok_or_else(|| problem.to_owned())
    }
}
