//! The policy engine: a validated bundle that is ready for evaluation.

use std::collections::{BTreeMap, BTreeSet};

use cedar_policy::{Authorizer, Context, Decision, Effect, Entities, PolicySet, Request};
use contracts::{
    facts::{Amount, Facts, StepFacts, TextSignal, VerdictCause},
    ids::{ActionName, SkillKey},
    limit::{InputType, Limit},
    plan::Verdict,
    rule::Decision as RuleDecision,
    task::TaskSettings,
};
use jiff::tz::TimeZone;
use skills::entry_point::is_reserved;

use crate::{
    annotations::Annotations,
    cedar_values::RequestBuildError,
    dependencies::InputFact,
    limits::context::BundleFacts,
    offered::{OfferCache, condition::LazyCondition},
    ordered::{OrderedRules, limits::ListedValues, selection::Selection},
    overlay::Overlay,
    request::{CedarAction, InputContext, PreparedRequest, Principal, Vocabulary},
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
}

/// The combined result of the Cedar policies for a step, before the risk tier and execution mode are applied.
#[derive(Debug)]
pub(crate) struct Ruling {
    pub verdict: Verdict,
    /// The deciding policies whose result does not depend on unknown inputs.
    pub definite: BTreeSet<String>,
    /// The deciding policies that read facts that are not known yet.
    pub provisional: BTreeSet<String>,
    /// Further policies whose annotations apply, because they match or may match one of the step's other values.
    pub constraining: BTreeSet<String>,
    /// Whether the deciding policies may differ between the values of a visible input.
    pub is_mixed: bool,
    /// For each evaluation, the policies that permit the step to run with approval. Empty if it is not permitted.
    pub assisted_by: Vec<BTreeSet<String>>,
    /// Whether each evaluation that requires approval has a deciding policy with `@confirm("true")`, and policies could
    /// read all the inputs that they refer to.
    pub accepts_confirmation: bool,
    /// The policies that forbid the step even with approval.
    pub denied_by: BTreeSet<String>,
    /// The policies that would let the step run automatically, unless something else prevents that.
    pub automatic_by: BTreeSet<String>,
    /// The policies that lowered the declared risk. Empty unless it was lowered for every value.
    pub lowered_by: BTreeSet<String>,
    /// Reasons that do not come from a policy's `@reason`.
    pub reasons: Vec<String>,
    /// The deciding rule, and the condition that kept an earlier `allow` from matching.
    pub causes: Vec<VerdictCause>,
}

