//! Policy annotations: everything that a policy specifies besides permit or forbid.

use std::collections::{BTreeMap, BTreeSet};

use cedar_policy::{Effect, Policy};
use contracts::{
    facts::{ApproverList, Deputy, Eligible, TEAM_PREFIX},
    ids::PrincipalId,
    plan::RiskTier,
};
use serde::Serialize;

use crate::{
    bundle_error::BundleError, limits::check::is_skill_or_action, load::is_identifier,
    ordered::labels::Labels,
};

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Annotations {
    /// `@reason("…")`: a human-readable explanation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// `@risk("low|medium|high|blocked")`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub risk: Option<RiskTier>,
    /// `@quorum("2")`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quorum: Option<u32>,
    /// `@approvers("team:finance, grant:execution.approve, principal:alice")`, with the members in place of each team.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approvers: Option<BTreeSet<Eligible>>,
    /// The same annotation as it is written.
    #[serde(skip)]
    pub approver_list: Option<ApproverList>,
    /// `@deputies("principal:bob from 2026-08-01T00:00:00Z until 2026-08-15T00:00:00Z")`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deputies: Option<BTreeSet<Deputy>>,
    /// `@escalate("grant:team.leads after 50%")`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub escalate: Option<BTreeSet<Deputy>>,
    /// `@expires("24h")`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_after_ms: Option<u64>,
    /// `@editAndApprove("true")`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edit_and_approve: Option<bool>,
    /// `@confirm("true")`: whether the end user's confirmation can replace the approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirm: Option<Confirm>,
    /// `@lowersRisk("files/write_file")`: the actions whose declared risk is lowered for matching calls.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub lowers_risk: BTreeSet<String>,
    /// `@confines("path")`: the visible inputs whose origin does not matter for matching calls.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub confines: BTreeSet<String>,
    /// `@description("…")`.
    #[serde(skip)]
    pub description: Option<String>,
    /// What a generated policy states about its rule or budget.
    #[serde(skip)]
    pub labels: Labels,
}

/// The maximum quorum. A larger one would be impractical for a single step.
const QUORUM_MAX: u32 = 20;

/// Maximum lifetime of an approval request. After three months, a request is too stale to approve.
const EXPIRES_MS_MAX: u64 = 90 * 24 * 60 * 60 * 1000;

/// Maximum length of a reason. It should be one sentence, because every verdict repeats it.
const REASON_CHARS_MAX: usize = 300;

/// When a policy accepts the end user's confirmation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Confirm {
    #[serde(rename = "true")]
    Always,
    /// In a task that was opened with `confirm`, unless a policy without `@confirm` also requires the approval.
    #[serde(rename = "task")]
    InTask,
    #[serde(rename = "false")]
    Never,
}

