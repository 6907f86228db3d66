//! The policy engine: a validated bundle that is ready for evaluation.

mod ruling;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::OnceLock,
};

use cedar_policy::{Effect, Policy};
use contracts::{
    facts::StepFacts,
    ids::{ActionName, SkillKey},
    limit::{InputType, Limit},
    plan::Verdict,
    rule::Decision,
    task::TaskSettings,
};
use jiff::tz::TimeZone;
use skills::entry_point::is_reserved;

pub(crate) use self::ruling::{AuthorizationResult, Ruling};
use crate::{
    annotations::Annotations,
    dependencies::InputFact,
    limits::context::BundleFacts,
    offered::{OfferCache, condition::LazyCondition},
    ordered::{OrderedRules, limits::ListedValues},
    overlay::Overlay,
    request::Vocabulary,
    slices::Slices,
    verdict_cache::VerdictCache,
};

/// The publisher of the built-in skills.
pub(crate) const BUILT_IN: &str = "core";

#[derive(Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent facts that policies read"
)]
pub struct Engine {
    pub(crate) vocabulary: Vocabulary,
    pub(crate) thresholds: BTreeMap<String, i64>,
    pub(crate) autonomous: Slices,
    pub(crate) assisted: Slices,
    /// The permits that [reclassify](crate::reclassification) the calls that they match.
    pub(crate) reclassifying: Slices,
    pub(crate) ordered: OrderedRules,
    pub(crate) listed_values: ListedValues,
    /// The bundle with its [pending edit](crate::pending) applied.
    pub(crate) pending: Option<Box<Self>>,
    /// Whether any policy reads `context.caller`.
    pub(crate) uses_caller: bool,
    pub(crate) trial: BTreeSet<String>,
    pub(crate) policies: BTreeMap<String, LoadedPolicy>,
    /// The IDs of the publishers in the bundle's trust document.
    pub(crate) publishers: BTreeSet<String>,
    /// The step inputs that the bundle exposes to policies, by name.
    pub(crate) inputs: BTreeMap<String, InputType>,
    pub(crate) overlay: Overlay,
    pub(crate) limits: BTreeMap<String, Limit>,
    pub(crate) zone: TimeZone,
    /// Whether any policy reads the time.
    pub(crate) uses_time: bool,
    /// Whether any policy reads `context.task`.
    pub(crate) uses_task: bool,
    /// Whether any policy reads `context.task.targets`. Without one, origins are compared literally, and the
    /// `targets` of manifests and the separation of stores do not apply.
    pub(crate) uses_targets: bool,
    pub(crate) tasks: TaskSettings,
    pub(crate) verdict_cache: VerdictCache,
    pub(crate) offer_cache: OfferCache,
}

/// A policy's metadata.
#[derive(Debug)]
pub(crate) struct LoadedPolicy {
    pub file: String,
    /// The original source text.
    pub text: String,
    pub effect: Effect,
    pub annotations: Annotations,
    pub reads: BTreeSet<InputFact>,
    pub condition: LazyCondition,
    /// Filled on first use. Only checks and reports read it.
    pub tree: OnceLock<Option<serde_json::Value>>,
}

impl LoadedPolicy {
    /// Returns the policy in Cedar's JSON format.
    pub fn syntax_tree(&self) -> Option<&serde_json::Value> {
        let parse = || Policy::parse(None, &self.text).ok()?.to_json().ok();
        self.tree.get_or_init(parse).as_ref()
    }

    /// Returns whether it stands for the calls beyond a rule's limit. Such a policy has no text of its own.
    pub fn is_over_limit(&self) -> bool {
        self.text.is_empty()
    }

    /// Returns whether it applies to every call to a tool, and therefore explains less than a rule does.
    pub fn is_general(&self) -> bool {
        self.annotations.labels.rule.is_none()
            && !self.is_over_limit()
            && !self.text.contains("context")
    }
}

impl Engine {
    /// Returns the IDs of the bundle's policies.
    pub fn policy_ids(&self) -> impl Iterator<Item = &String> {
        self.policies.keys()
    }

    /// Returns the IDs of the policies that can permit a step to run automatically.
    pub fn automatic_permit_ids(&self) -> BTreeSet<String> {
        let allows = self
            .ordered
            .iter()
            .filter(|it| it.decision == Decision::Allow);
        let mut ids = self.autonomous.permit_ids();
        ids.extend(allows.map(|it| it.id.clone()));
        ids
    }

    /// Names a policy as its author knows it.
    pub(crate) fn name_policy(&self, id: &str) -> String {
        self.rule_number(id)
            .map_or_else(|| format!("policy `{id}`"), |it| format!("rule {it}"))
    }

    /// Returns the position of the rule that a policy was compiled from.
    pub(crate) fn rule_number(&self, id: &str) -> Option<u32> {
        Some(
            self.policies
                .get(id)?
                .annotations
                .labels
                .rule
                .as_ref()?
                .number,
        )
    }

