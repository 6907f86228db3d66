//! Starts the selected project's control plane for a command that needs it.

use std::time::Duration;

use client::{
    context::{DATA_DIRECTORY, enclosing_project},
    failure::Failure,
};
use local::up::background::LocalProject;
use terminal::session::GlobalArgs;

/// Lets the command find a project's control plane after `git clean`.
pub fn restore_links(global: &GlobalArgs) {
    let nearest = enclosing_project().unwrap_or_else(|| ".".into());
    for data in [nearest.join(DATA_DIRECTORY), global.context_sibling("")] {
        if let Some(project) = LocalProject::with_data(&data, global) {
            project.restore_links();
        }
    }
}

/// Does nothing unless the control plane is stopped, and its user has allowed starts in the background.
pub async fn start(global: &GlobalArgs, within: Duration) -> Result<(), Failure> {
    restore_links(global);
    if let Some(project) = LocalProject::selected(global)
        && project.start(within).await?
    {
        let text = "the control plane now runs in the background; `controlplane down` stops it";
        global.screen().with_notes_to_stderr().note("started", text);
    }
    Ok(())
}
