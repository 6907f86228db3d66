//! Finds the first rule that matches a call, and the `allow` before it that came closest.

use std::{cmp::Reverse, collections::BTreeMap};

use cedar_policy::{Entities, EvalResult, Request, eval_expression};
use contracts::{
    facts::{CauseCode, StepFacts, VerdictCause},
    rule::Decision,
};

use super::{
    OrderedRule,
    labels::{ConditionKind, ConditionLabel},
};
use crate::{engine::AuthorizationResult, request::CedarAction};

#[derive(Debug, Default)]
pub(crate) struct Selection<'a> {
    /// The ID of the deciding policy, and its decision.
    pub decided: Option<(&'a String, Decision)>,
    pub causes: Vec<VerdictCause>,
    /// If an `allow` decides: the first later `ask` that matches too.
    pub next_ask: Option<&'a String>,
    /// The errors of the rules that could not be evaluated.
    failed: BTreeMap<String, String>,
}

impl<'a> Selection<'a> {
    /// `request` is the request to run automatically, which every kind of rule applies to.
    pub fn of(
        rules: &[&'a OrderedRule],
        request: &Request,
        entities: &Entities,
        step: &StepFacts,
    ) -> Self {
        let mut selection = Self::default();
        let mut missed = Vec::new();
        let mut rules = rules.iter();
        for rule in rules.by_ref() {
            let result = AuthorizationResult::of(request, &rule.alone, entities);
            selection.failed.extend(result.failed);
            if !result.deciding.is_empty() {
                selection.decided = Some((&rule.id, rule.decision));
                let code = match rule.decision {
                    Decision::Allow => CauseCode::RuleAllows,
                    Decision::Ask => CauseCode::RuleAsks,
                    Decision::Deny => CauseCode::RuleDenies,
                };
                selection
                    .causes
                    .push(rule.label.attach(VerdictCause::new(code)));
                break;
            }
            if rule.decision == Decision::Allow {
                missed.push(*rule);
            }
        }
        if selection.allow().is_some() {
            let next = rules.find(|it| {
                it.decision == Decision::Ask
                    && !AuthorizationResult::of(request, &it.alone, entities)
                        .deciding
                        .is_empty()
            });
            selection.next_ask = next.map(|it| &it.id);
            return selection;
        }
        let failures = missed
            .into_iter()
            .filter_map(|it| Some((it, it.miss(request, entities)?)));
        if let Some((rule, Miss { label, .. })) =
            failures.min_by_key(|it| Reverse(it.1.closeness()))
        {
            // The default policy might let a call run that exceeds a limit.
            if selection.decided.is_none() && label.kind == ConditionKind::Limit {
                selection.decided = rule.over_limit_id.as_ref().map(|it| (it, Decision::Ask));
            }
            if step.inputs_known {
                selection.causes.push(rule.label.attach(label.cause(step)));
            }
        }
        selection
    }

    /// Returns the ID of the deciding policy, if it is an `allow`.
    pub fn allow(&self) -> Option<&'a String> {
        self.decided
            .filter(|it| it.1 == Decision::Allow)
            .map(|it| it.0)
    }

    /// Returns whether a rule permits the call to run with approval, or may once all facts are known.
    pub fn may_permit(
        &self,
        rules: &[&OrderedRule],
        depends_on_unknown: impl Fn(&str) -> bool,
    ) -> bool {
        self.decided.is_some_and(|it| it.1 != Decision::Deny)
            || rules
                .iter()
                .any(|it| it.decision != Decision::Deny && depends_on_unknown(&it.id))
    }

    /// Returns the result that Cedar would have given if the deciding rule were among the other policies.
    pub fn add_to(
        &self,
        mut result: AuthorizationResult,
        action: CedarAction,
    ) -> AuthorizationResult {
        result.failed.extend(self.failed.clone());
        let Some((id, decision)) = self.decided else {
            return result;
        };
        let permits = match decision {
            Decision::Allow => true,
            Decision::Ask => action == CedarAction::RunAssisted,
            Decision::Deny => false,
        };
        let is_forbidden = !result.allowed && !result.deciding.is_empty();
        if permits && is_forbidden {
            return result;
        }
        if !permits && result.allowed {
            result.deciding.clear();
        }
        result.allowed = permits;
        result.deciding.insert(id.clone());
        result
    }
}

/// How an `allow` fails to match a call.
struct Miss<'a> {
    /// The first condition that fails.
    label: &'a ConditionLabel,
    /// The number of conditions on arguments that hold.
    matching_arguments: usize,
}

impl Miss<'_> {
    /// A rule that fails only on its amount or limit is closest. Next is the one that is about the call's own values, such
    /// as its supplier.
    fn closeness(&self) -> impl Ord + use<> {
        let kind = self.label.kind;
        (
            kind.max(ConditionKind::Argument),
            self.matching_arguments,
            kind,
        )
    }
}

impl OrderedRule {
    /// Returns `None` if the rule is for other tools.
    fn miss(&self, request: &Request, entities: &Entities) -> Option<Miss<'_>> {
        let mut failed = None;
        let mut matching_arguments = 0;
        for condition in &self.conditions {
            let label = condition.label.as_ref();
            let is_argument = label.is_some_and(|it| it.kind == ConditionKind::Argument);
            if failed.is_some() && !is_argument {
                continue;
            }
            let expression = condition
                .expression
                .get_or_init(|| condition.text.parse().ok())
                .as_ref()?;
            if matches!(
                eval_expression(request, entities, expression),
                Ok(EvalResult::Bool(true))
            ) {
                matching_arguments += usize::from(is_argument);
            } else {
                failed.get_or_insert(label?);
            }
        }
        Some(Miss {
            label: failed?,
            matching_arguments,
        })
    }
}
