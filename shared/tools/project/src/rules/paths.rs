//! Resolves the paths in rules on the machine that has the project file.

use std::{collections::BTreeSet, path::Path};

use rules::paths::{Paths, ResolvedPath, Resolver, normalize, reject_wildcard};

use crate::{loaded::Project, variables};

impl Resolver for Project {
    /// Returns the path as it is written and, if it differs, without symbolic links.
    fn resolve(&self, written: &str, paths: &Paths) -> Result<ResolvedPath, String> {
        let root = &self.root;
        let expanded = match written.strip_prefix("~/") {
            Some(rest) => variables::expand(&format!("${{HOME}}/{rest}"), root)?,
            None => variables::expand(written, root)?,
        };
        reject_wildcard(&expanded, written)?;
        let path = root.join(expanded);
        let mut real = path
            .ancestors()
            .filter_map(|it| Some(it.canonicalize().ok()?.join(path.strip_prefix(it).ok()?)));
        let real = if paths.is_local { real.next() } else { None };
        let mut spellings = BTreeSet::new();
        for path in real.iter().chain([&path]) {
            spellings.insert(normalize(&path.to_string_lossy(), written)?);
        }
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
            spellings,
            is_missing: paths.is_local && !path.exists(),
        })
    }
}
