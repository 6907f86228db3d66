//! Checks that the context's tokens are valid, that a policy is active, and that the approvers it requires exist.

use auth::principals::Document;
use client::{api::Api, failure::Failure};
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
    /// A policy is active. `unvoted` has a warning for each rule that has no eligible approvers, or is `None` if
    /// the principals file is not available.
    Active {
        unvoted: Option<Vec<String>>,
    },
}

pub async fn check(setup: &Setup, broker: &Broker, typed: &str) -> Result<Vec<Finding>, Failure> {
    let mut people = AccessInfo::default();
    if let Some(file) = &setup.principals {
        let document = Document::read(file).map_err(anyhow::Error::new)?;
        people.file = Some((file.display().to_string(), document.principals.len()));
    }
    let Some(context) = &setup.context else {
        return Ok(evaluate(&people));
    };
    for (name, identity) in &context.identities {
        let Ok(api) = Api::token_client(context, &identity.token) else {
            continue;
        };
        match api.current_principal().await {
            Ok(_) => people.identities.push((name.clone(), None)),
            Err(Failure::Rejected(refusal)) => {
                people.identities.push((name.clone(), Some(refusal.detail)));
            }
            // The address checks already report this.
            Err(_) => {}
        }
    }
    if broker.info().is_some()
        && let Ok(Some(reader)) = setup.broker.options(OPERATOR)
        && let Ok(active) = log::active_policy(context, &reader).await
    {
        people.policy = Some(match (active, &setup.principals) {
            (None, _) => Policy::Missing,
            (Some(_), None) => Policy::Active { unvoted: None },
            (Some(bundle), Some(file)) => Policy::Active {
                unvoted: Some(warnings_for_file(&bundle, file, &context.workspace, typed)),
            },
        });
    }
    Ok(evaluate(&people))
}

pub fn evaluate(people: &AccessInfo) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some((file, 0)) = &people.file {
        findings.push(Finding::problem(
            format!("`{file}` has no principals, so callers can authenticate only through an identity provider"),
            "add users with `controlplane user add`, or specify the file that intake reads with `--principals`",
        ));
    }
    let (refused, good): (Vec<_>, Vec<_>) = people
        .identities
        .iter()
        .partition(|(_, refused)| refused.is_some());
    if !good.is_empty() {
        let names: Vec<_> = good.iter().map(|(name, _)| format!("`{name}`")).collect();
        findings.push(Finding::ok(format!(
            "the tokens of {} are valid",
            names.join(", ")
        )));
    }
    findings.extend(refused.iter().map(|(name, why)| {
        let why = why.as_deref().unwrap_or_default();
        Finding::problem(
            format!("the token of `{name}` was rejected: {why}"),
            "create a new token with `controlplane user rotate` and log in with it",
        )
    }));
    match &people.policy {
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
