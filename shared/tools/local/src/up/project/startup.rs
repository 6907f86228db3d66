//! Checks the project file before `up` starts anything.

use std::path::PathBuf;

use client::failure::Failure;
use project::{FILE_NAME, loaded::Project, notifications};
use terminal::screen::Screen;

use super::{Consent, new_workspace, prepared::Prepared, unavailable, watch::Watch};
use crate::up::Args;

/// The project file of one run of `up`. It may be created later.
pub struct Startup {
    pub(super) file: PathBuf,
    pub(super) consent: Consent,
    /// The project as it was checked for a new control plane.
    pub(super) checked: Option<Project>,
    /// The files as they were at that moment.
    pub(super) watch: Watch,
}

impl Startup {
    /// Fails if the file of a new control plane is invalid. An existing one starts with the last valid version.
    pub async fn check(args: &Args, screen: Screen) -> Result<Self, Failure> {
        let file = selected_file(args);
        let is_wanted = args.project.is_some() || file.exists();
        let is_new = !args.data.join(client::context::CREDENTIALS).exists();
        let mut checked = None;
        let mut watch = Watch::new(&file);
        watch.mark_seen();
        if is_wanted && (is_new || !file.exists()) {
            let mut project = Project::load(&file)?;
            project.protect_secrets();
            watch.set_referenced(watched_paths(&project));
            unavailable::pin_available(&mut project, screen).await?;
            watch.mark_lock_seen();
            let has_own_destinations = args.notices.as_ref().is_some_and(|it| !it.is_off());
            if let Err(failure) = Prepared::new(&project, &new_workspace(), has_own_destinations) {
                // A schedule or a channel may need a tool that was set aside.
                for line in unavailable::describe(&project)
                    .iter()
                    .flat_map(|it| it.lines())
                {
                    screen.note("warning", line);
                }
                return Err(failure);
            }
            checked = Some(project);
        }
        let consent = if is_new || args.yes {
            Consent::Given
        } else {
            Consent::AskLater
        };
        Ok(Self {
            file,
            consent,
            checked,
            watch,
        })
    }
}

/// Includes the secrets and directories that are missing, because they keep the file from being applied.
pub(super) fn watched_paths(project: &Project) -> Vec<PathBuf> {
    let mut paths = notifications::files(project);
    paths.extend(project.tool_secret_files());
    for folders in project.entries().map(|it| it.paths()) {
        paths.extend(folders.directories.into_iter().chain(folders.base));
    }
    paths.retain(|it| !it.exists());
    paths.extend(project.referenced_paths());
    paths
}

pub(in crate::up) fn selected_file(args: &Args) -> PathBuf {
    args.project.clone().unwrap_or_else(|| FILE_NAME.into())
}
