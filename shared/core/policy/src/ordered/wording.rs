//! The causes of a verdict, and the reasons that describe them.

use contracts::{
    facts::{CauseCode, StepFacts, VerdictCause},
    plan::Verdict,
};

use crate::{
    engine::{Engine, Ruling},
    reason_text::Rank,
};

/// Returns the causes that explain a verdict.
pub(crate) fn causes(
    engine: &Engine,
    step: &StepFacts,
    ruling: &Ruling,
    verdict: Verdict,
) -> Vec<VerdictCause> {
    let denials = ruling
        .denied_by
        .iter()
        .filter_map(|id| engine.policies.get(id));
    let budgets = denials.filter_map(|it| Some(it.annotations.labels.budget.as_ref()?.cause(step)));
    let is_denied_by_rule = ruling
        .causes
        .iter()
        .any(|it| it.code == CauseCode::RuleDenies);
    let mut causes = ruling.causes.clone();
    match verdict {
        Verdict::Autonomous => causes.retain(|it| it.code == CauseCode::RuleAllows),
        Verdict::Assist => {
            causes.retain(|it| !matches!(it.code, CauseCode::RuleAllows | CauseCode::RuleDenies));
        }
        Verdict::Blocked if is_denied_by_rule => causes.extend(budgets),
        Verdict::Blocked => causes = budgets.collect(),
    }
    causes
}

/// Returns `None` for a deciding rule, which has its own `@reason`.
pub(crate) fn reason(cause: &VerdictCause, verdict: Verdict) -> Option<(Rank, String)> {
    let subject = match &cause.budget {
        Some(name) => format!("the budget {name}"),
        None => format!("rule {}", cause.rule?),
    };
    let expected = cause.expected.as_deref()?;
    let argument = cause.argument.as_deref().unwrap_or_default();
    let (rank, text) = match cause.code {
        CauseCode::RuleAllows | CauseCode::RuleAsks | CauseCode::RuleDenies => return None,
        CauseCode::OtherCaller => (
            Rank::Context,
            format!("{subject} allows this only for {expected}"),
        ),
        CauseCode::ArgumentMismatch => (
            Rank::Mismatch,
            format!("{subject} allows this only if `{argument}` {expected}"),
        ),
        CauseCode::OtherTarget => (
            Rank::NearMiss,
            format!("{subject} allows this only if `{argument}` {expected} too"),
        ),
        CauseCode::AmountUnknown => (
            Rank::NearMiss,
            format!("the amount is unknown, and {subject} allows only {expected}"),
        ),
        CauseCode::OtherCurrency => (
            Rank::NearMiss,
            format!("the amount is in another currency, and {subject} allows only {expected}"),
        ),
        CauseCode::AmountExceeded | CauseCode::LimitExceeded | CauseCode::BudgetExceeded => {
            (Rank::NearMiss, format!("{subject} allows only {expected}"))
        }
    };
    let is_denial = verdict == Verdict::Blocked && cause.budget.is_some();
    Some((if is_denial { Rank::Denial } else { rank }, text))
}
