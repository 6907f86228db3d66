//! The principals that `up` creates. The services see only the hashes of their tokens.

use std::{collections::BTreeMap, fs::File, path::Path};

use anyhow::Context as _;
use auth::principals::{Credential, Document, token_hash};
use client::{
    context::{AGENT_HOST, DESKTOP_AGENT, Identity},
    failure::Failure,
    secrets::{random_secret, read_json, write_private_json},
};
use contracts::{
    facts::ActorType,
    ids::WorkspaceId,
    principal::{PrincipalSource, effective_grants},
    registry::{Grant, Role},
};
use domain::{catalogue::Catalogue, principal::directory::Directory as Recorded};
use ops::{broker::BrokerSettings, principals_file::Location};
use terminal::screen::Screen;

use super::{
    Args,
    directory::{Directory, PRINCIPALS, Settings},
    project::host::restore_tokens,
    setup::LocalSetup,
};

/// In a data directory that predates [`DESKTOP_AGENT`], a second name for `submitter`, which `controlplane mcp` uses
/// instead. Its clients keep their identity, because they own their pending calls and policies may refer to it.
pub const MCP_CLIENT: &str = "mcp";

/// The name, type and roles of each generated principal.
pub(super) const DEFAULTS: [(&str, ActorType, &[Role]); 5] = [
    ("submitter", ActorType::User, &[Role::Submitter]),
    ("approver", ActorType::User, &[Role::Approver]),
    ("admin", ActorType::User, &[Role::Admin, Role::UserAdmin]),
    (DESKTOP_AGENT, ActorType::Agent, &[Role::Agent]),
    (AGENT_HOST, ActorType::Service, &[Role::AgentHost]),
];

/// Returns the identities by name, creating any that are missing. Preserves existing tokens and manually added
/// principals.
pub fn load_or_create(
    directory: &Directory,
    workspace: &WorkspaceId,
    screen: Screen,
) -> Result<BTreeMap<String, Identity>, Failure> {
    let file = directory.credentials();
    let before: BTreeMap<String, Identity> = read_json(&file)?.unwrap_or_default();
    let declared =
        Document::read_unexpanded(&directory.principals()).map_err(anyhow::Error::new)?;
    let mut identities = before.clone();
    let is_upgrade = !before.is_empty()
        && !before.contains_key(DESKTOP_AGENT)
        && !before.contains_key(MCP_CLIENT);
    if is_upgrade && let Some(submitter) = before.get(Role::Submitter.as_str()) {
        identities.insert(MCP_CLIENT.to_owned(), submitter.clone());
    }
    let mut created = BTreeMap::new();
    for (name, ..) in DEFAULTS {
        let id = name.parse().map_err(anyhow::Error::new)?;
        // Where these two were not generated, an administrator may have added them.
        let is_taken = !before.is_empty()
            && [DESKTOP_AGENT, AGENT_HOST].contains(&name)
            && declared
                .principals
                .iter()
                .any(|it| it.belongs_to(workspace, &id));
        if !before.contains_key(name) && !is_taken {
            let identity = Identity {
                id,
                token: random_secret(),
                broker: None,
            };
            created.insert(name.to_owned(), identity);
        }
    }
    identities.extend(created.clone());
    if identities.len() > before.len() {
        write_private_json(&file, &identities)
            .with_context(|| format!("cannot write `{}`", file.display()))?;
    }
    if directory.principals().exists() {
        write_principals(directory, workspace, &created)?;
    } else {
        write_principals(directory, workspace, &identities)?;
    }
    if !before.is_empty() && !created.is_empty() {
        let names: Vec<_> = created.keys().map(String::as_str).collect();
        screen.note("users", &format!("added `{}`", names.join("` and `")));
    }
    if is_upgrade && let Some(admin) = before.get(Role::Admin.as_str()) {
        appoint_user_administrator(directory, workspace, admin, screen)?;
    }
    Ok(identities)
}

