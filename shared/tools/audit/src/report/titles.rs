//! The titles of an execution's calls, kept without the inputs that they come from.

use std::collections::{BTreeMap, BTreeSet};

use compiler::binding::{BindingForms, resolve_constants};
use contracts::{
    batch::ItemRef,
    event::{Event, EventName},
    facts::Amount,
    ids::{ActionName, Pin, StepId, TaskId},
    record::RecordedEvent,
    subject::AggregateId,
};
use domain::catalogue::Catalogue;
use masking::{SecretCollector, Secrets};
use serde_json::Value;
use summary::title::{Call, Draft};

/// The events that contain inputs or secrets.
pub const EVENTS: [EventName; 10] = [
    EventName::IntentReceived,
    EventName::PlanDrafted,
    EventName::PlanCompiled,
    EventName::PlanVerified,
    EventName::StepProposed,
    EventName::StepCorrected,
    EventName::StepCompleted,
    EventName::StepFailed,
    EventName::StepReported,
    EventName::StepResolved,
];

/// What executions have in common.
pub struct Context {
    catalogue: Catalogue,
    /// An agent copies secrets from one call of its task to the next.
    task_secrets: BTreeMap<TaskId, BTreeMap<AggregateId, Secrets>>,
}

#[derive(Default)]
pub struct Titles {
    task: Option<TaskId>,
    collector: SecretCollector,
    actions: BTreeMap<StepId, (Pin, ActionName)>,
    batches: BTreeSet<StepId>,
    drafts: BTreeMap<StepId, Draft>,
}

impl Context {
    pub fn new() -> Self {
        Self {
            catalogue: Catalogue::empty(),
            task_secrets: BTreeMap::new(),
        }
    }

    /// Applies the next event of the catalog.
    pub fn apply(&mut self, recorded: &RecordedEvent) {
        self.catalogue
            .apply(self.catalogue.sequence() + 1, recorded);
    }
}

impl Titles {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other event changes the inputs of a call"
    )]
    pub fn apply(&mut self, recorded: &RecordedEvent, context: &mut Context) {
        let aggregate = &recorded.subject.aggregate;
        if let Event::IntentReceived(it) = &recorded.event {
            self.task = it.actor.task.map(|it| it.id);
        }
        if self.collector.apply(recorded, &context.catalogue)
            && !self.collector.secrets.is_empty()
            && let Some(task) = self.task
        {
            let executions = context.task_secrets.entry(task).or_default();
            executions.insert(aggregate.clone(), self.collector.secrets.clone());
        }
        match &recorded.event {
            Event::PlanCompiled(it) => {
                for step in &it.plan.steps {
                    let action = (step.uses.clone(), step.action.clone());
                    self.actions.insert(step.id.clone(), action);
                    let inputs = if step.batch.is_some() {
                        self.batches.insert(step.id.clone());
                        Value::Null
                    } else {
                        resolve_constants(BindingForms::All, &step.with)
                    };
                    self.draft((aggregate, &step.id), inputs, context);
                }
            }
            // The inputs of a batch are its list.
            Event::StepProposed(it) if !self.batches.contains(&it.step_id) => {
                self.draft((aggregate, &it.step_id), it.inputs.clone(), context);
            }
            Event::StepCorrected(it) => {
                self.draft((aggregate, &it.step_id), it.inputs.clone(), context);
            }
            _ => {}
        }
    }

    /// Returns the title of a call, or an empty string if the plan does not have it.
    pub fn title(&self, id: &StepId, amount: Option<&Amount>) -> String {
        let draft = planned(&self.drafts, id);
        draft.map(|it| it.finish(amount).text).unwrap_or_default()
    }

    fn draft(
        &mut self,
        (aggregate, id): (&AggregateId, &StepId),
        mut inputs: Value,
        context: &Context,
    ) {
        let Some((pin, action)) = planned(&self.actions, id) else {
            return;
        };
        let shared = self.task.and_then(|it| context.task_secrets.get(&it));
        for secrets in shared.into_iter().flat_map(BTreeMap::values) {
            secrets.mask_data(&mut inputs);
        }
        let definition = context.catalogue.action(aggregate.workspace(), pin, action);
        let call = Call {
            skill: &pin.key,
            action,
            definition: definition.map(|it| it.1),
            inputs: Some(&inputs),
        };
        let draft = Draft::of(call, &self.collector.secrets);
        self.drafts.insert(id.clone(), draft);
    }
}

/// Returns the entry of a step, or else that of its batch.
fn planned<'a, T>(entries: &'a BTreeMap<StepId, T>, id: &StepId) -> Option<&'a T> {
    entries
        .get(id)
        .or_else(|| entries.get(&ItemRef::parse(id)?.batch))
}