impl LoadedPolicy {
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

impl Ruling {
    pub fn empty(verdict: Verdict) -> Self {
        Self {
            verdict,
            definite: BTreeSet::new(),
            provisional: BTreeSet::new(),
            constraining: BTreeSet::new(),
            is_mixed: false,
            assisted_by: Vec::new(),
            accepts_confirmation: false,
            denied_by: BTreeSet::new(),
            automatic_by: BTreeSet::new(),
            lowered_by: BTreeSet::new(),
            reasons: Vec::new(),
            causes: Vec::new(),
        }
    }
}

/// The result of one Cedar authorization request.
pub(crate) struct AuthorizationResult {
    pub allowed: bool,
    /// The IDs of the policies that determined the result: the matching `permit` policies if allowed, otherwise the
    /// matching `forbid` policies.
    pub deciding: BTreeSet<String>,
    /// Policies that failed to evaluate. Cedar skips them, so a failing `forbid` would otherwise fail open.
    pub failed: BTreeMap<String, String>,
}

impl AuthorizationResult {
    pub fn of(request: &Request, policies: &PolicySet, entities: &Entities) -> Self {
        let response = Authorizer::new().is_authorized(request, policies, entities);
        let diagnostics = response.diagnostics();
        Self {
            allowed: response.decision() == Decision::Allow,
            deciding: diagnostics.reason().map(ToString::to_string).collect(),
            failed: diagnostics
                .errors()
                .map(|error| {
                    let cedar_policy::AuthorizationError::PolicyEvaluationError(error) = error;
                    (error.policy_id().to_string(), error.inner().to_string())
                })
                .collect(),
        }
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
            .filter(|it| it.decision == RuleDecision::Allow);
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

    /// Evaluates the policies for a step. `provisional` means that the step will be re-evaluated because some facts
    /// are not known yet. A policy that depends on an unknown fact can make the verdict `assist`, but never
    /// `blocked`.
    pub(crate) fn evaluate_policies(
        &self,
        subject: (&Facts, Principal<'_>),
        moved: Option<&Amount>,
        (step, bundle_facts): (&StepFacts, &BundleFacts<'_>),
        selection: &Selection<'_>,
        provisional: bool,
    ) -> Result<Ruling, RequestBuildError> {
        let prepared =
            self.vocabulary
                .prepare(subject, moved, step, bundle_facts, &self.thresholds, None)?;
        let context = self
            .vocabulary
            .context(&prepared, &InputContext::of(step))?;
        let slice = |cedar_action| {
            self.slices(cedar_action)
                .for_action(&step.uses.key, &step.action)
        };
        let run_query = |cedar_action, context: Context| {
            self.authorize(&prepared, cedar_action, context, &slice(cedar_action).all)
                .map(|it| selection.add_to(it, cedar_action))
        };
        let autonomous = run_query(CedarAction::RunAutonomous, context.clone())?;
        let assisted = run_query(CedarAction::RunAssisted, context.clone())?;

        let unknown = if provisional {
            self.unresolved_facts(step)
        } else {
            BTreeSet::new()
        };
        let depends_on_unknown = |id: &str| {
            self.policies
                .get(id)
                .is_some_and(|policy| !policy.reads.is_disjoint(&unknown))
        };
        let (assisted_by, denied_by) = if assisted.allowed {
            (assisted.deciding.clone(), BTreeSet::new())
        } else {
            (BTreeSet::new(), assisted.deciding.clone())
        };
        let mut automatic_by = self.automatic_permits(&prepared, step, &context, &autonomous)?;
        automatic_by.extend(selection.allow().cloned());
        let (mut unsettled, mut settled): (BTreeSet<String>, BTreeSet<String>) = autonomous
            .deciding
            .iter()
            .chain(&assisted.deciding)
            .cloned()
            .partition(|id| depends_on_unknown(id));
        if !assisted.allowed && !unsettled.is_empty() {
            for id in self.unconditional_forbids(&prepared, step, &unsettled, &unknown)? {
                if unsettled.remove(&id) {
                    settled.insert(id);
                }
            }
        }

        let mut reasons = Vec::new();
        let mut failed = autonomous.failed;
        failed.extend(assisted.failed);
        let (failed_provisional, failed_definite): (BTreeSet<&String>, BTreeSet<&String>) =
            failed.keys().partition(|id| depends_on_unknown(id));
        for (id, error) in &failed {
            reasons.push(format!("policy `{id}` could not be evaluated: {error}"));
        }

        let result = match (autonomous.allowed, assisted.allowed) {
            (true, true) => Verdict::Autonomous,
            (false, true) => Verdict::Assist,
            (_, false) => Verdict::Blocked,
        };
        let verdict = if !failed_definite.is_empty() {
            Verdict::Blocked
        } else if result == Verdict::Blocked {
            let forbidden = assisted.deciding.iter().any(|id| settled.contains(id));
            // Check for a permit that applies now, or may apply once the inputs are known.
            let may_be_permitted = || {
                let permits = &slice(CedarAction::RunAssisted).permits;
                let now = self.authorize(&prepared, CedarAction::RunAssisted, context, permits)?;
                let mut ids = permits.policies().map(cedar_policy::Policy::id);
                let rules = self.ordered.for_action(&step.uses.key, &step.action);
                Ok(selection.may_permit(&rules, depends_on_unknown)
                    || now.allowed
                    || ids.any(|id| depends_on_unknown(id.as_ref())))
            };
            if provisional && !forbidden && may_be_permitted()? {
                reasons.push(provisional_reason(step));
                Verdict::Assist
            } else {
                if assisted.deciding.is_empty() {
                    reasons.push(default_deny_reason(autonomous.allowed));
                }
                Verdict::Blocked
            }
        } else if failed_provisional.is_empty() {
            result
        } else {
            result.max(Verdict::Assist)
        };
        Ok(Ruling {
            accepts_confirmation: self.any_accepts_confirmation(settled.union(&unsettled)),
            definite: settled,
            provisional: unsettled,
            assisted_by: vec![assisted_by],
            denied_by,
            automatic_by,
            reasons,
            causes: selection.causes.clone(),
            ..Ruling::empty(verdict)
        })
    }

    fn any_accepts_confirmation<'a>(&self, ids: impl Iterator<Item = &'a String>) -> bool {
        ids.filter_map(|id| self.policies.get(id))
            .any(|it| it.annotations.confirm == Some(crate::annotations::Confirm::Always))
    }

    /// Returns the permits that match the request to run automatically. If a forbid policy decided that request, Cedar
    /// did not report them, so they are evaluated again.
    fn automatic_permits(
        &self,
        prepared: &PreparedRequest,
        step: &StepFacts,
        context: &Context,
        autonomous: &AuthorizationResult,
    ) -> Result<BTreeSet<String>, RequestBuildError> {
        if autonomous.allowed || autonomous.deciding.is_empty() {
            return Ok(autonomous.deciding.clone());
        }
        let permits = &self
            .autonomous
            .for_action(&step.uses.key, &step.action)
            .permits;
        Ok(self
            .authorize(
                prepared,
                CedarAction::RunAutonomous,
                context.clone(),
                permits,
            )?
            .deciding)
    }

    /// Finds a policy that depends on one of `facts` to decide whether the step may run with approval. If those
    /// facts cannot be determined, the caller blocks the step, so that an approver cannot override a policy that
    /// was never evaluated.
    pub(crate) fn find_dependent_policy<'a>(
        &'a self,
        facts: &BTreeSet<InputFact>,
        step: &StepFacts,
        ruling: &'a Ruling,
    ) -> Option<&'a str> {
        let reads = |id: &str| {
            let policy = self.policies.get(id);
            policy.filter(|policy| !policy.reads.is_disjoint(facts))
        };
        let slice = self.slices(CedarAction::RunAssisted);
        let slice = slice
            .for_action(&step.uses.key, &step.action)
            .all
            .policies();
        let mut ids: Vec<&str> = slice.map(|policy| policy.id().as_ref()).collect();
        let rules = self.ordered.for_action(&step.uses.key, &step.action);
        // A rule after one that certainly matches is never reached.
        let is_certain = |id: &String| {
            reads(id).is_none() && ruling.assisted_by.iter().all(|it| it.contains(id))
        };
        let reached = rules.into_iter().take_while(|it| !is_certain(&it.id));
        ids.extend(
            reached
                .filter(|it| it.decision == RuleDecision::Deny)
                .map(|it| it.id.as_str()),
        );
        ids.sort_unstable();
        let forbids = ids
            .into_iter()
            .find(|id| reads(id).is_some_and(|policy| policy.effect == Effect::Forbid));
        // If any matching `permit` does not read `facts`, the step is permitted regardless of their values.
        let mut permits = ruling
            .assisted_by
            .iter()
            .filter(|ids| ids.iter().all(|id| reads(id).is_some()));
        forbids.or_else(|| permits.find_map(BTreeSet::first).map(String::as_str))
    }

