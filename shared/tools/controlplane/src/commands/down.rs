//! `down`: stops the control plane on this machine, and keeps it stopped.

use std::path::PathBuf;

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
    let real = |directory: PathBuf| directory.canonicalize().ok();
    if real(global.enrolled().context_sibling("")).is_some_and(|it| Some(it) == real(data)) {
        let text = "its hook now blocks your coding agents in every folder: to remove it, run `controlplane hook enroll --remove`";
        global.screen().with_notes_to_stderr().note("warning", text);
    }
    global.screen().print_result(&json!({ "wasRunning": was_running }), || {
        let state = if was_running { "has stopped" } else { "was not running" };
        format!("The control plane {state}. Its tools are unavailable until you run `controlplane up`.")
    });
    Ok(())
}
