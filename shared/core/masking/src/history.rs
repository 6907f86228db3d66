//! Collects the secrets of an aggregate from its events.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use compiler::binding::{self, Binding, BindingForms, ReferenceTarget};
use contracts::{
    batch::{ItemRef, item_inputs},
    event::Event,
    events::{executor::StepFailed, intake::ScheduleCreated},
    ids::{ActionName, Pin, StepId, WorkspaceId},
    manifest::{ActionDefinition, Playbook},
    operations::call::PROPOSAL_FIELD,
    plan::PlanStep,
    record::RecordedEvent,
    step_error::StepError,
    task::DeclaredStep,
};
use domain::catalogue::Catalogue;
use serde_json::{Map, Value};

use crate::{
    Secrets,
    schema::{Field, has_marks, marked_fields},
};

/// The errors whose message is the control plane's own.
const OWN_ERRORS: [StepError; 8] = [
    StepError::Timeout,
    StepError::CallLost,
    StepError::Abandoned,
    StepError::CalledOff,
    StepError::Restored,
    StepError::FactsChanged,
    StepError::NoWorker,
    StepError::ConnectionExpired,
];

/// The secrets of one execution, schedule or task.
#[derive(Clone, Default)]
pub struct SecretCollector {
    pub secrets: Secrets,
    /// The steps whose schemas mark a secret.
    steps: BTreeMap<StepId, (Pin, ActionName)>,
    /// Pointers to the parts of outputs that are labeled `secret`, or that later steps use as secrets.
    outputs: BTreeSet<(StepId, String)>,
    /// Pointers to the parts of personal results that later steps use as inputs.
    personal_outputs: BTreeSet<(StepId, String)>,
    version: u64,
    /// Whether the secrets are for another execution, whose results are not personal just because these are.
    is_borrowed: bool,
}

impl fmt::Debug for SecretCollector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecretCollector").finish_non_exhaustive()
    }
}

#[derive(Clone, Copy)]
struct Skills<'a> {
    catalogue: &'a Catalogue,
    workspace: &'a WorkspaceId,
}

impl<'a> Skills<'a> {
    /// Returns the versions of an action that mark a secret. All versions count, because a draft need not name one.
    fn actions(self, key: &str, action: &str) -> Vec<&'a ActionDefinition> {
        let Ok(key) = key.parse() else {
            return Vec::new();
        };
        let Ok(action) = action.parse::<ActionName>() else {
            return Vec::new();
        };
        let versions = self.catalogue.versions(self.workspace, &key);
        let actions = versions.filter_map(|it| it.metadata.actions.get(&action));
        actions
            .filter(|it| has_marks(&it.input) || has_marks(&it.output))
            .collect()
    }

    fn used_by(self, uses: &str) -> Vec<&'a ActionDefinition> {
        let (skill, action) = uses.split_once('/').unwrap_or_default();
        self.actions(skill.split_once('@').map_or(skill, |(key, _)| key), action)
    }
}