    pub const fn overlay(&self) -> &Overlay {
        &self.overlay
    }

    pub(crate) fn bundle_facts<'a>(&'a self, step: &'a StepFacts) -> BundleFacts<'a> {
        let inputs = self.inputs.keys();
        let inputs = inputs.filter_map(|name| Some((name.as_str(), self.input(name, step)?)));
        let limits = self.covering_limits(step);
        let limits = limits.filter_map(|(name, _)| Some((name.as_str(), step.limits.get(name)?)));
        BundleFacts {
            inputs: inputs.collect(),
            visible: BTreeMap::new(),
            time: step.time,
            has_caller: self.uses_caller,
            overlay: Some(&self.overlay),
            only_rule: None,
            limits: limits.collect(),
            task: if self.uses_task {
                step.task.as_deref().map(|task| (step, task))
            } else {
                None
            },
        }
    }

    /// Returns the names under `context.inputs`, whether manifests or the bundle make them visible.
    pub(crate) fn input_names(&self) -> impl Iterator<Item = &String> {
        self.inputs.keys().chain(self.overlay.names())
    }

    /// Returns the sorted IDs of the policies that are evaluated for a step with this action.
    pub fn applicable_policies(&self, skill: &SkillKey, action: &ActionName) -> BTreeSet<&str> {
        self.applicable_ids(skill, action).collect()
    }

    /// Like [`Self::applicable_policies`], in no order and with repetitions.
    fn applicable_ids<'a>(
        &'a self,
        skill: &SkillKey,
        action: &ActionName,
    ) -> impl Iterator<Item = &'a str> + use<'a> {
        let slices = [&self.autonomous, &self.assisted].map(|it| it.for_action(skill, action));
        let unordered = slices
            .into_iter()
            .flat_map(|it| it.all.policies())
            .map(|policy| policy.id().as_ref());
        self.ordered
            .for_action(skill, action)
            .into_iter()
            .map(|it| it.id.as_str())
            .chain(unordered)
    }

    /// Returns whether a policy that matched a step is a reason for its verdict. A verdict also records the permits that a
    /// `forbid` overrode, and those that would have applied if the step had needed approval.
    pub fn is_decisive(
        &self,
        id: &str,
        (skill, action): (&SkillKey, &ActionName),
        verdict: Verdict,
    ) -> bool {
        let rule = self
            .policies
            .get(id)
            .filter(|it| it.annotations.labels.rule.is_some());
        match verdict {
            Verdict::Autonomous if rule.is_some_and(|it| it.effect == Effect::Permit) => true,
            Verdict::Autonomous => self
                .autonomous
                .for_action(skill, action)
                .permits
                .policies()
                .any(|it| it.id().to_string() == id),
            Verdict::Assist => true,
            Verdict::Blocked => self
                .policies
                .get(id)
                .is_some_and(|it| it.effect == Effect::Forbid),
        }
    }

    /// Returns whether the bundle trusts the publisher of the step's skill. Built-in skills are always trusted.
    /// Their keys are reserved, so no other skill can impersonate one.
    pub(crate) fn trusts(&self, step: &StepFacts) -> bool {
        let built_in = step.publisher == BUILT_IN && is_reserved(step.uses.key.as_str());
        built_in || self.publishers.contains(&step.publisher)
    }

    /// Returns whether any policy that is evaluated for the step reads one of `facts`.
    pub(crate) fn reads(&self, step: &StepFacts, facts: &BTreeSet<InputFact>) -> bool {
        let considered = self.applicable_ids(&step.uses.key, &step.action);
        let mut policies = considered.filter_map(|id| self.policies.get(id));
        policies.any(|policy| !policy.reads.is_disjoint(facts))
    }

    /// Returns whether the step's policies read the time or a budget covers the step. Such a step is re-evaluated
    /// right before it starts.
    pub(crate) fn is_time_dependent(&self, step: &StepFacts) -> bool {
        self.covering_limits(step).next().is_some() || self.reads_time(step)
    }

    /// Returns whether one of these policies depends on the total of a budget.
    pub(crate) fn any_reads_a_budget(&self, ids: &[String]) -> bool {
        let mut reads = ids
            .iter()
            .filter_map(|id| self.policies.get(id))
            .flat_map(|it| &it.reads);
        reads.any(|it| matches!(it, InputFact::Count(_) | InputFact::Sum(_)))
    }

    pub(crate) fn reads_time(&self, step: &StepFacts) -> bool {
        self.uses_time && self.reads(step, &BTreeSet::from([InputFact::Time]))
    }

    pub(crate) fn reads_task(&self, step: &StepFacts) -> bool {
        self.uses_task
            && step.task.is_some()
            && self.reads(step, &BTreeSet::from([InputFact::Task]))
    }
}
