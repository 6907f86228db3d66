//! Who has verified a click, and therefore determines the user as whom it votes.

use std::{io, path::PathBuf, sync::Arc};

use auth::{principals::Principal, relayed_click::RelayedClick, watched::Watched};
use contracts::{
    ids::PrincipalId,
    problem::{Code, Problem},
};
use serde_json::json;
use slack::vote::Click;

use super::settings::{Replies, Settings, User};
use crate::state::Intake;

/// The operator's Slack file, which is reloaded when it changes.
pub struct SlackFile {
    path: PathBuf,
    settings: Watched<Settings>,
}

pub enum Source {
    File(Arc<SlackFile>),
    Channel(RelayedClick),
}

impl SlackFile {
    pub fn load(path: PathBuf) -> anyhow::Result<Self> {
        let settings = Watched::load("the Slack file", vec![path.clone()], || {
            Settings::read(&path)
        })?;
        Ok(Self { path, settings })
    }

    pub fn settings(&self) -> Arc<Settings> {
        self.settings
            .latest(|_| Settings::read(&self.path).map_err(io::Error::other))
    }
}

impl Source {
    pub fn replies(&self) -> anyhow::Result<Replies> {
        match self {
            Self::File(file) => Ok(file.settings().replies.clone()),
            // The channel has checked its provider's address.
            Self::Channel(relayed) => Replies::new(&relayed.response_origin, true),
        }
    }

    pub async fn voter(&self, intake: &Intake, click: &Click) -> Result<Principal, Problem> {
        match self {
            Self::File(file) => linked_in_file(intake, &file.settings(), click).await,
            Self::Channel(relayed) => {
                let is_own_workspace = relayed.workspace == click.target.workspace;
                match &relayed.voter {
                    Some(id) if is_own_workspace => find(intake, click, id).await,
                    Some(_) | None => Err(not_linked(click)),
                }
            }
        }
    }
}

async fn linked_in_file(
    intake: &Intake,
    settings: &Settings,
    click: &Click,
) -> Result<Principal, Problem> {
    let user = &click.user;
    if !click.teams.iter().any(|it| settings.team_ids.contains(it)) {
        return Err(denied(format!(
            "this Slack workspace is not allowed: an operator must add `{}` to `teamId` in the Slack file",
            click.teams.join("` or `")
        )));
    }
    let users = settings.users.get(&click.target.workspace);
    let (id, name_since) = match users.and_then(|it| it.get(user)) {
        Some(User::Name(id)) => (id, None),
        Some(User::ReusedName {
            principal,
            name_since,
        }) => (principal, Some(*name_since)),
        None => return Err(not_linked(click)),
    };
    let voter = find(intake, click, id).await?;
    if voter.actor.name_since != name_since {
        let expected = voter.actor.name_since.map_or_else(
            || json!(id),
            |it| json!({ "principal": id, "nameSince": it }),
        );
        return Err(denied(format!(
            "the name `{id}` has been reassigned: if it is yours, an operator must link `{user}` to {expected}"
        )));
    }
    Ok(voter)
}

async fn find(intake: &Intake, click: &Click, id: &PrincipalId) -> Result<Principal, Problem> {
    let principals = intake.authenticator.principals();
    if principals.providers().is_some_and(|it| it.issues(id)) {
        return Err(denied(format!(
            "only the identity provider knows the roles of `{id}`: vote in the console"
        )));
    }
    let found = principals
        .find_local_confirmed(&click.target.workspace, id, intake.host.now())
        .await?;
    found.ok_or_else(|| {
        denied(format!(
            "the user `{id}` does not exist, was revoked, or has no valid token"
        ))
    })
}

fn not_linked(click: &Click) -> Problem {
    denied(format!(
        "your Slack account `{}` is not linked to a user in workspace `{}`: contact an operator, or vote in the console",
        click.user, click.target.workspace
    ))
}

fn denied(reason: String) -> Problem {
    Problem::new(Code::Forbidden, reason)
}
