//! Responds to one request for a draft. The execution always gets a plan or a reason, so it never waits in vain.

use client::{api::Api, failure::Failure, retry::RetryLimits};
use contracts::{
    canonical::Digest,
    ids::ExecutionId,
    operations::{
        action::{self, ActionSummary},
        bounds::LIMIT_MAX,
        execution::{ExecutionRecord, GetOutput},
        plan::{CompileInput, CompileOutput, DECLINE_CHARS_MAX},
    },
    plan::Status,
    problem::Code,
    registry::OperationName,
    truncate,
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;

use crate::{
    model::Model,
    prompt::Prompt,
    reply::{self, Reply},
    selection,
    wire::{self, Allowance, Completion},
};

/// The number of compiler findings that the model is shown.
const FINDINGS_MAX: usize = 20;

/// Fails only if the control plane rejects the drafter's credential.
#[tracing::instrument(name = "draft", skip_all, fields(execution = %id))]
pub async fn respond(api: &Api, model: &Model, id: ExecutionId) -> Result<(), Failure> {
    match draft_or_decline(api, model, id).await {
        Err(failure) if is_fatal(&failure) => return Err(failure),
        Err(failure) if failure.has_code(Code::NotAwaitingDraft) => {
            tracing::info!("the execution no longer needs a draft");
        }
        Err(failure) => tracing::error!(
            reason = failure.chain(),
            "cannot respond to the request for a draft"
        ),
        Ok(()) => {}
    }
    Ok(())
}

fn is_fatal(failure: &Failure) -> bool {
    matches!(failure.status(), Some(401 | 403))
}

async fn draft_or_decline(api: &Api, model: &Model, id: ExecutionId) -> Result<(), Failure> {
    let Some((intent_id, execution)) = waiting(api, id)
        .await?
        .and_then(|it| Some((it.intent_id?, it)))
    else {
        return Ok(());
    };
    let mut input = CompileInput {
        execution_id: id,
        intent_id,
        planner_model: None,
        prompt_digest: None,
        draft: None,
        decline: None,
    };
    let reason = match draft(api, model, &execution, &mut input).await {
        Ok(None) => return Ok(()),
        Ok(Some(reason)) => reason,
        Err(failure) if is_fatal(&failure) || failure.has_code(Code::NotAwaitingDraft) => {
            return Err(failure);
        }
        Err(failure) => format!("the drafter failed: {failure}"),
    };
    input.draft = None;
    input.decline = Some(truncate::chars(&reason, DECLINE_CHARS_MAX));
    match call::<CompileOutput>(api, OperationName::PlanCompile, &input).await {
        Err(failure) if !failure.has_code(Code::PlanRejected) => return Err(failure),
        Err(_) | Ok(_) => tracing::info!("declined: `execution get` shows the reason"),
    }
    Ok(())
}

/// Returns the reason to decline, or `None` if nothing is left to do. Keeps the latest prompt's digest in `input`.
async fn draft(
    api: &Api,
    model: &Model,
    execution: &ExecutionRecord,
    input: &mut CompileInput,
) -> Result<Option<String>, Failure> {
    let settings = &model.settings;
    let id = execution.execution_id;
    let text = execution.text.as_deref().unwrap_or_default();
    let usable = usable_actions(api, id).await?.into_iter();
    let (replies, others): (Vec<_>, _) = usable.partition(ActionSummary::is_thread_reply);
    let mut actions = selection::relevant(text, others, settings.max_actions);
    if actions.is_empty() {
        return Ok(Some(
            "policy allows no action for this requester and text".to_owned(),
        ));
    }
    if execution.message.is_some() {
        actions.extend(replies);
    }
    let mut prompt = Prompt::new(
        text,
        execution.created_at,
        &actions,
        settings.instructions.as_deref(),
    );
    let mut errors = String::new();
    let mut allowance = Allowance::Standard;
    for attempt in 1..=settings.attempts {
        if attempt > 1 && waiting(api, id).await?.is_none() {
            return Ok(None);
        }
        let (parsed, written) = match complete(model, &prompt, &mut allowance, input).await {
            Ok(Completion::Text(written)) => (reply::parse(&written, &actions), written),
            Ok(Completion::Truncated) => (
                Err("the reply exceeded the token limit".to_owned()),
                String::new(),
            ),
            Ok(Completion::Refused(reason)) => (Ok(Reply::Decline(reason)), String::new()),
            Err(reason) => return Ok(Some(reason)),
        };
        errors = match parsed {
            Ok(Reply::Decline(reason)) => return Ok(Some(format!("the model declined: {reason}"))),
            Ok(Reply::Draft(draft)) => {
                input.draft = Some(draft);
                let Some(findings) = compile(api, input).await? else {
                    tracing::info!(attempt, "the draft compiled");
                    return Ok(None);
                };
                findings
            }
            Err(error) => error,
        };
        tracing::info!(attempt, "the model's reply was not accepted");
        prompt.add_feedback(&written, &errors);
    }
    Ok(Some(format!(
        "the model wrote no valid plan, so rephrase the request or provide a draft. Its last error: {errors}"
    )))
}

/// Requests a reply, and keeps the request's digest in `input`. A truncated reply is requested again with the extended
/// allowance, which later attempts keep if the endpoint accepts it.
async fn complete(
    model: &Model,
    prompt: &Prompt,
    allowance: &mut Allowance,
    input: &mut CompileInput,
) -> Result<Completion, String> {
    let settings = &model.settings;
    let body = wire::request_body(settings, prompt, *allowance);
    input.planner_model = Some(settings.model.clone());
    input.prompt_digest = Some(Digest::of(&body));
    let completion = model.complete(&body, *allowance).await?;
    let can_extend = *allowance == Allowance::Standard && !wire::has_own_output_limit(settings);
    if !can_extend || !matches!(completion, Completion::Truncated) {
        return Ok(completion);
    }
    tracing::info!("the reply reached the output limit, requesting it again with a higher one");
    let body = wire::request_body(settings, prompt, Allowance::Extended);
    let Ok(extended) = model.complete(&body, Allowance::Extended).await else {
        // The model's own limit may be lower. The error has been logged.
        return Ok(completion);
    };
    *allowance = Allowance::Extended;
    input.prompt_digest = Some(Digest::of(&body));
    Ok(extended)
}

/// Submits a draft. Returns its errors, or `None` if it compiled.
async fn compile(api: &Api, input: &CompileInput) -> Result<Option<String>, Failure> {
    match call::<CompileOutput>(api, OperationName::PlanCompile, input).await {
        Ok(_) => Ok(None),
        Err(Failure::Rejected(rejection)) if !rejection.findings.is_empty() => {
            let findings = rejection
                .findings
                .iter()
                .take(FINDINGS_MAX)
                .map(|it| format!("`{}`: {}", it.path, it.message));
            Ok(Some(findings.collect::<Vec<_>>().join("; ")))
        }
        Err(failure) => Err(failure),
    }
}

/// Returns the execution if it is waiting for a draft.
async fn waiting(api: &Api, id: ExecutionId) -> Result<Option<ExecutionRecord>, Failure> {
    let output: GetOutput = call(
        api,
        OperationName::ExecutionGet,
        &json!({ "executionId": id }),
    )
    .await?;
    Ok(Some(output.execution).filter(|it| it.status == Status::AwaitingDraft))
}

async fn usable_actions(api: &Api, id: ExecutionId) -> Result<Vec<ActionSummary>, Failure> {
    // The control plane evaluates policy for one query of a principal at a time.
    static LISTING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let _turn = LISTING.lock().await;
    let mut input = action::ListInput {
        omit_denied: None,
        ask_all_servers: None,
        for_execution: Some(id),
        limit: Some(LIMIT_MAX),
        text: None,
        skill_key: None,
        cursor: None,
        at_least: None,
    };
    let mut actions = Vec::new();
    loop {
        let page: action::ListOutput = call(api, OperationName::ActionList, &input).await?;
        actions.extend(page.items);
        input.cursor = page.next_cursor;
        if input.cursor.is_none() {
            return Ok(actions);
        }
    }
}

/// Calls an operation until the control plane responds. Sending the same draft again is harmless.
async fn call<O: DeserializeOwned>(
    api: &Api,
    operation: OperationName,
    input: &impl Serialize,
) -> Result<O, Failure> {
    let report = |failure: &Failure, _| {
        tracing::warn!(
            reason = failure.chain(),
            "transient error from the control plane, will retry"
        );
    };
    api.query_with_retries(operation, input, RetryLimits::FOREVER, report)
        .await
}
