//! Builds the response to a call: the tool's own result, or the reason why there is none.

mod plan;

use bridge::mcp::native::NativeResult;
use contracts::{
    canonical::decimal,
    events::{executor::FailureCode, intake::Resolution},
    operations::{
        execution::{Corrected, Failure, GetOutput, Resolved, StepStatus, StepSummary},
        explanation::{Explained, Standing},
        trace::StepValues,
    },
    plan::{Finding, Status},
    truncate,
};
use rmcp::{
    ErrorData,
    model::{CallToolResult, ContentBlock},
};
use serde_json::{Map, Value, json};

use self::plan::{partial_advice, summary};

/// The location of a call's arguments in its plan.
const ARGUMENTS: &str = "/steps/0/with";

/// The field of a result's `_meta` that describes its execution.
const EXECUTION: &str = "control-plane/execution";

/// The maximum length of the corrected arguments quoted in a result.
const CORRECTION_CHARS_MAX: usize = 4000;

/// Whether the response reuses the execution of an earlier, identical request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Replay {
    No,
    Yes,
    /// The execution is reused, but the caller has made other changes since it finished and may want the effect to
    /// be repeated.
    Stale,
}

/// The data needed to build a response about one execution.
pub struct Response<'a> {
    pub output: &'a GetOutput,
    pub console_url: &'a str,
    pub replay: Replay,
    /// True if the tool has an output schema. Clients then reject a successful result without structured content,
    /// so such results are marked as errors.
    pub has_output_schema: bool,
}

impl<'a> Response<'a> {
    /// Creates the response for an execution that was requested by ID.
    pub const fn by_id(output: &'a GetOutput, console_url: &'a str) -> Self {
        Self {
            output,
            console_url,
            replay: Replay::No,
            has_output_schema: false,
        }
    }

    /// Returns the execution's state and its outputs so far.
    pub fn status_result(&self) -> CallToolResult {
        let is_failed = matches!(
            self.output.execution.status,
            Status::Failed | Status::Rejected
        );
        let mut result = if is_failed {
            failure_result(self.output)
        } else {
            structured(summary(self.output))
        };
        result.content.extend(self.notes());
        self.with_meta(result)
    }

    /// Returns the tool's result. An `Err` is a protocol error that the imported MCP server returned.
    pub fn tool_result(&self) -> Result<CallToolResult, ErrorData> {
        let is_finished = self.output.execution.status.is_terminal();
        let mut result = if is_finished {
            finished_result(self.output).map_err(|mut error| {
                if let Some(note) = tool_error_note(self.output) {
                    error.message = format!("{}\n{note}", error.message).into();
                }
                error
            })?
        } else {
            let mut pending =
                CallToolResult::success(vec![ContentBlock::text(self.describe_pending())]);
            pending.is_error = Some(self.has_output_schema);
            pending
        };
        let id = self.output.execution.execution_id;
        let at = self.output.execution.updated_at;
        match self.replay {
            Replay::Yes if is_partial(self.output) => result.content.push(ContentBlock::text(
                "Note from the control plane: this is the replayed result of an identical earlier plan. Nothing \
                 was run again.",
            )),
            Replay::Yes if is_finished && !is_outcome_unknown(self.output) => {
                result.content.push(ContentBlock::text(format!(
                    "Note from the control plane: this is the replayed result of an identical earlier call \
                     (execution {id}, finished at {at}). The tool was NOT called again, so later changes are not \
                     reflected. Repeat the call only if the user wants a second effect, with a new `_callId` if it has one."
                )));
            }
            Replay::Stale => {
                let note = format!(
                    "NOT EXECUTED AGAIN: an identical earlier call succeeded at {at} (execution {id}), and you had \
                     not collected its result, which follows. You have made other changes since. If you only \
                     wanted that result, do nothing more. To run the tool a second time, repeat the call."
                );
                result.content.insert(0, ContentBlock::text(note));
                result.is_error = Some(true);
result.structured_content = None;
            }
            Replay::Yes if !is_finished => result.content.push(ContentBlock::text(
                "Note from the control plane: this request joined an identical pending call, which runs only ONCE, \
                 possibly before calls that you made in between. If you need the effect again after those, wait for \
                 all results, and then repeat the call.",
            )),
            Replay::No | Replay::Yes => {}
        }
        if self.has_output_schema && has_omitted_output(self.output) {
            result.is_error = Some(true);
            result.structured_content = None;
            let note = "SUCCEEDED WITHOUT OUTPUT: the call took effect, but its response was lost. Do not repeat it.";
            result.content.insert(0, ContentBlock::text(note));
        }
        result.content.extend(self.notes());
        Ok(self.with_meta(result))
    }

