//! One-time links that sign a browser in to the console. The code in a link stands for a token for a few minutes. It is in
//! the URL's fragment, so it appears in no server's log.
//!
//! * `voters`: the link of a local control plane's owner

mod voters;

use std::{path::PathBuf, time::Duration};

use axum::{
    Json, Router,
    extract::{Request, State},
    http::{HeaderMap, header::AUTHORIZATION},
    routing::post,
};
use client::{api::TokenClient, context::Context, failure::Failure, secrets::random_secret};
use contracts::{
    canonical::Digest,
    facts::facts_digest,
    problem::{Code, Problem},
    registry::{Role, routing::SIGN_IN_LINKS},
    time::Timestamp,
};
use edge::http::{HttpRejection, body};
use host::clock::{Ambient as _, System};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use shared_state::{Store, StoreError};

const LIFETIME: Duration = Duration::from_mins(10);

/// Beyond this number of links of one user, a new one replaces the oldest.
const LINKS_MAX: usize = 8;

/// The length of the part of a code that identifies its user's entry.
const OWNER_CHARS: usize = 16;

#[derive(Clone)]
pub struct SignInLinks {
    store: Store,
    api: TokenClient,
    /// The context file of `up`.
    context: Option<PathBuf>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Link {
    /// The digest of the code.
    code: Digest,
    token: String,
    issued_at: Timestamp,
    /// The digest of the administrator's token, if this is the owner's link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner: Option<Digest>,
}

impl SignInLinks {
    pub const fn new(store: Store, api: TokenClient) -> Self {
        Self {
            store,
            api,
            context: None,
        }
    }

    pub fn routes(self) -> Router {
        Router::new()
            .route(SIGN_IN_LINKS, post(issue))
            .route(&format!("{SIGN_IN_LINKS}/redeem"), post(redeem))
            .route(&format!("{SIGN_IN_LINKS}/owner"), post(issue_for_owner))
            .route(&format!("{SIGN_IN_LINKS}/voters"), post(voters::list))
            .route(
                &format!("{SIGN_IN_LINKS}/voters/choose"),
                post(voters::choose),
            )
            .route(
                &format!("{SIGN_IN_LINKS}/voters/forget"),
                post(voters::forget),
            )
            .route(
                &format!("{SIGN_IN_LINKS}/voters/health"),
                post(voters::health),
            )
            .with_state(self)
    }

    /// Returns the path of a link for a token that the API accepts.
    pub async fn issue(&self, token: &str) -> Result<String, Problem> {
        self.issue_as(token, None).await
    }

    /// Returns the path of a link that signs in the approver of a context, and can switch to its other approvers.
    pub async fn issue_for_owner(&self, context: &Context) -> Result<String, Problem> {
        let token = |role: Role| {
            context
                .identities
                .get(role.as_str())
                .map(|it| it.token.as_str())
        };
        let owner = token(Role::Admin).map(|it| Digest::of(it.as_bytes()));
        self.issue_as(token(Role::Approver).unwrap_or_default(), owner)
            .await
    }

    async fn issue_as(
        &self,
        token: &str,
        administrator: Option<Digest>,
    ) -> Result<String, Problem> {
        let principal = self.api.with_token(token).current_principal().await;
        let principal = principal.map_err(|it| rejected_token(&it))?;
        let owner = facts_digest(&(principal.workspace, principal.id)).to_string();
        let owner: String = owner.chars().take(OWNER_CHARS).collect();
        let code = format!("{owner}{}", random_secret());
        let digest = Digest::of(code.as_bytes());
        let issued_at = System.now();
        let add = |stored: &mut Option<Vec<Link>>| {
            let links = stored.get_or_insert_default();
            links.retain(|it| it.code != digest && it.is_valid(issued_at));
            if links.len() >= LINKS_MAX {
                links.remove(0);
            }
            links.push(Link {
                code: digest,
                token: token.to_owned(),
                issued_at,
                owner: administrator,
            });
        };
        let key = entry(&owner);
        let stored = self.store.update(&key, Some(LIFETIME), add).await;
        stored.map_err(|it| unavailable(&it))?;
        Ok(format!("/sign-in#code={code}"))
    }