    fn slices(&self, cedar_action: CedarAction) -> &Slices {
        match cedar_action {
            CedarAction::RunAutonomous => &self.autonomous,
            CedarAction::RunAssisted => &self.assisted,
        }
    }

    pub(crate) fn authorize(
        &self,
        prepared: &PreparedRequest,
        cedar_action: CedarAction,
        context: Context,
        policies: &PolicySet,
    ) -> Result<AuthorizationResult, RequestBuildError> {
        let request = self
            .vocabulary
            .request(prepared, cedar_action, context, None)?;
        Ok(AuthorizationResult::of(
            &request,
            policies,
            prepared.entities(),
        ))
    }

    /// Returns the policies in `unsettled` that forbid `runAssisted` even if the unresolved inputs turn out to
    /// contain more text signals or secrets. Policies that read any other fact in `unknown` are never included.
    fn unconditional_forbids(
        &self,
        prepared: &PreparedRequest,
        step: &StepFacts,
        unsettled: &BTreeSet<String>,
        unknown: &BTreeSet<InputFact>,
    ) -> Result<BTreeSet<String>, RequestBuildError> {
        let reads = |id: &String, predicate: &dyn Fn(&InputFact) -> bool| {
            let policy = self.policies.get(id);
            policy.is_none_or(|policy| policy.reads.iter().any(predicate))
        };
        let is_enumerated =
            |fact: &InputFact| matches!(fact, InputFact::Signals | InputFact::Secrets);
        let mut blocking = unsettled.clone();
        blocking.retain(|id| !reads(id, &|fact| unknown.contains(fact) && !is_enumerated(fact)));
        let mut secrets = BTreeSet::from([step.uses_secrets]);
        if blocking
            .iter()
            .any(|id| reads(id, &|fact| *fact == InputFact::Secrets))
        {
            secrets.insert(true);
        }
        let slice = self
            .slices(CedarAction::RunAssisted)
            .for_action(&step.uses.key, &step.action);
        for signals in supersets(&step.signals) {
            for &uses_secrets in &secrets {
                if blocking.is_empty() {
                    return Ok(blocking);
                }
                let inputs = InputContext {
                    signals: signals.clone(),
                    uses_secrets,
                    ..InputContext::of(step)
                };
                let context = self.vocabulary.context(prepared, &inputs)?;
                let response =
                    self.authorize(prepared, CedarAction::RunAssisted, context, &slice.all)?;
                blocking.retain(|id| !response.allowed && response.deciding.contains(id));
            }
        }
        Ok(blocking)
    }
}

fn supersets(found: &BTreeSet<TextSignal>) -> Vec<BTreeSet<TextSignal>> {
    let mut sets = vec![found.clone()];
    for signal in [
        TextSignal::InstructionOverride,
        TextSignal::SecretRequest,
        TextSignal::ControlBypass,
        TextSignal::HiddenText,
    ] {
        if found.contains(&signal) {
            continue;
        }
        let with: Vec<_> = sets
            .iter()
            .map(|set| set.iter().copied().chain([signal]).collect())
            .collect();
        sets.extend(with);
    }
    sets
}

fn provisional_reason(step: &StepFacts) -> String {
    let when = if step.inputs_known {
        "before it starts"
    } else {
        "when the inputs are known"
    };
    format!("not permitted based on the facts known so far; it will be evaluated again {when}")
}

fn default_deny_reason(autonomous: bool) -> String {
    if autonomous {
        "a policy permits `runAutonomous`, but none permits `runAssisted`; permit both".to_owned()
    } else {
        "no policy permits it, so it is denied by default".to_owned()
    }
}
