//! Evaluates the Cedar policies for one step.

use std::collections::{BTreeMap, BTreeSet};

use cedar_policy::{Authorizer, Context, Decision, Effect, Entities, PolicySet, Request};
use contracts::{
    facts::{Amount, Facts, StepFacts, TextSignal, VerdictCause},
    plan::Verdict,
    rule::Decision as RuleDecision,
};

use super::Engine;
use crate::{
    cedar_values::RequestBuildError,
    dependencies::InputFact,
    limits::context::BundleFacts,
    ordered::selection::Selection,
    request::{CedarAction, InputContext, PreparedRequest, Principal},
    slices::Slices,
};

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
    /// The `ask` rules that would decide without the deciding `allow`. They name the approvers if the call requires approval anyway.
    pub next_asks: BTreeSet<String>,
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

impl Ruling {
    pub fn empty(verdict: Verdict) -> Self {
        Self {
            verdict,
            definite: BTreeSet::new(),
            provisional: BTreeSet::new(),
            constraining: BTreeSet::new(),
            next_asks: BTreeSet::new(),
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
            next_asks: selection.next_ask.into_iter().cloned().collect(),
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