    /// Returns the result of a cancellation request. It reports a successful cancellation only if the execution
    /// finished without any effect.
    pub fn cancel_result(&self) -> Result<CallToolResult, ErrorData> {
        let record = &self.output.execution;
        let has_run = |step: &StepSummary| {
            step.may_have_been_done.is_some()
                || step.earlier_effects.is_some()
                || matches!(step.status, StepStatus::Completed | StepStatus::Compensated)
        };
        let is_restored = record.failure.as_ref().is_some_and(is_by_restore);
        if is_cancelled(self.output) && !is_restored && !record.steps.iter().flatten().any(has_run)
        {
            let text = format!(
                "Execution {} was cancelled. Nothing was executed.",
                record.execution_id
            );
            return Ok(self.with_meta(CallToolResult::success(vec![ContentBlock::text(text)])));
        }
        self.tool_result()
    }

    /// Returns the result of cancelling an execution that has already ended with an unknown outcome.
    pub fn acknowledgment(&self) -> CallToolResult {
        let text = "The unknown outcome is acknowledged. An identical call is now a new call. If it is a payment, a \
                    message or irreversible, it waits for a person's approval.";
        self.with_meta(CallToolResult::success(vec![ContentBlock::text(text)]))
    }

    /// Returns notes on what a finished execution's output does not show.
    fn notes(&self) -> impl Iterator<Item = ContentBlock> {
        let record = &self.output.execution;
        let steps = if record.status.is_terminal() {
            record.steps.as_deref().unwrap_or_default()
        } else {
            &[]
        };
        let notes = steps.iter().flat_map(|step| {
            [
                self.correction(step),
                resolution_note(step),
                repetition_note(step),
                partial_note(step),
            ]
        });
        let notes = notes.chain([
            late_cancellation_note(self.output),
            tool_error_note(self.output),
        ]);
        notes.flatten().map(ContentBlock::text)
    }

    fn with_meta(&self, mut result: CallToolResult) -> CallToolResult {
        let meta = result.meta.get_or_insert_default();
        meta.0.insert(EXECUTION.to_owned(), self.meta());
        result
    }

    /// Returns the output of a prompt or resource action. These requests can report a problem only as a protocol
    /// error.
    pub fn output(&self) -> Result<Value, ErrorData> {
        let values = call_values(self.output);
        if let Some(output) = values.and_then(|values| values.output.clone()) {
            return Ok(output);
        }
        if let Some(NativeResult::Error(error)) = native_result(self.output) {
            return Err(error);
        }
        let message = if self.output.execution.status.is_terminal() {
            describe_failure(self.output)
        } else {
            let link = self.link();
            let state = describe_state(self.output);
            format!("Not available yet. {state}\n{link}\nRepeat this request later.")
        };
        let data = json!({ EXECUTION: self.meta() });
        let failure = self.output.execution.failure.as_ref();
        if failure.is_some_and(|failure| failure.code == "compile") {
            return Err(ErrorData::invalid_params(message, Some(data)));
        }
        Err(ErrorData::internal_error(message, Some(data)))
    }

    /// Returns a note about corrected arguments. Without it, the model would assume that the result is for the
    /// arguments it sent.
    fn correction(&self, step: &StepSummary) -> Option<String> {
        let Corrected { by, reason, .. } = step.corrected.as_ref()?;
        let mut values = self.output.values.iter().flatten();
        let inputs = values
            .find(|it| it.step_id == step.id)?
            .inputs
            .as_ref()?
            .to_string();
        let inputs = decimal::untag(&inputs);
        let shown = truncate::with_ellipsis(&inputs, CORRECTION_CHARS_MAX);
        Some(format!(
            "Note from the control plane: `{by}` changed the arguments of step `{}` to {shown}. Reason: \
             {reason}",
            step.id
        ))
    }

