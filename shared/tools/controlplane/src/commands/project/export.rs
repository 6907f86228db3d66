//! `export`: writes a project file that describes a workspace.

use std::path::PathBuf;

use client::failure::Failure;
use contracts::{operations::notice::ListOutput, registry::OperationName};
use local::up::{
    directory::Settings,
    project::status::{Saved, State},
};
use project::{
    bundle_directory,
    export::{CEDAR_DIRECTORY, Export},
    loaded::lock_path,
    workspace::{Location, Workspace},
};
use serde_json::json;
use terminal::session::GlobalArgs;

use crate::arguments::ProjectArgs;

#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    project: ProjectArgs,
    /// Bridge file that serves a skill, which tells how to reach its server; may be repeated [default: those that `up`
    /// serves]
    #[arg(long = "bridge", value_name = "FILE")]
    bridges: Vec<PathBuf>,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let file = &args.project.file;
    let lock = lock_path(file);
    if let Some(existing) = [file, &lock].into_iter().find(|it| it.exists()) {
        return Err(Failure::Usage(format!(
            "`{}` already exists: choose another file with `--project`",
            existing.display()
        )));
    }
    let root = super::root_of(file)?;
    let session = global.session("admin")?;
    let data = global.context_sibling("");
    let saved = Saved::read(&data);
    let mut workspace = Workspace::fetch(&session.api, Location::Remote, None).await?;
    if let Some(status) = saved.map(|it| it.current(&data, Some(&workspace.bundle)))
        && status.state == State::Applied
        && global.selected_workspace().is_none()
    {
        return Err(Failure::Usage(format!(
            "`{}` already describes this workspace: use that file",
            status.file.display()
        )));
    }
    let generated = local::up::project::new_workspace();
    if let Some(principals) = &mut workspace.principals {
        principals.retain(|it| generated.principal(it.id.as_str()).is_none());
    }
    let notices: ListOutput = session
        .api
        .call(OperationName::NoticeList, &json!({}))
        .await?;
    let mut bridges = args.bridges;
    if bridges.is_empty() {
        bridges = Settings::saved_bridges(&global.context_sibling(""));
    }
    let export = Export::of(&workspace, &notices.rules, &bridges, &root)?;
    if export.file.cedar.is_some() {
        bundle_directory::write(&root.join(CEDAR_DIRECTORY), &export.cedar)?;
    }
    super::write_private_files(&root, &export.secrets)?;
    if !export.lock.tools.is_empty() {
        export.lock.write(&lock)?;
    }
    super::create(file, &export.text()?)?;
    let screen = session.screen;
    screen.print_result(&json!({ "file": file, "notes": export.notes }), || {
        let notes = export.notes.iter().map(|it| screen.labeled("note", it));
        let done = format!(
            "{}  {}: review it with `controlplane check`",
            screen.success("exported"),
            file.display()
        );
        notes.chain([done]).collect::<Vec<_>>().join("\n")
    });
    if export.is_incomplete {
        return Err(Failure::Unsuccessful(
            "the file is incomplete until you add the omitted tools".to_owned(),
        ));
    }
    Ok(())
}
