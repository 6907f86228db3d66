//! Reads the manifests and the policy for the commands that need no server.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use client::{
    failure::{Failure, format_findings},
    input::InputText,
};
use contracts::{bundle::TrustedPublisher, manifest::SkillManifest};
use offline::Workspace;

use crate::{bundle_files, output::bundle_findings};

/// Loads a workspace. Without `policy`, it has the default bundle, which trusts the publishers of `skills`.
pub fn workspace(policy: Option<&Path>, skills: &[PathBuf]) -> Result<Workspace, Failure> {
    let mut manifests = Vec::new();
    for path in skills {
        for file in manifest_files(path)? {
            manifests.push(read_manifest(&file)?);
        }
    }
    let mut bundle = policy::defaults::default_bundle();
    if let Some(path) = policy {
        bundle = bundle_files::read(path)?;
        let errors: Vec<_> = bundle_findings::find(&bundle)
            .iter()
            .map(|it| bundle_findings::render(&bundle, it))
            .collect();
        require_valid(path, &errors)?;
    } else {
        let publishers: BTreeSet<_> = manifests.iter().map(|it| it.publisher.id.clone()).collect();
        bundle.trust.publishers = publishers
            .into_iter()
            .map(|id| TrustedPublisher {
                id,
                ..TrustedPublisher::default()
            })
            .collect();
    }
    Workspace::new(bundle, manifests).map_err(|error| Failure::Usage(error.to_string()))
}

/// Returns the file itself, or the manifests in a directory. Other documents there, such as bridge files, are skipped.
fn manifest_files(path: &Path) -> Result<BTreeSet<PathBuf>, Failure> {
    if !path.is_dir() {
        return Ok([path.to_owned()].into());
    }
    let unreadable = |error| Failure::Usage(format!("cannot read `{}`: {error}", path.display()));
    let mut files = BTreeSet::new();
    for entry in fs::read_dir(path).map_err(unreadable)? {
        let file = entry.map_err(unreadable)?.path();
        let extension = file.extension().unwrap_or_default();
        if ["json", "yaml", "yml"]
            .iter()
            .any(|it| extension.eq_ignore_ascii_case(it))
        {
            let document = InputText::read_file(&file)?.value()?;
            if ["skill", "artifact"]
                .iter()
                .any(|it| document.get(it).is_some_and(serde_json::Value::is_object))
            {
                files.insert(file);
            }
        }
    }
    if files.is_empty() {
        return Err(Failure::Usage(format!(
            "`{}` contains no manifest: specify the directory of the JSON or YAML files",
            path.display()
        )));
    }
    Ok(files)
}

fn read_manifest(file: &Path) -> Result<SkillManifest, Failure> {
    let manifest = InputText::read_file(file)?.document(&SkillManifest::schema())?;
    let errors: Vec<_> =
        format_findings(skills::review::full_review(&manifest).errors.iter()).collect();
    require_valid(file, &errors)?;
    Ok(manifest)
}

fn require_valid(path: &Path, errors: &[String]) -> Result<(), Failure> {
    if errors.is_empty() {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "`{}` is invalid\n{}",
        path.display(),
        errors.join("\n")
    )))
}