    fn describe_pending(&self) -> String {
        let id = self.output.execution.execution_id;
        let mut steps = self.output.execution.steps.iter().flatten();
        let has_started = |step: &StepSummary| {
            step.may_have_been_done.is_some()
                || (step.attempts > 0 && step.status != StepStatus::RetryWait)
        };
        let headline = if self.output.execution.is_restored == Some(true) {
            "OUTCOME NOT KNOWN YET (it may have run before the control plane was restored from a backup)"
        } else if steps.any(has_started) {
            "NOT FINISHED YET"
        } else {
            "NOT EXECUTED YET"
        };
        format!(
            "{headline}. {}\n{}\nIt continues automatically: do not repeat it, and make no call that depends on it yet. Get \
             its result from `wait_for_result` with {{\"executionId\": \"{id}\"}}; if it stays pending, give the user the link.",
            describe_wait(self.output),
            self.link()
        )
    }

    fn link(&self) -> String {
        if let Some(url) = self.connect_url() {
            return format!(
                "Show the user this link now, so that they can connect their account: {url}"
            );
        }
        match self.approval_url() {
            Some(url) => format!("Approval link: {url}"),
            None => format!("Status link: {}", self.url()),
        }
    }

    fn url(&self) -> String {
        let id = self.output.execution.execution_id;
        format!("{}/executions/{id}", self.console_url)
    }

    /// Returns the page on which the user connects the account that the call waits for.
    pub(crate) fn connect_url(&self) -> Option<String> {
        let id = self.output.execution.execution_id;
        awaits_connection(self.output)
            .then(|| format!("{}/accounts?execution={id}", self.console_url))
    }

    fn approval_url(&self) -> Option<String> {
        let is_awaited = reasons(self.output).any(|it| it.kind == Standing::Approval);
        is_awaited.then(|| self.url())
    }

    fn meta(&self) -> Value {
        let mut meta = Map::new();
        meta.insert("id".to_owned(), json!(self.output.execution.execution_id));
        let status = if self.replay == Replay::Stale {
            "stale"
        } else {
            status(self.output)
        };
        meta.insert("status".to_owned(), json!(status));
        if self.replay != Replay::No {
            meta.insert("replayed".to_owned(), json!(true));
        }
        if let Some(url) = self.approval_url() {
            meta.insert("approvalUrl".to_owned(), json!(url));
        }
        if let Some(url) = self.connect_url() {
            meta.insert("connectUrl".to_owned(), json!(url));
        }
        Value::Object(meta)
    }
}

/// Returns a note about a manual resolution. Without it, the model would mistake an operator's statement for the
/// tool's response.
fn resolution_note(step: &StepSummary) -> Option<String> {
    let resolved = step.resolved.as_ref();
    let Resolved { by, reason, .. } = resolved.filter(|it| it.resolution == Resolution::Done)?;
    Some(format!(
        "Note from the control plane: `{by}` confirmed that step `{}` took effect. Its output comes from them, \
         not from the tool. Reason: {reason}",
        step.id
    ))
}

/// Returns a note about a repeated write. An idempotent tool may report "nothing to do" for its own earlier effect.
fn repetition_note(step: &StepSummary) -> Option<String> {
    step.is_repeated_write().then(|| {
        format!(
            "Note from the control plane: step `{}` was repeated after an attempt with an unknown outcome. The \
             earlier attempt may have made the change, even if this result reports none.",
            step.id
        )
    })
}

/// Returns a note about work that was not done, although the plan may have completed.
fn partial_note(step: &StepSummary) -> Option<String> {
    let dropped = step.batch.iter().flat_map(|it| &it.dropped);
    let dropped = dropped.map(|it| {
        format!(
            "`{}` was NOT executed, because `{}` rejected it: {}",
            it.step_id, it.by, it.reason
        )
    });

    let failed = if step.is_isolated_failure()
        && let Some(code) = &step.error_code
    {
        Some(format!(
            "step `{}` FAILED with `{code}`: {}",
            step.id,
            step.error_message.as_deref().unwrap_or("no message")
        ))
    } else {
        None
    };
    let notes = dropped
        .chain(failed)
        .reduce(|all, it| format!("{all}; {it}"))?;
    Some(format!("Note from the control plane: {notes}"))
}

/// Returns a note about a call that completed although it was cancelled.
fn late_cancellation_note(output: &GetOutput) -> Option<String> {
    let has_output = call_values(output).is_some_and(|values| values.output.is_some());
    (has_output && is_cancelled(output)).then(|| {
        "Note from the control plane: this call was cancelled too late to stop it. The tool completed, and the \
         execution is recorded as cancelled."
            .to_owned()
    })
}

