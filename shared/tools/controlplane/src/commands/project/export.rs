//! `export`: writes a project file that describes a workspace.

use std::{
    fs,
    path::{Path, PathBuf},
};

use client::failure::Failure;
use contracts::{bundle::Bundle, operations::notice::ListOutput, registry::OperationName};
use local::up::{
    directory::Settings,
    project::status::{Saved, State},
};
use project::{
    bundle_directory,
    export::{CEDAR_DIRECTORY, Connections, Export},
    loaded::{Project, lock_path},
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
    let export = Box::pin(describe(args.bridges, &root, global)).await?;
    for (path, document) in &export.documents {
        let path = root.join(path);
        // The document of an earlier export may be there already.
        if !fs::read(&path).is_ok_and(|it| it == *document) {
            super::create(&path, document)?;
        }
    }
    if export.cedar != Bundle::default() {
        bundle_directory::write(&root.join(CEDAR_DIRECTORY), &export.cedar)?;
    }
    super::write_private_files(&root, &export.secrets)?;
    if !export.lock.tools.is_empty() {
        export.lock.write(&lock)?;
    }
    super::create(file, &export.text()?)?;
    let screen = global.screen();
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
            "the file is incomplete until you add what the notes name".to_owned(),
        ));
    }
    Ok(())
}

async fn describe(
    mut bridges: Vec<PathBuf>,
    root: &Path,
    global: &GlobalArgs,
) -> Result<Export, Failure> {
    let session = global.session("admin")?;
    let data = global.context_sibling("");
    let is_local = global.selected_workspace().is_none();
    let saved = is_local.then(|| Saved::read(&data)).flatten();
    let mut workspace = Workspace::fetch(&session.api, Location::Remote, None).await?;
    let Connections {
        all: connected,
        notes,
    } = Connections::fetch(&session.api, &workspace).await?;
    let generated = local::up::project::new_workspace();
    if let Some(principals) = &mut workspace.principals {
        principals.retain(|it| generated.principal(it.id.as_str()).is_none());
    }
    let status = saved.map(|it| it.current(&data, Some(&workspace.bundle)));
    if let Some(status) = status.as_ref().filter(|it| it.state == State::Applied) {
        if connected.is_empty() && notes.is_empty() {
            return Err(Failure::Usage(format!(
                "`{}` is applied, and no tool is connected in the console: use that file",
                status.file.display()
            )));
        }
        let project = Project::load(&status.file)?;
        let mut export = Export::of_project(&project, &workspace, connected, root)?;
        export.notes.extend(notes);
        return Ok(export);
    }
    let notices: ListOutput = session
        .api
        .call(OperationName::NoticeList, &json!({}))
        .await?;
    if bridges.is_empty() {
        bridges = Settings::saved_bridges(&data);
    }
    let mut export = Export::of(&workspace, &notices.rules, &bridges, connected, root)?;
    export.notes.splice(..0, notes);
    if let Some(status) = status {
        let file = status.file.display();
        export.notes.push(format!("to include the entries of `{file}`, export again once `controlplane status` shows it as applied"));
    }
    Ok(export)
}