/// Adds the principals of `--publisher` and `--dashboard`, or gives an existing one the role.
pub fn add_services(
    directory: &Directory,
    settings: &Settings,
    args: &Args,
    identities: &BTreeMap<String, Identity>,
    screen: Screen,
) -> Result<(), Failure> {
    let workspace = &settings.workspace;
    let publishers = args.publishers.iter().map(|id| (id, Role::Agent));
    let dashboards = args.dashboards.iter().map(|id| (id, Role::Dashboard));
    for (id, role) in publishers.chain(dashboards) {
        let was_added = settings.services.iter().any(|it| it.0 == *id);
        let had_role = settings.services.contains(&(id.clone(), role));
        let location = Location {
            file: directory.principals(),
            workspace: workspace.clone(),
        };
        location.edit(id, |credentials| {
            if credentials.is_empty() && (was_added || identities.contains_key(id.as_str())) {
                let text = format!(
                    "`{id}` was revoked or is in the project file, so it is not added: use `user add`, or another name"
                );
                screen.note("warning", &text);
            } else if credentials.is_empty() {
                // The broker identifies the service. For HTTP, `user rotate` issues a token.
                credentials.push(Credential {
                    id: id.clone(),
                    kind: ActorType::Service,
                    workspace: workspace.clone(),
                    roles: [].into(),
                    grants: [].into(),
                    token_hash: token_hash(&random_secret()),
                    added_at: None,
                    not_after: None,
                });
            }
            if !had_role {
                for credential in credentials {
                    credential.roles.insert(role);
                }
            }
            Ok(())
        })?;
        Settings::edit(directory, |it| it.services.extend([(id.clone(), role)]))?;
    }
    Ok(())
}

/// Gives the generated administrator the role `user-admin`, unless someone can already manage users.
fn appoint_user_administrator(
    directory: &Directory,
    workspace: &WorkspaceId,
    admin: &Identity,
    screen: Screen,
) -> Result<(), Failure> {
    let manages_users = |it: &Credential| {
        it.workspace == *workspace
            && effective_grants(it.kind, &it.roles, &it.grants)
                .contains(Grant::PrincipalManage.as_str())
    };
    let hash = token_hash(&admin.token);
    edit_principals(&directory.principals(), |principals| {
        if !principals.iter().any(manages_users)
            && let Some(own) = principals.iter_mut().find(|it| it.token_hash == hash)
            && own.roles.contains(&Role::Admin)
        {
            own.roles.insert(Role::UserAdmin);
            screen.note("users", &format!("gave `{}` the role `user-admin`", own.id));
        }
    })
}

/// Writes the generated principals to the file that intake and the projector read.
fn write_principals(
    directory: &Directory,
    workspace: &WorkspaceId,
    identities: &BTreeMap<String, Identity>,
) -> Result<(), Failure> {
    let credential = |(name, kind, roles): (&str, ActorType, &[Role])| {
        let identity = identities.get(name)?;
        Some(Credential {
            id: identity.id.clone(),
            kind,
            workspace: workspace.clone(),
            roles: roles.iter().copied().collect(),
            grants: [].into(),
            token_hash: token_hash(&identity.token),
            added_at: None,
            not_after: None,
        })
    };
    let generated: Vec<_> = DEFAULTS.into_iter().filter_map(credential).collect();
    edit_principals(&directory.principals(), |principals| {
        principals.retain(|it| !contains(&generated, it));
        principals.extend(generated);
    })
}

/// Gives a new data directory the principals of an existing log. Returns what is left to the operator.
pub async fn adopt(
    setup: &LocalSetup<'_>,
    broker: &BrokerSettings,
    catalogue: &Catalogue,
) -> Result<Vec<String>, Failure> {
    restore_principals(setup.directory, catalogue.principals())?;
    let workspace = &setup.settings.workspace;
    Box::pin(restore_tokens(
        setup.directory,
        broker,
        workspace,
        catalogue,
    ))
    .await
}

