//! What a bundle decides for every kind of call to a tool, without running anything.
//!
//! The values that policies mention divide a tool's calls into kinds. The real engine evaluates one sample of each.
//!
//! * `literals`: the values that a policy mentions
//! * `samples`: the calls that represent each kind

mod literals;
mod samples;

use std::collections::{BTreeMap, BTreeSet};

use cedar_policy::Effect as PolicyEffect;
use contracts::{
    facts::StepVerdict,
    ids::{ActionName, SkillKey},
    manifest::{DeclaredRisk, Effect},
    operations::action::ActionSummary,
    plan::Verdict,
    task::FieldKinds,
};

use self::literals::Literals;
pub use self::samples::Sample;
use crate::{
    engine::Engine, evaluation, reclassification::is_declared_high, resource::resource_id,
};

/// The maximum number of samples for one tool.
const SAMPLES_MAX: usize = 1024;

/// What policy knows about an action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tool {
    pub skill: SkillKey,
    pub action: ActionName,
    pub effect: Effect,
    pub risk: DeclaredRisk,
    pub labels: BTreeSet<String>,
    pub sensitive_inputs: FieldKinds,
}

impl Tool {
    pub fn of(listed: &ActionSummary) -> Self {
        Self {
            skill: listed.skill_key.clone(),
            action: listed.action.clone(),
            effect: listed.effect,
            risk: listed.risk,
            labels: listed.labels.clone(),
            sensitive_inputs: FieldKinds::new(),
        }
    }

    pub fn name(&self) -> String {
        resource_id(&self.skill, &self.action)
    }

    pub fn is_declared_high(&self) -> bool {
        is_declared_high(self.effect, self.risk)
    }

    pub fn moves_money(&self) -> bool {
        self.effect == Effect::Money || self.labels.contains("money")
    }
}

/// The verdict on one sample.
#[derive(Debug, Clone)]
pub struct Preview {
    pub sample: Sample,
    pub verdict: StepVerdict,
    /// The permits to run automatically that match, even if something overrides them.
    pub allowed_by: BTreeSet<String>,
    /// Why no approver could ever approve the call, which is therefore denied.
    pub unapprovable: Option<String>,
}

impl Preview {
    /// Returns whether a policy matches the call.
    pub fn matches(&self, policy: &str) -> bool {
        self.allowed_by.contains(policy) || self.verdict.policy_ids.iter().any(|it| it == policy)
    }
}

/// Returns whether a call runs sooner than before, or with an approval that would not have been accepted.
pub fn is_looser(now: &StepVerdict, was: &StepVerdict) -> bool {
    let accepts_more = match (&now.approval, &was.approval) {
        (Some(new), Some(old)) => !new.implies(old) || now.tier < was.tier,
        (Some(_) | None, _) => false,
    };
    let outlasts_trial =
        was.waived.is_some() && now.waived.is_none() && now.verdict == Verdict::Autonomous;
    now.verdict < was.verdict || accepts_more || outlasts_trial
}

/// The verdicts on all kinds of calls to one tool.
#[derive(Debug, Clone)]
pub struct Previews {
    pub all: Vec<Preview>,
    /// False if the tool has more kinds of calls than were evaluated.
    pub is_complete: bool,
}

/// A bundle, and the values that its policies mention.
pub struct Survey<'a> {
    engine: &'a Engine,
    literals: BTreeMap<&'a str, Literals>,
}

impl<'a> Survey<'a> {
    /// No sample is made for the values in the policies that `is_ignored` selects.
    pub fn new(engine: &'a Engine, is_ignored: impl Fn(&str) -> bool) -> Self {
        let trees = engine.syntax_trees().filter(|(id, _)| !is_ignored(id));
        let literals = trees.map(|(id, tree)| (id, Literals::of(&tree, &engine.thresholds)));
        Self {
            engine,
            literals: literals.collect(),
        }
    }

    pub const fn engine(&self) -> &'a Engine {
        self.engine
    }

    pub fn previews(&self, tool: &Tool) -> Previews {
        let (samples, is_complete) = samples::of(&[self], tool, SAMPLES_MAX);
        let all = samples.into_iter().filter_map(|it| self.preview(tool, it));
        Previews {
            all: all.collect(),
            is_complete,
        }
    }

    /// Returns the kinds of calls that this bundle treats more loosely than `earlier`.
    pub fn looser_than(&self, earlier: &Survey<'_>, tool: &Tool) -> Previews {
        let (samples, is_complete) = samples::of(&[self, earlier], tool, SAMPLES_MAX);
        let compare = |sample: Sample| {
            let was = earlier.preview(tool, sample.clone())?;
            self.preview(tool, sample)
                .filter(|now| is_looser(&now.verdict, &was.verdict))
        };
        // Without an `ask` rule, a call may still wait in general, but run in a task that trusts its targets.
        let looser = samples.into_iter().filter_map(|sample| {
            let trusted = Sample {
                is_trusted: true,
                ..sample.clone()
            };
            compare(sample).or_else(|| compare(trusted))
        });
        Previews {
            all: looser.collect(),
            is_complete,
        }
    }

    /// Returns `None` if the bundle's schema cannot express the call.
    pub fn preview(&self, tool: &Tool, sample: Sample) -> Option<Preview> {
        let engine = self.engine;
        let (facts, step) = sample.facts(engine, tool)?;
        let ruling = engine
            .evaluate_values(&facts, step.amount.as_ref(), &step, false)
            .ok()?;
        let verdict = evaluation::verdict_from_ruling(engine, &facts, &step, false, &ruling);
        let unapprovable =
            if ruling.verdict != Verdict::Blocked && verdict.verdict == Verdict::Blocked {
                evaluation::unsatisfiable_approval(engine, &facts, &ruling, verdict.tier)
            } else {
                None
            };
        Some(Preview {
            sample,
            verdict,
            allowed_by: ruling.automatic_by,
            unapprovable,
        })
    }

    /// Returns why a permit that matches some calls lets none of them run automatically. Returns `None` if it lets one
    /// run, or might under facts that no sample has, such as another time of day.
    pub fn why_ineffective<'p>(
        &self,
        permit: &str,
        previews: impl IntoIterator<Item = (&'p Tool, &'p Preview)>,
    ) -> Option<String> {
        let mut first = None;
        for (tool, preview) in previews {
            if preview.allowed_by.contains(permit) {
                let cause = self.certain_obstacle(tool, preview)?;
                first.get_or_insert(cause);
            }
        }
        first
    }

    fn certain_obstacle(&self, tool: &Tool, preview: &Preview) -> Option<String> {
        let verdict = &preview.verdict;
        if verdict.verdict == Verdict::Autonomous {
            return None;
        }
        let name = tool.name();
        if tool.is_declared_high() && verdict.lowered_by.is_empty() {
            return Some(format!(
                "`{name}` is high risk, so it never runs automatically"
            ));
        }
        let forbid = verdict.policy_ids.iter().find(|id| {
            let is_forbid = self
                .engine
                .policies
                .get(*id)
                .is_some_and(|it| it.effect == PolicyEffect::Forbid);
            is_forbid
                && self
                    .literals
                    .get(id.as_str())
                    .is_some_and(|it| it.is_unconditional)
        })?;
        Some(format!(
            "policy `{forbid}` overrides it for every call to `{name}`"
        ))
    }
}
