//! Issues, checks and revokes tokens. A token is a sealed reference to a sign-in, and is valid only while that exists.

use std::{mem, sync::Arc};

use auth::seal::Purpose;
use axum::{
    Form, Json,
    body::Body,
    extract::{FromRequest as _, Request, State},
    http::HeaderMap,
};
use contracts::{canonical::Digest, time::Timestamp};
use edge::http::{
    body,
    mcp::{TokenError, WAIT_S_MAX, address::PATH},
};
use host::clock::{Ambient as _, System};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use shared_state::StoreError;
use url::Url;

use super::{
    SCOPE, Server,
    error::{ErrorCode, OAuthError},
    request::{AuthorizationRequest, requested_skill},
    sign_ins::{SignIn, User},
};

pub const ACCESS_LIFETIME_MS: u64 = 60 * 60 * 1000;

const FORM_BYTES_MAX: usize = 16 * 1024;
const SIGN_IN_ENDED: &str = "the sign-in has expired or was revoked: sign in again";

const ACCESS: TokenKind = TokenKind {
    prefix: "cpa_",
    purpose: Purpose::AccessToken,
};
const REFRESH: TokenKind = TokenKind {
    prefix: "cpr_",
    purpose: Purpose::RefreshToken,
};

/// What an authorization code stands for.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CodeGrant {
    sign_in: SignIn,
    redirect_uri: Url,
    challenge: Digest,
    is_redeemed: bool,
}

struct TokenKind {
    prefix: &'static str,
    purpose: Purpose,
}

#[derive(Serialize, Deserialize)]
struct Claims {
    /// Absent from the tokens of releases before 0.4.0.
    owner: Option<Digest>,
    sign_in: Digest,
    generation: u64,
    issued_at: Timestamp,
}

#[derive(Deserialize)]
struct TokenRequest {
    grant_type: String,
    client_id: Option<String>,
    code: Option<String>,
    code_verifier: Option<String>,
    redirect_uri: Option<String>,
    refresh_token: Option<String>,
    resource: Option<String>,
}

#[derive(Deserialize)]
struct Revocation {
    token: String,
}

impl CodeGrant {
    pub fn new(request: &AuthorizationRequest, user: User) -> Self {
        Self {
            sign_in: SignIn {
                id: Digest::from_bytes(System.random_bytes()),
                user,
                client_id: request.client_id,
                client: request.client.name.clone(),
                destination: request.destination(),
                skill: request.skill.clone(),
                generation: 0,
                refreshed_at: System.now(),
                replaced_at: Vec::new(),
            },
            redirect_uri: request.redirect_uri.clone(),
            challenge: request.challenge,
            is_redeemed: false,
        }
    }
}

impl TokenKind {
    fn seal(&self, server: &Server, claims: &Claims) -> String {
        let sealed = server.key.encrypt(self.purpose, claims);
        format!("{}{sealed}", self.prefix)
    }

    async fn open(
        &self,
        server: &Server,
        token: &str,
    ) -> Result<Option<(Claims, SignIn)>, StoreError> {
        let sealed = token.strip_prefix(self.prefix);
        let claims = sealed.and_then(|it| server.key.decrypt::<Claims>(self.purpose, it));
        let Some(claims) = claims else {
            return Ok(None);
        };
        let sign_in = server.sign_ins.find(claims.owner, claims.sign_in).await?;
        Ok(sign_in.map(|it| (claims, it)))
    }
}

impl TokenRequest {
    /// Checks that the request is for the client and the endpoint that the user allowed.
    fn check(&self, sign_in: &SignIn, issuer: &str) -> Result<(), OAuthError> {
        if self
            .client_id
            .as_ref()
            .is_some_and(|it| Digest::of(it.as_bytes()) != sign_in.client_id)
        {
            return Err(ErrorCode::InvalidGrant.because("the grant belongs to another `client_id`"));
        }
        if let Some(resource) = &self.resource
            && requested_skill(issuer, resource)? != sign_in.skill
            && sign_in.skill.is_some()
        {
            return Err(ErrorCode::InvalidTarget
                .because("the user allowed another `resource`: sign in again"));
        }
        Ok(())
    }
}

/// Returns the API token for a token that was sent to the MCP endpoint at `path`. Other issuers' tokens are unchanged.
pub(super) async fn exchange(
    server: &Server,
    token: &str,
    path: &str,
) -> Result<String, TokenError> {
    if !token.starts_with(ACCESS.prefix) {
        return Ok(token.to_owned());
    }
    let checked = server.check_key();
    checked.map_err(|it| TokenError::Unavailable(it.to_owned()))?;
    let opened = ACCESS.open(server, token).await;
    let opened = opened.map_err(|it| TokenError::Unavailable(it.to_string()))?;
    let (claims, sign_in) = opened.ok_or(TokenError::Rejected(SIGN_IN_ENDED))?;
    let expires_at = claims.issued_at.plus_ms(ACCESS_LIFETIME_MS);
    if System.now() >= expires_at {
        return Err(TokenError::Rejected(
            "the access token has expired: refresh it",
        ));
    }
    if sign_in
        .skill
        .is_some_and(|skill| path.trim_end_matches('/') != format!("{PATH}/{skill}"))
    {
        return Err(TokenError::Rejected(
            "the token was issued for another endpoint: sign in to this one",
        ));
    }
    // A call that starts just before the token expires can still wait for its result.
    let until = expires_at.plus_ms(WAIT_S_MAX * 1000);
    Ok(server.delegate(sign_in.user.credential, &sign_in.client, until))
}

