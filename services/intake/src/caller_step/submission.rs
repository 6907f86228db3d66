//! Validates a `call.authorize` request, and builds its intent.

use std::time::Duration;

use compiler::{
    binding,
    input::one_finding,
    schema::{self, findings::INVALID_VALUE},
    skills::EntryPoint,
};
use contracts::{
    bundle::HookSettings,
    canonical::Digest,
    confirmation::{Confirmation, ConfirmationMethod, PREFIX_CHARS_MAX},
    facts::facts_digest,
    ids::StepId,
    manifest::ActionDefinition,
    operations::{
        call::{
            AuthorizeInput, CALL_FIELD, PROPOSAL_FIELD, Proposal, REPEAT_FIELD, TOKEN_CHARS_MAX,
            TOKEN_CHARS_MIN,
        },
        intent::{CALL_STEP, CALLER_CHANNEL, Join, call_text},
    },
    plan::{Mode, Start},
    problem::{Code, Problem},
};
use domain::execution::{ExecutionState, intake::Submission};
use masking::Secrets;
use policy::effect::{Purpose, is_repeatable};
use serde_json::{Map, Value, json};

use crate::{call::Call, outcome::parse_wait};

pub(super) struct CallRequest {
    pub submission: Submission,
    pub join: Join,
    pub token_hash: Digest,
    pub call_digest: Option<Digest>,
    /// The same digest, if the call may have been requested before.
    pub resumed: Option<Digest>,
    /// Whether the caller will act on the decision, rather than only check it.
    pub claims: bool,
    pub wait: Duration,
    /// The settings that every response repeats.
    pub hook: Option<HookSettings>,
}

impl CallRequest {
    pub async fn new(call: &Call<'_>, input: &AuthorizeInput) -> Result<Self, Problem> {
        let invalid = |path, message| Err(one_finding(path, INVALID_VALUE, message));
        if !(TOKEN_CHARS_MIN..=TOKEN_CHARS_MAX).contains(&input.token.chars().count()) {
            return invalid(
                "/token",
                format!("must have {TOKEN_CHARS_MIN} to {TOKEN_CHARS_MAX} random characters"),
            );
        }
        if let Some(confirmation) = &input.confirmation {
            check_confirmation(call, confirmation)?;
        }
        let call_digest = input.call_id.as_ref().map(|it| Digest::of(it.as_bytes()));
        let resumes = input.resume == Some(true);
        if resumes && call_digest.is_none() {
            return invalid(
                "/resume",
                "requires `callId`: specify the ID of the paused call".to_owned(),
            );
        }
        let wait = parse_wait(input.wait_ms)?;
        let catalogue = call.catalogue().await?;
        let skill = catalogue.resolve(&call.principal.workspace, &input.skill_key, None);
        if skill.is_some_and(|it| it.entry_point != EntryPoint::Caller) {
            let message =
                "this skill does not run in its caller: use `intent.submit`, or another skill key";
            return invalid("/skillKey", message.to_owned());
        }
        let policy = catalogue.active_policy(&call.principal.workspace);
        if let Some(file) = &input.policy_file
            && !policy.is_some_and(|it| it.bundle.policies.contains_key(file))
        {
            let message = format!(
                "the active policy bundle has no file `{file:.100}`: an administrator must add it"
            );
            return invalid("/policyFile", message);
        }
        let hook = match (&input.policy_file, policy) {
            (Some(_), Some(policy)) => policy.bundle.hook.clone(),
            (None, _) | (_, None) => None,
        };
        let action = skill.and_then(|it| it.metadata.actions.get(&input.action));
        let purpose = Purpose {
            effect: action.map(|it| it.effect),
            is_compensation: false,
            allows_repeat: input.repeat == Some(true),
        };
        let uses = format!("{}/{}", input.skill_key, input.action);
        let inputs = Value::Object(input.inputs.clone());
        let proposal = input
            .proposal
            .as_ref()
            .filter(|it| is_needed(it, input, action, &inputs));
        let proposal = proposal.map(|it| (PROPOSAL_FIELD.to_owned(), json!(it)));
        let repeat = (input.repeat == Some(true)).then(|| (REPEAT_FIELD.to_owned(), json!(true)));
        let identity = call_digest.map(|it| (CALL_FIELD.to_owned(), json!(it.to_string())));
        let metadata: Map<_, _> = proposal.into_iter().chain(repeat).chain(identity).collect();
        Ok(Self {
            submission: Submission {
                actor: call.actor().clone(),
                channel_key: Some(CALLER_CHANNEL.to_owned()),
                text: call_text(&uses),
                metadata: Some(metadata).filter(|it| !it.is_empty()),
                draft: Some(
                    json!({ "steps": [{ "id": CALL_STEP, "uses": uses, "with": binding::escape_data(&inputs) }] }),
                ),
                start: Start::default(),
                mode: Mode::default(),
                deadline_at: None,
                repeats: None,
                epoch: None,
                request_id: None,
                local_client: None,
                local_environment: None,
                cloud_event: None,
                confirmation: input.confirmation.clone(),
                schedule: None,
            },
            join: if is_repeatable(purpose) {
                Join::IfNotStarted
            } else {
                Join::Always
            },
            token_hash: Digest::of(input.token.as_bytes()),
            call_digest,
            resumed: if resumes { call_digest } else { None },
            claims: input.claim != Some(false),
            wait,
            hook,
        })
    }

