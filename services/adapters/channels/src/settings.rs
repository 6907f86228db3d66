//! A channel's entry in the project file.

use std::collections::BTreeMap;

pub use ::slack::routing::Channels;
use contracts::ids::{ChannelName, PrincipalId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use url::Url;

use crate::{
    command::Command,
    providers::{Provider, github, slack, telegram, twilio, webhook, whatsapp},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "ChannelKind")]
pub enum Kind {
    Slack,
    GitHub,
    Telegram,
    WhatsApp,
    Twilio,
    Webhook,
}

/// A source of messages. Write secrets as `${NAME}` or `${file:PATH}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "Channel")]
pub struct Settings {
    pub kind: Kind,
    /// Verifies requests. During a rotation, it has one secret per line.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub secret: String,
    /// Authenticates replies.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub token: String,
    /// Enables Slack's Socket Mode.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub app_token: String,
    /// The token in Meta's handshake.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub verify_token: String,
    /// The channel's public address, which Twilio signs.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub url: String,
    /// Where replies go. The default is the provider's API.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub api_url: String,
    /// The Slack channels that get approval requests, with their inputs and buttons.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approvals: Option<Channels>,
    /// The user that each sender acts as, by the provider's ID.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub users: BTreeMap<String, PrincipalId>,
    /// The agent that all other senders act as. They can use only the commands that allow `guests`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guest: Option<PrincipalId>,
    /// The first command that matches a message applies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub commands: Vec<Command>,
}

/// An error in a channel's entry.
#[derive(Debug, PartialEq, Eq)]
pub struct Invalid {
    /// A JSON pointer within the entry.
    pub at: String,
    pub message: String,
}

impl Invalid {
    pub(crate) fn new(field: &str, message: impl Into<String>) -> Self {
        Self {
            at: format!("/{field}"),
            message: message.into(),
        }
    }
}

/// Returns the principal that submits a channel's messages.
pub fn principal(name: &ChannelName) -> PrincipalId {
    let Ok(id) = format!("{}{name}", contracts::principal::CHANNEL_PREFIX).parse() else {
        unreachable!("a channel's name is valid in a principal ID")
    };
    id
}

