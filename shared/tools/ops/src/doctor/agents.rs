//! Checks that agents can reach only their own work.

use client::calls;
use contracts::{
    facts::ActorType,
    operations::principal::PrincipalSummary,
    principal::effective_grants,
    registry::{Grant, Role},
};

use super::{finding::Finding, setup::Setup};

/// Grants beyond the `agent` role that give no access to anyone else's work.
const HARMLESS: [Grant; 2] = [Grant::ScheduleCreate, Grant::StepReport];

pub async fn check(setup: &Setup) -> Vec<Finding> {
    let Some(api) = setup.api("admin") else {
        return Vec::new();
    };
    // The caller may lack `principal.read`, and the address checks already report an unreachable API.
    let principals = calls::principals(&api, false).await.unwrap_or_default();
    principals.iter().filter_map(evaluate).collect()
}

fn evaluate(principal: &PrincipalSummary) -> Option<Finding> {
    let kind = principal.kind.filter(|kind| *kind == ActorType::Agent)?;
    let roles = principal.roles.iter().filter_map(|it| it.parse().ok());
    let held = effective_grants(kind, &roles.collect(), &principal.grants);
    let is_excessive =
        |grant: &Grant| !Role::Agent.grants().contains(grant) && !HARMLESS.contains(grant);
    let excessive: Vec<_> = held
        .iter()
        .filter(|name| name.parse().is_ok_and(|grant| is_excessive(&grant)))
        .map(|name| format!("`{name}`"))
        .collect();
    let id = &principal.id;
    (!excessive.is_empty()).then(|| {
        Finding::warning(
            format!(
                "agent `{id}` has rights beyond its own work: {}",
                excessive.join(", ")
            ),
            format!(
                "unless it needs them, run `controlplane user change {id} --role agent --no-grants`"
            ),
        )
    })
}