impl Annotations {
    /// Parses the annotations of policy `id`. `at` is the policy's location in the bundle, for error messages.
    pub fn parse(
        policy: &Policy,
        (id, at): (&str, &str),
        teams: &BTreeMap<String, BTreeSet<Eligible>>,
    ) -> (Self, Vec<BundleError>) {
        let mut parsed = Self::default();
        let mut errors = Vec::new();
        let mut annotations: Vec<_> = policy.annotations().collect();
        annotations.sort_unstable();
        for (name, value) in annotations {
            let mut malformed = |name, expected| {
                errors.push(BundleError::AnnotationMalformed {
                    at: at.to_owned(),
                    policy: id.to_owned(),
                    name,
                    value: value.chars().filter(|c| !c.is_control()).take(64).collect(),
                    expected,
                });
            };
            match name {
                "id" => {}
                "description" => parsed.description = Some(value.to_owned()),
                "lowersRisk" => match parse_for_permit(policy, value, is_action) {
                    Some(actions) => parsed.lowers_risk = actions,
                    None => malformed(
                        "lowersRisk",
                        "on a `permit`, list actions such as `files/write_file`",
                    ),
                },
                "confines" => match parse_for_permit(policy, value, is_identifier) {
                    Some(inputs) => parsed.confines = inputs,
                    None => malformed(
                        "confines",
                        "on a `permit`, list the names of visible inputs",
                    ),
                },
                "reason" => match parse_reason(value) {
                    Some(reason) => parsed.reason = Some(reason),
                    None => malformed("reason", "use a single line of 1 to 300 characters"),
                },
                "risk" => match parse_risk(value) {
                    Some(risk) => parsed.risk = Some(risk),
                    None => malformed("risk", "use `low`, `medium`, `high` or `blocked`"),
                },
                "quorum" => match parse_quorum(value) {
                    Some(quorum) => parsed.quorum = Some(quorum),
                    None => malformed("quorum", "use a number from 1 to 20"),
                },
                "approvers" => {
                    if let Err(expected) = parsed.set_approvers(value, teams) {
                        malformed("approvers", expected);
                    }
                }
                "deputies" => match parse_list(value, parse_deputy) {
                    Some(deputies) => parsed.deputies = Some(deputies),
                    None => malformed(
                        "deputies",
                        "use a list such as `principal:bob from 2026-08-01T00:00:00+02:00 until \
                         2026-08-15T00:00:00+02:00`, with the start before the end",
                    ),
                },
                "escalate" => match parse_list(value, parse_escalation) {
                    Some(deputies) => parsed.escalate = Some(deputies),
                    None => malformed(
                        "escalate",
                        "use a list such as `grant:team.leads after 50%`, with percentages from 1% to 99%",
                    ),
                },
                "expires" => match parse_expiry(value) {
                    Some(ms) => parsed.expires_after_ms = Some(ms),
                    None => malformed(
                        "expires",
                        "use a duration of up to 90 days, such as `30m`, `24h` or `7d`",
                    ),
                },
                "editAndApprove" => match value.parse() {
                    Ok(is_allowed) => parsed.edit_and_approve = Some(is_allowed),
                    Err(_) => malformed("editAndApprove", "use `true` or `false`"),
                },
                "confirm" => match value {
                    "true" => parsed.confirm = Some(Confirm::Always),
                    "task" => parsed.confirm = Some(Confirm::InTask),
                    "false" => parsed.confirm = Some(Confirm::Never),
                    _ => malformed("confirm", "use `true`, `task` or `false`"),
                },
                _ if parsed.labels.add(name, value).is_some() => {}
                unknown => errors.push(BundleError::AnnotationUnknown {
                    at: at.to_owned(),
                    policy: id.to_owned(),
                    name: unknown.to_owned(),
                }),
            }
        }
        errors.extend(parsed.conflicts(policy, id, at));
        (parsed, errors)
    }

    /// On failure, returns what the annotation must be.
    fn set_approvers(
        &mut self,
        text: &str,
        teams: &BTreeMap<String, BTreeSet<Eligible>>,
    ) -> Result<(), &'static str> {
        let mut list = ApproverList::default();
        for entry in text.split(',').map(str::trim) {
            match entry.strip_prefix(TEAM_PREFIX) {
                Some(team) => list.teams.insert(team.to_owned()),
                None => list.others.insert(
                    parse_eligible(entry)
                        .ok_or("use a list such as `grant:execution.approve, principal:alice`")?,
                ),
            };
        }
        let approvers = list.resolve(|team| teams.get(team).cloned());
        self.approvers = Some(approvers.ok_or("name only teams that are listed under `teams`")?);
        self.approver_list = Some(list);
        Ok(())
    }

    /// Returns whether `@approvers` names a team.
    pub(crate) fn names_team(&self) -> bool {
        self.approver_list.iter().any(|it| !it.teams.is_empty())
    }

    /// Returns the errors that result from combining annotations.
    fn conflicts(&self, policy: &Policy, id: &str, at: &str) -> Vec<BundleError> {
        let mut errors = Vec::new();
        // A member must be able to leave a team that then has too few.
        if let Some(quorum) = self.quorum
            && !self.names_team()
            && let Some(approvers) = &self.approvers
            && !can_reach_quorum(quorum, approvers)
        {
            errors.push(BundleError::QuorumUnreachable {
                at: at.to_owned(),
                policy: id.to_owned(),
                quorum,
                approvers: approvers.len(),
            });
        }
        if self.all_deputies().next().is_some() && policy.annotation("approvers").is_none() {
            errors.push(BundleError::ApproversMissing {
                at: at.to_owned(),
                policy: id.to_owned(),
            });
        }
        errors
    }

    /// Returns whether the policy changes the facts of the calls that it matches.
    pub(crate) fn reclassifies(&self) -> bool {
        !(self.lowers_risk.is_empty() && self.confines.is_empty())
    }

    /// Returns the time-limited deputies and the escalation approvers.
    pub(crate) fn all_deputies(&self) -> impl Iterator<Item = &Deputy> {
        self.deputies.iter().chain(&self.escalate).flatten()
    }
}