    /// Returns whether the execution was submitted for the same action and inputs.
    pub fn is_for(&self, execution: &ExecutionState) -> bool {
        facts_digest(&execution.intent.draft) == facts_digest(&self.submission.draft)
    }
}

fn check_confirmation(call: &Call<'_>, confirmation: &Confirmation) -> Result<(), Problem> {
    let invalid = |path, message| Err(one_finding(path, INVALID_VALUE, message));
    if call.actor().task.is_none() {
        let message = "only a task's host can report a confirmation: use a token from `task.open`";
        return invalid("/confirmation", message.to_owned());
    }
    if confirmation.method.channel().is_some() {
        let message =
            "only `task.open` can select this method: use `prompt`, `command` or `always`";
        return invalid("/confirmation/method", message.to_owned());
    }
    let Some(prefix) = &confirmation.prefix else {
        return Ok(());
    };
    if confirmation.method != ConfirmationMethod::Always {
        let message = "applies only to the method `always`: omit it";
        return invalid("/confirmation/prefix", message.to_owned());
    }
    if prefix.chars().count() > PREFIX_CHARS_MAX {
        let message = format!("must have at most {PREFIX_CHARS_MAX} characters");
        return invalid("/confirmation/prefix", message);
    }
    Ok(())
}

/// Returns whether the call can succeed only after the proposal is installed, or needs it to mask a secret.
fn is_needed(
    proposal: &Proposal,
    input: &AuthorizeInput,
    installed: Option<&ActionDefinition>,
    inputs: &Value,
) -> bool {
    proposal.actions.get(&input.action).is_some_and(|proposed| {
        installed.is_none_or(|it| {
            it.input != proposed.input
                && (marks_more(&proposed.input, &it.input, inputs)
                    || schema::validate_instance(&it.input, inputs)
                        .is_ok_and(|found| !found.is_empty()))
        })
    })
}

/// Returns whether the proposed schema marks a secret in the inputs that the installed one does not.
fn marks_more(proposed: &Value, installed: &Value, inputs: &Value) -> bool {
    let mut secrets = Secrets::default();
    secrets.add_marked(installed, inputs);
    let known = secrets.memory_size();
    secrets.add_marked(proposed, inputs);
    secrets.memory_size() > known
}

pub(super) fn has_proposal(execution: &ExecutionState) -> bool {
    let metadata = execution.intent.metadata.as_ref();
    metadata.is_some_and(|it| it.contains_key(PROPOSAL_FIELD))
}

/// Returns the ID of a call's only step.
pub(super) fn step_id() -> Result<StepId, Problem> {
    CALL_STEP.parse().map_err(|_| Problem::of(Code::Internal))
}
