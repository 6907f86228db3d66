//! `down`: stops the control plane on this machine, and keeps it stopped.

use client::failure::Failure;
use local::up::background::{self, LocalProject};
use serde_json::json;
use terminal::session::GlobalArgs;

pub async fn run(global: &GlobalArgs) -> Result<(), Failure> {
    let project = LocalProject::selected(global);
    let data = global.context_sibling("");
    if global.is_logged_in() || (project.is_none() && !data.is_dir()) {
        return Err(Failure::Usage(
            "no control plane on this machine is selected: run this command in its project, or pass `--context FILE`".to_owned(),
        ));
    }
    if let Some(project) = project {
        project.keep_stopped()?;
    }
    let was_running = background::stop(&data).await?;
    global.screen().print_result(&json!({ "wasRunning": was_running }), || {
        let state = if was_running { "has stopped" } else { "was not running" };
        format!("The control plane {state}. Its tools are unavailable until you run `controlplane up`.")
    });
    Ok(())
}
