//! Describes a step to its task: what its result may contain, and which of its inputs are sensitive.

use std::collections::{BTreeMap, BTreeSet};

use compiler::rules::Rules;
use contracts::{
    batch::{item_id, item_inputs},
    facts::StepFacts,
    ids::{Fingerprint, TaskId},
    manifest::Effect,
    operations::call::REPEAT_FIELD,
    plan::{Mode, PlanStep},
    task::{DataLabel, FieldKinds, TRUSTED_RESULT},
};
use domain::{
    catalogue::Catalogue,
    execution::ExecutionState,
    task::{
        call::{Call, UsesForecast, offered_confirmation},
        identical::known_repetition,
        values,
    },
};
use serde_json::Value;

use super::sensitive::Marks;
use crate::{
    effect::{self, Action, Purpose},
    engine::Engine,
    resource::resource_id,
};

/// The last rules that compare the spelling of payees strictly.
const STRICT_PAYEE_RULES: u32 = 3;

/// The task that the steps of an execution are evaluated in.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    pub engine: &'a Engine,
    pub catalogue: &'a Catalogue,
    pub execution: &'a ExecutionState,
    pub task_id: TaskId,
}

impl Scope<'_> {
    pub fn call(
        &self,
        planned: &PlanStep,
        step: &StepFacts,
        inputs: &Value,
        key: Option<Fingerprint>,
    ) -> Call {
        let settings = &self.engine.tasks;
        let rules = self.execution.rules;
        let workspace = &self.execution.workspace;
        let action = Action::of(step, workspace, self.catalogue, Some(settings));
        let versions = &action.versions;
        let mut labels: BTreeSet<_> = super::sensitive_labels(step).collect();
        let mut trusted_outputs = FieldKinds::new();
        // An implicit task is assumed to have read untrusted content, and trusts no value.
        if !self.task_id.is_implicit() {
            let is_trusted = has_trusted_result(step, &action);
            labels.extend((!is_trusted).then_some(DataLabel::Untrusted));
            let marked = versions.iter().flat_map(|it| &it.trusted_outputs);
            let agreed = marked.filter(|(at, kind)| {
                versions
                    .iter()
                    .all(|it| it.trusted_outputs.get(*at) == Some(kind))
            });
            let all = agreed.chain(entries(&settings.trusted_outputs, step).flatten());
            trusted_outputs.extend(all.map(|(at, kind)| (at.clone(), kind.clone())));
        }
        let identify = |rules| {
            let is_tracked = !self.task_id.is_implicit();
            is_tracked
                .then(|| Fingerprint::of(action.similar_key(rules, inputs, step.amount.as_ref())))
        };
        let complete = action.with_defaults(inputs);
        // Without a request, no proposed target could ever be trusted.
        let marks = if self.engine.uses_targets && !self.task_id.is_implicit() {
            Marks::Proposed
        } else {
            Marks::Stated
        };
        Call {
            rules,
            task_id: self.task_id,
            implicit_lifetime_ms: settings.implicit_lifetime_ms(),
            requester: self.execution.requester().id.clone(),
            execution_id: self.execution.id,
            step_id: planned.id.clone(),
            key,
            uses: step.uses.clone(),
            action: step.action.clone(),
            is_literal: !planned.has_bindings(),
            is_read: step.effect == Effect::Read,
            runs_in_caller: planned.runs_in_caller,
            repeats: known_repetition(self.execution, &planned.id),
            confirmation: offered_confirmation(self.execution, planned),
            amount: step.amount.clone(),
            labels,
            moves_money: step.moves_money(),
            is_preview: self.execution.intent.mode == Mode::Observe,
            is_intended: self.execution.intent.mode != Mode::Observe
                && !planned.has_bindings()
                && planned.undoes.is_none(),
            is_repeatable: effect::is_repeatable(Purpose {
                effect: Some(step.effect),
                is_compensation: planned.undoes.is_some(),
                allows_repeat: caller_repeats(self.execution, planned),
            }),
            identical: Vec::new(),
            forecast: UsesForecast::default(),
            identity: identify(rules),
            legacy_payment: if step.moves_money() && rules.recognize_similar_effects() {
                identify(Rules::recorded(STRICT_PAYEE_RULES))
            } else {
                None
            },
            sensitive: action.sensitive_values(inputs, marks),
            targets: self.targets(planned, (step, &action), inputs),
            fields: match complete.as_object() {
                Some(fields) => values::field_digests(fields.iter()),
                None => values::field_digests([(&String::new(), inputs)].into_iter()),
            },
            supplied: if trusted_outputs.is_empty() {
                Some(BTreeSet::new())
            } else {
                values::supplied(inputs)
            },
            trusted_outputs,
        }
    }

    /// Describes the items of a batch with resolved `inputs`.
    pub fn item_calls(&self, batch: &PlanStep, facts: &StepFacts, inputs: &Value) -> Vec<Call> {
        let facts = StepFacts {
            amount: None,
            batch: None,
            ..facts.clone()
        };
        let mut planned = PlanStep {
            batch: None,
            with: Value::Null,
            ..batch.clone()
        };
        let selected = item_inputs(inputs)
            .iter()
            .enumerate()
            .filter(|it| !it.1.is_null());
        let calls = selected.filter_map(|(index, inputs)| {
            planned.id = item_id(&batch.id, index)?;
            Some(Call {
                is_literal: false,
                ..self.call(&planned, &facts, inputs, None)
            })
        });
        calls.collect()
    }
}

/// Returns whether an in-process call was authorized with `repeat`.
pub(crate) fn caller_repeats(known: &ExecutionState, planned: &PlanStep) -> bool {
    let metadata = known.intent.metadata.as_ref();
    planned.runs_in_caller && metadata.is_some_and(|it| it.contains_key(REPEAT_FIELD))
}

pub(super) fn has_trusted_result(step: &StepFacts, action: &Action<'_>) -> bool {
    let mut versions = action.versions.iter();
    step.bundle_labels.contains(TRUSTED_RESULT)
        || versions.all(|it| it.labels.contains(TRUSTED_RESULT))
}

/// Returns a bundle's entries for the step's skill and for its action.
fn entries<'a>(
    table: &'a BTreeMap<String, FieldKinds>,
    step: &StepFacts,
) -> impl Iterator<Item = &'a FieldKinds> + use<'a> {
    let action = resource_id(&step.uses.key, &step.action);
    [table.get(step.uses.key.as_str()), table.get(&action)]
        .into_iter()
        .flatten()
}
