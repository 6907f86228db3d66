//! Runs the drafter as a child process, with a principal of its own.

use std::path::Path;

use anyhow::Context as _;
use client::{
    context::{Context, Identity},
    failure::Failure,
    input::InputText,
};
use drafter::{READY, model::Model, settings::Settings};
use tokio::process::Command;

use super::{
    child::{ChildSpec, Children, current_executable},
    directory::Directory,
    readiness::ReadinessCheck,
};

/// Reads a drafter's settings file. Relative paths in it are resolved against its directory.
pub fn load(file: &Path) -> Result<Model, Failure> {
    let mut settings: Settings = InputText::read_file(file)?.document(&Settings::schema())?;
    settings.resolve_paths(&file.with_file_name(""));
    Model::new(settings).map_err(|error| Failure::Usage(format!("`{}`: {error}", file.display())))
}

/// Starts the drafter, and waits until it follows the requests for drafts.
pub async fn start(
    file: &Path,
    identity: Identity,
    context: &Context,
    directory: &Directory,
    children: &mut Children,
) -> Result<(), Failure> {
    let screen = children.screen();
    let client = client::api::Api::token_client(context, &identity.token)?;
    if client
        .current_principal()
        .await
        .is_err_and(|it| it.status() == Some(401))
    {
        let saved = directory.root().join(format!("{}.json", identity.id));
        let warning = format!(
            "the drafter is not started, because its token is no longer valid: to issue a new one, delete `{}` and restart",
            saved.display()
        );
        screen.note("warning", &warning);
        return Ok(());
    }
    let own = context.limited_to(&identity);
    let context_file = directory.run().join("drafter-context.json");
    own.write(&context_file)
        .context("cannot write the drafter's context")?;
    let file =
        std::path::absolute(file).context("cannot resolve the path of the drafter's file")?;
    let program = current_executable()?;
    let spec = ChildSpec::new(
        directory,
        "drafter",
        ReadinessCheck::Logged(READY),
        move || {
            let mut command = Command::new(&program);
            command
                .arg("--context")
                .arg(&context_file)
                .arg("drafter")
                .arg(&file);
            command
        },
    );
    children.start_other(spec).ready().await?;
    screen.note(
        "drafter",
        "ready to plan the intents that have no draft and match no playbook",
    );
    Ok(())
}
