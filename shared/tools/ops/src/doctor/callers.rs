//! Checks that the newest principals can use the broker.

use std::cmp::Reverse;

use auth::principals::Document;
use client::{
    api::{Api, ApiTransport},
    context::{BrokerUser, Context, Identity},
    failure::Failure,
};
use contracts::{
    caller::caller_name,
    ids::{PrincipalId, WorkspaceId},
    problem::Code,
    registry::OperationName,
};
use futures::future::join_all;
use serde_json::{Value, json};

use super::{finding::Finding, setup::Setup};
use crate::users::callers;

/// The number of users that are tried. A reload loads all of them, so the newest are the ones that can be missing.
const ATTEMPTS_MAX: usize = 5;

enum Access {
    Works,
    NotLoaded,
    /// The broker accepts the user, but its request gets no response.
    NotRouted,
    Rejected(String),
}

/// Returns nothing if they can, or if that cannot be determined from this machine.
pub async fn check(setup: &Setup) -> Vec<Finding> {
    let principals = setup
        .principals
        .as_deref()
        .and_then(|it| Document::read(it).ok());
    let Some((principals, passwords)) = principals.zip(setup.broker.passwords.as_ref()) else {
        return Vec::new();
    };
    let mut users = Vec::new();
    for (workspace, id) in callers(&principals) {
        let name = caller_name(&workspace, &id);
        let modified = passwords
            .file(&name)
            .metadata()
            .and_then(|it| it.modified());
        users.extend(modified.ok().map(|at| (Reverse(at), name, workspace, id)));
    }
    users.sort();
    users.truncate(ATTEMPTS_MAX);
    let probes = users
        .iter()
        .map(|(_, _, workspace, id)| probe(setup, workspace, id));
    let found = join_all(probes).await;
    // Otherwise, the services are down or have no NATS API.
    let is_served = found.iter().any(|it| matches!(it, Some(Access::Works)));
    let describe = |(name, access): (&String, Option<Access>)| match access? {
        Access::NotLoaded => Some(Finding::warning(
            format!("the broker has not loaded `{name}`"),
            "reload nats-server, twice if this user must connect",
        )),
        Access::NotRouted if is_served => Some(Finding::warning(
            format!("the user `{name}` gets no responses"),
            "reload nats-server again",
        )),
        Access::Rejected(detail) => Some(Finding::warning(
            format!("`{name}` has no access over NATS"),
            detail,
        )),
        Access::Works | Access::NotRouted => None,
    };
    let names = users.iter().map(|it| &it.1);
    names.zip(found).filter_map(describe).collect()
}

async fn probe(setup: &Setup, workspace: &WorkspaceId, id: &PrincipalId) -> Option<Access> {
    let user = caller_name(workspace, id);
    if !setup.broker.accepts(&user).await.ok()? {
        return Some(Access::NotLoaded);
    }
    if setup.is_api_failing {
        return None;
    }
    let context = Context {
        workspace: workspace.clone(),
        ..setup.context.clone()?
    };
    let password_file = setup.broker.passwords.as_ref()?.file(&user);
    let identity = Identity {
        id: id.clone(),
        token: String::new(),
        broker: Some(BrokerUser {
            user,
            password_file,
        }),
    };
    let api = Api::for_identity(&context, &identity, ApiTransport::Nats).ok()?;
    let input = json!({ "limit": 1 });
    let listed: Result<Value, _> = api.call(OperationName::ActionList, &input).await;
    Some(match listed {
        Err(Failure::Rejected(it)) if it.code == Code::Unauthenticated.as_str() => {
            Access::Rejected(it.detail)
        }
        Err(Failure::Unreachable { .. }) => Access::NotRouted,
        Ok(_) | Err(_) => Access::Works,
    })
}
