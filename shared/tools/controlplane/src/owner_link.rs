//! The link that signs in the owner of a local control plane, who can then choose as whom they vote.

use client::{api::Api, context::Context};
use contracts::registry::Role;

/// Returns `None` unless this is the context of `up`.
pub async fn owner_link(context: &Context) -> Option<String> {
    let admin = context.identities.get(Role::Admin.as_str())?;
    let api = Api::token_client(context, &admin.token).ok()?;
    let path = api.owner_link().await.ok()?;
    Some(format!("{}{path}", context.url))
}
