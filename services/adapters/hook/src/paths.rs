//! Resolves the paths in tool calls, and finds the files that no call may use.

use std::{
    collections::BTreeSet,
    path::{Component, Path, PathBuf},
};

use client::failure::Failure;
use terminal::session::GlobalArgs;

/// The number of symbolic links that one path may go through.
const LINKS_MAX: usize = 40;

/// Returns the directory in which the CLI and the hooks keep the user's files.
pub fn configuration_directory(global: &GlobalArgs) -> Result<PathBuf, Failure> {
    let mut directory = global.context_store()?.hook_sessions();
    directory.pop();
    Ok(directory)
}

/// Returns the files and directories with which a call could obtain a credential or turn off the hook.
pub fn protected(global: &GlobalArgs) -> Result<Vec<PathBuf>, Failure> {
    let absolute = |path: PathBuf| real_path(&std::path::absolute(&path).unwrap_or(path));
    let context = absolute(global.context_file());
    let is_data_directory = |directory: &&Path| directory.join("credentials.json").exists();
    let data = context
        .parent()
        .filter(is_data_directory)
        .map(Path::to_owned);
    let mut paths = vec![
        data.unwrap_or(context),
        absolute(configuration_directory(global)?),
    ];
    paths.extend(std::env::current_exe().map(absolute));
    Ok(paths)
}

/// Returns every file that a path can refer to. Tools disagree about whether to trim spaces, and whether to resolve
/// `..` before or after symbolic links. Returns `None` for an unknown home directory.
pub fn resolve(directory: &Path, home: Option<&Path>, path: &str) -> Option<BTreeSet<String>> {
    let mut files = BTreeSet::new();
    for spelling in [path, path.trim()] {
        let joined = match Path::new(spelling).strip_prefix("~") {
            Ok(rest) => home?.join(rest),
            Err(_) if spelling.starts_with('~') => return None,
            Err(_) => directory.join(spelling),
        };
        for file in [real_path(&joined), real_path(&normalize(&joined))] {
            files.insert(file.into_os_string().into_string().ok()?);
        }
    }
    Some(files)
}

fn normalize(path: &Path) -> PathBuf {
    let mut normalized = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            normalized.pop();
        } else {
            normalized.push(component);
        }
    }
    normalized
}

/// Resolves symbolic links. Unlike `fs::canonicalize`, it accepts a file that does not exist yet, even behind a link.
pub fn real_path(path: &Path) -> PathBuf {
    let mut links_left = LINKS_MAX;
    follow(PathBuf::new(), path, &mut links_left)
}

fn follow(mut real: PathBuf, path: &Path, links_left: &mut usize) -> PathBuf {
    for component in path.components().filter(|it| *it != Component::CurDir) {
        if component == Component::ParentDir {
            real.pop();
            continue;
        }
        real.push(component);
        if *links_left > 0
            && let Ok(target) = real.read_link()
        {
            *links_left -= 1;
            real.pop();
            real = follow(real, &target, links_left);
        }
    }
    real
}
