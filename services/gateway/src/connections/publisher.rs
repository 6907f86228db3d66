//! Signs the tools of a connection.
//!
//! The gateway signs whatever a server describes. A policy that trusts its key therefore lets everyone with `skill.install`
//! add remote tools, so only someone who may change the policy can add that key.

use std::{fs, path::PathBuf};

use client::{calls, failure::Failure};
use contracts::{
    manifest::SkillManifest,
    operations::policy::GetOutput,
    position::Positions,
    problem::{Code, Problem},
    registry::Grant,
};
use ed25519_dalek::SigningKey;
use skills::{
    key, publisher,
    signature::{self, Validity},
};

use super::caller::{Caller, Rejection};
use crate::session_key::SessionKey;

/// The publisher of the gateway's own key.
const ID: &str = "console";

pub struct Publisher {
    key_file: Option<PathBuf>,
    own: SigningKey,
}

/// The key for one request.
pub struct Signer {
    key: SigningKey,
    /// Absent if the caller may not read it.
    policy: Option<GetOutput>,
}

impl Publisher {
    pub fn new(key_file: Option<PathBuf>, session_key: &SessionKey) -> Self {
        Self {
            key_file,
            own: key::keygen(session_key.shared().publisher_seed()),
        }
    }

    /// Fails if the policy trusts no key of the gateway, and the caller cannot change that.
    pub async fn signer(
        &self,
        caller: &Caller,
        at_least: Option<Positions>,
    ) -> Result<Signer, Rejection> {
        let provided = self.provided_key();
        if let Err(denied) = caller.require(Grant::PolicyRead) {
            let key = provided.ok_or(denied)?;
            return Ok(Signer { key, policy: None });
        }
        let policy = calls::policy(&caller.api, None, at_least).await?;
        let is_trusted = |key: &SigningKey| publisher::of_key(&policy.bundle.trust, key).is_some();
        let signer = Signer {
            key: provided
                .filter(is_trusted)
                .unwrap_or_else(|| self.own.clone()),
            policy: Some(policy),
        };
        if signer.needs_trust() && !caller.principal.has(Grant::PolicyActivate) {
            let detail = format!(
                "the policy does not trust tools from the console yet: someone with the grant `{}` must connect the first one",
                Grant::PolicyActivate
            );
            return Err(Problem::new(Code::Forbidden, detail).into());
        }
        Ok(signer)
    }

    fn provided_key(&self) -> Option<SigningKey> {
        key::private_key_from_pem(&fs::read_to_string(self.key_file.as_ref()?).ok()?).ok()
    }
}

impl Signer {
    pub fn needs_trust(&self) -> bool {
        let policy = self.policy.as_ref();
        policy.is_some_and(|it| publisher::of_key(&it.bundle.trust, &self.key).is_none())
    }

    /// Adds the key to the policy if necessary. Its earlier keys stay, because installed tools are signed with them.
    pub async fn ensure_trusted(&mut self, caller: &Caller) -> Result<(), Failure> {
        let is_untrusted =
            |it: &&mut GetOutput| publisher::of_key(&it.bundle.trust, &self.key).is_none();
        let Some(policy) = self.policy.as_mut().filter(is_untrusted) else {
            return Ok(());
        };
        publisher::add_key(&mut policy.bundle.trust, ID, &self.key);
        let message = Some("Trust the tools that are connected in the console");
        let based_on = Some(policy.summary.hash);
        let activated =
            calls::activate_policy(&caller.api, policy.bundle.clone(), based_on, message);
        activated.await.map(drop)
    }

    pub fn sign(&self, manifest: &SkillManifest) -> Result<SkillManifest, Failure> {
        let policy = self.policy.as_ref();
        let trusted = policy.and_then(|it| publisher::of_key(&it.bundle.trust, &self.key));
        let manifest =
            trusted.map_or_else(|| manifest.clone(), |it| publisher::attribute(manifest, it));
        Ok(signature::sign(&manifest, &self.key, Validity::default())
            .map_err(anyhow::Error::new)?)
    }
}
