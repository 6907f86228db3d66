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

pub use self::samples::Sample;
use self::{
    literals::Literals,
    samples::{Coverage, Source},
};
use crate::{
    engine::Engine, evaluation, reclassification::is_declared_high, resource::resource_id,
};

/// The maximum number of rules for one tool whose conditions are combined with each other.
const COMBINED_RULES_MAX: usize = 32;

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
        self.effect.moves_money(&self.labels)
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
    /// Whether the calls of each rule were evaluated, even if their combinations were not.
    pub has_each_rule: bool,
}

/// Why a permit lets no call run automatically.
#[derive(Debug, thiserror::Error)]
pub enum Obstacle {
    #[error("`{tool}` is high risk, so it never runs automatically")]
    HighRisk { tool: String },
    #[error("policy `{policy}` overrides it for every call to `{tool}`")]
    Forbidden { tool: String, policy: String },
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
        let literals = trees.map(|(id, tree)| (id, Literals::of(tree, &engine.thresholds)));
        Self {
            engine,
            literals: literals.collect(),
        }
    }

    pub const fn engine(&self) -> &'a Engine {
        self.engine
    }

    pub fn previews(&self, tool: &Tool) -> Previews {
        let policies = self.policies(tool);
        let rules = self.engine.ordered.for_action(&tool.skill, &tool.action);
        let is_short = rules.len() <= COMBINED_RULES_MAX;
        if is_short && let (samples, true) = samples::of(&policies, tool, Coverage::AllCalls) {
            let all = samples.into_iter().filter_map(|it| self.preview(tool, it));
            return Previews {
                all: all.collect(),
                is_complete: true,
                has_each_rule: true,
            };
        }
        let (ordered, general): (Vec<_>, Vec<_>) =
            policies.into_iter().partition(|it| it.is_ordered);
        let (samples, mut has_each_rule) = samples::of(&general, tool, Coverage::AllCalls);
        let mut all: Vec<_> = samples
            .into_iter()
            .filter_map(|it| self.preview(tool, it))
            .collect();
        for rule in ordered {
            let (samples, is_complete) = samples::of(
                &[&general[..], &[rule]].concat(),
                tool,
                Coverage::MatchingCalls,
            );
            has_each_rule &= is_complete;
            // Evaluating a long list for each of its rules would take quadratic time.
            let only_rule = (!is_short).then_some(rule.id);
            let previews = samples
                .into_iter()
                .filter_map(|it| self.evaluate(tool, it, only_rule));
            all.extend(previews.filter(|it| is_short || it.matches(rule.id)));
        }
        Previews {
            all,
            is_complete: false,
            has_each_rule,
        }
    }

    fn policies(&self, tool: &Tool) -> Vec<Source<'_>> {
        let engine = self.engine;
        let source = |id| {
            Some(Source {
                id,
                engine,
                literals: self.literals.get(id)?,
                is_ordered: engine.policies.get(id)?.annotations.labels.rule.is_some(),
            })
        };
        engine
            .applicable_policies(&tool.skill, &tool.action)
            .into_iter()
            .filter_map(source)
            .collect()
    }

    /// Returns the kinds of calls that this bundle treats more loosely than `earlier`.
    pub fn looser_than(&self, earlier: &Survey<'_>, tool: &Tool) -> Previews {
        if self
            .engine
            .has_no_looser_rules(earlier.engine, (&tool.skill, &tool.action))
        {
            return Previews {
                all: Vec::new(),
                is_complete: true,
                has_each_rule: true,
            };
        }
        let sides = [self.policies(tool), earlier.policies(tool)];
        let is_short = sides
            .iter()
            .all(|side| side.iter().filter(|it| it.is_ordered).count() <= COMBINED_RULES_MAX);
        let (samples, is_complete) = if is_short {
            samples::of(&sides.concat(), tool, Coverage::OtherTargets)
        } else {
            (Vec::new(), false)
        };
        let compare = |sample: Sample| {
            let was = earlier.preview(tool, sample)?;
            // Nothing is looser than a call that runs automatically.
            if was.verdict.verdict == Verdict::Autonomous && was.verdict.waived.is_none() {
                return None;
            }
            self.preview(tool, was.sample)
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
            has_each_rule: is_complete,
            is_complete,
        }
    }

    /// Returns `None` if the bundle's schema cannot express the call.
    pub fn preview(&self, tool: &Tool, sample: Sample) -> Option<Preview> {
        self.evaluate(tool, sample, None)
    }

    fn evaluate(&self, tool: &Tool, sample: Sample, only_rule: Option<&str>) -> Option<Preview> {
        let engine = self.engine;
        let (facts, step) = sample.facts(engine, tool)?;
        let ruling = engine
            .evaluate_values(&facts, step.amount.as_ref(), &step, false, only_rule)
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
    ) -> Option<Obstacle> {
        let mut first = None;
        for (tool, preview) in previews {
            if preview.allowed_by.contains(permit) {
                let cause = self.certain_obstacle(tool, preview)?;
                first.get_or_insert(cause);
            }
        }
        first
    }

    fn certain_obstacle(&self, tool: &Tool, preview: &Preview) -> Option<Obstacle> {
        let verdict = &preview.verdict;
        if verdict.verdict == Verdict::Autonomous {
            return None;
        }
        let name = tool.name();
        if tool.is_declared_high() && verdict.lowered_by.is_empty() {
            return Some(Obstacle::HighRisk { tool: name });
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
        Some(Obstacle::Forbidden {
            tool: name,
            policy: forbid.clone(),
        })
    }
}
