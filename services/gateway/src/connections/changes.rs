//! Adds and removes connections, one at a time among all replicas.
//!
//! The log changes first. If a gateway stops before it has stored the connection, repeating the request completes it.

use std::time::Duration;

use bridge::file::BridgedSkill;
use client::{calls, failure::Failure};
use contracts::{
    ids::SkillKey,
    manifest::SkillManifest,
    operations::{
        bounds::LIMIT_MAX,
        skill::{SkillStatus, SkillSummary},
    },
    position::Positions,
    problem::{Code, Problem},
    registry::OperationName,
};
use serde_json::json;
use shared_state::Lock;
use tokio::time::timeout;

use super::{
    Endpoint,
    caller::{Caller, Rejection},
    discovery::{Connection, Discovered, invalid},
    publisher::Signer,
    restrictions,
};

const CONNECTIONS_MAX: usize = 50;

/// Longer than the lock of a gateway that was killed.
const LOCK_TIMEOUT: Duration = Duration::from_secs(25);

impl Endpoint {
    pub(super) async fn discover(
        &self,
        connection: &Connection,
        caller: &Caller,
    ) -> Result<Discovered, Rejection> {
        let known = known_skills(caller, self.store.position().await?.as_ref()).await?;
        Ok(connection.discover(self, &known).await?)
    }

    pub(super) async fn add(
        &self,
        found: Discovered,
        lowering_reason: Option<String>,
        caller: Caller,
    ) -> Result<Option<Positions>, Rejection> {
        let _lock = self.lock().await?;
        let mut position = self.store.position().await?;
        let (mut signer, installed) = self.check(&found, &caller, position.as_ref()).await?;
        let mut missing = found.manifests;
        missing.retain(|it| !is_listed(it, &installed));
        signer.ensure_trusted(&caller).await?;
        let mut result = Ok(());
        for (index, manifest) in missing.iter().enumerate() {
            let manifest = signer.sign(manifest)?;
            let mut input = json!({
                "skillKey": manifest.skill.key, "version": manifest.skill.version,
                "artifactDigest": manifest.artifact.digest, "manifest": manifest,
            });
            if let Some((fields, reason)) = input.as_object_mut().zip(lowering_reason.as_ref()) {
                fields.insert("loweringReason".to_owned(), json!(reason));
            }
            let installed = caller.command(OperationName::SkillInstall, &input).await;
            match installed.map_err(explain_lowering) {
                Ok(reached) => position = reached,
                Err(failure) if index == 0 => return Err(failure.into()),
                // The earlier parts of a large API are installed, so they must be served and be removable.
                Err(failure) => {
                    result = Err(failure);
                    break;
                }
            }
        }
        self.store
            .put(&found.name, &found.connected, position.as_ref())
            .await?;
        result?;
        Ok(position)
    }

    /// Fails if the connection cannot be added. Also returns the installed skills.
    pub(super) async fn check(
        &self,
        found: &Discovered,
        caller: &Caller,
        position: Option<&Positions>,
    ) -> Result<(Signer, Vec<SkillSummary>), Rejection> {
        let known = known_skills(caller, position).await?;
        let installed = only_installed(known.clone());
        self.check_name(found, &installed).await?;
        let owner = skills::publisher::owner(&known, found.name.as_str());
        let signer = self.publisher.signer(caller, owner, position.cloned());
        let signer = signer.await?;
        if let Some(bundle) = signer.bundle() {
            restrictions::check(found, bundle, &known)?;
        }
        Ok((signer, installed))
    }

    /// A name is also free if exactly these tools are installed but their connection is lost, or if its connection has no
    /// installed tool left.
    async fn check_name(
        &self,
        found: &Discovered,
        installed: &[SkillSummary],
    ) -> Result<(), Rejection> {
        let name = &found.name;
        let names = self.store.names().await?;
        if names.len() >= CONNECTIONS_MAX && !names.contains(name) {
            let message = format!("there are already {CONNECTIONS_MAX} connections: remove one");
            return Err(invalid("name", message).into());
        }
        // A version is a digest of the address and the tools.
        let is_taken = |skill: &BridgedSkill| {
            let mut others = installed.iter();
            self.is_managed(&skill.key)
                || others.any(|it| it.skill_key == skill.key && it.version != skill.version)
        };
        let stored = self.store.get(name).await?;
        let is_in_use = stored.is_some_and(|it| {
            installed
                .iter()
                .any(|skill| it.skills.contains(&skill.skill_key))
        });
        if is_in_use || found.connected.file.skills.iter().any(is_taken) {
            let message = format!(
                "a tool named `{name}` already exists: choose another name or, if it has lost its connection, enter its earlier address"
            );
            return Err(invalid("name", message).into());
        }
        Ok(())
    }

