//! Checks the paths in a call against this host's disk. Policy sees only their text, so it misses symbolic links.

use std::{collections::BTreeSet, path::Path};

use contracts::{
    path_bounds::{BoundedInput, PathBounds},
    pointer,
    step_error::StepError,
};
use paths::{
    folders::{Folders, Places, absolute, affects_contents},
    links,
};
use serde_json::Value;
use worker::Failure;

use crate::store::Store;

/// Returns where the anchors of paths are on this host.
pub fn anchors(project: Option<&Path>) -> Places {
    let mut all = Vec::from_iter(project.map(|it| (paths::PROJECT, it.to_owned())));
    all.extend(std::env::home_dir().map(|it| (paths::HOME, it)));
    all.extend(
        Store::from_environment()
            .paths()
            .into_iter()
            .map(|it| (paths::CREDENTIALS, it)),
    );
    let mut places = Places::new();
    for (anchor, path) in all.into_iter().filter(|it| it.1.is_absolute()) {
        let spellings = [links::real_path(&path, Path::read_link), path];
        places
            .entry(anchor.to_owned())
            .or_default()
            .extend(spellings.map(|it| paths::normalize(&links::text(&it))));
    }
    places
}

/// Fails if a path in the current call leads out of an allowed folder, or into a restricted one.
pub(crate) fn check_call(anchors: &Places, tool: &str, inputs: &Value) -> Result<(), Failure> {
    match worker::path_bounds() {
        Ok(None) => Ok(()),
        Ok(Some(bounds)) => check(&bounds, anchors, tool, inputs)
            .map_err(|it| Failure::of(StepError::PathRedirected, it)),
        Err(_) => Err(Failure::of(
            StepError::InvalidRequest,
            "the bridge cannot read the folders that rules name: upgrade it",
        )),
    }
}

fn check(bounds: &PathBounds, anchors: &Places, tool: &str, inputs: &Value) -> Result<(), String> {
    let mut anchors = anchors.clone();
    // A bridge file of its own belongs to no project directory.
    if let Some((anchor, recorded)) = bounds.places.get_key_value(paths::PROJECT) {
        anchors
            .entry(anchor.clone())
            .or_insert_with(|| recorded.clone());
    }
    for input in &bounds.inputs {
        let folders = || input.allowed.union(&input.restricted);
        let comparison = Comparison {
            input,
            includes_contents: affects_contents(tool),
            assumed: Folders::new(folders(), bounds.places.clone()),
            actual: Folders::new(
                folders(),
                links::with_targets(&anchors, folders(), Path::read_link),
            ),
        };
        for at in &input.pointers {
            for path in strings_at(inputs, &pointer::tokens(at).collect::<Vec<_>>()) {
                if let Some(crossing) = comparison.crossing(path) {
                    return Err(format!(
                        "the call was not sent, because the path in `{}` leads {crossing}, where other rules apply: use the file's own path, without symbolic links",
                        at.trim_start_matches('/')
                    ));
                }
            }
        }
    }
    Ok(())
}

/// The folders of one input, as policy sees them and as they are.
struct Comparison<'a> {
    input: &'a BoundedInput,
    includes_contents: bool,
    assumed: Folders,
    actual: Folders,
}

impl Comparison<'_> {
    fn crossing(&self, written: &str) -> Option<String> {
        // Policy assumed nothing about a path that it could not read.
        let path = paths::argument::normalize(written, self.input.base.as_deref()).ok()?;
        let assumed = self.assumed.locate(&path);
        for target in self.targets(written, &path) {
            let actual = self.actual.locate(&target);
            let mut entered = &actual.may_be_under - &assumed.may_be_under;
            if self.includes_contents {
                entered.extend(&actual.may_contain - &assumed.may_contain);
            }
            if let Some(folder) = entered
                .iter()
                .find(|it| self.input.restricted.contains(**it))
            {
                return Some(format!("into `{folder}`"));
            }
            let mut left = assumed.under.difference(&actual.under);
            if let Some(folder) = left.find(|it| self.input.allowed.contains(**it)) {
                return Some(format!("out of `{folder}`"));
            }
        }
        None
    }

    /// Returns every file that a tool could take the path for.
    fn targets(&self, written: &str, normalized: &str) -> BTreeSet<String> {
        let places = self.actual.places();
        let mut spellings: Vec<_> = absolute(normalized, places).collect();
        if written.starts_with('/') {
            spellings.push(written.to_owned());
        } else if let Some(base) = &self.input.base {
            spellings.extend(absolute(base, places).map(|it| format!("{it}/{written}")));
        }
        let targets = spellings
            .iter()
            .flat_map(|it| links::targets(it, Path::read_link));
        targets.map(|it| links::text(&it)).collect()
    }
}

fn strings_at<'a>(value: &'a Value, tokens: &[String]) -> Vec<&'a str> {
    match (value, tokens) {
        (Value::String(text), []) => vec![text],
        (Value::Array(items), _) => items
            .iter()
            .flat_map(|it| strings_at(it, tokens.get(1..).unwrap_or_default()))
            .collect(),
        (Value::Object(fields), [name, rest @ ..]) => fields
            .get(name)
            .map(|it| strings_at(it, rest))
            .unwrap_or_default(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::symlink};

    use serde_json::json;

    use super::*;

    #[test]
    fn any_folder_name_survives_an_ascii_header() {
        let bounds = json!({ "places": { "~": ["/home/josé/📁"] }, "inputs": [] });
        let bounds: PathBounds = serde_json::from_value(bounds).unwrap();
        let header = bounds.to_header();
        assert!(header.is_ascii(), "{header}");
        assert_eq!(serde_json::from_str::<PathBounds>(&header).unwrap(), bounds);
    }

    #[test]
    fn a_link_crosses_no_folder_that_a_rule_names() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap();
        for folder in ["drafts/old", "volume/payroll", "other", ".claude"] {
            fs::create_dir_all(root.join(folder)).unwrap();
        }
        for (link, target) in [
            ("drafts/inside", "old"),
            ("drafts/out", "../other"),
            ("drafts/dangling", "../other/new"),
            ("payroll", "volume/payroll"),
            ("other/in", "../payroll"),
            ("other/agent", "../.claude"),
            ("other/free", "../volume"),
        ] {
            symlink(target, root.join(link)).unwrap();
        }
        let anchors = anchors(Some(&root));
        let bounds = json!({ "places": {}, "inputs": [{
            "pointers": ["/files/*/path"], "base": ".", "allowed": ["./drafts"], "restricted": ["./payroll", "**/.claude"],
        }] });
        let bounds = serde_json::from_value(bounds).unwrap();
        for (path, crossing) in [
            ("drafts/new/a", None),
            ("drafts/inside/a", None),
            ("other/free/a", None),
            ("payroll/a", None),
            ("drafts/out/a", Some("out of `./drafts`")),
            ("drafts/out/../a", Some("out of `./drafts`")),
            ("drafts/dangling", Some("out of `./drafts`")),
            ("other/free", Some("into `./payroll`")),
            ("other/in/a", Some("into `./payroll`")),
            ("volume/payroll/a", Some("into `./payroll`")),
            ("other/agent/settings.json", Some("into `**/.claude`")),
        ] {
            let error = check(
                &bounds,
                &anchors,
                "move_file",
                &json!({ "files": [{ "path": "drafts/a" }, { "path": path }] }),
            )
            .err();
            assert_eq!(error.is_some(), crossing.is_some(), "{path}: {error:?}");
            assert!(
                error
                    .unwrap_or_default()
                    .contains(crossing.unwrap_or_default()),
                "{path}"
            );
        }
    }
}