/// Returns a note about a tool's error that may have followed its effect. A model would otherwise simply try again.
fn tool_error_note(output: &GetOutput) -> Option<String> {
    let record = &output.execution;
    let is_due = record.status.is_terminal()
        && record.may_have_been_done.is_some()
        && !is_outcome_unknown(output);
    is_due.then(|| {
        "Note from the control plane: OUTCOME UNKNOWN. The tool reported an error, but the call may have taken effect. \
         Tell the user. For 24 hours, the same call waits for a person's approval."
            .to_owned()
    })
}

fn is_cancelled(output: &GetOutput) -> bool {
    let failure = output.execution.failure.as_ref();
    failure.is_some_and(|it| it.code == FailureCode::Cancelled.as_str())
}

fn is_by_restore(failure: &Failure) -> bool {
    // Records from earlier releases have only the message.
    failure.by_restore.unwrap_or_else(|| {
        let message = failure.message.as_deref();
        message.is_some_and(|it| it.contains(contracts::wording::CANCELLED_BY_RESTORE))
    })
}

/// Returns whether an operator confirmed the effect of a call without supplying its output.
fn has_omitted_output(output: &GetOutput) -> bool {
    let mut steps = output.execution.steps.iter().flatten();
    let value = call_values(output).and_then(|values| values.output.as_ref());
    value == Some(&json!({})) && steps.any(|step| resolution_note(step).is_some())
}

/// Returns true if a step may have taken effect although the tool never responded. An error from the tool counts as
/// a response, because the caller then knows as much as it would after a direct call.
pub fn is_outcome_unknown(output: &GetOutput) -> bool {
    let mut steps = output.execution.steps.iter().flatten();
    steps.any(|step| {
        let mut values = output.values.iter().flatten();
        let has_response = values.any(|it| it.step_id == step.id && it.native.is_some());
        let unknown_outcome = step.may_have_been_done.as_ref();
        unknown_outcome.is_some_and(|unknown_outcome| {
            !has_response || unknown_outcome.attempts != [step.attempts]
        })
    })
}

/// Returns true if a plan failed after completing some steps, which resubmitting it would repeat.
pub fn is_partial(output: &GetOutput) -> bool {
    let mut steps = output.execution.steps.iter().flatten();
    output.execution.status == Status::Failed
        && call_values(output).is_none()
        && steps.any(StepSummary::has_lasting_effect)
}

/// Returns the explanations of an execution's state.
pub fn reasons(output: &GetOutput) -> impl Iterator<Item = &Explained> {
    output.explanation.iter().flatten()
}

pub(crate) fn awaits_connection(output: &GetOutput) -> bool {
    reasons(output).any(|it| it.kind == Standing::Connection)
}

pub fn error(message: impl Into<String>) -> CallToolResult {
    CallToolResult::error(vec![ContentBlock::text(message)])
}

/// Returns a result with structured content and the same JSON as text.
pub(crate) fn structured(value: Value) -> CallToolResult {
    let text = ContentBlock::text(decimal::untag(&value.to_string()));
    let mut result = CallToolResult::success(vec![text]);
    result.structured_content = Some(value);
    result
}

/// Returns the result of an execution that did not complete, including the outputs of any completed steps.
fn failure_result(output: &GetOutput) -> CallToolResult {
    let mut result = error(describe_failure(output));
    if output.values.iter().flatten().any(|it| it.output.is_some()) {
        result.content.extend(structured(summary(output)).content);
    }
    result
}

/// Explains why an execution did not complete, in terms that a model can act on.
fn describe_failure(output: &GetOutput) -> String {
    let record = &output.execution;
    let findings: Vec<&Finding> = record.findings.iter().flatten().collect();
    let mut lines: Vec<String> = Vec::new();
    if is_outcome_unknown(output) {
        lines.push(format!(
            "OUTCOME UNKNOWN: the call may or may not have taken effect. Unless the tool has responded, it MAY STILL BE RUNNING, and its \
             effect can also appear after you have checked. Do not try another way: tell the user. For 24 hours, \
             an identical call returns this message unless the execution has been resolved or cancelled. Only if you know \
             that the tool has stopped and that nothing happened, {}",
            if is_partial(output) {
                "submit only the missing steps, including any that were rolled back: this plan has completed steps."
            } else {
                "call `cancel_execution` with this id, and then repeat the call."
            }
        ));
        lines.push(describe_state(output));
    } else if findings.is_empty() {
        lines.push(describe_state(output));
        lines.extend(partial_advice(output).map(str::to_owned));
    } else {
        lines.push("Nothing was executed because of these errors:".to_owned());
        // Strip the step prefix from paths, because the caller of a single tool is not aware of steps.
        lines.extend(findings.iter().map(|finding| {
            let path = finding.path.strip_prefix(ARGUMENTS);
            let path = path.map(|path| path.strip_prefix("/$literal").unwrap_or(path));
            match path.unwrap_or(&finding.path) {
                "" => format!("- {} ({})", finding.message, finding.code),
                path => format!("- `{path}`: {} ({})", finding.message, finding.code),
            }
        }));
    }
    lines.push(format!("Execution id: {}", record.execution_id));
    lines.join("\n")
}