pub(super) async fn issue(
    State(server): State<Arc<Server>>,
    headers: HeaderMap,
    request: Request,
) -> Result<Json<Value>, OAuthError> {
    let request: TokenRequest = read_form(request).await?;
    let issuer = server.address.console(&headers);
    let sign_in = match request.grant_type.as_str() {
        "authorization_code" => redeem_code(&server, &request, &issuer).await?,
        "refresh_token" => refresh(&server, &request, &issuer).await?,
        _ => {
            return Err(ErrorCode::UnsupportedGrantType
                .because("use `authorization_code` or `refresh_token`"));
        }
    };
    let claims = Claims {
        owner: Some(sign_in.user.owner()),
        sign_in: sign_in.id,
        generation: sign_in.generation,
        issued_at: System.now(),
    };
    Ok(Json(json!({
        "token_type": "Bearer",
        "access_token": ACCESS.seal(&server, &claims),
        "expires_in": ACCESS_LIFETIME_MS / 1000,
        "refresh_token": REFRESH.seal(&server, &claims),
        "scope": SCOPE,
    })))
}

/// Ends the sign-in of either kind of token. An invalid token is not an error (RFC 7009, section 2.2).
pub(super) async fn revoke(
    State(server): State<Arc<Server>>,
    request: Request,
) -> Result<(), OAuthError> {
    let Revocation { token } = read_form(request).await?;
    for kind in [ACCESS, REFRESH] {
        if let Some((_, sign_in)) = kind.open(&server, &token).await? {
            server.sign_ins.remove(&sign_in).await?;
        }
    }
    Ok(())
}

async fn redeem_code(
    server: &Server,
    request: &TokenRequest,
    issuer: &str,
) -> Result<SignIn, OAuthError> {
    let invalid = |description: &str| ErrorCode::InvalidGrant.because(description);
    let Some((code, verifier)) = request.code.as_ref().zip(request.code_verifier.as_ref()) else {
        return Err(ErrorCode::InvalidRequest.because("send both `code` and `code_verifier`"));
    };
    let grant = server.codes.get(code).await?;
    let grant =
        grant.ok_or_else(|| invalid("the code is unknown or has expired: sign in again"))?;
    if Digest::of(verifier.as_bytes()) != grant.challenge {
        return Err(invalid(
            "`code_verifier` does not match the `code_challenge`",
        ));
    }
    if let Some(uri) = &request.redirect_uri
        && !Url::parse(uri).is_ok_and(|it| it == grant.redirect_uri)
    {
        return Err(invalid(
            "`redirect_uri` differs from the one in the authorization request",
        ));
    }
    request.check(&grant.sign_in, issuer)?;
    let redeem = |stored: &mut CodeGrant| mem::replace(&mut stored.is_redeemed, true);
    if server.codes.update(code, redeem).await? != Some(false) {
        // The code may have been stolen (RFC 6749, section 4.1.2).
        server.sign_ins.remove(&grant.sign_in).await?;
        return Err(invalid("the code was already used: sign in again"));
    }
    server.sign_ins.add(&grant.sign_in).await?;
    Ok(grant.sign_in)
}

async fn refresh(
    server: &Server,
    request: &TokenRequest,
    issuer: &str,
) -> Result<SignIn, OAuthError> {
    let ended = || ErrorCode::InvalidGrant.because(SIGN_IN_ENDED);
    let Some(token) = &request.refresh_token else {
        return Err(ErrorCode::InvalidRequest.because("`refresh_token` is missing"));
    };
    let (claims, sign_in) = REFRESH.open(server, token).await?.ok_or_else(ended)?;
    request.check(&sign_in, issuer)?;
    if server
        .client_grants(sign_in.user.credential)
        .await?
        .is_none()
    {
        server.sign_ins.remove(&sign_in).await?;
        return Err(ended());
    }
    let rotated = server.sign_ins.rotate(&sign_in, claims.generation).await?;
    rotated.ok_or_else(|| {
        ErrorCode::InvalidGrant.because("the refresh token was already used: sign in again")
    })
}

/// Reads a form, within limits on its size and on the time that it takes to arrive.
async fn read_form<T: DeserializeOwned>(request: Request) -> Result<T, OAuthError> {
    let (parts, body) = request.into_parts();
    let bytes = body::bytes(&parts.headers, body, FORM_BYTES_MAX).await?;
    match Form::from_request(Request::from_parts(parts, Body::from(bytes)), &()).await {
        Ok(Form(form)) => Ok(form),
        Err(error) => Err(ErrorCode::InvalidRequest.because(error.body_text())),
    }
}
