//! Lets the owner of a local control plane choose in the console as whom they vote, as `--as` does in the terminal.
//!
//! The owner is the user who can read the context of `up`, which has everybody's token. Their link also gives the browser a key, with
//! which it can obtain the token of any approver in that file, and read the state of the servers.

use std::{path::PathBuf, time::Duration};

use axum::{
    Json,
    extract::{Request, State},
};
use client::{
    api::{Api, ApiTransport},
    context::{Context, Identity},
    secrets::random_secret,
};
use contracts::{
    canonical::Digest,
    ids::PrincipalId,
    problem::{Code, Problem},
    registry::{Grant, OperationName, Role},
    time::Timestamp,
};
use edge::http::{HttpRejection, body};
use host::clock::{Ambient as _, System};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{SignInLinks, rejected_token, unavailable};

/// As long as a session lasts by default.
const KEY_LIFETIME: Duration = Duration::from_hours(8);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Key {
    /// The digest of the administrator's token, whose rotation ends the key.
    owner: Digest,
    issued_at: Timestamp,
}

#[derive(Serialize)]
pub(super) struct Voter {
    id: PrincipalId,
    grants: Vec<String>,
}

impl SignInLinks {
    /// Lets the administrator in this context file get an owner's link.
    #[must_use]
    pub fn with_owner(self, context: PathBuf) -> Self {
        Self {
            context: Some(context),
            ..self
        }
    }

    /// Returns the identities, if the administrator's token has this digest and is still valid.
    pub(super) async fn identities_of(&self, owner: Digest) -> Result<Context, Problem> {
        let context = self
            .context
            .as_deref()
            .and_then(|it| Context::read(it).ok());
        let context = context.ok_or_else(not_owner)?;
        let admin = context.identities.get(Role::Admin.as_str());
        let admin = admin
            .filter(|it| Digest::of(it.token.as_bytes()) == owner)
            .ok_or_else(not_owner)?;
        let accepted = self.api.with_token(&admin.token).current_principal().await;
        accepted.map_err(|it| {
            if it.is_outcome_unknown() {
                rejected_token(&it)
            } else {
                not_owner()
            }
        })?;
        Ok(context)
    }

    pub(super) async fn issue_key(&self, owner: Digest) -> Result<String, Problem> {
        let key = random_secret();
        let issued_at = System.now();
        let set = |stored: &mut Option<Key>| *stored = Some(Key { owner, issued_at });
        let stored = self
            .store
            .update(&entry(&key), Some(KEY_LIFETIME), set)
            .await;
        stored.map_err(|it| unavailable(&it))?;
        Ok(key)
    }

    async fn context_for(&self, key: &str) -> Result<Context, Problem> {
        let stored: Option<Key> = self
            .store
            .get(&entry(key))
            .await
            .map_err(|it| unavailable(&it))?;
        let is_valid =
            |it: &Key| Duration::from_millis(System.now().since_ms(it.issued_at)) < KEY_LIFETIME;
        let owner = stored.filter(is_valid).ok_or_else(not_owner)?.owner;
        self.identities_of(owner).await
    }

    async fn voters(&self, key: &str) -> Result<Vec<(Identity, Vec<String>)>, Problem> {
        let mut voters = Vec::new();
        for identity in self.context_for(key).await?.identities.into_values() {
            let principal = self
                .api
                .with_token(&identity.token)
                .current_principal()
                .await;
            if let Some(principal) = principal.ok().filter(|it| it.has(Grant::ExecutionApprove)) {
                voters.push((identity, principal.grants));
            }
        }
        Ok(voters)
    }
}

pub(super) async fn list(
    State(links): State<SignInLinks>,
    request: Request,
) -> Result<Json<Vec<Voter>>, HttpRejection> {
    let (key, _) = read(request).await?;
    let voters = links.voters(&key).await?.into_iter();
    Ok(Json(
        voters
            .map(|(it, grants)| Voter { id: it.id, grants })
            .collect(),
    ))
}

pub(super) async fn choose(
    State(links): State<SignInLinks>,
    request: Request,
) -> Result<Json<Value>, HttpRejection> {
    let (key, id) = read(request).await?;
    let mut voters = links.voters(&key).await?.into_iter();
    let found = voters.find(|it| it.0.id.as_str() == id);
    let missing = || {
        Problem::new(
            Code::InvalidInput,
            "the project has no approver with this `id`",
        )
    };
    Ok(Json(json!({ "token": found.ok_or_else(missing)?.0.token })))
}

/// Returns the output of `health.get`, which has the state of each server. An approver may not read it.
pub(super) async fn health(
    State(links): State<SignInLinks>,
    request: Request,
) -> Result<Json<Value>, HttpRejection> {
    let (key, _) = read(request).await?;
    let context = links.context_for(&key).await?;
    let report = async {
        let api = Api::new(&context, Role::Admin.as_str(), ApiTransport::Http)?;
        api.call(OperationName::HealthGet, &json!({})).await
    };
    Ok(Json(report.await.map_err(|it| rejected_token(&it))?))
}

/// Ends a key when its browser signs out.
pub(super) async fn forget(
    State(links): State<SignInLinks>,
    request: Request,
) -> Result<Json<Value>, HttpRejection> {
    let (key, _) = read(request).await?;
    let key = entry(&key);
    if links
        .store
        .get::<Key>(&key)
        .await
        .map_err(|it| unavailable(&it))?
        .is_some()
    {
        let removed = links
            .store
            .update(&key, Some(KEY_LIFETIME), |it: &mut Option<Key>| *it = None)
            .await;
        removed.map_err(|it| unavailable(&it))?;
    }
    Ok(Json(json!({})))
}

/// Returns the fields `key` and `id`.
async fn read(request: Request) -> Result<(String, String), HttpRejection> {
    let (parts, content) = request.into_parts();
    let input = body::read_unauthenticated(&parts.headers, content).await?;
    let text = |name| {
        input
            .get(name)
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned()
    };
    Ok((text("key"), text("id")))
}

fn entry(key: &str) -> String {
    format!("voter-keys/{}", Digest::of(key.as_bytes()))
}

fn not_owner() -> Problem {
    let detail = "only the owner of a local control plane can choose the voter: get a new link with `controlplane open`";
    Problem::new(Code::Forbidden, detail)
}
