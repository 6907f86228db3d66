//! `controlPlane.workspace.create`
//!
//! The workspace and its first administrator are separate aggregates. The first event records the hash of the
//! administrator's token, so only a request with that token can complete an interrupted creation.

use auth::principals::token_hash;
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    canonical::Digest,
    events::{RULES_VERSION, principal::PrincipalAdded, workspace::WorkspaceCreated},
    facts::ActorType,
    operations::workspace::{CreateInput, CreateOutput},
    principal::{Permissions, PrincipalSource, StoredToken},
    problem::{Code, Problem},
    registry::Role,
    subject::AggregateId,
};
use domain::{
    principal::PrincipalHistory,
    workspace::{self, Exists, WorkspaceCreation},
};

use crate::{call::Call, commit::Committed, principal};

pub(crate) async fn create(call: &Call<'_>, input: CreateInput) -> Result<CreateOutput, Problem> {
    call.principal.require_global()?;
    validate(call, &input)?;
    // The catalog must include the workspaces that only the principals file defines.
    principal::file::record(call.intake, true).await?;
    let hash = token_hash(&input.admin_token);
    let creation = record_creation(call, &input, hash).await?;
    host::failpoint::reach("intake.workspace.created");
    let admin = add_admin(call, &input, hash).await?;
    Ok(CreateOutput {
        workspace: workspace::summary(&*call.intake.latest_catalogue().await?, &input.name),
        changed: creation.appended || admin.appended,
        position: Some(admin.history.position()),
    })
}

fn validate(call: &Call<'_>, input: &CreateInput) -> Result<(), Problem> {
    let invalid = |path, message: &str| Err(one_finding(path, INVALID_VALUE, message.to_owned()));
    let providers = call.intake.authenticator.principals().providers();
    let token = input.admin_token.parse::<Digest>();
    if input.name.is_global() {
        invalid("/name", "`global` is reserved: choose another name")
    } else if providers.is_some_and(|it| it.issues(&input.admin_id)) {
        invalid(
            "/adminId",
            "belongs to an identity provider: choose an ID without that prefix",
        )
    } else if token.is_ok_and(|it| it.to_string() == input.admin_token) {
        Ok(())
    } else {
        invalid(
            "/adminToken",
            "must be 64 lowercase hexadecimal digits: generate it with `openssl rand -hex 32`",
        )
    }
}

async fn record_creation(
    call: &Call<'_>,
    input: &CreateInput,
    hash: Digest,
) -> Result<Committed<WorkspaceCreation>, Problem> {
    let name = &input.name;
    let catalogue = call.intake.latest_catalogue().await?;
    let principals = call.intake.authenticator.principals();
    let is_in_use = catalogue.workspaces().contains_key(name)
        || principals
            .providers()
            .is_some_and(|it| it.names_workspace(name));
    let declared = principals.declarations(false).unwrap_or_default();
    let mut declared_tokens = declared.values().flat_map(|it| &it.tokens);
    let is_token_taken = catalogue.principals().token_owner(&hash).is_some()
        || declared_tokens.any(|it| it.hash == hash);
    let aggregate = AggregateId::workspace_creation(name.clone());
    call.commit::<WorkspaceCreation, _>(&aggregate, |history, now| {
        let requested = WorkspaceCreated {
            admin_id: input.admin_id.clone(),
            admin_token_hash: hash,
            by: call.actor().clone(),
            created_at: now,
            rules: RULES_VERSION,
        };
        let events =
            workspace::create(history.state(), requested, is_in_use).map_err(|Exists| {
                let detail = format!("workspace `{name}` already exists");
                Problem::new(Code::WorkspaceExists, detail)
            })?;
        if is_token_taken && !events.is_empty() {
            let message = "belongs to another principal: generate a new token".to_owned();
            return Err(one_finding("/adminToken", INVALID_VALUE, message));
        }
        Ok(events)
    })
    .await
}

async fn add_admin(
    call: &Call<'_>,
    input: &CreateInput,
    hash: Digest,
) -> Result<Committed<PrincipalHistory>, Problem> {
    let aggregate = AggregateId::principal(input.name.clone(), &input.admin_id);
    let kind = ActorType::User;
    let roles = [Role::Admin, Role::UserAdmin].into();
    call.commit::<PrincipalHistory, _>(&aggregate, |history, now| {
        // A repeated request must not restore an administrator who has since been revoked.
        if history.state().head.is_some() {
            return Ok(Vec::new());
        }
        let added = PrincipalAdded {
            declared_at: None,
            principal_id: input.admin_id.clone(),
            kind,
            source: PrincipalSource::Api,
            permissions: Permissions::new(kind, &roles, [].into()),
            tokens: vec![StoredToken {
                hash,
                not_after: None,
            }],
            by: Some(call.actor().clone()),
            added_at: now,
            rules: RULES_VERSION,
        };
        Ok(vec![added.into()])
    })
    .await
}
