//! A bundle that has passed every check and is ready for questions.

use std::collections::{BTreeMap, BTreeSet};

use cedar_policy::{Authorizer, Context, Decision, Effect, PolicySet};
use contracts::{
    bundle::{Bundle, BundleFinding},
    facts::{Amount, Eligible, Facts, StepFacts, TextSignal},
    ids::{ActionName, SkillKey},
    limit::{InputType, Limit},
    plan::Verdict,
};
use jiff::tz::TimeZone;
use skills::entry_point::is_reserved;

use crate::{
    annotations::Annotations,
    approval::APPROVE_GRANT,
    dependence::InputFact,
    load,
    request::{Inputs, Question, Situation, Unaskable, Vocabulary},
    slices::Slices,
    verdicts::Verdicts,
};

/// The publisher of the skills that come with this build.
const BUILT_IN: &str = "core";

#[derive(Debug)]
pub struct Engine {
    pub(crate) vocabulary: Vocabulary,
    pub(crate) thresholds: BTreeMap<String, i64>,
    pub(crate) autonomous: Slices,
    pub(crate) assisted: Slices,
    pub(crate) policies: BTreeMap<String, LoadedPolicy>,
    /// The ids of the publishers that the bundle's trust document names.
    pub(crate) publishers: BTreeSet<String>,
    /// The inputs that policies may see, and the limits.
    pub(crate) inputs: BTreeMap<String, InputType>,
    pub(crate) limits: BTreeMap<String, Limit>,
    pub(crate) zone: TimeZone,
    /// True if any policy reads the time.
    pub(crate) tells_time: bool,
    pub(crate) verdicts: Verdicts,
}

/// A policy, with the data that is needed besides its condition.
#[derive(Debug)]
pub(crate) struct LoadedPolicy {
    pub file: String,
    /// The original source text.
    pub text: String,
    pub effect: Effect,
    pub annotations: Annotations,
    pub reads: BTreeSet<InputFact>,
}

/// The policies' answer for a step, before tier and mode are applied.
#[derive(Debug)]
pub(crate) struct Ruling {
    pub verdict: Verdict,
    /// The policies that decided, and would decide the same whatever the inputs turn out to be.
    pub settled: BTreeSet<String>,
    /// The policies that decided on facts that are not known yet.
    pub unsettled: BTreeSet<String>,
    /// The policies by which a person may let the step run. Empty if nobody may.
    pub assisted_by: BTreeSet<String>,
    /// Reasons that do not come from a policy's `@reason`.
    pub reasons: Vec<String>,
}

/// The answer to one question.
struct Evaluation {
    allowed: bool,
    /// The deciding policies: all that permit, or all that forbid.
    deciding: BTreeSet<String>,
    /// Policies that could not be evaluated. Cedar skips them, so a faulty `forbid` would permit.
    faulty: BTreeMap<String, String>,
}

impl Engine {
    /// Checks a bundle; every fault is reported at once.
    pub fn load(bundle: &Bundle) -> Result<Self, Vec<BundleFinding>> {
        load::engine(bundle)
    }

    /// The number of approvers and the eligible approvers, for each policy that states either.
    pub fn approvers(&self) -> impl Iterator<Item = (&str, u32, BTreeSet<Eligible>)> {
        self.policies.iter().filter_map(|(id, policy)| {
            let said = &policy.annotations;
            if said.quorum.is_none() && said.approvers.is_none() {
                return None;
            }
            let usual = || BTreeSet::from([Eligible::Grant(APPROVE_GRANT.to_owned())]);
            let eligible = said.approvers.clone().unwrap_or_else(usual);
            Some((id.as_str(), said.quorum.unwrap_or(1), eligible))
        })
    }

    /// The skills and actions that policies name, such as `shop` and `shop/refund`, each with the policy's id.
    pub fn named_resources(&self) -> impl Iterator<Item = (&str, String)> {
        let resources = self
            .resources()
            .filter(|(_, kind, name)| *kind == kind_of(name));
        resources.map(|(id, _, name)| (id, name))
    }

    /// Describes each literal such as `Skill::"shop/refund"`, whose type and name contradict each other.
    pub fn misused_resources(&self) -> impl Iterator<Item = String> {
        let misused = self
            .resources()
            .filter(|(_, kind, name)| *kind != kind_of(name));
        misused.map(|(id, kind, name)| {
            let meant = kind_of(&name);
            format!("policy `{id}` names `{kind}::{name:?}`, which matches nothing: write `{meant}::{name:?}`")
        })
    }

    /// The policy, the entity type and the id of each literal that names a skill or an action.
    fn resources(&self) -> impl Iterator<Item = (&str, String, String)> {
        self.policies.iter().flat_map(|(id, policy)| {
            let parsed = cedar_policy::Policy::parse(None, &policy.text).ok();
            let entities = parsed.map(|it| it.entity_literals()).unwrap_or_default();
            let named = entities.into_iter().map(|it| {
                (
                    id.as_str(),
                    it.type_name().basename().to_owned(),
                    it.id().unescaped().to_owned(),
                )
            });
            named.filter(|(_, kind, _)| ["Skill", "SkillAction"].contains(&kind.as_str()))
        })
    }

