//! The sign-in during an import.

use bridge::{
    file::{Remote, Tools},
    sign_in::ServerKind,
};
use client::failure::Failure;
use contracts::ids::SkillKey;
use local::up::project::sign_in::{Target, When};
use terminal::screen::Screen;

/// What an import starts from, besides its options.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub key: Option<&'a SkillKey>,
    /// The settings of the previous import, with the reviewer's edits.
    pub previous: Option<&'a Tools>,
    /// The directory of its files.
    pub directory: &'a std::path::Path,
    pub is_requested: bool,
    pub screen: Screen,
}

impl Context<'_> {
    /// Takes over the sign-in of the previous import of this server, and signs in if that or the options require it.
    pub async fn prepare(&self, remote: &mut Remote, kind: ServerKind) -> Result<(), Failure> {
        let previous = self.previous.and_then(Tools::remote);
        if let Some(mut previous) = previous.filter(|it| it.url == remote.url).cloned() {
            previous.resolve_paths(
                &std::path::absolute(self.directory.join(".")).map_err(anyhow::Error::new)?,
            );
            if let Some(mut settings) = previous.sign_in {
                if let Some(options) = remote.sign_in.take().filter(|it| it.client_id.is_some()) {
                    settings.client_id = options.client_id;
                    settings.client_secret = options.client_secret;
                    settings.scopes = options.scopes.or(settings.scopes);
                }
                remote.sign_in = Some(settings);
            }
            if remote.may_sign_in() {
                remote.stored_credential = previous.stored_credential;
            }
        }
        let valid = remote.personal.validate(false, remote.sign_in.as_ref());
        valid.map_err(|it| Failure::Usage(it.to_string()))?;
        if self.is_requested || remote.stored_credential.is_some() {
            self.sign_in(remote, kind).await?;
        }
        Ok(())
    }

    pub async fn sign_in(&self, remote: &mut Remote, kind: ServerKind) -> Result<(), Failure> {
        // Without `--key`, the skill's name is known only after the sign-in.
        let host = || {
            Some(
                reqwest::Url::parse(&remote.url)
                    .ok()?
                    .host_str()?
                    .to_owned(),
            )
        };
        let name = remote
            .stored_credential
            .clone()
            .or(self.key.map(SkillKey::to_string))
            .or_else(host);
        let target = Target {
            name: name.unwrap_or_default(),
            remote: remote.clone(),
            kind,
        };
        let when = if self.is_requested {
            When::Always
        } else {
            When::IfNeeded
        };
        target.sign_in(when, self.screen).await?;
        remote.stored_credential = Some(target.name);
        Ok(())
    }
}
