//! Signs with the development key, and makes the project's people and agents available to `--as`.

use std::collections::BTreeMap;

use anyhow::Context as _;
use client::{
    context::{Context, Identity},
    failure::Failure,
    secrets::write_private_json,
};
use contracts::{bundle::DEVELOPMENT, ids::PrincipalId, manifest::SkillManifest};
use project::apply::Host;
use skills::signature::Validity;
use terminal::screen::Screen;

use crate::up::directory::{Directory, read_json};

pub struct LocalHost<'a> {
    pub directory: &'a Directory,
    pub screen: Screen,
}

impl Host for LocalHost<'_> {
    fn sign(&self, manifest: &SkillManifest) -> Result<SkillManifest, Failure> {
        let key = self.directory.keys().join(format!("{DEVELOPMENT}.pem"));
        ops::keys::sign_manifest(manifest, &key, Validity::default())
    }

    fn save_token(&self, id: &PrincipalId, token: Option<&str>) -> Result<(), Failure> {
        let update = |identities: &mut BTreeMap<String, Identity>| {
            identities.remove(id.as_str());
            identities.extend(token.map(|token| {
                let identity = Identity {
                    id: id.clone(),
                    token: token.to_owned(),
                    broker: None,
                };
                (id.to_string(), identity)
            }));
        };
        let file = self.directory.credentials();
        let mut saved = read_json(&file)?.unwrap_or_default();
        update(&mut saved);
        write_private_json(&file, &saved)
            .with_context(|| format!("cannot write `{}`", file.display()))?;
        let mut context = Context::read(&self.directory.context())?;
        update(&mut context.identities);
        Ok(context.write(&self.directory.context())?)
    }

    fn warn(&self, text: &str) {
        self.screen.note("warning", text);
    }
}
