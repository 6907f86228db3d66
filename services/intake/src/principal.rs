//! `controlPlane.principal.add`, `.change`, `.rotate`, `.revoke` and `.reinstate`
//!
//! * [`file`]: records changes to the principals file
//! * [`invitation`]: a credential that is exchanged for a token

pub(crate) mod file;
pub(crate) mod invitation;

use std::collections::BTreeSet;

use auth::principals::{assignable::AssignableGrant, token, token_hash};
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    events::{RULES_VERSION, principal::PrincipalAdded},
    facts::ActorType,
    hold::REASON_CHARS_MAX,
    ids::PrincipalId,
    operations::principal::{
        AddInput, ChangeInput, ChangeOutput, ReinstateInput, RevokeInput, RotateInput, TokenOutput,
    },
    principal::{
        GRANTS_MAX, OVERLAP_MINUTES_DEFAULT, PRINCIPALS_MAX, Permissions, PrincipalSource,
        StoredToken,
    },
    problem::{Code, Problem},
    registry::{Grant, Role},
    subject::AggregateId,
    time::Timestamp,
};
use domain::principal::{self, PrincipalHistory, Rejection, administrators::Administrators};

use crate::{
    call::Call,
    commit::{Committed, Decision},
    error_response::IntoProblem,
    hold::check_reason_length,
};

pub(crate) async fn add(call: &Call<'_>, input: AddInput) -> Result<TokenOutput, Problem> {
    let id = &input.principal_id;
    let kind = input.kind;
    if is_from_provider(call, id) {
        let message = "belongs to an identity provider: choose an ID without that prefix";
        return Err(one_finding(
            "/principalId",
            INVALID_VALUE,
            message.to_owned(),
        ));
    }
    let grants = parse_grants(input.grants.unwrap_or_default())?;
    let roles = input.roles.into_iter().flatten().collect();
    let roles = Role::for_new_principal(kind, roles, !grants.is_empty());
    let permissions = permissions(kind, &roles, grants)?;
    let (secret, token) = issue_token(call, input.not_after)?;
    check_capacity(call).await?;
    let catalogue = call.catalogue().await?;
    if let Some(similar) = catalogue
        .principals()
        .similar_name(&call.principal.workspace, id)
    {
        return Err(Rejection::SimilarName(id.clone(), similar.clone()).problem());
    }
    let committed = commit(call, id, |history, administrators, now| {
        let not_after = token
            .not_after
            .or(administrators.access_end(&call.actor().id));
        let added = PrincipalAdded {
            declared_at: None,
            principal_id: id.clone(),
            kind,
            source: PrincipalSource::Api,
            permissions: permissions.clone(),
            tokens: vec![StoredToken { not_after, ..token }],
            by: Some(call.actor().clone()),
            added_at: now,
            rules: RULES_VERSION,
        };
        principal::add(history, added).map_err(IntoProblem::problem)
    });
    let output = token_output(id, &committed.await?, secret);
    Ok(invitation::if_requested(call, input.invite, output))
}

pub(crate) async fn change(call: &Call<'_>, input: ChangeInput) -> Result<ChangeOutput, Problem> {
    let id = &input.principal_id;
    let grants = input.grants.map(parse_grants).transpose()?;
    let roles: Option<BTreeSet<Role>> = input.roles.map(|roles| roles.into_iter().collect());
    let committed = commit(call, id, |history, _, now| {
        let account = history.changeable(id).map_err(IntoProblem::problem)?;
        let current = &account.permissions;
        let roles = roles.clone().unwrap_or_else(|| current.known_roles());
        let grants = grants.as_ref().unwrap_or(&current.grants).clone();
        let permissions = permissions(account.kind, &roles, grants)?;
        history
            .check_replacement(input.based_on, &permissions)
            .map_err(IntoProblem::problem)?;
        principal::change(history, id, permissions, call.actor(), now).map_err(IntoProblem::problem)
    });
    Ok(change_output(id, &committed.await?))
}

pub(crate) async fn rotate(call: &Call<'_>, input: RotateInput) -> Result<TokenOutput, Problem> {
    let id = &input.principal_id;
    let (secret, token) = issue_token(call, input.not_after)?;
    let overlap_ms = u64::from(input.overlap_minutes.unwrap_or(OVERLAP_MINUTES_DEFAULT)) * 60_000;
    let committed = commit(call, id, |history, _, now| {
        principal::rotate(history, id, token, overlap_ms, call.actor(), now)
            .map_err(IntoProblem::problem)
    });
    let output = token_output(id, &committed.await?, secret);
    Ok(invitation::if_requested(call, input.invite, output))
}

pub(crate) async fn revoke(call: &Call<'_>, input: RevokeInput) -> Result<ChangeOutput, Problem> {
    let id = &input.principal_id;
    let reason = input.reason.as_deref();
    check_reason_length(reason, REASON_CHARS_MAX)?;
    let committed = commit(call, id, |history, _, now| {
        // Reject a typo, which would give a false sense of safety.
        if history.head.is_none() && !is_from_provider(call, id) {
            return Err(Rejection::NotFound(id.clone()).problem());
        }
        Ok(principal::revoke(
            history,
            id,
            reason,
            Some(call.actor()),
            now,
        ))
    });
    Ok(change_output(id, &committed.await?))
}