impl Settings {
    pub(crate) fn provider(&self) -> &'static Provider {
        match self.kind {
            Kind::Slack => &slack::PROVIDER,
            Kind::GitHub => &github::PROVIDER,
            Kind::Telegram => &telegram::PROVIDER,
            Kind::WhatsApp => &whatsapp::PROVIDER,
            Kind::Twilio => &twilio::PROVIDER,
            Kind::Webhook => &webhook::PROVIDER,
        }
    }

    /// Returns whether the sender is a system, which acts as the channel's own principal.
    pub fn is_webhook(&self) -> bool {
        self.kind == Kind::Webhook
    }

    /// Checks everything that does not depend on this machine.
    pub fn validate(&self) -> Result<(), Invalid> {
        self.validate_connection()?;
        let provider = self.provider();
        if self.approvals.is_some() && self.kind != Kind::Slack {
            return Err(Invalid::new(
                "approvals",
                "`approvals` applies only to Slack",
            ));
        }
        if self.approvals.iter().any(|it| it.general().is_none()) {
            return Err(Invalid::new(
                "approvals",
                "`approvals` is empty: specify the ID of a Slack channel for each team",
            ));
        }
        if self.is_webhook() && (self.guest.is_some() || !self.users.is_empty()) {
            return Err(Invalid::new(
                "kind",
                "a webhook acts as the channel's own principal: remove `users` and `guest`",
            ));
        }
        if let Some(id) = self.users.keys().find(|it| !(provider.is_sender)(it)) {
            return Err(Invalid::new(
                "users",
                format!("invalid sender `{id}`: use {}", provider.sender),
            ));
        }
        if self.guest.is_some() != self.commands.iter().any(|it| it.guests) {
            return Err(Invalid::new(
                "kind",
                "`guest` and a command with `guests: true` require each other",
            ));
        }
        for (index, command) in self.commands.iter().enumerate() {
            let checked = command.validate(self.is_webhook());
            checked.map_err(|message| Invalid::new(&format!("commands/{index}"), message))?;
        }
        Ok(())
    }

    fn validate_connection(&self) -> Result<(), Invalid> {
        let provider = self.provider();
        for (field, value) in self.clone().connection_fields() {
            let required = provider.required.iter().find(|it| it.0 == field);
            // Socket Mode has no signatures.
            let is_replaced = field == "secret" && !self.app_token.is_empty();
            if value.is_empty() {
                match required {
                    Some((_, meaning)) if !is_replaced => {
                        return Err(Invalid::new("kind", format!("set `{field}` to {meaning}")));
                    }
                    Some(_) | None => continue,
                }
            }
            if required.is_none() && field != "apiUrl" && !provider.optional.contains(&field) {
                let needed = provider
                    .required
                    .iter()
                    .map(|(name, meaning)| format!("`{name}` to {meaning}"));
                let needed = needed.collect::<Vec<_>>().join(", and ");
                return Err(Invalid::new(
                    field,
                    format!("`{field}` does not apply to this kind of channel: set {needed}"),
                ));
            }
            let is_reference =
                value.starts_with("${") && value.ends_with('}') && !value.contains(":-");
            if !is_reference && !is_address(field) {
                return Err(Invalid::new(
                    field,
                    format!("`{field}` is a secret: write `${{NAME}}` or `${{file:PATH}}`"),
                ));
            }
        }
        Ok(())
    }

    /// Replaces the references with their values. The result contains secrets.
    pub fn resolved(
        &self,
        expand: impl Fn(&str) -> Result<String, String>,
    ) -> Result<Self, Invalid> {
        let mut resolved = self.clone();
        for (field, value) in resolved.connection_fields() {
            if value.is_empty() {
                continue;
            }
            let expanded = expand(value).map_err(|error| Invalid::new(field, error))?;
            expanded.trim().clone_into(value);
            if value.is_empty() {
                return Err(Invalid::new(field, format!("`{field}` is empty")));
            }
            if is_address(field) && !Url::parse(value).is_ok_and(|it| is_confidential(&it)) {
                return Err(Invalid::new(
                    field,
                    format!(
                        "`{field}` must be an `https:` URL, or an `http:` URL with a private address"
                    ),
                ));
            }
        }
        if resolved.is_webhook() {
            webhook::check_secrets(&resolved)?;
        }
        if resolved.api_url.is_empty() {
            self.provider().api_url.clone_into(&mut resolved.api_url);
        }
        Ok(resolved)
    }

    /// Returns the paths in `${file:PATH}`.
    pub fn secret_files(&self) -> impl Iterator<Item = &str> {
        let secrets = [
            &self.secret,
            &self.token,
            &self.app_token,
            &self.verify_token,
        ];
        secrets
            .into_iter()
            .filter_map(|it| it.strip_prefix("${file:")?.strip_suffix('}'))
    }

    pub(crate) fn secrets(&self) -> impl Iterator<Item = &str> {
        self.secret
            .lines()
            .map(str::trim)
            .filter(|it| !it.is_empty())
    }

    /// Returns the URL of a method of the provider's API.
    pub(crate) fn api(&self, path: &str) -> String {
        format!("{}/{path}", self.api_url.trim_end_matches('/'))
    }

    fn connection_fields(&mut self) -> [(&'static str, &mut String); 6] {
        [
            ("secret", &mut self.secret),
            ("token", &mut self.token),
            ("appToken", &mut self.app_token),
            ("verifyToken", &mut self.verify_token),
            ("url", &mut self.url),
            ("apiUrl", &mut self.api_url),
        ]
    }
}

fn is_address(field: &str) -> bool {
    matches!(field, "url" | "apiUrl")
}

/// Returns whether a token can be sent to this URL.
pub(crate) fn is_confidential(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let is_private = host == "localhost" || outbound::address::is_private_literal(host);
    url.scheme() == "https" || (url.scheme() == "http" && is_private)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_invalid_entry_is_rejected_without_repeating_its_secret() {
        for (field, value, expected) in [
            ("secret", json!(""), "set `secret`"),
            ("token", json!("hunter2"), "is a secret"),
            ("token", json!("${A:-hunter2}"), "is a secret"),
            ("appToken", json!("${A}"), "of channel: set `secret`"),
            ("users", json!({ "a-login": "ann" }), "numeric"),
            ("guest", json!("visitor"), "guests: true"),
            ("apiUrl", json!("http://example.com"), "https:"),
            ("secret", json!("${BLANK}"), "is empty"),
        ] {
            let mut entry = json!({ "kind": "github", "secret": "${A}", "token": "${B}" });
            entry[field] = value;
            let settings: Settings = serde_json::from_value(entry).unwrap();
            let resolve = |()| settings.resolved(|it| Ok(it.replace("${BLANK}", "\n")));
            let message = settings.validate().and_then(resolve).unwrap_err().message;
            assert!(
                message.contains(expected) && !message.contains("hunter2"),
                "{message}"
            );
        }
    }
}
