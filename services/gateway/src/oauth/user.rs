//! Authenticates the user who manages their clients, by console session or bearer token.

use std::sync::Arc;

use auth::principals::{request_token, token_hash};
use axum::{extract::FromRequestParts, http::request::Parts};
use client::failure::Failure;
use contracts::problem::{Code, Problem};
use edge::{http::HttpRejection, session::csrf};

use super::{Server, error::OAuthError, sign_ins::User};

impl FromRequestParts<Arc<Server>> for User {
    type Rejection = HttpRejection;

    async fn from_request_parts(
        parts: &mut Parts,
        server: &Arc<Server>,
    ) -> Result<Self, HttpRejection> {
        csrf::check(&parts.method, &parts.headers)?;
        let token = request_token(&parts.headers)?;
        match server.api.with_token(&token).current_principal().await {
            Ok(principal) => Ok(Self {
                id: principal.id,
                workspace: principal.workspace,
                credential: token_hash(&token),
            }),
            // This may be the valid session of a provider's user, whom a 401 would sign out of the console.
            Err(Failure::Rejected(rejection)) if rejection.status == 401 => {
                let detail = format!(
                    "this requires the token of a local user ({})",
                    rejection.detail
                );
                Err(Problem::new(Code::Forbidden, detail).into())
            }
            Err(failure) => Err(OAuthError::from(failure).into()),
        }
    }
}
