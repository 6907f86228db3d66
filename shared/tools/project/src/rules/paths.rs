//! The paths in rules. They start at the project or the home directory, wherever those are when the tool runs.

use std::path::Path;

use paths::{folders::absolute, links};
use rules::paths::{Paths, ResolvedPath, Resolver, normalize, reject_wildcard};

use crate::{loaded::Project, variables};

/// Returns a path of the file in the form that is the same in every checkout.
pub(crate) fn portable(written: &str, root: &Path) -> Result<String, String> {
    let expanded = match written.strip_prefix("${HOME}") {
        Some(rest) => variables::expand(&format!("~{rest}"), root)?,
        None => variables::expand(written, root)?,
    };
    reject_wildcard(&expanded, written)?;
    normalize(&expanded, written)
}

impl Resolver for Project {
    fn resolve(&self, written: &str, paths: &Paths) -> Result<ResolvedPath, String> {
        let root = &self.root;
        let normalized = portable(written, root)?;
        // The checks below assume that the tools run in this checkout.
        let places = links::with_targets(
            &bridge::path_guard::anchors(Some(root)),
            [&normalized],
            Path::read_link,
        );
        let spellings: Vec<_> = absolute(&normalized, &places).collect();
        let overlaps = |it: &String| {
            let mut directories = paths.directories.iter();
            directories.any(|dir| dir.starts_with(it) || Path::new(it).starts_with(dir))
        };
        if paths.is_confined && !spellings.iter().any(overlaps) {
            let shown = paths
                .directories
                .iter()
                .map(|it| match it.strip_prefix(root) {
                    Ok(relative) => format!("./{}", relative.display()),
                    Err(_) => it.display().to_string(),
                });
            return Err(format!(
                "the server cannot reach `{written}`: paths start at the project file, so use one in {}",
                shown.collect::<Vec<_>>().join(" or ")
            ));
        }
        Ok(ResolvedPath {
            normalized,
            is_folder: paths.is_local && spellings.iter().any(|it| Path::new(it).is_dir()),
            is_missing: paths.is_local && !spellings.iter().any(|it| Path::new(it).exists()),
        })
    }
}
