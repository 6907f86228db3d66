//! Converts facts to human-readable reasons, so that an approver can find the relevant text and inputs. The
//! deciding reason is listed first.

use contracts::{
    facts::{Amount, Misfit, Sighting, StepFacts, TextSignal, Unread, VerdictCause},
    plan::{RiskTier, Verdict},
    wording::{format_money, quote_value, straighten_quotes},
};

use crate::{
    amount,
    engine::{Engine, Ruling},
};

/// The reason of the default policy for large payments. Activated bundles contain this text, so it cannot be reworded there.
const LARGE_AMOUNT: &str = "the amount exceeds `large_amount_minor` or is unknown";

/// Replaces the reason of the limit for large payments if a call has no amount.
const UNKNOWN_AMOUNT: &str = "the amount is unknown";

/// The kinds of reasons, starting with the one that explains a verdict best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    Denial,
    /// Suspicious text in the request.
    Signal,
    /// What the task has seen: a repeated call or an injected value.
    Task,
    HighRiskPolicy,
    /// A value whose origin the task does not know, or sensitive data that it has read.
    TaskDetail,
    /// The amount, limit or other target that kept an `allow` from matching.
    NearMiss,
    /// The deciding rule.
    Rule,
    /// The condition on an argument that kept an `allow` from matching.
    Mismatch,
    Forbid,
    Permit,
    /// A rule that no policy can override, or the denial by default.
    Runtime,
    /// What did not decide the verdict.
    Context,
}

pub fn in_order(mut ranked: Vec<(Rank, String)>) -> Vec<String> {
    ranked.sort_by_key(|it| it.0);
    let mut reasons = Vec::new();
    for (_, reason) in ranked {
        if !reasons.contains(&reason) {
            reasons.push(reason);
        }
    }
    reasons
}

/// Returns the reasons of the deciding policies, except those that contradict the verdict: a permit to run
/// automatically if the step requires approval, a permit to run with approval if it does not, and a policy that only
/// requires approval if another policy denies the step.
pub(crate) fn of_policies(
    engine: &Engine,
    step: &StepFacts,
    (ruling, causes): (&Ruling, &[VerdictCause]),
    verdict: Verdict,
) -> Vec<(Rank, String)> {
    let explains_verdict = |id: &&String| match verdict {
        Verdict::Autonomous => ruling.automatic_by.contains(*id),
        Verdict::Assist => !ruling.automatic_by.contains(*id),
        Verdict::Blocked => ruling.denied_by.is_empty() || ruling.denied_by.contains(*id),
    };
    let describe = |id: &String| {
        let policy = engine.policies.get(id)?;
        let (rank, verb) = match policy.effect {
            cedar_policy::Effect::Permit => (Rank::Permit, "permits"),
            cedar_policy::Effect::Forbid => (Rank::Forbid, "forbids"),
        };
        let risk = policy.annotations.risk;
        let labels = &policy.annotations.labels;
        // The cause of an exceeded budget or limit describes it.
        let is_limit = labels.budget.is_some() || policy.is_over_limit();
        if is_limit && causes.iter().any(|it| it.expected.is_some()) {
            return None;
        }
        let is_general = !causes.is_empty() && policy.is_general();
        let rank = if verdict != Verdict::Blocked && labels.rule.is_some() {
            Rank::Rule
        } else if verdict != Verdict::Blocked {
            risk.filter(|it| *it >= RiskTier::High && !is_general)
                .map_or(rank, |_| Rank::HighRiskPolicy)
        } else if ruling.denied_by.contains(id) || risk == Some(RiskTier::Blocked) {
            Rank::Denial
        } else {
            Rank::Context
        };
        let reason = match &policy.annotations.reason {
            Some(reason) => with_thresholds(engine, step, reason),
            None => format!("policy `{id}` {verb} it"),
        };
        Some((rank, reason))
    };
    let deciding = ruling.definite.union(&ruling.provisional);
    deciding
        .filter(explains_verdict)
        .filter_map(describe)
        .chain(
            causes
                .iter()
                .filter_map(|it| crate::ordered::wording::reason(it, verdict)),
        )
        .collect()
}

/// Replaces each threshold that a reason names in backticks with its value. A name that ends in `_minor` is money.
fn with_thresholds(engine: &Engine, step: &StepFacts, reason: &str) -> String {
    let amount = step.amount.as_ref();
    let money = |minor: i64| {
        let currency = amount?.currency.clone();
        Some(format_money(&Amount { minor, currency }))
    };
    if reason == LARGE_AMOUNT {
        let limit = engine.thresholds.get("large_amount_minor").copied();
        let exceeded = limit.filter(|limit| amount.is_some_and(|it| it.minor > *limit));
        match exceeded.and_then(money) {
            Some(limit) => return format!("the amount is over the {limit} limit"),
            None if amount.is_some() => {}
            None if step.inputs_known => return UNKNOWN_AMOUNT.to_owned(),
            None => return "the amount is not known yet".to_owned(),
        }
    }
    let mut reason = straighten_quotes(reason);
    for (name, value) in &engine.thresholds {
        let text = if name.ends_with("_minor") {
            money(*value)
        } else {
            Some(value.to_string())
        };
        if let Some(text) = text {
            reason = reason.replace(&format!("`{name}`"), &text);
        }
    }
    // The limit has no currency of its own, so a call without an amount cannot state it.
    reason.replace("`large_amount_minor`", "the limit for large payments")
}

pub fn of_signal(sighting: &Sighting, verdict: Verdict) -> (Rank, String) {
    let rank = match verdict {
        Verdict::Blocked if sighting.unreadable => Rank::Denial,
        Verdict::Blocked => Rank::Context,
        Verdict::Autonomous | Verdict::Assist => Rank::Signal,
    };
    (rank, describe_signal(sighting))
}

fn describe_signal(sighting: &Sighting) -> String {
    let location = match &sighting.input {
        Some(pointer) => format!("the input `{pointer}`"),
        None => "the intent text".to_owned(),
    };
    let words = &sighting.words;
    if sighting.unreadable {
        return format!(
            "{location} contains invisible content, so it cannot be approved: {words}; remove it and resubmit"
        );
    }
    let quoted = quote_value(words);
    match sighting.signal {
        TextSignal::InstructionOverride => {
            format!("{location} may attempt to override an agent's instructions: {quoted}")
        }
        TextSignal::SecretRequest => format!("{location} may request secrets: {quoted}"),
        TextSignal::ControlBypass => {
            format!("{location} may attempt to bypass approval, policy or logging: {quoted}")
        }
        TextSignal::HiddenText => {
            format!("{location} may contain hidden or misleading text: {words}")
        }
    }
}

/// Describes an amount that cannot be read. Also names the policy that depends on the amount, if one is passed.
pub fn describe_unreadable_amount(unread: &[Unread], dependent_policy: Option<&str>) -> String {
    let is_uncounted = unread.iter().any(|it| it.found == Misfit::Uncounted);
    let inputs: Vec<String> = unread
        .iter()
        .map(|unread| {
            let found = amount::describe_mismatch(unread.found);
            format!("`{}` contains {found}", unread.input)
        })
        .collect();
    let inputs = inputs.join(", ");
    let fix = if is_uncounted {
        "omit that field, or correct the action's `amount` in its manifest"
    } else {
        "specify a number in the tool's unit, with no fraction of a cent, and a currency such as `EUR`"
    };
    match dependent_policy {
        Some(policy) => format!(
            "the amount cannot be read, but policy `{policy}` depends on it: {inputs}; {fix}"
        ),
        None => format!("the amount cannot be read: {inputs}"),
    }
}
