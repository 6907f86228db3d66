//! Resolves the paths in tool calls, and finds the files that no call may use.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use client::failure::Failure;
use terminal::session::GlobalArgs;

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

/// Returns every file that a path can refer to. Tools disagree about whether to trim spaces.
/// Returns `None` for an unknown home directory.
pub fn resolve(directory: &Path, home: Option<&Path>, path: &str) -> Option<BTreeSet<String>> {
    let mut files = BTreeSet::new();
    for spelling in [path, path.trim()] {
        let joined = match Path::new(spelling).strip_prefix("~") {
            Ok(rest) => home?.join(rest),
            Err(_) if spelling.starts_with('~') => return None,
            Err(_) => directory.join(spelling),
        };
        for file in paths::links::targets(joined.to_str()?, Path::read_link) {
            files.insert(file.into_os_string().into_string().ok()?);
        }
    }
    Some(files)
}

/// Resolves the symbolic links in a path, which need not exist.
pub fn real_path(path: &Path) -> PathBuf {
    paths::links::real_path(path, Path::read_link)
}
