//! What a Git checkout's own files say about it. Git itself may not be installed.

use std::{
    fs,
    path::{Path, PathBuf},
};

use paths::links::real_path;

/// The number of a repository's worktrees that are listed.
const WORKTREES_MAX: usize = 256;

/// Returns the checkout that contains a directory.
fn checkout_of(directory: &Path) -> Option<&Path> {
    directory.ancestors().find(|it| it.join(".git").exists())
}

/// Identifies the branch or the commit that is checked out around a directory.
pub fn head(directory: &Path) -> Option<String> {
    let entry = checkout_of(directory)?.join(".git");
    let state = follow(&entry, "gitdir:").unwrap_or(entry);
    Some(
        fs::read_to_string(state.join("HEAD"))
            .ok()?
            .trim()
            .to_owned(),
    )
}

/// Returns the repository of a linked worktree. Both must refer to each other, or any directory could claim to be one.
pub fn main_checkout(root: &Path) -> Option<PathBuf> {
    let link = root.join(".git");
    let entry = follow(&link, "gitdir:")?;
    let worktrees = entry.parent().filter(|it| it.ends_with(".git/worktrees"))?;
    let repository = worktrees.parent()?.parent()?;
    (follow(&entry.join("gitdir"), "")? == link).then(|| repository.to_owned())
}

/// Returns the same directory in the main checkout, if this one is in a linked worktree.
pub fn in_main_checkout(directory: &Path) -> Option<PathBuf> {
    let root = checkout_of(directory)?;
    Some(
        main_checkout(root)?
            .join(directory.strip_prefix(root).ok()?)
            .components()
            .collect(),
    )
}

pub fn worktrees(main: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(main.join(".git/worktrees"));
    let entries = entries.into_iter().flatten().flatten().take(WORKTREES_MAX);
    let links = entries.filter_map(|it| follow(&it.path().join("gitdir"), ""));
    let linked = links.filter_map(|it| Some(it.parent()?.to_owned()));
    linked.filter(move |it| main_checkout(it).as_deref() == Some(main))
}

/// Reads a file that contains a path after a prefix.
fn follow(file: &Path, prefix: &str) -> Option<PathBuf> {
    // Reading a named pipe would block.
    let text = file.is_file().then(|| fs::read_to_string(file).ok())??;
    let target = text.strip_prefix(prefix)?.trim();
    Some(real_path(&file.parent()?.join(target), Path::read_link))
}
