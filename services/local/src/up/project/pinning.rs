//! Lists the tools of a project's servers, APIs and functions, and saves them for review.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use client::failure::Failure;
use contracts::ids::SkillKey;
use project::{
    loaded::{Project, lock_path},
    tools::FUNCTIONS_MANIFEST,
};
use terminal::screen::Screen;

use crate::skill_project::{self, process::WorkerProcess};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Which {
    /// Those that are new, or whose command or address has changed.
    Unpinned,
    All,
}

/// Starts the servers. What succeeds is saved even if a later server fails.
pub async fn pin(project: &mut Project, which: Which, screen: Screen) -> Result<(), Failure> {
    let entries = project.entries().filter(|it| {
        // `skill dev` keeps the manifest of a function project current.
        !it.is_pinned()
            || (which == Which::All && it.tool.functions.is_none() && it.tool.imported.is_none())
    });
    let names: Vec<SkillKey> = entries.map(|it| it.name.clone()).collect();
    let mut is_written = false;
    for name in &names {
        screen.note("tools", &format!("asking `{name}` for its tools"));
        if let Some(directory) = project
            .file
            .tools
            .get(name)
            .and_then(|it| it.functions.as_ref())
        {
            describe_functions(&project.root.join(directory), screen).await?;
            continue;
        }
        for note in Box::pin(project.pin(name)).await? {
            screen.note("review", &note);
        }
        is_written |= project.write_lock()?;
    }
    if is_written {
        let lock = lock_path(&project.source.path);
        screen.note(
            "tools",
            &format!(
                "pinned in {}: commit it with the project file",
                lock.display()
            ),
        );
    }
    Ok(())
}

/// Returns the function projects whose code has changed since their manifest was written.
pub fn changed_functions(project: &Project) -> Vec<PathBuf> {
    let directories = project
        .file
        .tools
        .values()
        .filter_map(|it| Some(project.root.join(it.functions.as_ref()?)));
    let has_changed = |directory: &PathBuf| {
        let manifest = ops::manifest::read_manifest(&directory.join(FUNCTIONS_MANIFEST));
        manifest
            .and_then(|it| skill_project::is_described_by(directory, &it))
            .is_ok_and(|is_current| !is_current)
    };
    directories
        .filter(has_changed)
        .map(|it| it.components().collect())
        .collect()
}

/// Fails if the manifest of a function project is out of date.
pub fn require_current_functions(project: &Project) -> Result<(), Failure> {
    match changed_functions(project).first() {
        None => Ok(()),
        Some(directory) => Err(Failure::Unsuccessful(format!(
            "the code in `{}` has changed: run `controlplane check`, and commit its {FUNCTIONS_MANIFEST}",
            directory.display()
        ))),
    }
}

/// Runs the code, and writes its manifest.
pub async fn describe_functions(directory: &Path, screen: Screen) -> Result<(), Failure> {
    let code = skill_project::Project::open(directory)?;
    code.install_dependencies(screen).await?;
    let (_worker, description) = WorkerProcess::start(&code, None).await?;
    let manifest = description.manifest("0.0.1", code.digest()?)?;
    let text = serde_json::to_string_pretty(&manifest).map_err(anyhow::Error::new)?;
    let file = directory.join(FUNCTIONS_MANIFEST);
    Ok(std::fs::write(&file, text + "\n")
        .with_context(|| format!("cannot write `{}`", file.display()))?)
}
