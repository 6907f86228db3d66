//! Lets users list their clients and sign them out.

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    Json,
    extract::{Path, State},
    http::StatusCode,
};
use contracts::{
    canonical::Digest,
    problem::{Code, Problem},
};
use edge::http::HttpRejection;
use serde_json::{Value, json};

use super::{Server, error::OAuthError, sign_ins::User};

pub(super) async fn list(
    State(server): State<Arc<Server>>,
    user: User,
) -> Result<Json<Value>, HttpRejection> {
    let sign_ins = server.sign_ins.of(user.owner()).await;
    let mut sign_ins = sign_ins.map_err(OAuthError::from)?;
    let credentials: BTreeSet<_> = sign_ins.iter().map(|it| it.user.credential).collect();
    for credential in credentials {
        // The token may have been replaced, or may belong to an earlier user with this name.
        if server
            .client_grants(credential)
            .await
            .map_err(OAuthError::from)?
            .is_none()
        {
            sign_ins.retain(|it| it.user.credential != credential);
        }
    }
    let items = sign_ins.iter().map(|it| {
        json!({
            "id": it.id,
            "client": it.client,
            "destination": it.destination,
            "skill": it.skill,
            "refreshedAt": it.refreshed_at,
        })
    });
    Ok(Json(json!({ "items": items.collect::<Vec<_>>() })))
}

pub(super) async fn sign_out(
    State(server): State<Arc<Server>>,
    user: User,
    Path(id): Path<Digest>,
) -> Result<StatusCode, HttpRejection> {
    let found = server.sign_ins.find(Some(user.owner()), id).await;
    let Some(sign_in) = found.map_err(OAuthError::from)? else {
        return Err(Problem::new(Code::NotFound, "you are not signed in to this client").into());
    };
    let removed = server.sign_ins.remove(&sign_in).await;
    removed.map_err(OAuthError::from)?;
    Ok(StatusCode::NO_CONTENT)
}
