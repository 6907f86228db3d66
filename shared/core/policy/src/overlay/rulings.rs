//! Evaluates a step once for each combination of the values of its visible inputs. The strictest result applies.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::{Amount, CauseCode, Facts, StepFacts},
    plan::Verdict,
    visible::{InputReading, UnreadableValue, ValueType},
};

use super::combinations::{self, Combination};
use crate::{
    cedar_values::RequestBuildError,
    dependencies::InputFact,
    engine::{Engine, Ruling},
    limits::context::BundleFacts,
    request::Principal,
};

/// The maximum number of values that a reason lists.
const LISTED_MAX: usize = 3;

/// The causes for which an input that a manifest exposes is missing from the context.
const HIDDEN: &str = "it is too long or of another type, or another field has almost the same name";

impl Engine {
    /// Like [`Self::evaluate_policies`], for all values of the visible inputs that the step's policies read.
    pub(crate) fn evaluate_values(
        &self,
        facts: &Facts,
        moved: Option<&Amount>,
        step: &StepFacts,
        provisional: bool,
        only_rule: Option<&str>,
    ) -> Result<Ruling, RequestBuildError> {
        let with_user = with_signed_in_user(facts, step);
        let step = with_user.as_ref().unwrap_or(step);
        let readings = step
            .bundle_inputs
            .iter()
            .map(|(name, it)| (name.as_str(), it));
        let readings: BTreeMap<&str, &InputReading> = readings
            .filter(|(name, _)| {
                self.overlay.visible.contains_key(*name) && self.reads(step, &fact(name))
            })
            .collect();
        let evaluate = |visible| {
            let bundle_facts = BundleFacts {
                visible,
                only_rule,
                ..self.bundle_facts(step)
            };
            self.evaluate_principals(facts, moved, (step, &bundle_facts), provisional)
        };
        let own = combinations::all(&readings, self.overlay.is_aligned);
        let substitutions = combinations::substitutions(&readings, &own);
        let is_complete = substitutions.is_some();
        let mut rulings = Vec::new();
        for combination in own {
            let ruling = evaluate(combinations::values(&readings, &combination))?;
            rulings.push((combination, ruling));
        }
        let causes = describe_causes(&readings, &rulings);
        let mut ruling = strictest(rulings.into_iter().map(|(_, ruling)| ruling).collect());
        ruling.reasons.extend(causes);
        for (at, values) in substitutions.unwrap_or_default() {
            let mut other = evaluate(values)?;
            if other.verdict > ruling.verdict {
                attribute_to_target(&mut other, at);
            }
            ruling = strictest(vec![ruling, other]);
        }
        for (name, reading) in readings {
            let unchecked = if is_complete {
                None
            } else {
                reading.others.first()
            };
            let excess = unchecked.map(|it| UnreadableValue {
                at: it.at.clone(),
                cause: super::extract::TOO_MANY.to_owned(),
            });
            self.apply_unreadable(
                &mut ruling,
                step,
                name,
                reading.unreadable.as_ref().or(excess.as_ref()),
            );
        }
        for name in self.hidden_inputs(step) {
            let unreadable = UnreadableValue {
                at: name.clone(),
                cause: HIDDEN.to_owned(),
            };
            self.apply_unreadable(&mut ruling, step, name, Some(&unreadable));
        }
        Ok(ruling)
    }

    /// Like [`Self::evaluate_policies`], for the requester, its signed-in user and the principal that drafted the plan.
    fn evaluate_principals(
        &self,
        facts: &Facts,
        moved: Option<&Amount>,
        step: (&StepFacts, &BundleFacts<'_>),
        provisional: bool,
    ) -> Result<Ruling, RequestBuildError> {
        let evaluate =
            |principal| self.evaluate_reclassified((facts, principal), moved, step, provisional);
        let requester = Principal::requester(facts, step.0);
        let user = requester.signed_in_user();
        let mut first = evaluate(requester)?;
        if let Some(user) = user {
            first = strictest(vec![first, evaluate(user)?]);
        }
        let Some(drafter) = step.0.drafter.as_deref() else {
            return Ok(first);
        };
        let mut second = evaluate(Principal::of(drafter))?;
        if second.verdict > first.verdict {
            let id = &drafter.id;
            let reason = format!(
                "policy is stricter for `{id}`, which drafted the plan, than for the requester"
            );
            second.reasons.push(reason);
        }
        Ok(strictest(vec![first, second]))
    }

    /// Returns the inputs that the manifest exposes, the call sets and a policy reads, but that the context lacks.
    pub(crate) fn hidden_inputs<'a>(
        &'a self,
        step: &'a StepFacts,
    ) -> impl Iterator<Item = &'a String> {
        step.doubtful_inputs.iter().filter(move |name| {
            step.inputs_known
                && self.inputs.contains_key(*name)
                && self.input(name, step).is_none()
                && self.reads(step, &fact(name))
        })
    }

    /// Tightens a ruling for a value that policy could not evaluate. The value might match any policy that reads the
    /// input, so the approval requirements of all of them apply.
    fn apply_unreadable(
        &self,
        ruling: &mut Ruling,
        step: &StepFacts,
        name: &str,
        unreadable: Option<&UnreadableValue>,
    ) {
        let Some(unreadable) = unreadable else {
            return;
        };
        let fact = fact(name);
        let input = self.overlay.visible.get(name);
        // Many ordinary scripts cannot be analyzed in full, so an approver may decide on them.
        let is_command = input.is_some_and(|it| it.kind == ValueType::Command);
        let dependent = if is_command {
            None
        } else {
            self.find_dependent_policy(&fact, step, ruling)
                .map(str::to_owned)
        };
        let at = &unreadable.at;
        let cause = &unreadable.cause;
        let (verdict, reason) = match &dependent {
            Some(id) => (
                Verdict::Blocked,
                format!("policy `{id}` cannot check the input `{at}`: {cause}"),
            ),
            None => (
                Verdict::Assist,
                format!("policy cannot fully check the input `{at}`: {cause}"),
            ),
        };
        if verdict > ruling.verdict {
            ruling.causes.clear();
        }
        ruling.verdict = ruling.verdict.max(verdict);
        ruling.lowered_by.clear();
        ruling.accepts_confirmation = false;
        ruling.reasons.insert(0, reason);
        ruling.denied_by.extend(dependent);
        let applicable = self
            .applicable_policies(&step.uses.key, &step.action)
            .into_iter();
        let reading = applicable.filter(|id| {
            self.policies
                .get(*id)
                .is_some_and(|it| !it.reads.is_disjoint(&fact))
        });
        ruling.constraining.extend(reading.map(str::to_owned));
        ruling.is_mixed = true;
    }
}