/// Returns whether `eligible` can supply `quorum` distinct approvers. A grant always can, because any number of
/// users may hold it.
pub(crate) fn can_reach_quorum(quorum: u32, eligible: &BTreeSet<Eligible>) -> bool {
    let listed_count = u32::try_from(eligible.len()).unwrap_or(u32::MAX);
    listed_count >= quorum
        || eligible
            .iter()
            .any(|eligible| matches!(eligible, Eligible::Grant(_)))
}

fn parse_reason(text: &str) -> Option<String> {
    let length = text.chars().count();
    let is_valid_length = !text.trim().is_empty() && length <= REASON_CHARS_MAX;
    (is_valid_length && !text.chars().any(char::is_control)).then(|| text.trim().to_owned())
}

fn parse_risk(text: &str) -> Option<RiskTier> {
    [
        RiskTier::Low,
        RiskTier::Medium,
        RiskTier::High,
        RiskTier::Blocked,
    ]
    .into_iter()
    .find(|tier| tier.as_str() == text)
}

fn parse_quorum(text: &str) -> Option<u32> {
    parse_number(text)
        .and_then(|number| u32::try_from(number).ok())
        .filter(|quorum| (1..=QUORUM_MAX).contains(quorum))
}

fn parse_list<T: Ord>(text: &str, item: fn(&str) -> Option<T>) -> Option<BTreeSet<T>> {
    text.split(',').map(str::trim).map(item).collect()
}

fn parse_for_permit(
    policy: &Policy,
    text: &str,
    is_valid: fn(&str) -> bool,
) -> Option<BTreeSet<String>> {
    let names = parse_list(text, |it| Some(it.to_owned()))?;
    (policy.effect() == Effect::Permit && names.iter().all(|it| is_valid(it))).then_some(names)
}

fn is_action(text: &str) -> bool {
    text.contains('/') && is_skill_or_action(text)
}

fn parse_eligible(text: &str) -> Option<Eligible> {
    match text.split_once(':') {
        Some(("grant", grant)) if is_grant(grant) => Some(Eligible::Grant(grant.to_owned())),
        Some(("principal", id)) => id.parse::<PrincipalId>().ok().map(Eligible::Principal),
        _ => None,
    }
}

/// Parses one entry of `@deputies`. Timestamps must have a UTC offset, because the rules of a named time zone may
/// change, which would change decisions on replay.
fn parse_deputy(text: &str) -> Option<Deputy> {
    let words: Vec<_> = text.split_whitespace().collect();
    let (voter, from, until) = match *words.as_slice() {
        [voter, "from", from, "until", until] => (voter, Some(from.parse().ok()?), until),
        [voter, "until", until] => (voter, None, until),
        _ => return None,
    };
    let until = Some(until.parse().ok()?);
    (from < until).then_some(Deputy {
        from,
        until,
        ..Deputy::always(parse_eligible(voter)?)
    })
}

fn parse_escalation(text: &str) -> Option<Deputy> {
    let words: Vec<_> = text.split_whitespace().collect();
    let [voter, "after", share] = *words.as_slice() else {
        return None;
    };
    let percent = u32::try_from(parse_number(share.strip_suffix('%')?)?).ok()?;
    (percent < 100).then_some(Deputy {
        after_percent: Some(percent),
        ..Deputy::always(parse_eligible(voter)?)
    })
}

fn is_grant(text: &str) -> bool {
    (1..=64).contains(&text.len())
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-'))
}

fn parse_expiry(text: &str) -> Option<u64> {
    let unit_ms = match text.as_bytes().last()? {
        b's' => 1_000,
        b'm' => 60_000,
        b'h' => 3_600_000,
        b'd' => 86_400_000,
        _ => return None,
    };
    let ms = parse_number(text.get(..text.len() - 1)?)?.checked_mul(unit_ms)?;
    (1..=EXPIRES_MS_MAX).contains(&ms).then_some(ms)
}

/// Parses plain digits, with no sign or leading zero.
fn parse_number(text: &str) -> Option<u64> {
    let digits = text.bytes().all(|b| b.is_ascii_digit()) && !text.starts_with('0');
    digits.then(|| text.parse().ok())?
}
