//! Issues invitations, and exchanges them for tokens.

use std::sync::Arc;

use auth::principals::{invitations::Invitation, token, token_hash};
use axum::{
    Json, Router,
    body::Body,
    extract::State,
    http::{HeaderMap, header::CACHE_CONTROL},
    response::IntoResponse,
    routing::post,
};
use contracts::{
    operations::principal::TokenOutput,
    principal::INVITATIONS_PATH,
    problem::{Code, Problem},
    registry::OperationName,
    subject::AggregateId,
};
use domain::principal::{self, PrincipalHistory};
use edge::http::{
    HttpRejection,
    admission::{Caller, Lane, Preauthenticated},
    body,
};
use serde_json::Value;

use super::token_output;
use crate::{call::Call, state::Intake};

const LIFETIME_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// Replaces the token that has just been issued, if that was requested and there is a session key.
pub(super) fn if_requested(
    call: &Call<'_>,
    invite: Option<bool>,
    mut output: TokenOutput,
) -> TokenOutput {
    if invite != Some(true) {
        return output;
    }
    let Intake {
        host,
        authenticator,
        ..
    } = call.intake;
    let invitation = Invitation {
        workspace: call.principal.workspace.clone(),
        principal: output.principal.id.clone(),
        replaces: token_hash(&output.token),
        expires_at: host.now().plus_ms(LIFETIME_MS),
    };
    let principals = authenticator.principals();
    if let Some(sealed) = principals.seal_invitation(&invitation, host.ambient.random_bytes()) {
        output.token = sealed;
        output.invitation_expires_at = Some(invitation.expires_at);
    }
    output
}

pub(crate) fn routes(intake: &Arc<Intake>) -> Router {
    Router::new()
        .route(INVITATIONS_PATH, post(receive))
        .with_state(Arc::clone(intake))
}

async fn receive(
    State(intake): State<Arc<Intake>>,
    headers: HeaderMap,
    body: Body,
) -> Result<impl IntoResponse, HttpRejection> {
    let input = body::read_unauthenticated(&headers, body).await?;
    let text = input.get("invitation").and_then(Value::as_str);
    let principals = intake.authenticator.principals();
    let invitation = text.and_then(|it| principals.open_invitation(it.trim()));
    let invitation = invitation.ok_or_else(|| {
        let detail = "invalid invitation: check that you have copied all of it, and that it is for this address";
        Problem::new(Code::Unauthenticated, detail)
    })?;
    let output = Box::pin(exchange(&intake, &invitation)).await?;
    Ok(([(CACHE_CONTROL, "no-store")], Json(output)))
}

async fn exchange(intake: &Intake, invitation: &Invitation) -> Result<TokenOutput, HttpRejection> {
    let Invitation {
        workspace,
        principal: id,
        replaces,
        expires_at,
    } = invitation;
    let now = intake.host.now();
    let principals = intake.authenticator.principals();
    let owner = principals.find_local_confirmed(workspace, id, now).await?;
    let owner = owner.filter(|_owner| now < *expires_at).ok_or_else(ended)?;
    let caller = Caller::preauthenticated(Preauthenticated(owner)).in_lane(Lane::Control);
    let admitted = intake.authenticator.admit(&caller).await?;
    let call = Call::preauthenticated(
        intake,
        OperationName::PrincipalRotate,
        &caller,
        &admitted.principal,
    );
    let secret = token(intake.host.ambient.random_bytes());
    let hash = token_hash(&secret);
    let aggregate = AggregateId::principal(workspace.clone(), id);
    let committed = call.commit::<PrincipalHistory, _>(&aggregate, |history, now| {
        principal::exchange_token(history.state(), replaces, hash, call.actor(), now)
            .ok_or_else(ended)
    });
    Ok(token_output(id, &committed.await?, secret))
}

fn ended() -> Problem {
    let detail = "this invitation has been used, has expired or was withdrawn: ask your administrator for a new one, and \
         tell them if you have not used it";
    Problem::new(Code::Unauthenticated, detail)
}