/// Adds the principals that a restored log records for the principals file. Intake would otherwise record them as
/// revoked. The generated identities keep their new tokens, but are otherwise as the log records them.
fn restore_principals(directory: &Directory, recorded: &Recorded) -> Result<(), Failure> {
    let mut restored = Vec::new();
    for workspace in recorded.workspaces() {
        for (id, entry) in recorded.in_workspace(workspace) {
            let account = entry.history.active();
            let Some(account) = account.filter(|it| it.source == PrincipalSource::File) else {
                continue;
            };
            restored.extend(account.tokens.values().map(|token| Credential {
                id: id.clone(),
                kind: account.kind,
                workspace: workspace.clone(),
                roles: account.permissions.known_roles(),
                grants: account.permissions.grants.clone(),
                token_hash: token.hash,
                added_at: None,
                not_after: token.not_after,
            }));
        }
    }
    edit_principals(&directory.principals(), |principals| {
        principals.retain_mut(|it| adopt_recorded_account(it, recorded));
        restored.retain(|it| !contains(principals, it));
        principals.extend(restored);
    })
}

/// Gives a generated credential the permissions and expiry that the log records. Returns false if its principal was
/// revoked.
fn adopt_recorded_account(generated: &mut Credential, recorded: &Recorded) -> bool {
    let Some(entry) = recorded.get(&generated.workspace, &generated.id) else {
        return true;
    };
    let account = entry.history.active();
    let Some(account) = account.filter(|it| it.source == PrincipalSource::File) else {
        return false;
    };
    let expiries: Option<Vec<_>> = account.tokens.values().map(|it| it.not_after).collect();
    generated.kind = account.kind;
    generated.roles = account.permissions.known_roles();
    generated.grants.clone_from(&account.permissions.grants);
    generated.not_after = expiries.into_iter().flatten().max();
    true
}

fn contains(credentials: &[Credential], other: &Credential) -> bool {
    let mut credentials = credentials.iter();
    credentials.any(|it| it.belongs_to(&other.workspace, &other.id))
}

/// Returns the identity that creates workspaces in the control plane whose data directory is `data`.
pub fn workspace_admin(data: &Path) -> Result<Identity, Failure> {
    let role = Role::WorkspaceAdmin;
    on_demand(
        data,
        &WorkspaceId::global(),
        (role.as_str(), ActorType::User, role),
    )
}

/// Returns the identity of the drafter that `up` runs.
pub fn drafter(data: &Path, workspace: &WorkspaceId) -> Result<Identity, Failure> {
    on_demand(
        data,
        workspace,
        ("local-drafter", ActorType::Agent, Role::Planner),
    )
}

/// Returns an identity that is added to the principals file on first use, and again if its token was lost.
fn on_demand(
    data: &Path,
    workspace: &WorkspaceId,
    (name, kind, role): (&str, ActorType, Role),
) -> Result<Identity, Failure> {
    let file = data.join(format!("{name}.json"));
    let mut identity = Identity {
        id: name.parse().map_err(anyhow::Error::new)?,
        token: random_secret(),
        broker: None,
    };
    let _lock = lock_principals(&data.join(PRINCIPALS))?;
    match read_json(&file)? {
        Some(saved) => identity = saved,
        None => write_private_json(&file, &identity)
            .with_context(|| format!("cannot write `{}`", file.display()))?,
    }
    let credential = Credential {
        id: identity.id.clone(),
        kind,
        workspace: workspace.clone(),
        roles: [role].into(),
        grants: [].into(),
        token_hash: token_hash(&identity.token),
        added_at: None,
        not_after: None,
    };
    edit_principals(&data.join(PRINCIPALS), |principals| {
        if principals
            .iter()
            .all(|it| it.token_hash != credential.token_hash)
        {
            principals.retain(|it| !it.belongs_to(&credential.workspace, &credential.id));
            principals.push(credential);
        }
    })?;
    Ok(identity)
}

/// Waits for the lock that the `user` commands hold while they edit the file.
fn lock_principals(file: &Path) -> anyhow::Result<File> {
    let path = file.with_extension("lock");
    let lock = File::options().create(true).append(true).open(&path);
    let locked = lock.and_then(|lock| lock.lock().map(|()| lock));
    locked.with_context(|| format!("cannot lock `{}`", path.display()))
}

fn edit_principals(file: &Path, edit: impl FnOnce(&mut Vec<Credential>)) -> Result<(), Failure> {
    let before = Document::read_unexpanded(file).map_err(anyhow::Error::new)?;
    let mut document = before.clone();
    edit(&mut document.principals);
    if document != before {
        write_private_json(file, &document).context("cannot write the principals file")?;
    }
    Ok(())
}
