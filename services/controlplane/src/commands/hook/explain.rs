//! `hook explain`: shows how the hook classifies a command in the current directory.

use std::path::PathBuf;

use anyhow::Context as _;
use client::failure::Failure;
use serde_json::json;
use terminal::session::GlobalArgs;

use super::{
    classify::{self, Surroundings},
    install::read_commands,
    paths,
};

#[derive(Debug, clap::Args)]
pub struct ExplainArgs {
    /// A shell command, in quotes. It is not run
    command: String,
    /// Use these command definitions too
    #[arg(long, value_name = "FILE")]
    commands: Option<PathBuf>,
}

pub fn explain(args: &ExplainArgs, global: &GlobalArgs) -> Result<(), Failure> {
    let commands = args.commands.as_deref().map(read_commands).transpose()?;
    let project = std::env::current_dir().context("cannot determine the current directory")?;
    let surroundings = Surroundings {
        project: &project,
        home: global.home(),
        protected: paths::protected(global)?,
        commands: commands.as_deref(),
    };
    let mut inputs = json!({ "command": args.command });
    let classification = classify::annotate("shell", &mut inputs, &surroundings);
    let screen = global.screen();
    screen.print_result(&inputs, || {
        let effect = classification.effect();
        let outcome = if effect.is_routine() {
            "runs automatically"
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