    pub(super) async fn remove(
        &self,
        name: SkillKey,
        caller: Caller,
    ) -> Result<Option<Positions>, Rejection> {
        let _lock = self.lock().await?;
        self.require_stored(&name).await?;
        let mut position = self.store.position().await?;
        let mut skills = self.skills_of(&name).await?;
        skills.retain(|it| !self.is_managed(it));
        for installed in only_installed(known_skills(&caller, position.as_ref()).await?) {
            if skills.contains(&installed.skill_key) {
                let input = json!({
                    "skillKey": installed.skill_key, "version": installed.version,
                    "disabledBy": caller.principal.id, "reason": "its connection was removed",
                });
                position = caller.command(OperationName::SkillDisable, &input).await?;
            }
        }
        self.store.delete(&name, position.as_ref()).await?;
        if let Err(failure) = cancel_stranded(&caller, &skills).await {
            tracing::debug!(
                error = failure.chain(),
                "the waiting calls of a removed connection fail once they are approved"
            );
        }
        Ok(position)
    }

    pub(super) async fn require_stored(&self, name: &SkillKey) -> Result<(), Rejection> {
        if self.store.names().await?.contains(name) {
            return Ok(());
        }
        let detail = format!("there is no connection `{name}`");
        Err(Problem::new(Code::NotFound, detail).into())
    }

    /// A connection that cannot be decrypted must still be removable.
    async fn skills_of(&self, name: &SkillKey) -> Result<Vec<SkillKey>, Rejection> {
        let stored = self.store.get(name).await?;
        Ok(stored.map_or_else(|| vec![name.clone()], |it| it.skills))
    }

    async fn lock(&self) -> Result<Lock, Rejection> {
        let busy = |_| {
            let detail = "another connection is being changed: try again";
            Problem::new(Code::ServiceUnavailable, detail)
        };
        Ok(timeout(LOCK_TIMEOUT, self.store.lock())
            .await
            .map_err(busy)??)
    }
}

/// The verifier's advice needs the signed manifest, which only the gateway has.
fn explain_lowering(mut failure: Failure) -> Failure {
    if let Failure::Rejected(rejection) = &mut failure {
        let messages = rejection.findings.iter_mut().map(|it| &mut it.message);
        for text in messages.chain([&mut rejection.detail]) {
            *text = text
                .replace(
                    "running `skill install --lower <reason>` with the same signed manifest",
                    "connecting the same tools, with a reason",
                )
                .replace("with `skill install --lower <reason>`", "with a reason");
        }
    }
    failure
}

async fn cancel_stranded(caller: &Caller, skills: &[SkillKey]) -> Result<(), Failure> {
    for approval in calls::waiting_calls(&caller.api).await? {
        if approval.uses.is_some_and(|it| skills.contains(&it.key)) {
            let reason = "its tool was removed in the console";
            calls::cancel_waiting(&caller.api, approval.execution_id, reason).await?;
        }
    }
    Ok(())
}

async fn known_skills(
    caller: &Caller,
    at_least: Option<&Positions>,
) -> Result<Vec<SkillSummary>, Rejection> {
    let mut input = json!({ "includeDisabled": true, "limit": LIMIT_MAX });
    if let (Some(fields), Some(position)) = (input.as_object_mut(), at_least) {
        fields.insert("atLeast".to_owned(), json!(position));
    }
    Ok(calls::all_items(&caller.api, OperationName::SkillList, input).await?)
}

fn only_installed(mut skills: Vec<SkillSummary>) -> Vec<SkillSummary> {
    skills.retain(|it| it.status == SkillStatus::Installed);
    skills
}

pub(super) fn is_listed(manifest: &SkillManifest, skills: &[SkillSummary]) -> bool {
    let skill = &manifest.skill;
    let mut all = skills.iter();
    all.any(|it| it.skill_key.as_str() == skill.key && it.version.as_str() == skill.version)
}
