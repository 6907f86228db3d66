//! Lists the tools of a project's servers, APIs and functions, and saves them for review.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use bridge::sign_in::shared;
use client::failure::Failure;
use contracts::ids::SkillKey;
use project::{
    loaded::{Project, lock_path},
    record::Record,
    tools::FUNCTIONS_MANIFEST,
    workspace::Workspace,
};
use terminal::screen::Screen;

use super::sign_in::{Target, When};
use crate::skill_project::{self, process::WorkerProcess};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Which {
    /// Those that are new, or whose command or address has changed.
    Unpinned,
    All,
}

/// Starts the servers. What succeeds is saved even if another server fails.
pub async fn pin(project: &mut Project, which: Which, screen: Screen) -> Result<(), Failure> {
    let failures = pin_each(project, which, screen).await?;
    if failures.is_empty() {
        return Ok(());
    }
    Err(combine(failures.into_values()))
}

/// A single failure keeps its exit code.
pub(super) fn combine(failures: impl Iterator<Item = Failure>) -> Failure {
    let join = |all: Failure, next: Failure| {
        Failure::Unsuccessful(format!("{}\n{}", all.chain(), next.chain()))
    };
    failures
        .reduce(join)
        .unwrap_or_else(|| unreachable!("there is at least one failure"))
}

