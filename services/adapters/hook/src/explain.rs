//! `hook explain`: shows how the hook classifies a command in the current directory.

use std::path::PathBuf;

use anyhow::Context as _;
use client::{calls, failure::Failure};
use contracts::bundle::Bundle;
use serde_json::json;
use terminal::session::GlobalArgs;

use super::{
    classify::{self, Surroundings},
    confirmations::Confirmations,
    paths, plane,
    preset::{is_standard, read_commands},
};

#[derive(Debug, clap::Args)]
pub struct ExplainArgs {
    /// A shell command, in quotes. It is not run
    command: String,
    /// Use these command definitions instead of the installed ones
    #[arg(long, value_name = "FILE")]
    commands: Option<PathBuf>,
}

pub async fn explain(args: &ExplainArgs, global: &GlobalArgs) -> Result<(), Failure> {
    let active = active_bundle(global).await;
    let commands = match (&args.commands, &active) {
        (Some(file), _) => Some(read_commands(file)?),
        (None, Some(bundle)) => bundle.hook.clone().and_then(|it| it.commands),
        (None, None) => plane::last_settings(global)?.commands,
    };
    let project = std::env::current_dir().context("cannot determine the current directory")?;
    let surroundings = Surroundings {
        project: &project,
        other_roots: &[],
        home: global.home(),
        protected: paths::protected(global)?,
        commands: commands.as_deref(),
    };
    let mut inputs = json!({ "command": args.command });
    let classification = classify::annotate("shell", &mut inputs, &surroundings);
    let is_always_allowed = !Confirmations::new(global)?
        .covering(&project, &classification)
        .is_empty();
    let screen = global.screen();
    screen.print_result(&inputs, || {
        let effect = classification.effect();
        let outcome = if effect.is_routine() {
            "runs automatically"
        } else if is_always_allowed {
            "runs, because you always allow it"
        } else if !effect.is_severe() {
            "needs the developer's confirmation"
        } else if effect.is_forbidden() {
            "is denied"
        } else {
            "needs an approval"
        };
        let parts = classification.parts().into_iter();
        let lines = parts.map(|it| format!("\n  `{}` {}", it.text, it.effect.describe()));
        format!(
            "With the standard preset, this {outcome}:{}",
            lines.collect::<String>()
        )
    });
    if active.is_some_and(|it| !is_standard(&it)) {
        let text = "the active policy differs from the standard preset, and may decide otherwise";
        screen.with_notes_to_stderr().note("note", text);
    }
    Ok(())
}

/// A developer may not read the policy, and the control plane may be down.
async fn active_bundle(global: &GlobalArgs) -> Option<Bundle> {
    let session = global.session("admin").ok()?;
    Some(calls::policy(&session.api, None, None).await.ok()?.bundle)
}
