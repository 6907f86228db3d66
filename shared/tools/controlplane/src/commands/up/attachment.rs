//! Shows the output of a control plane that is running in the background.

use std::{fs::File, io::Read as _, time::Duration};

use anyhow::Context as _;
use client::failure::Failure;
use local::up::{background::LocalProject, directory::Holder};
use terminal::{screen::print_line, session::GlobalArgs, stop::Stop};
use tokio::time::sleep;

/// A file does not announce new content.
const READ_INTERVAL: Duration = Duration::from_millis(200);

/// Returns on Ctrl-C, or once the control plane has stopped.
pub async fn follow(
    project: &LocalProject,
    stop: &Stop,
    global: &GlobalArgs,
) -> Result<(), Failure> {
    let screen = global.screen();
    let path = project.log();
    let mut log = File::open(&path).with_context(|| format!("cannot read `{}`", path.display()))?;
    let text = "the control plane is running in the background: Ctrl-C leaves it running, and `controlplane down` stops it";
    screen.note("attached", text);
    screen.note("console", "`controlplane open` signs your browser in");
    let mut unread = Vec::new();
    loop {
        let is_running = Holder::of(project.data()).is_some();
        log.read_to_end(&mut unread).map_err(anyhow::Error::new)?;
        let complete = unread
            .iter()
            .rposition(|it| *it == b'\n')
            .map_or(0, |it| it + 1);
        let lines: Vec<_> = unread.drain(..complete).collect();
        for line in String::from_utf8_lossy(&lines).lines() {
            if screen.is_json() {
                screen.note("output", line);
            } else {
                print_line(line);
            }
        }
        if !is_running
            || stop
                .graceful_token()
                .run_until_cancelled(sleep(READ_INTERVAL))
                .await
                .is_none()
        {
            return Ok(());
        }
    }
}
