//! The operator's Slack file: which requests are genuine, and which principal each Slack user votes as.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use contracts::{
    canonical::parsing::file,
    ids::{PrincipalId, WorkspaceId},
};
use outbound::{Options, secret};
use reqwest::{Client, Url};
use serde::Deserialize;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Document {
    signing_secret_file: PathBuf,
    team_id: Teams,
    users: Users,
    response_origin: Option<String>,
    #[serde(default)]
    private: bool,
}

#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "expected the ID of a Slack workspace or organization, or a list of IDs"
)]
enum Teams {
    One(String),
    Several(Vec<String>),
}

/// The principal of each Slack user ID, by workspace.
type Users = BTreeMap<WorkspaceId, BTreeMap<String, User>>;

#[derive(Deserialize)]
#[serde(
    untagged,
    rename_all_fields = "camelCase",
    deny_unknown_fields,
    expecting = "expected a principal ID, or an object with `principal` and `nameSince`"
)]
pub enum User {
    Name(PrincipalId),
    /// A principal whose name once belonged to somebody else.
    ReusedName {
        principal: PrincipalId,
        name_since: u64,
    },
}

pub struct Settings {
    pub signing_secret_file: PathBuf,
    /// The Slack workspaces and Enterprise organizations from which clicks count.
    pub team_ids: Vec<String>,
    pub users: Users,
    pub replies: Replies,
}

/// The only server that receives replies.
#[derive(Clone)]
pub struct Replies {
    pub origin: Url,
    pub client: Client,
}

impl Replies {
    pub fn new(origin: &str, allow_private: bool) -> anyhow::Result<Self> {
        let origin = Url::parse(origin).context("invalid `responseOrigin`")?;
        ensure!(
            origin.scheme() == "https" || allow_private,
            "use `https:` in `responseOrigin`; `http:` requires `\"private\": true`"
        );
        let options = Options {
            allow_private,
            ..Options::default()
        };
        let client = options.client(&origin)?;
        Ok(Self { origin, client })
    }
}

impl Settings {
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        Self::parse(path).with_context(|| format!("invalid Slack file `{}`", path.display()))
    }

    fn parse(path: &Path) -> anyhow::Result<Self> {
        let document: Document = serde_json::from_str(&file::read(path)?.json)?;
        let signing_secret_file = path.with_file_name("").join(document.signing_secret_file);
        ensure!(
            !secret::read(&signing_secret_file)?.trim().is_empty(),
            "the signing secret is empty"
        );
        for id in document.users.values().flat_map(BTreeMap::keys) {
            ensure!(
                slack::is_member_id(id),
                "invalid Slack user ID `{id}`: use the member ID from the user's profile, such as `U012AB3CD`"
            );
        }
        let team_ids = match document.team_id {
            Teams::One(id) => vec![id],
            Teams::Several(ids) => ids,
        };
        ensure!(
            !team_ids.is_empty(),
            "`teamId` is empty: list a Slack workspace, such as `T012AB3CD`"
        );
        let origin = document
            .response_origin
            .unwrap_or_else(|| slack::api::response_origin(slack::api::URL));
        Ok(Self {
            signing_secret_file,
            team_ids,
            replies: Replies::new(&origin, document.private)?,
            users: document.users,
        })
    }
}
