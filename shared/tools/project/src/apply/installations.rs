//! Installs the tools. The policy is active by then, so whatever could prevent an installation is settled first.

use client::{calls, failure::Failure};
use contracts::{
    manifest::SkillManifest, operations::skill::VerifyOutput, registry::OperationName,
};
use serde_json::json;

use super::{Applier, Host, work::Work};
use crate::FILE_NAME;

impl<H: Host> Applier<'_, H> {
    /// Returns the manifests that need a second administrator, and the others. Fails if one would be rejected for another
    /// reason.
    pub(super) async fn separate_lowerings(
        &self,
        work: &Work<'_>,
        manifests: Vec<SkillManifest>,
    ) -> Result<(Vec<SkillManifest>, Vec<SkillManifest>), Failure> {
        let trust = &self.workspace.bundle.trust;
        let mut lowerings = Vec::new();
        // The edit may itself remove another cause.
        let is_conclusive = *trust == self.plan.bundle.trust && work.removed_skills.is_empty();
        let mut others = Vec::new();
        for manifest in manifests {
            let key = &manifest.skill.key;
            let input = json!({
                "skillKey": key, "version": manifest.skill.version, "artifactDigest": manifest.artifact.digest,
                "manifest": manifest,
            });
            let report: VerifyOutput = self.admin.call(OperationName::SkillVerify, &input).await?;
            let issues = report.issues.unwrap_or_default();
            match issues.iter().find(|it| !it.is_lowering) {
                Some(issue) if is_conclusive => {
                    return Err(Failure::Unsuccessful(format!(
                        "cannot install `{key}`: {}",
                        issue.message
                    )));
                }
                None if !issues.is_empty() && !trust.is_development() => lowerings.push(manifest),
                Some(_) | None => others.push(manifest),
            }
        }
        Ok((lowerings, others))
    }

    pub(super) async fn install(&mut self, manifest: &SkillManifest) -> Result<(), Failure> {
        let digest = manifest.artifact.digest.clone();
        let installed = match calls::request_install(
            self.admin,
            manifest.clone(),
            digest.clone(),
            None,
        )
        .await
        {
            // The log shows a reason only for an installation that lowers a risk. The server decides whether a
            // second administrator must confirm it.
            Err(failure) if failure.is_lowering() => {
                let reason = format!("set in {FILE_NAME}");
                calls::request_install(self.admin, manifest.clone(), digest, Some(reason)).await
            }
            installed => installed,
        };
        self.advance(installed?.position);
        Ok(())
    }

    /// Only an attempt shows whether a second administrator has requested the same. Every tool is attempted, so that one
    /// further `apply` confirms them all.
    pub(super) async fn install_lowerings(
        &mut self,
        manifests: &[SkillManifest],
        installed: &mut Vec<SkillManifest>,
    ) -> Result<(), Failure> {
        let mut waiting = Vec::new();
        for manifest in manifests {
            match self.install(manifest).await {
                Ok(()) => installed.push(manifest.clone()),
                Err(failure) if failure.is_lowering() => {
                    waiting.push(format!("`{}`", manifest.skill.key));
                }
                Err(failure) => return Err(failure),
            }
        }
        if waiting.is_empty() {
            return Ok(());
        }
        Err(Failure::Unsuccessful(format!(
            "the edit lowers an effect or a risk of {}: the request has been recorded, and a second administrator must apply \
             the same change within seven days",
            waiting.join(", ")
        )))
    }

    /// Calls would be planned for these versions, which no runner serves unless the policy records them. Installing them
    /// again needs no new confirmation.
    pub(super) async fn withdraw_lowerings(&mut self, installed: &[SkillManifest]) {
        for manifest in installed {
            let key = &manifest.skill.key;
            let input = json!({
                "skillKey": key, "version": manifest.skill.version, "disabledBy": self.admin.principal,
                "reason": format!("the rest of the edit of {FILE_NAME} is not applied"),
            });
            if let Err(failure) = self
                .send(self.admin, OperationName::SkillDisable, &input)
                .await
            {
                self.host.warn(&format!(
                    "the calls of `{key}` wait until the edit is applied: {}",
                    failure.chain()
                ));
            }
        }
    }
}
