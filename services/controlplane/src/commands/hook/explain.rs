//! `hook explain`: shows how the hook classifies a command in the current directory.

use std::path::PathBuf;

use anyhow::Context as _;
use client::{calls, failure::Failure};
use contracts::bundle::HookSettings;
use serde_json::json;
use terminal::session::GlobalArgs;

use super::{
    classify::{self, Surroundings},
    confirmations::Confirmations,
    install::read_commands,
    paths, plane,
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
    let commands = match &args.commands {
        Some(file) => Some(read_commands(file)?),
        None => installed_settings(global).await?.commands,
    };
    let project = std::env::current_dir().context("cannot determine the current directory")?;
    let surroundings = Surroundings {
        project: &project,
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
    Ok(())
}

/// A developer may not read the policy, and the control plane may be down. The hook's own copy is then used.
async fn installed_settings(global: &GlobalArgs) -> Result<HookSettings, Failure> {
    let active = async { calls::policy(&global.session("admin")?.api, None, None).await };
    match active.await {
        Ok(active) => Ok(active.bundle.hook.unwrap_or_default()),
        Err(_) => plane::last_settings(global),
    }
}
