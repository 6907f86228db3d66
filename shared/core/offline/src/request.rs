//! A request as an author writes it.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{bail, ensure};
use compiler::batch::size_bound;
use contracts::{
    batch::ItemRef,
    facts::{Actor, ActorType},
    ids::{PrincipalId, StepId, TaskId, uuid_v5},
    plan::{Mode, Plan, PlanStep, Start},
    registry::Role,
    task::TaskScope,
    time::Timestamp,
};
use domain::execution::intake::Submission;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The ID of the only step of a request with `uses`.
const CALL_STEP: &str = "call";

/// An intent, and the results that its steps would return.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
pub struct Request {
    /// The action of a single call, such as `acme.payments/refund`.
    pub uses: Option<String>,
    /// The inputs of the call.
    pub with: Option<Map<String, Value>>,
    /// The output of the call.
    pub output: Option<Value>,
    /// A draft, instead of a single call.
    pub draft: Option<Map<String, Value>>,
    /// The file of a draft, relative to the file of cases.
    #[serde(rename = "draftFile")]
    pub draft_file: Option<std::path::PathBuf>,
    /// A playbook, instead of a single call.
    pub playbook: Option<String>,
    /// The parameters of the playbook.
    pub params: Option<Map<String, Value>>,
    /// The outputs of the steps of a draft or playbook, by step ID. The entry of a batch applies to each item without its own.
    #[serde(default)]
    pub outputs: BTreeMap<StepId, Value>,
    /// The steps that fail, each with its error code.
    #[serde(default)]
    pub failures: BTreeMap<StepId, String>,
    /// The intent's text.
    pub text: Option<String>,
    pub actor: Option<Requester>,
    pub channel: Option<String>,
    /// The time of the request.
    pub at: Option<Timestamp>,
}

/// The principal that submits a request.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Requester {
    /// Defaults to `submitter`.
    pub id: Option<PrincipalId>,
    /// Defaults to `user`.
    #[serde(rename = "type")]
    pub kind: Option<ActorType>,
    /// Grants in addition to those of the role `submitter`, or of the role `agent` for an agent.
    #[serde(default)]
    pub grants: BTreeSet<String>,
    /// The channel that acts for the requester, or the person who runs an agent.
    #[serde(skip)]
    pub via: Option<PrincipalId>,
}

impl Requester {
    pub(crate) fn into_actor(self) -> anyhow::Result<Actor> {
        let kind = self.kind.unwrap_or(ActorType::User);
        let role = if kind == ActorType::Agent {
            Role::Agent
        } else {
            Role::Submitter
        };
        let task = (kind == ActorType::Agent && self.via.is_some()).then(|| TaskScope {
            id: TaskId::of(uuid_v5(&uuid::Uuid::nil(), b"offline")),
            subtask: None,
        });
        Ok(Actor {
            kind,
            id: self.id.map_or_else(|| "submitter".parse(), Ok)?,
            grants: role
                .grants_for(kind)
                .map(|it| it.as_str().to_owned())
                .chain(self.grants)
                .collect(),
            via: self.via,
            name_since: None,
            client: None,
            task,
        })
    }
}

impl Request {
    pub(crate) fn submission(&self) -> anyhow::Result<Submission> {
        ensure!(
            self.uses.is_some() || (self.with.is_none() && self.output.is_none()),
            "`with` and `output` require `uses`"
        );
        let draft = match (&self.uses, &self.draft, &self.playbook) {
            (Some(uses), None, None) => {
                let with = self.with.clone().unwrap_or_default();
                Some(json!({ "steps": [{ "id": CALL_STEP, "uses": uses, "with": with }] }))
            }
            (None, Some(draft), None) => Some(Value::Object(draft.clone())),
            (None, None, _) => None,
            _ => bail!("specify only one of `uses`, `draft` and `playbook`"),
        };
        ensure!(
            draft.is_none() || self.params.is_none(),
            "only a playbook takes parameters: remove them"
        );
        let playbook = self
            .playbook
            .as_ref()
            .map(|it| ("playbook".to_owned(), json!(it)));
        let params = self
            .params
            .as_ref()
            .map(|it| ("params".to_owned(), json!(it)));
        Ok(Submission {
            actor: self.actor.clone().unwrap_or_default().into_actor()?,
            channel_key: self.channel.clone(),
            text: self.text.clone().unwrap_or_default(),
            metadata: Some(playbook.into_iter().chain(params).collect()),
            draft,
            start: Start::Auto,
            mode: Mode::Autonomous,
            deadline_at: None,
            confirmation: None,
            schedule: None,
            repeats: None,
            epoch: None,
            request_id: None,
            local_client: None,
            local_environment: None,
            cloud_event: None,
        })
    }

    pub(crate) fn output_of(&self, step: &PlanStep) -> Option<&Value> {
        self.output.as_ref().or_else(|| sample(&self.outputs, step))
    }

    pub(crate) fn failure_of(&self, step: &PlanStep) -> Option<&String> {
        sample(&self.failures, step)
    }

    /// Checks that every sample belongs to a step or a batch item of the plan.
    pub(crate) fn check_samples(&self, plan: &Plan) -> anyhow::Result<()> {
        for id in self.outputs.keys().chain(self.failures.keys()) {
            let is_item = ItemRef::parse(id).is_some_and(|item| {
                plan.step(&item.batch)
                    .and_then(|it| it.batch.as_ref())
                    .is_some_and(|it| item.index < size_bound(it))
            });
            ensure!(
                plan.step(id).is_some() || is_item,
                "there is a sample for `{id}`, but the plan has no such step"
            );
        }
        Ok(())
    }
}

fn sample<'a, T>(samples: &'a BTreeMap<StepId, T>, step: &PlanStep) -> Option<&'a T> {
    samples
        .get(&step.id)
        .or_else(|| samples.get(&step.item.as_ref()?.batch))
}
