//! Signs with the development key, and makes the project's people and agents available to `--as`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use client::{
    context::{Context, Identity},
    failure::Failure,
    secrets::{read_json, write_private_json},
};
use contracts::{
    ids::{PrincipalId, WorkspaceId},
    manifest::SkillManifest,
    registry::Role,
};
use domain::catalogue::Catalogue;
use ops::{backup::tokens, broker::BrokerSettings, principals_file::Location};
use project::{apply::Host, record::Record};
use skills::signature::Validity;
use terminal::screen::Screen;

use crate::up::directory::Directory;

pub(super) struct LocalHost<'a> {
    pub directory: &'a Directory,
    pub screen: Screen,
}

impl Host for LocalHost<'_> {
    fn sign(&self, manifest: &SkillManifest) -> Result<SkillManifest, Failure> {
        let key = self.directory.development_key();
        ops::keys::sign_manifest(manifest, &key, Validity::default())
    }

    fn save_token(&self, id: &PrincipalId, token: Option<&str>) -> Result<(), Failure> {
        save_credential(self.directory, id, token)?;
        let mut context = Context::read(&self.directory.context())?;
        set_token(&mut context.identities, id, token);
        Ok(context.write(&self.directory.context())?)
    }

    fn invites_people(&self) -> bool {
        false
    }

    fn set_roles(&self, id: &PrincipalId, roles: &BTreeSet<Role>) -> Result<(), Failure> {
        let location = Location {
            file: self.directory.principals(),
            workspace: Context::read(&self.directory.context())?.workspace,
        };
        location.edit(id, |credentials| {
            for credential in credentials {
                credential.roles.clone_from(roles);
            }
            Ok(())
        })
    }

    fn warn(&self, text: &str) {
        self.screen.note("warning", text);
    }
}

/// Gives a restored data directory tokens for the project's people and agents. Returns what is left to the operator.
pub(in crate::up) async fn restore_tokens(
    directory: &Directory,
    broker: &BrokerSettings,
    workspace: &WorkspaceId,
    catalogue: &Catalogue,
) -> Result<Vec<String>, Failure> {
    let record = catalogue
        .active_policy(workspace)
        .map(|it| Record::of(&it.bundle));
    let Some(record) = record.filter(|it| !it.principals.is_empty()) else {
        return Ok(Vec::new());
    };
    let issued = tokens::issue(broker, workspace, record.principals).await?;
    for (id, token) in &issued.tokens {
        save_credential(directory, id, Some(token))?;
    }
    let advice = |id| format!("`--as {id}` has no token: use `user rotate {id}` and `login`");
    Ok(issued.omitted.iter().map(advice).collect())
}

fn save_credential(
    directory: &Directory,
    id: &PrincipalId,
    token: Option<&str>,
) -> anyhow::Result<()> {
    let file = directory.credentials();
    let mut saved = read_json(&file)?.unwrap_or_default();
    set_token(&mut saved, id, token);
    write_private_json(&file, &saved).with_context(|| format!("cannot write `{}`", file.display()))
}

fn set_token(identities: &mut BTreeMap<String, Identity>, id: &PrincipalId, token: Option<&str>) {
    identities.remove(id.as_str());
    if let Some(token) = token {
        let identity = Identity {
            id: id.clone(),
            token: token.to_owned(),
            broker: None,
        };
        identities.insert(id.to_string(), identity);
    }
}