/// Returns the failure of each tool that could not be listed.
pub(super) async fn pin_each(
    project: &mut Project,
    which: Which,
    screen: Screen,
) -> Result<BTreeMap<SkillKey, Failure>, Failure> {
    let mut failures = BTreeMap::new();
    let entries = project.entries().filter(|it| {
        // The manifest of a function project follows its code instead.
        !it.is_pinned()
            || (which == Which::All
                && it.has_server()
                && it.tool.functions.is_none()
                && it.tool.imported.is_none())
    });
    let names: Vec<SkillKey> = entries.map(|it| it.name.clone()).collect();
    let mut is_written = false;
    for name in &names {
        screen.note("tools", &format!("asking `{name}` for its tools"));
        let earlier = project.lock.tools.get(name).cloned();
        let tool = project.file.tools.get(name);
        let pinned = match tool.and_then(|it| it.functions.as_ref()) {
            Some(directory) => describe_functions(&project.root.join(directory), screen).await,
            None => Box::pin(pin_server(project, name, When::IfNeeded, screen)).await,
        };
        if let Err(failure) = pinned {
            failures.insert(name.clone(), failure);
        }
        if let Some((earlier, now)) = earlier.zip(project.lock.tools.get(name)) {
            for line in now.differences(&earlier) {
                screen.note("changed", &line);
            }
        }
        if !failures.contains_key(name) && project.lock.tools.contains_key(name) {
            is_written |= project.write_lock()?;
        }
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
    Ok(failures)
}

/// Replaces the shared sign-in of a tool. Tools that are already pinned stay as they are.
pub async fn sign_in_again(
    project: &mut Project,
    name: &SkillKey,
    screen: Screen,
) -> Result<(), Failure> {
    let tool = project.file.tools.get(name);
    if tool.is_none_or(|it| it.url.is_none() && it.openapi.is_none()) {
        return Err(Failure::Usage(format!(
            "the project has no tool `{name}` with `url` or `openapi`"
        )));
    }
    if target(project, name)?.is_some_and(|it| !it.remote.may_sign_in()) {
        return Err(Failure::Usage(format!(
            "`{name}` already has a credential: remove it, or add `signIn: {{}}` to send both"
        )));
    }
    if project.unpinned().any(|it| it.name == name) {
        Box::pin(pin_server(project, name, When::Always, screen)).await?;
    } else {
        let target = target(project, name)?;
        sign_in_if_wanted(target.as_ref(), When::Always, screen).await?;
    }
    if let Some(pinned) = project.lock.tools.get_mut(name) {
        pinned.signs_in = true;
    }
    project.write_lock().map(drop)
}

/// Returns a warning for each tool whose shared sign-in has expired, or is missing on this machine.
pub async fn sign_in_warnings(project: &Project) -> Vec<String> {
    let mut warnings = Vec::new();
    for name in project.file.tools.keys() {
        // Invalid settings are reported with the project's other problems.
        let target = target(project, name).ok().flatten();
        let Some(target) = target
            .filter(|it| it.remote.stored_credential.is_some() && it.remote.personal.is_off())
        else {
            continue;
        };
        match target.is_signed_in().await {
            Ok(true) => {}
            Ok(false) => warnings.push(format!("`{name}` cannot be called until you sign in: run `controlplane check --sign-in {name}`")),
            Err(failure) => warnings.push(failure.to_string()),
        }
    }
    warnings
}

async fn pin_server(
    project: &mut Project,
    name: &SkillKey,
    when: When,
    screen: Screen,
) -> Result<(), Failure> {
    let tool = project.file.tools.get(name);
    let has_sign_in =
        when == When::Always || tool.is_some_and(|it| it.sign_in.is_some() && it.personal.is_off());
    let notes = if tool.is_some_and(|it| it.openapi.is_some()) {
        // The document needs no credential, and may contain the address to sign in to.
        let notes = Box::pin(project.pin(name, false)).await?;
        if has_sign_in {
            let target = target(project, name)?;
            sign_in_if_wanted(target.as_ref(), when, screen).await?;
        }
        notes
    } else {
        let target = target(project, name)?;
        let is_signed_in = sign_in_if_wanted(target.as_ref(), when, screen).await?;
        let mut notes = Box::pin(project.pin(name, is_signed_in)).await;
        if let Some(target) = &target
            && notes.is_err()
            && !is_signed_in
            && shared::is_required(&target.remote).await
        {
            target.sign_in(when, screen).await?;
            notes = Box::pin(project.pin(name, true)).await;
        }
        notes?
    };
    for note in notes {
        screen.note("review", &note);
    }
    Ok(())
}

/// Signs in if the user or the settings request it. Returns whether they do.
async fn sign_in_if_wanted(
    target: Option<&Target>,
    when: When,
    screen: Screen,
) -> Result<bool, Failure> {
    match target.filter(|it| when == When::Always || it.remote.stored_credential.is_some()) {
        Some(target) => target.sign_in(when, screen).await.map(|()| true),
        None => Ok(false),
    }
}

fn target(project: &Project, name: &SkillKey) -> Result<Option<Target>, Failure> {
    let Some(entry) = project.entries().find(|it| it.name == name) else {
        return Ok(None);
    };
    let server = entry
        .sign_in_server()
        .map_err(|it| project.source.failure(&[it]))?;
    Ok(server.map(|(remote, kind)| Target {
        name: name.to_string(),
        remote,
        kind,
    }))
}

/// Returns the function projects whose code has changed since their manifest was written.
pub fn changed_functions(project: &Project) -> BTreeMap<SkillKey, PathBuf> {
    let mut directories = project.function_directories();
    directories.retain(|_, directory| {
        let manifest = ops::manifest::read_manifest(&directory.join(FUNCTIONS_MANIFEST));
        manifest
            .and_then(|it| skill_project::is_described_by(directory, &it))
            .is_ok_and(|is_current| !is_current)
    });
    directories
}

/// Updates the manifests of the applied functions whose code has changed. Returns the directories of the other functions
/// with an outdated manifest, whose code must not run before a confirmation.
pub(super) async fn describe_edited_code(
    project: &Project,
    workspace: &Workspace,
    screen: Screen,
) -> Vec<PathBuf> {
    let applied = Record::of(&workspace.bundle).tools;
    let mut others = Vec::new();
    for (name, directory) in changed_functions(project) {
        let entry = project.entries().find(|it| *it.name == name);
        if entry.map(|it| it.digest()) != applied.get(&name).map(|it| it.entry) {
            others.push(directory);
        } else if let Err(failure) = describe_functions(&directory, screen).await {
            // Broken code must not delay an edit of the rules.
            screen.failure(&failure);
            screen.note(
                "warning",
                &format!("the change to the code of `{name}` was not loaded"),
            );
        }
    }
    others
}

/// Fails if the manifest of a function project is out of date.
pub fn require_current_functions(project: &Project) -> Result<(), Failure> {
    match changed_functions(project).values().next() {
        None => Ok(()),
        Some(directory) => Err(Failure::Unsuccessful(format!(
            "the code in `{}` has changed: run `controlplane check`, and commit its {FUNCTIONS_MANIFEST}",
            directory.display()
        ))),
    }
}

/// Runs the code, and writes its manifest.
pub async fn describe_functions(directory: &Path, screen: Screen) -> Result<(), Failure> {
    // They may be those of the storage, and nothing is called here.
    let code = skill_project::Project::open(directory)?.without_aws_credentials();
    // If the code is edited meanwhile, the manifest must appear outdated.
    let digest = code.digest()?;
    code.install_dependencies(screen).await?;
    let (_worker, description) = WorkerProcess::start(&code, None, None).await?;
    let manifest = description.manifest("0.0.1", digest)?;
    skill_project::review::check(&manifest)?;
    let text = serde_json::to_string_pretty(&manifest).map_err(anyhow::Error::new)?;
    let file = directory.join(FUNCTIONS_MANIFEST);
    Ok(std::fs::write(&file, text + "\n")
        .with_context(|| format!("cannot write `{}`", file.display()))?)
}