/// Makes a signed-in client's user the end user that policies see. Returns `None` for other requesters.
fn with_signed_in_user(facts: &Facts, step: &StepFacts) -> Option<StepFacts> {
    facts.actor.client.as_ref()?;
    let mut step = step.clone();
    step.task.as_mut()?.end_user = Some(facts.actor.id.to_string());
    Some(step)
}

/// Explains a ruling that resulted from putting the target at `at` in the place of the argument that a rule names.
fn attribute_to_target(ruling: &mut Ruling, at: &str) {
    let names: Vec<_> = contracts::pointer::tokens(at)
        .filter(|it| it.parse::<usize>().is_err())
        .collect();
    for cause in ruling
        .causes
        .iter_mut()
        .filter(|it| it.code == CauseCode::ArgumentMismatch)
    {
        cause.code = CauseCode::OtherTarget;
        cause.argument = Some(names.join("."));
    }
    ruling
        .reasons
        .push(format!("the verdict is caused by the input `{at}`"));
}

fn fact(name: &str) -> BTreeSet<InputFact> {
    BTreeSet::from([InputFact::Input(name.to_owned())])
}

/// Merges the rulings. Only the strictest ones explain the result, but the annotations of all of them apply.
fn strictest(rulings: Vec<Ruling>) -> Ruling {
    let verdict = rulings.iter().map(|it| it.verdict).max();
    let mut merged = Ruling::empty(verdict.unwrap_or(Verdict::Blocked));
    merged.is_mixed = rulings
        .iter()
        .zip(rulings.iter().skip(1))
        .any(|(a, b)| a.definite != b.definite);
    // A policy that matches one value must not accept a confirmation for the others.
    merged.accepts_confirmation = rulings
        .iter()
        .filter(|it| it.verdict == merged.verdict)
        .all(|it| it.accepts_confirmation);
    let is_lowered = rulings.iter().all(|it| !it.lowered_by.is_empty());
    for ruling in rulings {
        if is_lowered {
            merged.lowered_by.extend(ruling.lowered_by);
        }
        merged.assisted_by.extend(ruling.assisted_by);
        merged.constraining.extend(ruling.constraining);
        merged.next_asks.extend(ruling.next_asks);
        merged.is_mixed |= ruling.is_mixed;
        if ruling.verdict < merged.verdict {
            merged.constraining.extend(ruling.definite);
            continue;
        }
        if merged.causes.is_empty() {
            merged.causes = ruling.causes;
        }
        merged.definite.extend(ruling.definite);
        merged.provisional.extend(ruling.provisional);
        merged.denied_by.extend(ruling.denied_by);
        merged.automatic_by.extend(ruling.automatic_by);
        for reason in ruling.reasons {
            if !merged.reasons.contains(&reason) {
                merged.reasons.push(reason);
            }
        }
    }
    merged
}

/// Locates the values that cause the strictest verdict, unless all values do. Reasons are visible without access to
/// payloads, so they never quote a value.
fn describe_causes(
    readings: &BTreeMap<&str, &InputReading>,
    rulings: &[(Combination<'_>, Ruling)],
) -> Option<String> {
    let verdict = rulings.iter().map(|(_, it)| it.verdict).max()?;
    let mut locations = Vec::new();
    for (name, reading) in readings {
        let is_cause = |index: &usize| {
            let mut with_value = rulings.iter().filter(|(it, _)| it.get(name) == Some(index));
            with_value.all(|(_, it)| it.verdict == verdict)
        };
        let causes: Vec<usize> = (0..reading.values.len()).filter(is_cause).collect();
        if causes.len() < reading.values.len() {
            locations.extend(
                causes
                    .into_iter()
                    .filter_map(|index| locate(reading, index)),
            );
        }
    }
    let others = locations.len().saturating_sub(LISTED_MAX);
    locations.truncate(LISTED_MAX);
    locations.extend((others > 0).then(|| format!("{others} more")));
    (!locations.is_empty()).then(|| format!("the verdict is caused by {}", locations.join(", ")))
}

fn locate(reading: &InputReading, index: usize) -> Option<String> {
    let at = &reading.values.get(index)?.at;
    let shares_location = || reading.values.iter().map(|it| it.at == *at);
    let number = shares_location().take(index + 1).filter(|it| *it).count();
    Some(match shares_location().filter(|it| *it).count() {
        1 => format!("the input `{at}`"),
        total => format!("item {number} of {total} in the input `{at}`"),
    })
}
