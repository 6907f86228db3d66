//! Installs each revision of a skill's code as a new version, signed with the development key.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::failure::Failure;
use contracts::{
    canonical::Digest, manifest::SkillManifest, operations::skill::SkillStatus, position::Positions,
};
use local::skill_project::{process::Description, review};
use ops::keys::{DEVELOPMENT, sign_manifest};
use semver::Version;
use skills::{canonical::canonical_bytes, signature::Validity};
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
        print_findings(self.session.screen, "warning", &review::check(&manifest)?);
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
