//! Signs the tools of a connection.
//!
//! The gateway signs whatever a server describes. A policy that trusts its key therefore lets everyone with `skill.install`
//! add remote tools, so only someone who may change the policy can add that key.

use std::{fs, path::PathBuf};

use client::{calls, failure::Failure};
use contracts::{
    bundle::{Bundle, DEVELOPMENT, TrustedPublisher},
    manifest::SkillManifest,
    operations::policy::GetOutput,
    position::Positions,
    problem::{Code, Problem},
    registry::Grant,
};
use ed25519_dalek::SigningKey;
use skills::{
    key,
    publisher::{self, CONSOLE},
    signature::{self, Validity},
};

use super::{
    caller::{Caller, Rejection},
    discovery::invalid,
};
use crate::session_key::SessionKey;

pub struct Publisher {
    key_file: Option<PathBuf>,
    own: SigningKey,
}

/// The key for one request.
pub struct Signer {
    key: SigningKey,
    /// The publisher for which to trust the key, if the policy does not trust it yet.
    publisher: String,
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

    /// `owner` has installed a tool with this name before. Fails if the policy trusts no key of the gateway for it, and the
    /// caller cannot change that.
    pub async fn signer(
        &self,
        caller: &Caller,
        owner: Option<&str>,
        at_least: Option<Positions>,
    ) -> Result<Signer, Rejection> {
        let provided = self.provided_key();
        if let Err(denied) = caller.require(Grant::PolicyRead) {
            return Ok(Signer {
                key: provided.ok_or(denied)?,
                publisher: DEVELOPMENT.to_owned(),
                policy: None,
            });
        }
        let policy = calls::policy(&caller.api, None, at_least).await?;
        let trust = &policy.bundle.trust;
        let trusted = provided.and_then(|key| Some(publisher::trusted_key(trust, &key, owner)?.0));
        let id = owner.unwrap_or(CONSOLE);
        if trusted.is_none() && id != CONSOLE && !publisher::is_adoptable(trust, id) {
            let message =
                format!("this name belongs to a tool of the publisher `{id}`: choose another name");
            return Err(invalid("name", message).into());
        }
        let signer = Signer {
            key: trusted.unwrap_or_else(|| publisher::derive_key(&self.own, id)),
            publisher: id.to_owned(),
            policy: Some(policy),
        };
        if signer.needs_trust() && !caller.principal.has(Grant::PolicyActivate) {
            let detail = format!(
                "the policy does not trust this tool's signature yet: someone with the grant `{}` must connect it",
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
    /// Returns `None` if the caller may not read the policy.
    pub fn bundle(&self) -> Option<&Bundle> {
        Some(&self.policy.as_ref()?.bundle)
    }

    pub fn needs_trust(&self) -> bool {
        self.policy.is_some() && self.trusted().is_none()
    }

    /// Adds the key to the policy if necessary. Its earlier keys stay, because installed tools are signed with them.
    pub async fn ensure_trusted(&mut self, caller: &Caller) -> Result<(), Failure> {
        if self.needs_trust()
            && let Some(policy) = &mut self.policy
        {
            publisher::add_key(&mut policy.bundle.trust, &self.publisher, &self.key);
            let message = Some("Trust the tools that are connected in the console");
            let based_on = Some(policy.summary.hash);
            calls::activate_policy(&caller.api, policy.bundle.clone(), based_on, message).await?;
        }
        Ok(())
    }

    pub fn sign(&self, manifest: &SkillManifest) -> Result<SkillManifest, Failure> {
        let manifest = self
            .trusted()
            .map_or_else(|| manifest.clone(), |it| publisher::attribute(manifest, it));
        Ok(signature::sign(&manifest, &self.key, Validity::default())
            .map_err(anyhow::Error::new)?)
    }

    fn trusted(&self) -> Option<&TrustedPublisher> {
        publisher::of_key(&self.policy.as_ref()?.bundle.trust, &self.key)
    }
}
