//! `user change`, which replaces roles or grants through the API or in the principals file.

use auth::principals::{Credential, assignable::AssignableGrant};
use client::{api::Api, calls::wait_for_principals, failure::Failure};
use contracts::{
    canonical::Digest,
    ids::PrincipalId,
    operations::principal::{ChangeInput, ChangeOutput},
    principal::Permissions,
    registry::{Grant, OperationName, Role},
};
use domain::{
    principal::{administrators::manages_users, version_of},
    version,
};
use ops::principals_file::{Location, permissions_of};
use serde_json::json;
use terminal::session::GlobalArgs;

use super::{
    confirmation::confirm,
    require_permissions,
    target::{self, Target, TargetArgs},
};

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("change").required(true).multiple(true))]
pub struct Args {
    /// User ID, such as a login name
    id: PrincipalId,
    #[command(flatten)]
    target: TargetArgs,
    /// Role that the user has from now on; may be repeated
    #[arg(long = "role", value_name = "ROLE", group = "change")]
    roles: Vec<Role>,
    /// Individual grant that the user has from now on; may be repeated
    #[arg(long = "grant", value_name = "GRANT", group = "change")]
    grants: Vec<AssignableGrant>,
    /// Remove all roles
    #[arg(long, conflicts_with = "roles", group = "change")]
    no_roles: bool,
    /// Remove all individual grants
    #[arg(long, conflicts_with = "grants", group = "change")]
    no_grants: bool,
    /// Fail unless the user has this version, as shown by `user list --json`
    #[arg(long, value_name = "VERSION")]
    based_on: Option<Digest>,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let id = &args.id;
    let grants: Vec<String> = args.grants.iter().map(ToString::to_string).collect();
    let mut input = ChangeInput {
        principal_id: id.clone(),
        roles: (args.no_roles || !args.roles.is_empty()).then_some(args.roles),
        grants: (args.no_grants || !grants.is_empty()).then_some(grants),
        based_on: args.based_on,
    };
    let (roles, grants) = match args
        .target
        .resolve(global, Grant::PrincipalManage)
        .await?
        .of_user(id)
        .await?
    {
        Target::Remote(api) => {
            if input.based_on.is_none() {
                let current = target::try_get(Some(&api), id).await;
                input.based_on = current.and_then(|it| it.principal.version);
            }
            let output: ChangeOutput = api.call(OperationName::PrincipalChange, &input).await?;
            (output.principal.roles, output.principal.grants)
        }
        Target::File(location, api) => {
            let new = change_in_file(&location, api.as_ref(), &input).await?;
            let is_replaced = || location.permissions(id).is_ok_and(|it| it != new);
            confirm(api.as_ref(), id, global, |it| {
                (it.roles == new.roles && it.grants == new.grants) || is_replaced()
            })
            .await?;
            if is_replaced() {
                return Err(changed_concurrently(id));
            }
            (new.roles, new.grants)
        }
    };
    if global.context().is_ok() {
        wait_for_principals().await;
    }
    let has_role = |role: Role| roles.contains(role.as_str());
    if has_role(Role::AgentHost) && (has_role(Role::Approver) || has_role(Role::TeamApprover)) {
        let text = "a coding agent's hook that holds this token can now approve: add a separate user for approvals";
        global.screen().with_notes_to_stderr().note("warning", text);
    }
    let output = json!({ "id": id, "roles": roles, "grants": grants });
    global.screen().print_result(&output, || {
        let all: Vec<_> = roles.iter().chain(&grants).map(String::as_str).collect();
        format!("`{id}` now has these permissions: {}", all.join(", "))
    });
    Ok(())
}

/// Edits the file, and returns the new permissions.
async fn change_in_file(
    location: &Location,
    api: Option<&Api>,
    input: &ChangeInput,
) -> Result<Permissions, Failure> {
    let id = &input.principal_id;
    let seen = location.permissions(id)?;
    let recorded = target::recorded(api).await;
    let own = recorded.iter().flatten().find(|it| it.id == *id);
    let revocations = own.and_then(|it| it.revocations).unwrap_or(0);
    let mut new = Permissions::default();
    location.edit(id, |credentials| {
        let old = permissions_of(credentials.iter());
        if old != seen {
            return Err(changed_concurrently(id));
        }
        for credential in &mut *credentials {
            apply(input, credential)?;
        }
        new = permissions_of(credentials.iter());
        version::check(
            input.based_on,
            version_of(&old, revocations),
            version_of(&new, revocations),
        )
        .map_err(|conflict| Failure::Unsuccessful(conflict.to_string()))?;
        match &recorded {
            Some(recorded) if !manages_users(&new) => location.check_removal(id, recorded),
            Some(_) | None => Ok(()),
        }
    })?;
    Ok(new)
}

fn changed_concurrently(id: &PrincipalId) -> Failure {
    Failure::Unsuccessful(format!(
        "someone else changed `{id}` at the same time, and their change applies: check `user list`, and repeat yours if it is still needed"
    ))
}

fn apply(input: &ChangeInput, credential: &mut Credential) -> Result<(), Failure> {
    if let Some(roles) = &input.roles {
        credential.roles = roles.iter().copied().collect();
    }
    if let Some(grants) = &input.grants {
        credential.grants = grants.iter().cloned().collect();
    }
    require_permissions(&credential.roles, &credential.grants)
}
