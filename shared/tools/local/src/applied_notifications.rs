//! Gives the notifier the destinations of a project.
//!
//! Their addresses and secrets come from this host's copy, and only if it has the applied version. Neither an API token
//! nor an edit of the copy is therefore enough to redirect notifications.

use std::sync::Arc;

use async_trait::async_trait;
use auth::watched::Stamp;
use contracts::{
    canonical::Digest,
    ids::{DestinationName, WorkspaceId},
};
use domain::catalogue::ActivePolicy;
use edge::{
    config::{Config, ProjectLocation},
    serve::Work,
};
use host::process::Host;
use notifier::{
    available::{ProjectCopy, ProjectDestinations},
    destinations::ValidatedDestination,
};
use project::{
    loaded::Project,
    notifications::{self, Versions},
};
use tokio::{sync::Mutex, task::spawn_blocking};

struct AppliedNotifications {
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
        let state = Mutex::default();
        Box::new(AppliedNotifications { location, state }) as Box<dyn ProjectCopy>
    });
    notifier::start_with(host, &config, copy)
}

#[async_trait]
impl ProjectCopy for AppliedNotifications {
    fn workspace(&self) -> &WorkspaceId {
        &self.location.workspace
    }

    async fn destinations(&self, applied: &ActivePolicy) -> ProjectDestinations {
        let mut state = self.state.lock().await;
        if state.policy != Some(applied.hash) {
            state.follow(applied);
        }
        if !state.missing.is_empty() {
            self.reload(&mut state).await;
            state.find_missing(self.workspace());
        }
        state.found.clone()
    }
}

impl AppliedNotifications {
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
    fn follow(&mut self, active: &ActivePolicy) {
        let applied = notifications::applied(&active.bundle);
        let is_unchanged = |name: &DestinationName| self.applied.get(name) == applied.get(name);
        let mut missing = applied.clone();
        missing.retain(|name, _| !is_unchanged(name) || self.missing.contains_key(name));
        self.found.retain(|name, _| is_unchanged(name));
        self.missing = missing;
        self.applied = applied;
        self.policy = Some(active.hash);
    }

    fn find_missing(&mut self, workspace: &WorkspaceId) {
        for (name, version) in self.missing.clone() {
            let destination = match &self.copy {
                Some(copy) if copy.versions.get(&name) == Some(&version) => {
                    open(&copy.project, &name, workspace)
                }
                Some(_) => Err("the notifier's copy of the project file has another version of it: update that copy".to_owned()),
                // The cause can quote the file, which may contain a secret.
                None => Err("the notifier's copy of the project is missing or invalid: run `controlplane check` on it".to_owned()),
            };
            if destination.is_ok() {
                self.missing.remove(&name);
            }
            match destination.transpose() {
                Some(found) => self.found.insert(name, found),
                None => self.found.remove(&name),
            };
        }
    }
}

fn open(
    project: &Project,
    name: &DestinationName,
    workspace: &WorkspaceId,
) -> Result<Option<Arc<ValidatedDestination>>, String> {
    let definition = notifications::definition(project, name, workspace)?;
    definition
        .map(|it| ValidatedDestination::new(&it, &project.root).map(Arc::new))
        .transpose()
}
