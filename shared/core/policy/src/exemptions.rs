//! The parts of a bundle that let calls run without the approval that they would otherwise require: lowered risks and
//! trial mode. Outside development, adding one takes two administrators.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use contracts::{
    bundle::{ALL_TOOLS, Bundle, BundleFinding},
    canonical::Digest,
    facts::{Actor, ActorType, facts_digest},
    time::Timestamp,
};

use crate::{
    bundle_error::BundleError,
    dependencies::InputFact,
    engine::{Engine, LoadedPolicy},
    limits::check::is_skill_or_action,
};

/// How long the first administrator's request remains valid for confirmation.
const CONFIRM_WITHIN_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// The code of the finding that rejects a bundle until a second administrator activates it.
pub const SECOND_PERSON_REQUIRED: &str = "SECOND_PERSON_REQUIRED";

/// The exemptions of one bundle.
#[derive(Debug, Clone, Default)]
pub(crate) struct Exemptions {
    /// The ID of each policy that lowers a risk, by a digest of everything that determines which calls it matches.
    lowerings: BTreeMap<Digest, String>,
    trial: BTreeSet<String>,
    /// Its ordered rules are compared by their meaning instead.
    engine: Option<Arc<Engine>>,
}

impl Exemptions {
    pub fn of(bundle: &Bundle, engine: &Arc<Engine>) -> Self {
        let policies = engine.policies.iter();
        let lowerings = policies
            .filter(|(_, it)| {
                !it.annotations.lowers_risk.is_empty() && it.annotations.labels.rule.is_none()
            })
            .map(|(id, it)| (scope_digest(bundle, it), id.clone()));
        Self {
            lowerings: lowerings.collect(),
            trial: bundle.trial.clone(),
            engine: Some(Arc::clone(engine)),
        }
    }

    /// Returns the finding that rejects these exemptions, unless `confirmed` has all of them.
    pub fn require(&self, confirmed: &Self) -> Option<BundleFinding> {
        Some(BundleFinding {
            path: String::new(),
            code: SECOND_PERSON_REQUIRED.to_owned(),
            message: format!(
                "{}: the request has been recorded, and a second administrator must apply the same change within \
                 seven days",
                self.describe_added(confirmed)?
            ),
        })
    }

    fn describe_added(&self, confirmed: &Self) -> Option<String> {
        let lowerings = self.lowerings.iter();
        let lowerings = lowerings
            .filter(|(digest, _)| !confirmed.lowerings.contains_key(*digest))
            .map(|(_, id)| format!("policy `{id}` lowers a risk"));
        let trials = self.trial.iter();
        let trials = trials
            .filter(|it| !is_on_trial(&confirmed.trial, it))
            .map(|it| format!("trial mode starts for `{it}`"));
        let actions = self
            .engine
            .iter()
            .flat_map(|it| it.newly_lowered(confirmed.engine.as_deref()));
        let rules = actions.map(|it| format!("a rule lowers the risk of more calls to `{it}`"));
        let added: Vec<_> = lowerings.chain(rules).chain(trials).collect();
        (!added.is_empty()).then(|| added.join(", and "))
    }
}

/// Explains why replacing the bundle of a production workspace needs two administrators, if it does.
pub fn forecast(active: &Bundle, new: &Bundle) -> Option<String> {
    if active.trust.is_development() {
        return None;
    }
    let of = |it| Some(Exemptions::of(it, &Arc::new(Engine::load(it).ok()?)));
    let added = of(new)?.describe_added(&of(active)?)?;
    Some(format!(
        "two administrators must apply this, because {added}"
    ))
}

impl Engine {
    /// Returns each action whose risk is lowered, with the policy that lowers it, without its annotations. For
    /// ordered rules, see [`Self::newly_lowered`].
    pub fn risk_lowerings(&self) -> BTreeSet<(String, String)> {
        let mut lowerings = BTreeSet::new();
        for policy in self
            .policies
            .values()
            .filter(|it| it.annotations.labels.rule.is_none())
        {
            for action in &policy.annotations.lowers_risk {
                let lines = policy.text.lines().filter(|it| !it.starts_with('@'));
                lowerings.insert((action.clone(), lines.collect()));
            }
        }
        lowerings
    }
}

/// Hashes a policy's conditions, and the settings that give them their meaning.
fn scope_digest(bundle: &Bundle, policy: &LoadedPolicy) -> Digest {
    let mut inputs = bundle.visible.clone();
    inputs.retain(|name, _| policy.reads.contains(&InputFact::Input(name.clone())));
    let mut limits = bundle.limits.clone();
    limits.retain(|name, _| {
        policy.reads.contains(&InputFact::Count(name.clone()))
            || policy.reads.contains(&InputFact::Sum(name.clone()))
    });
    let thresholds = policy
        .text
        .contains("thresholds")
        .then_some(&bundle.thresholds);
    let labels = policy.text.contains("labels").then_some(&bundle.labels);
    facts_digest(&(
        &policy.text,
        inputs,
        limits,
        thresholds,
        labels,
        &bundle.time_zone,
    ))
}

/// Returns whether trial mode covers an action, a whole skill, or all tools.
pub fn is_on_trial(trial: &BTreeSet<String>, scope: &str) -> bool {
    let skill = scope.split('/').next().unwrap_or(scope);
    [ALL_TOOLS, skill, scope]
        .iter()
        .any(|it| trial.contains(*it))
}

pub(crate) fn findings(bundle: &Bundle) -> Vec<BundleFinding> {
    let scopes = bundle.trial.iter();
    scopes
        .filter(|it| *it != ALL_TOOLS && !is_skill_or_action(it))
        .map(|it| BundleError::LimitScopeInvalid { of: it.clone() }.finding_at("/trial"))
        .collect()
}

/// Returns whether a request confirms the same request by a different person.
pub(crate) fn is_second_person(earlier: (&Actor, Timestamp), current: (&Actor, Timestamp)) -> bool {
    earlier.0.kind != ActorType::Agent
        && current.0.kind != ActorType::Agent
        && !earlier.0.shares_principal_with(current.0)
        && current.1.since_ms(earlier.1) <= CONFIRM_WITHIN_MS
}
