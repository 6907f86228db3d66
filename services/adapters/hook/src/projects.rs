//! The local projects in which the user has enrolled. An agent has one hook for all folders, which passes a session in such a
//! project to that project's control plane.
//!
//! The list is outside the projects, so that a repository cannot bring its own rules.

use std::{
    fs,
    path::{Path, PathBuf},
};

use client::{
    context::{DATA_DIRECTORY, HOOK_FILE, PROJECT_FILE, store::ContextStore},
    failure::Failure,
};
use contracts::canonical::Digest;
use desktop::{git::in_main_checkout, project_home::links};
use terminal::session::GlobalArgs;

use super::{event::Event, files, paths::real_path, session::SessionFiles};

/// Each file has the path of a hook's context.
fn directory(store: &ContextStore) -> PathBuf {
    store.enrollment().with_file_name("enrolled-projects")
}

fn contexts(store: &ContextStore) -> Vec<PathBuf> {
    files::read_all(&directory(store)).map(|it| it.1).collect()
}

fn project_of(context: &Path) -> Option<PathBuf> {
    let data = context.parent().filter(|it| it.ends_with(DATA_DIRECTORY))?;
    let beside = data.parent().filter(|it| it.join(PROJECT_FILE).is_file());
    links::project_of(data).or_else(|| beside.map(Path::to_owned))
}

/// Does nothing unless the context is that of a project.
pub(crate) fn add(store: &ContextStore, context: &Path) -> anyhow::Result<()> {
    if project_of(context).is_none() {
        return Ok(());
    }
    let name = Digest::of(context.as_os_str().as_encoded_bytes());
    files::write(&directory(store).join(format!("{name}.json")), &context)
}

pub(crate) fn remove_all(store: &ContextStore) {
    // Usually there are none.
    let _ = fs::remove_dir_all(directory(store));
}

/// Returns the options that select the control plane for an event's session. Any other than a project's is never replaced,
/// because a team may operate it.
pub(crate) fn select(global: &GlobalArgs, event: &Event) -> Result<GlobalArgs, Failure> {
    let store = global.context_store()?;
    let enrolled = contexts(&store);
    if enrolled.len() < 2 || !enrolled.contains(&global.context_file()) {
        return Ok(global.clone());
    }
    // The session stays with its first project, even if the model changes its directory.
    let start =
        SessionFiles::open(&store.hook_sessions(), "", &event.session_id)?.project(&event.root)?;
    let is_enrolled = |folder: &Path| {
        let mut all = enrolled.iter();
        all.find(|it| project_of(it).as_deref() == Some(folder))
    };
    let main = in_main_checkout(&start);
    let mut folders = start
        .ancestors()
        .chain(main.iter().flat_map(|it| it.ancestors()));
    let context = folders.find_map(is_enrolled);
    Ok(context.map_or_else(|| global.clone(), |it| global.with_context(it.clone())))
}

/// Returns a warning if the hook passes the sessions in the selected project to another local control plane.
pub fn warning(global: &GlobalArgs) -> Option<String> {
    let store = global.context_store().ok()?;
    let default = store
        .enrollment()
        .read_link()
        .ok()
        .filter(|it| it.ends_with(HOOK_FILE))?;
    let own = real_path(&std::path::absolute(global.context_sibling(HOOK_FILE)).ok()?);
    let enrolled = contexts(&store);
    let is_used = default == own || (enrolled.contains(&own) && enrolled.contains(&default));
    (!is_used).then(|| {
        "your coding agents' own tools, because their hook uses another control plane: run `controlplane hook install` and \
         `controlplane hook enroll` here"
            .to_owned()
    })
}