pub(crate) async fn reinstate(
    call: &Call<'_>,
    input: ReinstateInput,
) -> Result<ChangeOutput, Problem> {
    let id = &input.principal_id;
    let committed = commit(call, id, |history, _, now| {
        if history.head.is_none() || !is_from_provider(call, id) {
            let detail = format!(
                "`{id}` is not a revoked user of an identity provider: to restore a local principal, add it again"
            );
            return Err(Problem::new(Code::PrincipalNotFound, detail));
        }
        Ok(principal::reinstate(history, id, call.actor(), now))
    });
    Ok(change_output(id, &committed.await?))
}

/// Decides against the history of `id`, which first includes the current version of the principals file.
async fn commit(
    call: &Call<'_>,
    id: &PrincipalId,
    decide: impl Fn(&PrincipalHistory, &Administrators, Timestamp) -> Decision,
) -> Result<Committed<PrincipalHistory>, Problem> {
    file::record(call.intake, true).await?;
    let workspace = &call.principal.workspace;
    // Decide one request of a workspace at a time, so that two administrators cannot remove each other at once.
    let whole_workspace = AggregateId::workspace_creation(workspace.clone());
    let _turn = call.intake.queue.enter(&whole_workspace).await;
    let administrators = administrators(call).await?;
    let aggregate = AggregateId::principal(workspace.clone(), id);
    call.commit(&aggregate, |history, now| {
        let events = decide(history.state(), &administrators, now)?;
        administrators
            .check(history.state(), &events, &call.actor().id)
            .map_err(IntoProblem::problem)?;
        Ok(events)
    })
    .await
}

pub(crate) fn is_from_provider(call: &Call<'_>, id: &PrincipalId) -> bool {
    let providers = call.intake.authenticator.principals().providers();
    providers.is_some_and(|providers| providers.issues(id))
}

/// Returns the current user administrators. Fails if the caller has stopped being one since it was authenticated.
async fn administrators(call: &Call<'_>) -> Result<Administrators, Problem> {
    let principals = call.intake.authenticator.principals();
    let now = call.intake.host.now();
    let mut administrators = principals
        .administrators(&call.principal.workspace, now)
        .await?;
    if !call.is_still_authenticated().await {
        let detail =
            "your permissions changed during the request, so nothing was changed: send it again";
        return Err(Problem::new(Code::Forbidden, detail));
    }
    administrators.add_caller(&call.actor().id);
    Ok(administrators)
}

async fn check_capacity(call: &Call<'_>) -> Result<(), Problem> {
    let catalogue = call.catalogue().await?;
    if catalogue
        .principals()
        .count_active(&call.principal.workspace)
        < PRINCIPALS_MAX
    {
        return Ok(());
    }
    let detail = format!(
        "the workspace has reached the limit of {PRINCIPALS_MAX} principals: revoke unused ones, or use an \
         identity provider"
    );
    Err(Problem::new(Code::PrincipalUnchangeable, detail))
}

fn parse_grants(names: Vec<String>) -> Result<BTreeSet<String>, Problem> {
    if names.len() > GRANTS_MAX {
        let message = format!("must have at most {GRANTS_MAX} items");
        return Err(one_finding("/grants", INVALID_VALUE, message));
    }
    for (index, name) in names.iter().enumerate() {
        if let Err(error) = name.parse::<AssignableGrant>() {
            return Err(one_finding(
                &format!("/grants/{index}"),
                INVALID_VALUE,
                error.to_string(),
            ));
        }
    }
    Ok(names.into_iter().collect())
}

fn permissions(
    kind: ActorType,
    roles: &BTreeSet<Role>,
    grants: BTreeSet<String>,
) -> Result<Permissions, Problem> {
    if roles.is_empty() && grants.is_empty() {
        let message = "a principal needs at least one role or grant".to_owned();
        return Err(one_finding("/roles", INVALID_VALUE, message));
    }
    let mut built_in = grants.iter().filter_map(|name| name.parse::<Grant>().ok());
    if let Some(grant) = built_in.find(|grant| !grant.may_be_held_by(kind)) {
        let message = format!("an agent cannot hold `{grant}`: remove it");
        return Err(one_finding("/grants", INVALID_VALUE, message));
    }
    Ok(Permissions::new(kind, roles, grants))
}

fn issue_token(
    call: &Call<'_>,
    not_after: Option<Timestamp>,
) -> Result<(String, StoredToken), Problem> {
    let host = &call.intake.host;
    let secret = token(host.ambient.random_bytes());
    let hash = token_hash(&secret);
    let stored = StoredToken { hash, not_after };
    if stored.is_valid_at(host.now()) {
        Ok((secret, stored))
    } else {
        let message = "must be in the future".to_owned();
        Err(one_finding("/notAfter", INVALID_VALUE, message))
    }
}

fn token_output(
    id: &PrincipalId,
    committed: &Committed<PrincipalHistory>,
    token: String,
) -> TokenOutput {
    TokenOutput {
        principal: committed.history.state().summary(id),
        token,
        invitation_expires_at: None,
        position: Some(committed.history.position()),
    }
}

fn change_output(id: &PrincipalId, committed: &Committed<PrincipalHistory>) -> ChangeOutput {
    ChangeOutput {
        principal: committed.history.state().summary(id),
        changed: committed.appended,
        position: Some(committed.history.position()),
    }
}
