//! Builds the list of ordered rules.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::OnceLock,
};

use cedar_policy::{
    ActionConstraint, Effect, Policy, PolicySet, PrincipalConstraint, ResourceConstraint,
};
use contracts::rule::Decision;

use super::{Condition, OrderedRule, OrderedRules, labels::ConditionKind};
use crate::{
    annotations::Annotations, bundle_error::BundleError, dependencies::InputFact,
    engine::LoadedPolicy, offered::condition::LazyCondition,
};

type Policies = BTreeMap<String, LoadedPolicy>;

/// Also completes the entries of the rules in `policies`.
pub(crate) fn load(
    ordered: Vec<Policy>,
    policies: &mut Policies,
) -> Result<OrderedRules, BundleError> {
    let mut all = OrderedRules::default();
    let mut files = BTreeSet::new();
    for policy in ordered {
        let id = policy.id().to_string();
        let loaded = policies.get(&id);
        files.extend(loaded.map(|it| &it.file));
        let rule = loaded.and_then(|it| OrderedRule::of(policy, it));
        let is_unique =
            |it: &OrderedRule| it.over_limit_id.iter().all(|it| !policies.contains_key(it));
        match rule.filter(is_unique) {
            Some(rule) if files.len() == 1 => all.rules.push(rule),
            Some(_) | None => return Err(BundleError::RuleMalformed { policy: id }),
        }
    }
    for (index, rule) in all.rules.iter().enumerate() {
        all.by_scope
            .entry(rule.scope.clone())
            .or_default()
            .push(index);
    }
    inherit_reads(&all, policies);
    for rule in all.iter() {
        let over_limit = rule
            .over_limit_id
            .clone()
            .zip(policies.get(&rule.id).map(|it| over_limit(rule, it)));
        policies.extend(over_limit);
    }
    Ok(all)
}

/// Whether a rule decides also depends on the facts that the earlier rules for its tools read.
fn inherit_reads(all: &OrderedRules, policies: &mut Policies) {
    // What the rules with exactly this scope read, and what those with this scope or a narrower one read.
    let mut own = BTreeMap::<&str, BTreeSet<InputFact>>::new();
    let mut within = own.clone();
    for rule in all.iter() {
        let Some(policy) = policies.get_mut(&rule.id) else {
            unreachable!("each rule is a policy of the bundle")
        };
        let scope = rule.scope.as_str();
        let enclosing = ["", scope.split('/').next().unwrap_or(scope), scope];
        own.entry(scope)
            .or_default()
            .extend(policy.reads.iter().cloned());
        for outer in enclosing {
            within
                .entry(outer)
                .or_default()
                .extend(policy.reads.iter().cloned());
        }
        let earlier = enclosing
            .iter()
            .filter_map(|it| own.get(it))
            .chain(within.get(scope));
        policy.reads.extend(earlier.flatten().cloned());
    }
}

fn over_limit(rule: &OrderedRule, allow: &LoadedPolicy) -> LoadedPolicy {
    let limit = rule.conditions.last().and_then(|it| it.label.as_ref());
    LoadedPolicy {
        file: allow.file.clone(),
        text: String::new(),
        effect: Effect::Forbid,
        annotations: Annotations {
            description: limit.map(|it| format!("more than {}", it.expected)),
            reason: limit
                .map(|it| format!("rule {} allows only {}", rule.label.number, it.expected)),
            ..Annotations::default()
        },
        reads: allow.reads.clone(),
        condition: LazyCondition::default(),
        tree: OnceLock::new(),
    }
}

impl OrderedRule {
    /// Returns `None` unless the policy has the form of a rule.
    fn of(policy: Policy, loaded: &LoadedPolicy) -> Option<Self> {
        let labels = &loaded.annotations.labels;
        let action = match policy.action_constraint() {
            ActionConstraint::Eq(uid) => format!("== {uid}"),
            ActionConstraint::In(uids) if uids.len() == 1 => format!("in {}", uids.first()?),
            ActionConstraint::In(_) | ActionConstraint::Any => return None,
        };
        let decision = match (policy.effect(), action.as_str()) {
            (Effect::Permit, r#"in Action::"run""#) => Decision::Allow,
            (Effect::Forbid, r#"in Action::"run""#) => Decision::Deny,
            (Effect::Forbid, r#"== Action::"runAutonomous""#) => Decision::Ask,
            _ => return None,
        };
        let scope = match policy.resource_constraint() {
            ResourceConstraint::Any => String::new(),
            ResourceConstraint::Eq(uid) | ResourceConstraint::In(uid) => {
                let name = uid.id().unescaped();
                let kind = if name.contains('/') {
                    "SkillAction"
                } else {
                    "Skill"
                };
                (!name.is_empty() && uid.type_name().basename() == kind).then(|| name.to_owned())?
            }
            ResourceConstraint::Is(_) | ResourceConstraint::IsIn(..) => return None,
        };
        if policy.principal_constraint() != PrincipalConstraint::Any {
            return None;
        }
        let clauses = loaded.text.lines().filter_map(|it| {
            it.strip_prefix("when { ")?
                .trim_end_matches(';')
                .strip_suffix(" }")
        });
        let conditions = clauses.zip(1..).map(|(text, number)| Condition {
            label: labels.conditions.get(&number).cloned(),
            text: text.to_owned(),
            expression: OnceLock::new(),
        });
        let id = policy.id().to_string();
        let has_limit = labels
            .conditions
            .values()
            .any(|it| it.kind == ConditionKind::Limit);
        Some(Self {
            over_limit_id: has_limit.then(|| format!("{id}.over-limit")),
            id,
            decision,
            label: labels.rule.clone()?,
            scope,
            alone: PolicySet::from_policies([policy.clone()]).ok()?,
            policy,
            conditions: conditions.collect(),
        })
    }
}
