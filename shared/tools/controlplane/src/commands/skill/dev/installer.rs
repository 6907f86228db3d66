//! Installs each revision of a skill's code as a new version, signed with the development key.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::failure::{Failure, format_findings};
use contracts::{
    canonical::Digest,
    manifest::{AmountPointer, SkillManifest},
    operations::skill::SkillStatus,
    position::Positions,
};
use local::skill_project::process::Description;
use ops::keys::{DEVELOPMENT, sign_manifest};
use semver::Version;
use serde_json::Value;
use skills::{canonical::canonical_bytes, review::full_review, signature::Validity};
use terminal::session::{GlobalArgs, Session};

use crate::commands::skill::{print_findings, versions_since};
use crate::manifests::publisher_key;

pub struct Installer {
    session: Session,
    key: PathBuf,
    lowering_reason: Option<String>,
    /// The position of the latest installation, which the next list of versions must include.
    position: Option<Positions>,
    is_reload: bool,
}

impl Installer {
    pub fn new(global: &GlobalArgs, lowering_reason: Option<String>) -> Result<Self, Failure> {
        let session = global.session("admin")?;
        let key = publisher_key(global, DEVELOPMENT).map_err(|_| {
            Failure::Usage("the selected context has no development key: run `controlplane up` in this directory first".to_owned())
        })?;
        Ok(Self {
            session,
            key,
            lowering_reason,
            position: None,
            is_reload: false,
        })
    }

    /// Installs the skill unless its newest version is identical, and writes the unsigned manifest to `file`.
    pub async fn install(
        &mut self,
        skill: &Description,
        code: Digest,
        file: &Path,
    ) -> Result<String, Failure> {
        let key = skill.key.as_str();
        let build = |version: &Version| skill.manifest(&version.to_string(), code);
        let listed = versions_since(&self.session.api, self.position.clone()).await?;
        let own = listed
            .iter()
            .filter(|it| it.skill_key == skill.key && it.status != SkillStatus::Rejected);
        let newest = own
            .filter_map(|it| Some((Version::parse(it.version.as_str()).ok()?, it)))
            .max_by_key(|it| it.0.clone());
        let manifest = match newest {
            None => self.publish(build(&Version::new(0, 0, 1))?).await?,
            Some((_, it)) if it.status == SkillStatus::Disabled && self.is_reload => {
                return Err(Failure::Unsuccessful(format!(
                    "`{key}` has been disabled: restart `skill dev` to install it again"
                )));
            }
            Some((version, it)) => {
                let same = build(&version)?;
                let digest = canonical_bytes(&same).ok().map(|bytes| Digest::of(&bytes));
                if it.status == SkillStatus::Installed && it.manifest_digest == digest {
                    same
                } else {
                    self.publish(build(&Version::new(
                        version.major,
                        version.minor,
                        version.patch.saturating_add(1),
                    ))?)
                    .await?
                }
            }
        };
        self.is_reload = true;
        let text = serde_json::to_string_pretty(&manifest).map_err(anyhow::Error::new)?;
        fs::write(file, text + "\n")
            .with_context(|| format!("cannot write `{}`", file.display()))?;
        Ok(manifest.skill.version)
    }

    async fn publish(&mut self, manifest: SkillManifest) -> Result<SkillManifest, Failure> {
        let review = full_review(&manifest);
        print_findings(self.session.screen, "warning", &review.warnings);
        if !review.errors.is_empty() {
            let errors: Vec<_> = format_findings(review.errors.iter()).collect();
            return Err(Failure::Unsuccessful(format!(
                "the derived manifest is invalid\n{}",
                errors.join("\n")
            )));
        }
        reject_hidden_defaults(&manifest)?;
        let signed = sign_manifest(&manifest, &self.key, Validity::default())?;
        let output = client::calls::request_install(
            &self.session.api,
            signed,
            manifest.artifact.digest.clone(),
            self.lowering_reason.clone(),
        )
        .await;
        self.position = output.map_err(refer_to_own_option)?.position;
        Ok(manifest)
    }
}

/// Rejects a default for an input that policy reads. The handler would apply it after policy and approvers have decided.
fn reject_hidden_defaults(manifest: &SkillManifest) -> Result<(), Failure> {
    for (name, action) in manifest
        .skill_metadata()
        .into_iter()
        .flat_map(|it| it.actions)
    {
        let amount = action.amount.iter().flat_map(AmountPointer::pointers);
        let mut pointers = amount.chain(action.visible.values()).chain(
            action
                .sensitive_inputs
                .iter()
                .flatten()
                .map(|(pointer, _)| pointer),
        );
        if let Some(pointer) = pointers.find(|it| has_default(&action.input, it)) {
            return Err(Failure::Unsuccessful(format!(
                "policy reads the input `{pointer}` of `{name}`, but would not see its default: remove the default"
            )));
        }
    }
    Ok(())
}

/// Returns whether the input, or an object that contains it, has a default other than null or an empty list.
fn has_default(root: &Value, pointer: &str) -> bool {
    let mut schemas = pointer.split('/').skip(1).scan(root, |schema, name| {
        let target = schema
            .get("$ref")
            .and_then(|it| root.pointer(it.as_str()?.strip_prefix('#')?))
            .unwrap_or(schema);
        *schema = target
            .pointer(&format!("/properties/{name}"))
            .or_else(|| target.get("items"))?;
        Some(*schema)
    });
    schemas.any(|it| {
        it.get("default")
            .is_some_and(|it| !it.is_null() && !it.as_array().is_some_and(Vec::is_empty))
    })
}

/// Replaces the server's advice to run `skill install`, which needs a signed manifest that this command does not write.
fn refer_to_own_option(mut failure: Failure) -> Failure {
    if let Failure::Rejected(rejection) = &mut failure {
        for text in rejection
            .findings
            .iter_mut()
            .map(|it| &mut it.message)
            .chain([&mut rejection.detail])
        {
            *text = text.replace("skill install --lower", "skill dev --lower");
        }
    }
    failure
}