impl SecretCollector {
    pub fn of<'a>(
        events: impl IntoIterator<Item = &'a RecordedEvent>,
        catalogue: &Catalogue,
    ) -> Self {
        let mut collector = Self::default();
        for event in events {
            collector.apply(event, catalogue);
        }
        collector
    }

    /// Starts on another aggregate, with the secrets found so far.
    pub fn adding_to(secrets: Secrets) -> Self {
        Self {
            secrets,
            is_borrowed: true,
            ..Self::default()
        }
    }

    /// Returns the version of the last event that was applied.
    pub const fn version(&self) -> u64 {
        self.version
    }

    pub fn is_empty(&self) -> bool {
        self.size() == 0
    }

    fn size(&self) -> usize {
        self.secrets.memory_size() + self.steps.len() + self.outputs.len()
    }

    /// Applies an event, and returns whether it added anything. Applying only those events gives the same secrets.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "other events can only repeat a secret"
    )]
    pub fn apply(&mut self, recorded: &RecordedEvent, catalogue: &Catalogue) -> bool {
        let workspace = recorded.subject.aggregate.workspace();
        let skills = Skills {
            catalogue,
            workspace,
        };
        let before = self.size();
        self.version = self.version.max(recorded.version());
        match &recorded.event {
            Event::IntentReceived(it) => {
                self.add_intent(&it.text, it.metadata.as_ref(), it.draft.as_ref(), skills);
            }
            Event::ScheduleCreated(it) => self.add_schedule(it, workspace, catalogue),
            Event::TaskOpened(it) => it
                .steps
                .iter()
                .flatten()
                .for_each(|step| self.add_declared(step, workspace, catalogue)),
            Event::TaskContinued(it) => it
                .steps
                .iter()
                .for_each(|step| self.add_declared(step, workspace, catalogue)),
            Event::TaskDeclared(it) => it
                .steps
                .iter()
                .for_each(|step| self.add_declared(step, workspace, catalogue)),
            Event::PlanDrafted(it) => self.add_draft(&it.draft, &Value::Null, skills),
            Event::PlanCompiled(it) => it
                .plan
                .steps
                .iter()
                .for_each(|step| self.add_planned(step, skills)),
            Event::PlanVerified(it) => {
                let labeled =
                    it.facts.steps.iter().filter(|(_, it)| {
                        it.labels.union(&it.bundle_labels).any(|it| it == "secret")
                    });
                self.outputs
                    .extend(labeled.map(|(id, _)| (id.clone(), String::new())));
            }
            Event::StepProposed(it) => self.add_inputs(&it.step_id, &it.inputs, skills),
            Event::StepCorrected(it) => self.add_inputs(&it.step_id, &it.inputs, skills),
            Event::StepCompleted(it) => self.add_output(&it.step_id, Some(&it.output), skills),
            Event::StepFailed(it) => {
                self.add_output(&it.step_id, it.polled.as_ref().map(|it| &it.output), skills);
            }
            Event::QuestionAnswered(it) => {
                if let Some(response) = &it.response {
                    self.secrets.add_credentials(response);
                }
            }
            Event::StepReported(it) => self.add_output(&it.step_id, it.output.as_ref(), skills),
            Event::StepResolved(it) => self.add_output(&it.step_id, it.output.as_ref(), skills),
            _ => {}
        }
        if !self.is_borrowed {
            self.add_personal(&recorded.event, skills);
        }
        self.size() > before
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "other events only repeat what a tool has reported"
    )]
    fn add_personal(&mut self, event: &Event, skills: Skills<'_>) {
        let is_personal = |step: &PlanStep| {
            let skill = skills.catalogue.skill(skills.workspace, &step.uses);
            skill.is_some_and(|it| it.metadata.personal_accounts)
        };
        let secrets = &mut self.secrets;
        match event {
            Event::PlanCompiled(it) if it.plan.steps.iter().any(is_personal) => {
                secrets.mask_personal_results();
                let inputs = it.plan.steps.iter().map(|it| &it.with);
                self.personal_outputs
                    .extend(inputs.flat_map(referenced_outputs));
            }
            Event::StepCompleted(it) => {
                for part in parts_of(&self.personal_outputs, &it.step_id, &it.output) {
                    secrets.add_personal(part);
                }
                for deviation in &it.deviations {
                    secrets.add_personal_message(&deviation.message);
                }
            }
            Event::StepFailed(it) if is_from_tool(it) => {
                secrets.add_personal_message(it.error_message.as_deref().unwrap_or_default());
            }
            Event::StepReported(it) => {
                secrets.add_personal_message(it.error.as_deref().unwrap_or_default());
            }
            Event::QuestionAsked(it) => {
                let message = it.request.get("message").and_then(Value::as_str);
                secrets.add_personal_message(message.unwrap_or_default());
            }
            _ => {}
        }
    }

    pub fn add_schedule(
        &mut self,
        schedule: &ScheduleCreated,
        workspace: &WorkspaceId,
        catalogue: &Catalogue,
    ) {
        let draft = schedule.draft.clone().map(Value::Object);
        self.add_intent(
            &schedule.text,
            schedule.metadata.as_ref(),
            draft.as_ref(),
            Skills {
                catalogue,
                workspace,
            },
        );
    }

    pub fn add_declared(
        &mut self,
        step: &DeclaredStep,
        workspace: &WorkspaceId,
        catalogue: &Catalogue,
    ) {
        let inputs = Value::from(step.with.clone());
        self.secrets.add_credentials(&inputs);
        for action in (Skills {
            catalogue,
            workspace,
        })
        .used_by(&step.uses)
        {
            self.secrets.add_marked(&action.input, &inputs);
        }
    }

    /// An intent is visible before its plan is compiled, and also if it never compiles.
    fn add_intent(
        &mut self,
        text: &str,
        metadata: Option<&Map<String, Value>>,
        draft: Option<&Value>,
        skills: Skills<'_>,
    ) {
        self.secrets.add_credentials_in(text);
        let params = metadata
            .and_then(|it| it.get("params"))
            .unwrap_or(&Value::Null);
        self.secrets.add_credentials(params);
        if let Some(draft) = draft {
            self.add_draft(draft, params, skills);
            if let Some(proposal) = metadata.and_then(|it| it.get(PROPOSAL_FIELD))
                && let Some(step) = draft.pointer("/steps/0")
            {
                self.add_proposed(proposal, step);
            }
        } else if !params.is_null() {
            for playbook in playbooks(text, metadata, skills) {
                self.secrets.add_marked(&playbook.params, params);
                self.add_draft(&playbook.draft, params, skills);
            }
        }
    }

    /// An in-process call proposes its own schema if the action is not installed, or does not mark its secrets yet.
    fn add_proposed(&mut self, proposal: &Value, step: &Value) {
        let uses = step["uses"].as_str().unwrap_or_default();
        let (_, action) = uses.split_once('/').unwrap_or_default();
        if let Some(schema) = proposal.pointer(&format!("/actions/{action}/input")) {
            self.secrets.add_marked(schema, &step["with"]);
        }
    }

    fn add_draft(&mut self, draft: &Value, params: &Value, skills: Skills<'_>) {
        self.secrets.add_credentials(draft);
        for step in draft["steps"].as_array().into_iter().flatten() {
            for call in [step, &step["compensate"]] {
                for action in skills.used_by(call["uses"].as_str().unwrap_or_default()) {
                    let list = fill(&step["forEach"], params, &Value::Null);
                    for item in list.as_array().into_iter().flatten().chain([&Value::Null]) {
                        self.secrets
                            .add_marked(&action.input, &fill(&call["with"], params, item));
                    }
                }
            }
        }
    }

    fn add_planned(&mut self, step: &PlanStep, skills: Skills<'_>) {
        self.secrets.add_credentials(&step.with);
        for action in skills.actions(step.uses.key.as_str(), step.action.as_str()) {
            self.steps
                .insert(step.id.clone(), (step.uses.clone(), step.action.clone()));
            for (name, value) in marked_fields(&action.input, &step.with) {
                self.secrets.add((name, value));
                self.outputs.extend(referenced_outputs(value));
            }
        }
    }

    fn add_inputs(&mut self, step: &StepId, inputs: &Value, skills: Skills<'_>) {
        self.secrets.add_credentials(inputs);
        for action in self.actions(step, skills) {
            for inputs in item_inputs(inputs).iter().chain([inputs]) {
                self.secrets.add_marked(&action.input, inputs);
            }
        }
    }

    fn add_output(&mut self, step: &StepId, output: Option<&Value>, skills: Skills<'_>) {
        let Some(output) = output else { return };
        self.secrets.add_credentials(output);
        for action in self.actions(step, skills) {
            self.secrets.add_marked(&action.output, output);
        }
        for part in parts_of(&self.outputs, step, output) {
            self.secrets.add(part);
        }
    }

    /// Returns the actions of a step that mark secrets. An item has the action of its batch.
    fn actions<'a>(&self, step: &StepId, skills: Skills<'a>) -> Vec<&'a ActionDefinition> {
        let found = self
            .steps
            .get(step)
            .or_else(|| self.steps.get(&template_of(step)?));
        found.map_or_else(Vec::new, |(pin, action)| {
            skills.actions(pin.key.as_str(), action.as_str())
        })
    }
}

