//! Checks that the active policy still trusts the publisher, key and provenance of each installed skill, and that a shared
//! control plane is not set up for development.

use client::{api::Api, calls};
use contracts::{bundle::Trust, operations::skill::UntrustedSkill};

use super::{finding::Finding, setup::Setup};

pub async fn check(setup: &Setup) -> Vec<Finding> {
    let mut findings = match setup.api("submitter") {
        Some(api) => check_skills(&api).await,
        None => Vec::new(),
    };
    if setup.directory.is_none()
        && let Some(api) = setup.api("admin")
        && let Ok(policy) = calls::policy(&api, None, None).await
    {
        findings.extend(evaluate_trust(&policy.bundle.trust));
    }
    findings
}

/// A workspace keeps the publishers of `up` when it is restored elsewhere.
pub fn evaluate_trust(trust: &Trust) -> Option<Finding> {
    (trust.is_development() && !trust.publishers.is_empty()).then(|| {
        Finding::warning(
            "the policy trusts only development publishers, so one administrator may be enough to lower a risk",
            "in production, add another provenance to a publisher under `trust` in the policy",
        )
    })
}

pub async fn check_skills(api: &Api) -> Vec<Finding> {
    match calls::untrusted_skills(api).await {
        Ok(Some(untrusted)) => untrusted.iter().map(evaluate).collect(),
        Ok(None) => vec![Finding::unknown(
            "the control plane did not report whether the installed skills are still trusted",
        )],
        // The caller may lack `skill.read`, and the address checks already report an unreachable API.
        Err(_) => Vec::new(),
    }
}

fn evaluate(skill: &UntrustedSkill) -> Finding {
    // A workspace may deliberately not trust the publisher of a shared skill, which it cannot disable.
    if skill.is_denied && !skill.is_shared {
        Finding::problem(skill.describe(), &skill.advice)
    } else {
        Finding::warning(skill.describe(), &skill.advice)
    }
}
