//! The paths in a rule's conditions.

use std::path::PathBuf;

/// Where a server's files are, as far as its command shows.
#[derive(Debug, Clone, Default)]
pub struct Paths {
    /// Whether the server runs on the machine that has the project file.
    pub is_local: bool,
    /// The directory that the server resolves relative paths against, if it is known.
    pub base: Option<PathBuf>,
    /// `base` as the file writes it, which is the same in every checkout.
    pub portable_base: Option<String>,
    /// The directories in the command.
    pub directories: Vec<PathBuf>,
    /// Whether the server can reach only `directories`.
    pub is_confined: bool,
}

#[derive(Debug)]
pub struct ResolvedPath {
    /// It starts at the root, the project or the home directory.
    pub normalized: String,
    /// Whether the path is on this machine, but does not exist.
    pub is_missing: bool,
    /// Whether it is a folder on this machine.
    pub is_folder: bool,
}

pub trait Resolver {
    /// Resolves a path as it is written, for a server with these `paths`.
    fn resolve(&self, written: &str, paths: &Paths) -> Result<ResolvedPath, String>;
}

/// Accepts only absolute paths, so that a rule from the console reveals nothing about the machine that compiles it.
pub struct AbsoluteOnly;

impl Resolver for AbsoluteOnly {
    fn resolve(&self, written: &str, _: &Paths) -> Result<ResolvedPath, String> {
        if !written.starts_with('/') || written.contains("${") {
            return Err(format!(
                "`{written}` is not an absolute path: start it with `/`, and use no variables"
            ));
        }
        reject_wildcard(written, written)?;
        Ok(ResolvedPath {
            normalized: normalize(written, written)?,
            is_missing: false,
            is_folder: false,
        })
    }
}

/// Returns a path as policies see it. Errors name it as it is `written`.
pub fn normalize(path: &str, written: &str) -> Result<String, String> {
    let (base, path) = match path.strip_prefix('~') {
        Some(rest) if rest.is_empty() || rest.starts_with('/') => (paths::HOME, format!(".{rest}")),
        _ if path.starts_with('/') => (paths::PROJECT, path.to_owned()),
        _ => (paths::PROJECT, format!("./{path}")),
    };
    paths::argument::normalize(&path, Some(base))
        .map_err(|cause| format!("cannot use `{written}`: {cause}"))
}

pub fn reject_wildcard(path: &str, written: &str) -> Result<(), String> {
    if path.contains('*') {
        return Err(format!(
            "`{written}` contains `*`, which is no wildcard here: name the folder with `under`"
        ));
    }
    Ok(())
}
