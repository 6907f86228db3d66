//! Checks that the context's tokens are valid, that a policy is active, and that the approvers it requires exist.

use std::sync::Arc;

use auth::principals::Document;
use client::{api::Api, calls, failure::Failure};
use contracts::ids::PrincipalId;
use journal::permissions::OPERATOR;

use super::{broker::Broker, finding::Finding, setup::Setup};
use crate::{approvers::warnings_for_file, log};

/// The data collected for these checks.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccessInfo {
    /// The path of the principals file and its number of principals, if the file is available.
    pub file: Option<(String, usize)>,
    /// The context's identities, each with the rejection reason if its token was rejected.
    pub identities: Vec<(String, Option<String>)>,
    pub policy: Option<Policy>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Policy {
    Missing,
    /// A policy is active. `unvoted` has a warning for each rule with too few eligible approvers, or is `None` if
    /// the principals file is not available.
    Active {
        unvoted: Option<Vec<String>>,
    },
}

pub async fn check(
    setup: &Setup,
    broker: &Broker,
    command_prefix: &str,
) -> Result<Vec<Finding>, Failure> {
    let mut access = AccessInfo::default();
    if let Some(file) = &setup.principals {
        let document = Document::read(file).map_err(anyhow::Error::new)?;
        access.file = Some((file.display().to_string(), document.principals.len()));
    }
    let Some(context) = &setup.context else {
        return Ok(evaluate(&access));
    };
    let revoked = revoked_principals(setup).await.unwrap_or_default();
    for (name, identity) in context
        .identities
        .iter()
        .filter(|it| !revoked.contains(&it.1.id))
    {
        let Ok(api) = Api::token_client(context, &identity.token) else {
            continue;
        };
        match api.current_principal().await {
            Ok(_) => access.identities.push((name.clone(), None)),
            Err(Failure::Rejected(rejection)) if rejection.status < 500 => {
                access
                    .identities
                    .push((name.clone(), Some(rejection.detail)));
            }
            // Ignore other failures, such as an unreachable API: the address checks report them.
            Err(_) => {}
        }
    }
    if broker.info().is_some()
        && let Ok(Some(reader)) = setup.broker.options(OPERATOR)
        && let Ok(catalogue) = log::catalogue(&reader).await
    {
        let active = catalogue.active_policy(&context.workspace);
        access.policy = Some(match (active, &setup.principals) {
            (None, _) => Policy::Missing,
            (Some(_), None) => Policy::Active { unvoted: None },
            (Some(active), Some(file)) => Policy::Active {
                unvoted: Some(warnings_for_file(
                    &active.bundle,
                    file,
                    Arc::clone(catalogue.principals()),
                    &context.workspace,
                    command_prefix,
                )),
            },
        });
    } else if let Some(api) = setup.api("admin")
        && let Err(failure) = calls::policy(&api, None, None).await
        && failure.has_code(contracts::problem::Code::PolicyNotFound)
    {
        access.policy = Some(Policy::Missing);
    }
    Ok(evaluate(&access))
}

/// Their tokens are meant to be rejected.
async fn revoked_principals(setup: &Setup) -> Option<Vec<PrincipalId>> {
    let all = calls::principals(&setup.api("admin")?, true).await.ok()?;
    let revoked = all.into_iter().filter(|it| it.revoked_at.is_some());
    Some(revoked.map(|it| it.id).collect())
}

pub fn evaluate(access: &AccessInfo) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some((file, 0)) = &access.file {
        findings.push(Finding::problem(
            format!("`{file}` has no principals, so callers can authenticate only through an identity provider"),
            "add users with `controlplane user add`, or specify the file that intake reads with `--principals`",
        ));
    }
    let (rejected, accepted): (Vec<_>, Vec<_>) = access
        .identities
        .iter()
        .partition(|(_, rejected)| rejected.is_some());
    if !accepted.is_empty() {
        let names: Vec<_> = accepted
            .iter()
            .map(|(name, _)| format!("`{name}`"))
            .collect();
        findings.push(Finding::ok(format!(
            "the tokens of {} are valid",
            names.join(", ")
        )));
    }
    findings.extend(rejected.iter().map(|(name, reason)| {
        let reason = reason.as_deref().unwrap_or_default();
        Finding::problem(
            format!("the token of `{name}` was rejected: {reason}"),
            "create a new token with `controlplane user rotate` and log in with it",
        )
    }));
    match &access.policy {
        None => {}
        Some(Policy::Missing) => findings.push(Finding::problem(
            "no policy is active, so everything is denied",
            "activate one with `controlplane policy activate`",
        )),
        Some(Policy::Active { unvoted: None }) => findings.push(Finding::unknown(
            "a policy is active; to check that its approvers exist, specify the principals file with `--principals`",
        )),
        Some(Policy::Active {
            unvoted: Some(unvoted),
        }) if unvoted.is_empty() => {
            findings.push(Finding::ok(
                "all approvers required by the active policy exist",
            ));
        }
        Some(Policy::Active {
            unvoted: Some(unvoted),
        }) => {
            findings.extend(unvoted.iter().map(Finding::problem_without_advice));
        }
    }
    findings
}
