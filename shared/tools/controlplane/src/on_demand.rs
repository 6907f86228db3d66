//! Starts the selected project's control plane for a command that needs it.

use std::time::Duration;

use client::failure::Failure;
use local::up::background::LocalProject;
use terminal::session::GlobalArgs;

/// Does nothing unless the control plane is stopped, and its user has allowed starts in the background.
pub async fn start(global: &GlobalArgs, within: Duration) -> Result<(), Failure> {
    if let Some(project) = LocalProject::selected(global)
        && project.start(within).await?
    {
        let text = "the control plane now runs in the background; `controlplane down` stops it";
        global.screen().with_notes_to_stderr().note("started", text);
    }
    Ok(())
}