    /// Each input that a policy reads, after the id of the policy.
    pub fn read_inputs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.policies.iter().flat_map(|(id, policy)| {
            let is_read =
                |name: &&String| policy.reads.contains(&InputFact::Input((*name).clone()));
            self.inputs
                .keys()
                .filter(is_read)
                .map(|name| (id.as_str(), name.as_str()))
        })
    }

    /// The ids of the policies that are evaluated for a step with this action, sorted.
    pub fn considered(&self, skill: &SkillKey, action: &ActionName) -> BTreeSet<&str> {
        [&self.autonomous, &self.assisted]
            .into_iter()
            .flat_map(|slices| slices.of(skill, action).all.policies())
            .map(|policy| policy.id().as_ref())
            .collect()
    }

    /// True if the bundle trusts the publisher of the step's skill. Skills that come with this
    /// build need no trust. Their keys are reserved, so no other skill can pass for one.
    pub(crate) fn trusts(&self, step: &StepFacts) -> bool {
        let built_in = step.publisher == BUILT_IN && is_reserved(step.uses.key.as_str());
        built_in || self.publishers.contains(&step.publisher)
    }

    /// True if a policy that is evaluated for the step reads one of the facts.
    pub(crate) fn reads(&self, step: &StepFacts, facts: &BTreeSet<InputFact>) -> bool {
        let considered = self.considered(&step.uses.key, &step.action).into_iter();
        let mut policies = considered.filter_map(|id| self.policies.get(id));
        policies.any(|policy| !policy.reads.is_disjoint(facts))
    }

    /// True if policies on the step read the time, or if a limit covers it. It is then judged again right
    /// before it starts.
    pub(crate) fn is_momentary(&self, step: &StepFacts) -> bool {
        self.covering(step).next().is_some() || self.reads_time(step)
    }

    pub(crate) fn reads_time(&self, step: &StepFacts) -> bool {
        self.tells_time && self.reads(step, &BTreeSet::from([InputFact::Time]))
    }

    /// Decides a step by the policies. `provisional` means that the step will be judged again, because
    /// some facts are not known yet. These can then make the verdict `assist`, but never `blocked`.
    pub(crate) fn rule(
        &self,
        facts: &Facts,
        moved: Option<&Amount>,
        step: &StepFacts,
        provisional: bool,
    ) -> Result<Ruling, Unaskable> {
        let seen = self.seen(step);
        let situation =
            self.vocabulary
                .situation(facts, moved, step, &seen, &self.thresholds, None)?;
        let context = self.vocabulary.context(&situation, &Inputs::of(step))?;
        let slice = |question| self.slices(question).of(&step.uses.key, &step.action);
        let ask = |question, context: Context| {
            self.ask(&situation, question, context, &slice(question).all)
        };
        let autonomous = ask(Question::RunAutonomous, context.clone())?;
        let assisted = ask(Question::RunAssisted, context.clone())?;

        let unknown = if provisional {
            self.unknown_yet(step)
        } else {
            BTreeSet::new()
        };
        let rests_on_unknown = |id: &str| {
            self.policies
                .get(id)
                .is_some_and(|policy| !policy.reads.is_disjoint(&unknown))
        };
        let assisted_by = if assisted.allowed {
            assisted.deciding.clone()
        } else {
            BTreeSet::new()
        };
        let (mut unsettled, mut settled): (BTreeSet<String>, BTreeSet<String>) = autonomous
            .deciding
            .iter()
            .chain(&assisted.deciding)
            .cloned()
            .partition(|id| rests_on_unknown(id));
        if !assisted.allowed && !unsettled.is_empty() {
            for id in self.blocking_whatever_comes(&situation, step, &unsettled, &unknown)? {
                if unsettled.remove(&id) {
                    settled.insert(id);
                }
            }
        }

        let mut reasons = Vec::new();
        let mut faulty = autonomous.faulty;
        faulty.extend(assisted.faulty);
        let (faulty_unsettled, faulty_settled): (BTreeSet<&String>, BTreeSet<&String>) =
            faulty.keys().partition(|id| rests_on_unknown(id));
        for (id, error) in &faulty {
            reasons.push(format!("policy `{id}` could not be evaluated: {error}"));
        }

        let asked = match (autonomous.allowed, assisted.allowed) {
            (true, true) => Verdict::Autonomous,
            (false, true) => Verdict::Assist,
            (_, false) => Verdict::Blocked,
        };
        let verdict = if !faulty_settled.is_empty() {
            Verdict::Blocked
        } else if asked == Verdict::Blocked {
            let forbidden = assisted.deciding.iter().any(|id| settled.contains(id));
            // A permit that holds now, or may hold once the inputs are known.
            let may_be_permitted = || {
                let permits = &slice(Question::RunAssisted).permits;
                let now = self.ask(&situation, Question::RunAssisted, context, permits)?;
                let mut ids = permits.policies().map(cedar_policy::Policy::id);
                Ok(now.allowed || ids.any(|id| rests_on_unknown(id.as_ref())))
            };
            if provisional && !forbidden && may_be_permitted()? {
                let when = if step.inputs_known {
                    "before it starts"
                } else {
                    "when the inputs are known"
                };
                reasons.push(format!(
                    "what is known so far does not permit it; judged again {when}"
                ));
                Verdict::Assist
            } else {
                if assisted.deciding.is_empty() {
                    reasons.push(unpermitted(autonomous.allowed));
                }
                Verdict::Blocked
            }
        } else if faulty_unsettled.is_empty() {
            asked
        } else {
            asked.max(Verdict::Assist)
        };
        Ok(Ruling {
            verdict,
            settled,
            unsettled,
            assisted_by,
            reasons,
        })
    }

    /// A policy for which one of these facts may decide whether a person may let this step run. If they
    /// cannot be told, that policy is blind, and a person must not take its place.
    pub(crate) fn judges_by<'a>(
        &'a self,
        facts: &BTreeSet<InputFact>,
        step: &StepFacts,
        ruling: &'a Ruling,
    ) -> Option<&'a str> {
        let reads = |id: &str| {
            let policy = self.policies.get(id);
            policy.filter(|policy| !policy.reads.is_disjoint(facts))
        };
        let asked = self.slices(Question::RunAssisted);
        let asked = asked.of(&step.uses.key, &step.action).all.policies();
        let mut ids: Vec<&str> = asked.map(|policy| policy.id().as_ref()).collect();
        ids.sort_unstable();
        let forbids = ids
            .into_iter()
            .find(|id| reads(id).is_some_and(|policy| policy.effect == Effect::Forbid));
        let permits = || {
            let mut permits = ruling.assisted_by.iter();
            // A policy that does not read them permits the step whatever they are.
            let all_read = permits.clone().all(|id| reads(id).is_some());
            all_read.then(|| permits.next()).flatten()
        };
        forbids.or_else(|| permits().map(String::as_str))
    }

    fn slices(&self, question: Question) -> &Slices {
        match question {
            Question::RunAutonomous => &self.autonomous,
            Question::RunAssisted => &self.assisted,
        }
    }

    fn ask(
        &self,
        situation: &Situation,
        question: Question,
        context: Context,
        policies: &PolicySet,
    ) -> Result<Evaluation, Unaskable> {
        let request = self
            .vocabulary
            .request(situation, question, context, None)?;
        let response = Authorizer::new().is_authorized(&request, policies, situation.entities());
        let diagnostics = response.diagnostics();
        Ok(Evaluation {
            allowed: response.decision() == Decision::Allow,
            deciding: diagnostics.reason().map(ToString::to_string).collect(),
            faulty: diagnostics
                .errors()
                .map(|error| {
                    let cedar_policy::AuthorizationError::PolicyEvaluationError(error) = error;
                    (error.policy_id().to_string(), error.inner().to_string())
                })
                .collect(),
        })
    }

    /// The policies in `unsettled` that forbid `runAssisted` with the signals and secrets found so
    /// far, and also with any more of them. Policies that read anything else in `unknown` are never
    /// included.
    fn blocking_whatever_comes(
        &self,
        situation: &Situation,
        step: &StepFacts,
        unsettled: &BTreeSet<String>,
        unknown: &BTreeSet<InputFact>,
    ) -> Result<BTreeSet<String>, Unaskable> {
        let reads = |id: &String, is_it: &dyn Fn(&InputFact) -> bool| {
            let policy = self.policies.get(id);
            policy.is_none_or(|policy| policy.reads.iter().any(is_it))
        };
        let is_tried = |fact: &InputFact| matches!(fact, InputFact::Signals | InputFact::Secrets);
        let mut blocking = unsettled.clone();
        blocking.retain(|id| !reads(id, &|fact| unknown.contains(fact) && !is_tried(fact)));
        let mut secrets = BTreeSet::from([step.uses_secrets]);
        if blocking
            .iter()
            .any(|id| reads(id, &|fact| *fact == InputFact::Secrets))
        {
            secrets.insert(true);
        }
        let slice = self
            .slices(Question::RunAssisted)
            .of(&step.uses.key, &step.action);
        for signals in supersets(&step.signals) {
            for &uses_secrets in &secrets {
                if blocking.is_empty() {
                    return Ok(blocking);
                }
                let inputs = Inputs {
                    signals: signals.clone(),
                    uses_secrets,
                    ..Inputs::of(step)
                };
                let context = self.vocabulary.context(situation, &inputs)?;
                let answer = self.ask(situation, Question::RunAssisted, context, &slice.all)?;
                blocking.retain(|id| !answer.allowed && answer.deciding.contains(id));
            }
        }
        Ok(blocking)
    }
}

/// The entity type that a resource with this id has.
fn kind_of(name: &str) -> &'static str {
    if name.contains('/') {
        "SkillAction"
    } else {
        "Skill"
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

fn unpermitted(autonomous: bool) -> String {
    if autonomous {
        "a policy permits `runAutonomous`, but none permits `runAssisted`; permit both".to_owned()
    } else {
        "no policy permits it; what is not permitted is denied".to_owned()
    }
}
