//! The settings of a Slack app.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use contracts::ids::WorkspaceId;
use outbound::{
    Tls,
    secret::{self, Setting},
};
use schemars::JsonSchema;
use serde::Deserialize;

use super::Endpoint;

/// A Slack app, whose messages show a step's inputs and have Approve and Reject buttons.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "SlackApp")]
pub(super) struct Settings {
    /// A file that contains the bot token, which needs the scope `chat:write`.
    token_file: PathBuf,
    /// The channel's ID, such as `C012AB3CD`.
    channel: String,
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
    pub token_file: PathBuf,
    pub channel: String,
    pub workspaces: BTreeSet<WorkspaceId>,
}

impl SlackApp {
    pub(super) fn new(settings: Settings, directory: &Path) -> Result<Self, String> {
        let token_file = directory.join(settings.token_file);
        secret::read(&token_file).map_err(|error| error.to_string())?;
        let url = settings
            .api_url
            .as_deref()
            .unwrap_or("https://slack.com/api");
        let url = Setting::Text(format!("{}/", url.trim_end_matches('/')));
        Ok(Self {
            api: Endpoint::new(url, settings.tls, settings.private, directory)?,
            token_file,
            channel: settings.channel,
            workspaces: settings.workspaces,
        })
    }
}