/// Returns the step and the pointer of each output that the bindings in `inputs` read.
fn referenced_outputs(inputs: &Value) -> Vec<(StepId, String)> {
    let bindings: Vec<_> = binding::find(inputs)
        .into_iter()
        .flat_map(|it| it.binding)
        .collect();
    let mut outputs = Vec::new();
    for reference in bindings.iter().flat_map(Binding::references) {
        if let ReferenceTarget::Output { step, pointer, .. } = &reference.target {
            outputs.push((step.clone(), pointer.clone()));
        }
    }
    outputs
}

/// Returns the parts of a step's output that `pointers` select.
fn parts_of<'a>(
    pointers: &'a BTreeSet<(StepId, String)>,
    step: &'a StepId,
    output: &'a Value,
) -> impl Iterator<Item = Field<'a>> {
    let own = pointers
        .iter()
        .filter(move |(source, _)| source == step || Some(source) == template_of(step).as_ref());
    own.map(|(_, pointer)| {
        let name = pointer.rsplit('/').next().unwrap_or_default();
        (name, output.pointer(pointer).unwrap_or(&Value::Null))
    })
}

fn is_from_tool(failed: &StepFailed) -> bool {
    let is_own = OWN_ERRORS.iter().any(|it| it.as_str() == failed.error_code);
    !(is_own || failed.unsent || failed.unavailable.is_some())
}

/// Returns the planned step that a batch item or its compensation derives from.
fn template_of(step: &StepId) -> Option<StepId> {
    let item = step.as_str().trim_end_matches("-undo");
    let batch = ItemRef::parse(&item.parse().ok()?)?.batch;
    step.as_str().replacen(item, batch.as_str(), 1).parse().ok()
}

/// Returns the playbooks that an intent may have selected. Disabled skills count, so that disabling one unmasks nothing.
fn playbooks<'a>(
    text: &str,
    metadata: Option<&Map<String, Value>>,
    skills: Skills<'a>,
) -> Vec<&'a Playbook> {
    let named = metadata.and_then(|it| it.get("playbook")?.as_str()?.rsplit('/').next());
    let text = text.to_lowercase();
    let all = skills
        .catalogue
        .available_skills(skills.workspace)
        .flat_map(|it| &it.metadata.playbooks);
    all.filter(|(name, playbook)| named == Some(name) || playbook.is_triggered_by(&text))
        .map(|(_, it)| it)
        .collect()
}

/// Replaces references to parameters and to a list item by their values.
fn fill(template: &Value, params: &Value, item: &Value) -> Value {
    binding::substitute(BindingForms::All, template, |_, binding| {
        let mut values = binding
            .references()
            .filter_map(|it| match &it.target {
                ReferenceTarget::Param(pointer) => params.pointer(pointer).cloned(),
                ReferenceTarget::Item(pointer) => item.pointer(pointer).cloned(),
                ReferenceTarget::Output { .. } => None,
            })
            .peekable();
        values.peek()?;
        if matches!(binding, Binding::Text(_)) {
            Some(values.collect())
        } else {
            values.next()
        }
    })
}
