//! Checks that the active policy still trusts the publisher, key and provenance of each installed skill.

use client::calls;
use contracts::operations::skill::UntrustedSkill;

use super::{finding::Finding, setup::Setup};

pub async fn check(setup: &Setup) -> Vec<Finding> {
    let Some(api) = setup.api("submitter") else {
        return Vec::new();
    };
    match calls::untrusted_skills(&api).await {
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
