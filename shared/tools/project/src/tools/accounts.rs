//! The fields of an entry that select the account: `signIn` and `personal`.

use bridge::{
    file::{Remote, Sessions, Setting, SignIn},
    sign_in::ServerKind,
};

use super::Entry;
use crate::{file::Tool, source::Problem, variables};

impl Entry<'_> {
    /// Returns the server to sign in to, or `None` if the entry has no known address.
    pub fn sign_in_server(&self) -> Result<Option<(Remote, ServerKind)>, Problem> {
        let documented = self.pinned.and_then(|it| it.url.as_deref());
        let kind = match (&self.tool.openapi, &self.tool.url) {
            (None, Some(_)) => ServerKind::Mcp,
            (Some(_), url) if url.is_some() || documented.is_some() => ServerKind::HttpApi,
            (Some(_) | None, _) => return Ok(None),
        };
        Ok(Some((self.remote(documented)?, kind)))
    }

    pub(super) fn validate_accounts(&self) -> Result<(), Problem> {
        let tool = self.tool;
        if let Some(settings) = &tool.sign_in {
            settings
                .validate()
                .map_err(|it| self.problem("signIn", it))?;
        }
        if !tool.personal.is_off() && tool.sessions == Some(Sessions::Shared) {
            return Err(self.problem(
                "sessions",
                "users with personal accounts cannot share a session: remove `sessions`",
            ));
        }
        let result = tool
            .personal
            .validate(tool.command.is_some(), tool.sign_in.as_ref());
        result.map_err(|it| self.problem("personal", it))
    }

    /// Returns whether the shared credential is known to be a sign-in. A token that is added later replaces an automatic one.
    pub(super) fn signs_in(&self, remote: &Remote) -> bool {
        let is_configured = self.tool.sign_in.is_some() && self.tool.personal.is_off();
        let was_required = self.pinned.is_some_and(|it| it.signs_in) && self.is_pinned();
        is_configured || (was_required && remote.may_sign_in())
    }

    /// Returns `signIn`, with its references resolved.
    pub(super) fn sign_in_settings(&self) -> Result<Option<SignIn>, Problem> {
        let Some(mut settings) = self.tool.sign_in.clone() else {
            return Ok(None);
        };
        let problem = |error: String| self.problem("signIn", error);
        let texts = [
            &mut settings.client_id,
            &mut settings.issuer,
            &mut settings.authorization_url,
            &mut settings.token_url,
        ];
        for text in texts
            .into_iter()
            .flatten()
            .chain(settings.parameters.values_mut())
        {
            *text = variables::expand(text, self.root).map_err(problem)?;
        }
        if let Some(Setting::Text(text)) = &settings.client_secret {
            settings.client_secret =
                Some(variables::setting("secret", text, self.root.into()).map_err(problem)?);
        }
        Ok(Some(settings))
    }

    pub(super) fn has_literal_client_secret(&self) -> bool {
        let secret = self
            .tool
            .sign_in
            .as_ref()
            .and_then(|it| it.client_secret.as_ref());
        matches!(secret, Some(Setting::Text(text)) if !variables::has_reference(text))
    }

    /// Returns the settings for calls. Those of a personal tool omit its shared secrets, which may be unset on this machine.
    pub(super) fn for_calls(&self) -> Tool {
        let mut tool = self.tool.clone();
        let personal = &self.tool.personal;
        if !personal.is_off() {
            for values in [&mut tool.headers, &mut tool.query, &mut tool.env] {
                values.retain(|name, value| {
                    !personal.replaces(name) && !variables::is_secret(name, &value.to_string())
                });
            }
        }
        tool
    }
}
