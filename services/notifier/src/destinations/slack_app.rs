//! The settings of a Slack app.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use contracts::ids::WorkspaceId;
use outbound::{
    Tls,
    secret::{SecretFile, Setting},
};
use schemars::JsonSchema;
use serde::Deserialize;
use slack::routing::Channels;

use super::Endpoint;
use crate::notice::Notice;

/// A Slack app, whose messages show a step's inputs and have Approve and Reject buttons.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "SlackApp")]
pub(super) struct Settings {
    /// A file that contains the bot token, which needs the scope `chat:write`.
    token_file: Option<PathBuf>,
    /// An alternative to `tokenFile`, such as `{"variable": "SLACK_BOT_TOKEN"}`.
    token: Option<Setting>,
    /// The channel's ID, such as `C012AB3CD`, or one for each team.
    channel: Channels,
    /// The workspaces whose inputs the channel's members may read. Messages from others have no inputs or buttons.
    workspaces: BTreeSet<WorkspaceId>,
    /// Defaults to `https://slack.com/api`.
    api_url: Option<String>,
    #[serde(default)]
    tls: Tls,
    /// Whether to allow private network addresses and unencrypted connections.
    #[serde(default)]
    private: bool,
}

pub struct SlackApp {
    pub api: Endpoint,
    pub token: Setting,
    pub channels: Channels,
    pub workspaces: BTreeSet<WorkspaceId>,
}

impl SlackApp {
    /// Returns `None` for an approval request that none of the app's teams decides.
    pub fn channel_for(&self, notice: &Notice) -> Option<&str> {
        match &notice.teams {
            Some(teams) => self.channels.of_request(teams),
            None => self.channels.general(),
        }
    }

    pub(super) fn new(settings: Settings, directory: &Path) -> Result<Self, String> {
        if settings.channel.general().is_none() {
            return Err("`channel` is empty: specify the ID of a Slack channel".to_owned());
        }
        let mut token = match (settings.token_file, settings.token) {
            (Some(file), None) => Setting::File(SecretFile {
                file,
                prefix: String::new(),
            }),
            (None, Some(token @ (Setting::File(_) | Setting::Variable(_)))) => token,
            _ => return Err("set either `tokenFile`, or `token` with a `variable`".to_owned()),
        };
        token.resolve_path(directory);
        token.read_value().map_err(|error| error.to_string())?;
        let url = settings.api_url.as_deref().unwrap_or(slack::api::URL);
        let url = Setting::Text(format!("{}/", url.trim_end_matches('/')));
        Ok(Self {
            api: Endpoint::new(url, settings.tls, settings.private, directory)?,
            token,
            channels: settings.channel,
            workspaces: settings.workspaces,
        })
    }
}