fn describe_state(output: &GetOutput) -> String {
    // The explanation of a failure already covers unknown outcomes.
    let is_failed = output.execution.status == Status::Failed;
    let reasons = reasons(output).filter(|it| !(is_failed && it.kind == Standing::InDoubt));
    let sentences: Vec<&str> = reasons.map(|it| it.text.as_str()).collect();
    sentences.join(" ")
}

/// Describes why a call is pending. Its agent knows of no steps, and has no use for the times.
fn describe_wait(output: &GetOutput) -> String {
    let mut text = describe_state(output);
    for reason in reasons(output).filter(|it| it.kind == Standing::Approval) {
        let times = [
            reason.since.map(|it| format!(" since {it}")),
            reason.until.map(|it| format!(" (until {it})")),
        ];
        for time in times.into_iter().flatten() {
            text = text.replace(&time, "");
        }
    }
    let step = format!("Step `{}`", contracts::operations::intent::CALL_STEP);
    text.replace(&step, "The call")
}

/// Returns the result of a finished execution. If the step completed, its output is returned even if the run was
/// cancelled.
fn finished_result(output: &GetOutput) -> Result<CallToolResult, ErrorData> {
    let value = call_values(output).and_then(|values| values.output.as_ref());
    match (native_result(output), value) {
        (Some(NativeResult::Result(result)), _) => Ok(*result),
        (Some(NativeResult::Error(error)), _) => Err(error),
        (None, Some(value)) => Ok(structured(value.clone())),
        (None, None) if output.execution.status == Status::Completed => {
            Ok(structured(summary(output)))
        }
        (None, None) => Ok(failure_result(output)),
    }
}

/// Returns the inputs and output of the only step, if the execution is a single action call.
fn call_values(output: &GetOutput) -> Option<&StepValues> {
    let steps = output.execution.steps.as_ref()?;
    let mut values = output.values.iter().flatten();
    values.find(|it| {
        steps.len() == 1 && it.step_id.as_str() == contracts::operations::intent::CALL_STEP
    })
}

/// Returns the imported MCP server's original response, unless an earlier attempt has an unknown outcome, or the
/// response is an earlier error that does not explain why the execution ended.
fn native_result(output: &GetOutput) -> Option<NativeResult> {
    let values = call_values(output)?;
    if is_outcome_unknown(output) {
        return None;
    }
    let failure = output.execution.failure.as_ref();
    let has_other_cause = failure.is_some_and(|it| it.code != FailureCode::StepFailed.as_str());
    let is_denied = failure.is_some_and(|it| is_denial(&it.code));
    let may_have_effect = output.execution.may_have_been_done.is_some();
    if values.output.is_none() && has_other_cause && (!may_have_effect || is_denied) {
        return None;
    }
    NativeResult::decode(values.native.as_ref()?, values.output.as_ref())
}

fn status(output: &GetOutput) -> &'static str {
    let record = &output.execution;
    let code = record.failure.as_ref().map(|failure| failure.code.as_str());
    let has_output = call_values(output).is_some_and(|values| values.output.is_some());
    let mut steps = record.steps.iter().flatten();
    match code {
        _ if !record.status.is_terminal() => "pending",
        _ if has_output || record.status == Status::Completed => "completed",
        _ if record.may_have_been_done.is_some() => "unknown",
        Some(code) if is_denial(code) => "denied",
        Some("CANCELLED") if !steps.any(|it| it.attempts > 0 && it.has_own_error()) => "cancelled",
        Some(_) | None => "failed",
    }
}

fn is_denial(code: &str) -> bool {
    matches!(
        code,
        "policy" | "POLICY_BLOCKED" | "APPROVAL_REJECTED" | "APPROVAL_EXPIRED" | "NOT_CONFIRMED"
    )
}