    /// Uses up a code, and returns its token. The code stays valid while the API is unavailable.
    pub async fn redeem(&self, code: &str) -> Result<String, Problem> {
        Ok(self.take(code).await?.token)
    }

    async fn take(&self, code: &str) -> Result<Link, Problem> {
        let is_owner = |it: &&str| it.bytes().all(|it| it.is_ascii_hexdigit());
        let key = entry(code.get(..OWNER_CHARS).filter(is_owner).ok_or_else(used)?);
        let digest = Digest::of(code.as_bytes());
        let links: Option<Vec<Link>> = self.store.get(&key).await.map_err(|it| unavailable(&it))?;
        let mut links = links.into_iter().flatten();
        let link = links.find(|it| it.code == digest && it.is_valid(System.now()));
        let link = link.ok_or_else(used)?;
        let accepted = self.api.with_token(&link.token).current_principal().await;
        accepted.map_err(|it| rejected_token(&it))?;
        let take = |stored: &mut Option<Vec<Link>>| {
            let links = stored.get_or_insert_default();
            let is_unused = links.iter().any(|it| it.code == digest);
            links.retain(|it| it.code != digest);
            is_unused
        };
        let updated = self.store.update(&key, Some(LIFETIME), take).await;
        let is_unused = updated.map_err(|it| unavailable(&it))?;
        is_unused.then_some(link).ok_or_else(used)
    }
}

impl Link {
    fn is_valid(&self, now: Timestamp) -> bool {
        Duration::from_millis(now.since_ms(self.issued_at)) < LIFETIME
    }
}

/// Returns the code of a request body that has nothing else.
pub(crate) fn code_in(input: &Map<String, Value>) -> Option<&str> {
    let code = input.get("code").and_then(Value::as_str);
    if input.len() == 1 { code } else { None }
}

async fn issue(
    State(links): State<SignInLinks>,
    headers: HeaderMap,
) -> Result<Json<String>, HttpRejection> {
    Ok(Json(links.issue(bearer(&headers)).await?))
}

async fn issue_for_owner(
    State(links): State<SignInLinks>,
    headers: HeaderMap,
) -> Result<Json<String>, HttpRejection> {
    let context = links
        .identities_of(Digest::of(bearer(&headers).as_bytes()))
        .await?;
    Ok(Json(links.issue_for_owner(&context).await?))
}

fn bearer(headers: &HeaderMap) -> &str {
    let token = headers
        .get(AUTHORIZATION)
        .and_then(|it| it.to_str().ok()?.strip_prefix("Bearer "));
    token.unwrap_or_default()
}

async fn redeem(
    State(links): State<SignInLinks>,
    request: Request,
) -> Result<Json<Value>, HttpRejection> {
    let (parts, content) = request.into_parts();
    let input = body::read_unauthenticated(&parts.headers, content).await?;
    let invalid = || Problem::new(Code::InvalidInput, "send only the link's `code`");
    let Link { token, owner, .. } = links.take(code_in(&input).ok_or_else(invalid)?).await?;
    Ok(Json(match owner {
        Some(owner) => json!({ "token": token, "voterKey": links.issue_key(owner).await? }),
        None => json!({ "token": token }),
    }))
}

fn entry(owner: &str) -> String {
    format!("sign-in-links/{owner}")
}

fn used() -> Problem {
    let detail = format!(
        "the link has already been used or is more than {} minutes old: sign in with a token, or get a new link with \
         `controlplane open`",
        LIFETIME.as_secs() / 60
    );
    Problem::new(Code::Unauthenticated, detail)
}

fn rejected_token(failure: &Failure) -> Problem {
    let code = if failure.is_outcome_unknown() {
        Code::ServiceUnavailable
    } else {
        Code::Unauthenticated
    };
    Problem::new(code, code.advice())
}

fn unavailable(error: &StoreError) -> Problem {
    tracing::warn!(%error, "cannot use the sign-in links");
    Problem::of(Code::ServiceUnavailable)
}
