//! `execution approve|reject`: shows a pending step and casts a vote. The vote is bound to the step and inputs that
//! were shown, so it is rejected if they have changed.

use client::{
    api::Api,
    calls::{self, TraceDetail},
    failure::Failure,
    votes::{
        Ballot, ballot, cast_approval, cast_rejection, find, open_approvals, readable_entries,
    },
};
use contracts::{
    batch::list_order,
    ids::{ExecutionId, StepId},
    operations::{
        approval::{self, ApprovalSummary},
        execution::StepStatus,
    },
    plan::{Status, Verdict},
    position::Positions,
    registry::OperationName,
    task::{ScopeKind, StandingRequest},
    wording::count,
};

use terminal::{
    prompt,
    session::{GlobalArgs, Session},
};

use super::{choice, task_context};
use crate::{
    arguments::{parse_lifetime_ms, parse_reason},
    output::{
        approval::{PAGE_SIZE, describe_scopes, render_scope_hints},
        ballot::render_ballot,
    },
};

#[derive(Debug, clap::Args)]
pub struct Approve {
    /// Execution ID or its start, as shown by `status`; in a terminal, you can choose instead
    execution: Option<ExecutionId>,
    /// Step to approve; optional if only one step is pending
    step: Option<StepId>,
    /// Approve every step of the execution that is waiting for your vote
    #[arg(long, conflicts_with = "step")]
    all: bool,
    #[command(flatten)]
    standing: Terms,
    /// Show secrets instead of masking them; the access log records this
    #[arg(long)]
    reveal: bool,
    /// Note to record in the audit trail
    #[arg(long, alias = "reason")]
    note: Option<String>,
    /// Skip the confirmation prompt; required with `--json` or without a terminal
    #[arg(long, short)]
    yes: bool,
}

/// The terms of a standing approval. Each option implies `--standing`.
#[derive(Debug, clap::Args)]
#[group(conflicts_with = "all")]
struct Terms {
    /// Also allow later calls of this action with the same inputs in the same task
    #[arg(long)]
    standing: bool,
    /// Number of later calls to allow (default: 1,000); implies `--standing`
    #[arg(long, value_name = "N")]
    uses: Option<u32>,
    /// How long to allow later calls, up to 7d (default: 24h); implies `--standing`
    #[arg(long = "for", value_name = "DURATION", value_parser = parse_lifetime_ms)]
    for_ms: Option<u64>,
    /// Top-level input that may differ in later calls; implies `--standing`
    #[arg(long, value_name = "INPUT")]
    vary: Vec<String>,
    /// Also allow later calls of this action, with any content, for the same folder, site or recipient
    #[arg(long, value_name = "folder|site|recipient", value_parser = parse_scope, conflicts_with = "vary")]
    scope: Option<ScopeKind>,
}

fn parse_scope(text: &str) -> Result<ScopeKind, &'static str> {
    serde_json::from_value(text.into()).map_err(|_| "specify `folder`, `site` or `recipient`")
}

impl Terms {
    fn request(self) -> Option<StandingRequest> {
        let request = StandingRequest {
            uses: self.uses,
            for_ms: self.for_ms,
            vary: self.vary.into_iter().collect(),
            scope: self.scope,
        };
        (self.standing || request != StandingRequest::default()).then_some(request)
    }
}

#[derive(Debug, clap::Args)]
pub struct Reject {
    /// Execution ID or its start, as shown by `status`; in a terminal, you can choose instead
    execution: Option<ExecutionId>,
    /// Step to reject, or batch item to drop (`pay-17`); optional if only one step is pending
    step: Option<StepId>,
    /// Reason for the rejection, recorded in the audit trail and shown to the requester; prompted for in a terminal
    #[arg(long, alias = "note", value_parser = parse_reason)]
    reason: Option<String>,
    /// Skip the confirmation prompt; required with `--json` or without a terminal
    #[arg(long, short)]
    yes: bool,
}

/// Returns the voter's session, and the execution to vote on.
async fn select(
    global: &GlobalArgs,
    named: Option<ExecutionId>,
    verb: &str,
    yes: bool,
) -> Result<(Session, ExecutionId), Failure> {
    let session = global.session("approver")?;
    let execution = match named {
        Some(execution) => execution,
        None => choice::execution(&session, verb, yes).await?,
    };
    Ok((
        choice::voter(global, session, execution, yes).await?,
        execution,
    ))
}

pub async fn approve(approve: Approve, global: &GlobalArgs) -> Result<(), Failure> {
    let (session, execution) = select(global, approve.execution, "approve", approve.yes).await?;
    if approve.all {
        return approve_all(approve, execution, &session).await;
    }
    let ballot = find(
        &session.api,
        execution,
        approve.step.as_ref(),
        TraceDetail::payloads(approve.reveal),
        None,
    )
    .await?
    .require_whole_step()?;
    let standing = approve.standing.request();
    let listed =
        show_and_confirm(&session, &ballot, standing.as_ref(), "approve", approve.yes).await?;
    let output = cast_approval(&session.api, &ballot, approve.note, standing).await?;
    let screen = session.screen;
    let mut votes = ballot.approval.votes.iter();
    let is_repeated =
        votes.any(|vote| *vote.on_behalf_of.as_ref().unwrap_or(&vote.by) == session.api.principal);
    let votes_cast = ballot.approval.votes.len() + usize::from(!is_repeated);
    let missing = u64::from(ballot.approval.quorum).saturating_sub(votes_cast as u64);
    let pending = if missing > 0 && output.status == Status::Blocked {
        format!(": the step needs {}", count(missing, "more vote"))
    } else {
        String::new()
    };
    let pending = match &ballot.step.undoes {
        Some(id) if missing == 0 => format!(": step `{id}` will be rolled back"),
        Some(_) | None => pending,
    };
    let obstacle = if output.status == Status::Running {
        listed.and_then(|it| obstacle(&it))
    } else {
        None
    };
    let is_outdated = !screen.is_json()
        && output.status == Status::Running
        && has_policy_changed(&session, &ballot).await;
    let obstacle = obstacle
        .or(is_outdated
            .then_some("is evaluated again under the new policy: see `controlplane log`"));
    let status = obstacle.map_or_else(
        || screen.state(output.status.as_str()),
        |it| screen.waiting(it),
    );
    screen.print_result(&output, || {
        format!(
            "{}  execution {status}{pending}",
            screen.success(if is_repeated {
                "already approved by you"
            } else {
                "approved"
            })
        )
    });
    Ok(())
}

/// Returns why an approved step does not start yet.
fn obstacle(item: &ApprovalSummary) -> Option<&'static str> {
    let runs_in_caller = item.runs_in_caller == Some(true);
    if runs_in_caller && item.task.as_ref().is_some_and(|it| it.status.has_ended()) {
        Some("will fail, because its task has ended")
    } else if item.held == Some(true) {
        Some("on hold")
    } else {
        runs_in_caller.then_some("waiting for its agent to run the call")
    }
}

/// Approves every step that is waiting for the caller's vote, after a single confirmation. Each vote is tied to the
/// inputs that were shown, so a step that has changed since is not approved.
async fn approve_all(
    approve: Approve,
    execution: ExecutionId,
    session: &Session,
) -> Result<(), Failure> {
    let api = &session.api;
    let screen = session.screen;
    let mut waiting = fetch_approvals(api, execution, None, false).await?;
    waiting.retain(|item| item.may_vote);
    waiting.sort_by_cached_key(|it| list_order(&it.step_id));
    let steps: Vec<StepId> = waiting.iter().map(|item| item.step_id.clone()).collect();
    if steps.is_empty() {
        return Err(Failure::Unsuccessful(format!(
            "no step is waiting for your vote: run `approvals --execution {execution} --all` to see steps waiting \
             for other approvers"
        )));
    }
    let found = calls::execution(api, execution, None).await?;
    let entries =
        readable_entries(api, execution, TraceDetail::payloads(approve.reveal), None).await?;
    let ballots = steps
        .iter()
        .map(|id| ballot(&found, entries.as_deref(), id));
    let ballots: Vec<Ballot> = ballots.collect::<Result<_, _>>()?;
    if !screen.is_json() {
        for ballot in &ballots {
            screen.line(&format!(
                "{}\n",
                render_ballot(screen, ballot, find_approval(&waiting, ballot))
            ));
        }
    }
    let subject = match ballots.len() {
        1 => "this step".to_owned(),
        count => format!("these {count} steps"),
    };
    confirm(session, "approve", &subject, approve.yes)?;
    let mut rejected = 0;
    for ballot in &ballots {
        let step = &ballot.step.id;
        match cast_approval(api, ballot, approve.note.clone(), None).await {
            Ok(output) => screen.print_result(&output, || {
                format!("{}  {step}", screen.success("approved"))
            }),
            // Another approver may have decided the step in the meantime.
            Err(Failure::Rejected(rejection)) => {
                rejected += 1;
                screen.print_result(&rejection, || {
                    format!("{}  {step}: {}", screen.alert("failed"), rejection.detail)
                });
            }
            Err(failure) => return Err(failure),
        }
    }
    let open = open_approvals(found.execution.steps.as_deref().unwrap_or_default());
    let others = open.filter(|(id, _)| !steps.contains(id)).count();
    if others > 0 && !screen.is_json() {
        screen.line(&format!(
            "still waiting for other approvers: {}; run `approvals --execution {} --all` to list them",
            count(others as u64, "step"),
            execution
        ));
    }
    let later = found.execution.steps.iter().flatten().filter(|it| {
        it.status == StepStatus::Pending
            && it.verdict == Some(Verdict::Assist)
            && it.undoes.is_none()
            && it.item_of.is_none()
    });
    if let later @ 1.. = later.count() {
        screen.line(&screen.waiting(&format!("{} may require approval later; one vote covers a whole list only if its step sets `maxItems`", count(later as u64, "more step"))));
    }
    if rejected > 0 {
        return Err(Failure::Unsuccessful(format!(
            "{rejected} of {} votes were not accepted",
            ballots.len()
        )));
    }
    Ok(())
}

pub async fn reject(reject: Reject, global: &GlobalArgs) -> Result<(), Failure> {
    if reject.reason.is_none() && !prompt::is_possible(global.screen()) {
        return Err(Failure::Usage(
            "a rejection needs a reason, which the agent receives: pass `--reason`".to_owned(),
        ));
    }
    let (session, execution) = select(global, reject.execution, "reject", reject.yes).await?;
    let ballot = find(
        &session.api,
        execution,
        reject.step.as_ref(),
        TraceDetail::Payloads,
        None,
    )
    .await?;
    show_and_confirm(&session, &ballot, None, "reject", reject.yes).await?;
    let reason = reject
        .reason
        .or_else(|| prompt::ask("reason, which the agent receives:"));
    let reason = reason.ok_or_else(|| {
        Failure::Unsuccessful("no vote was cast, because a rejection needs a reason".to_owned())
    })?;
    let output = cast_rejection(&session.api, &ballot, reason).await?;
    let screen = session.screen;
    screen.print_result(&output, || {
        if ballot.item.is_some() {
            return format!(
                "{}  {}; `{}` is still waiting for approval",
                screen.alert("dropped"),
                ballot.step_id(),
                ballot.step.id
            );
        }
        format!(
            "{}  execution {}",
            screen.alert("rejected"),
            screen.state(output.status.as_str())
        )
    });
    Ok(())
}

/// Fetches an execution's pending approvals, which include each step's amount and possible duplicates. Unless `all`
/// is set, returns only those waiting for the caller's vote.
async fn fetch_approvals(
    api: &Api,
    execution: ExecutionId,
    at_least: Option<Positions>,
    all: bool,
) -> Result<Vec<ApprovalSummary>, Failure> {
    let input = approval::ListInput {
        all: all.then_some(true),
        execution_id: Some(execution),
        omit_payloads: None,
        limit: Some(PAGE_SIZE),
        cursor: None,
        at_least,
    };
    let request = api.call(OperationName::ApprovalList, &input);
    let output: approval::ListOutput = request.await?;
    Ok(output.items)
}

/// Finds the approval that matches a ballot. Returns `None` if its step is no longer pending.
fn find_approval<'a>(
    listed: &'a [ApprovalSummary],
    ballot: &Ballot,
) -> Option<&'a ApprovalSummary> {
    let mut items = listed.iter();
    items.find(|item| item.approval.block_id == ballot.approval.block_id)
}

/// Returns the pending approval that was shown, if any.
async fn show_and_confirm(
    session: &Session,
    ballot: &Ballot,
    standing: Option<&StandingRequest>,
    verb: &str,
    yes: bool,
) -> Result<Option<ApprovalSummary>, Failure> {
    let screen = session.screen;
    let mut shown = None;
    // JSON mode shows no details and requires `--yes`.
    if !screen.is_json() {
        let execution = ballot.record.execution_id;
        let at_least = ballot.position.clone();
        let listed = fetch_approvals(&session.api, execution, at_least, true).await?;
        shown = find_approval(&listed, ballot).cloned();
        screen.line(&render_ballot(screen, ballot, shown.as_ref()));
        let task = shown.as_ref().and_then(|it| it.task.as_ref());
        if standing.is_some() && task.is_some_and(|it| it.status.has_ended()) {
            let message = "the task has ended, so a standing approval would cover nothing: approve only this step";
            return Err(Failure::Unsuccessful(message.to_owned()));
        }
        if verb == "reject"
            && let Some(task) = task_context::fetch(&session.api, &ballot.record).await
        {
            for line in task_context::standing_warnings(screen, &task, &ballot.record) {
                screen.line(&line);
            }
        }
        if let Some(item) = &shown {
            if let Some(kind) = standing.and_then(|it| it.scope) {
                screen.line(&screen.labeled("scope", &describe_scope(item, kind)?));
            } else if verb == "approve" && !yes {
                for hint in render_scope_hints(screen, item) {
                    screen.line(&hint);
                }
            }
        }
        if let Some(terms) = standing
            && ballot.step.batch.is_none()
        {
            screen.line(&screen.labeled(
                "standing",
                &format!("you also approve {}", terms.describe()),
            ));
        }
        if has_policy_changed(session, ballot).await {
            let warning = "policy has changed since this request, so it may still deny the step or require other votes";
            screen.line(&screen.waiting(&format!("warning: {warning}")));
        }
    }
    confirm(session, verb, "this", yes).map(|()| shown)
}

/// Fails if the call does not have that scope.
fn describe_scope(item: &ApprovalSummary, kind: ScopeKind) -> Result<String, Failure> {
    let found = describe_scopes(item).find(|it| it.0 == kind);
    found.map(|it| it.1).ok_or_else(|| {
        let fix = match describe_scopes(item).next() {
            Some((other, _)) => format!("use `--scope {}`", other.as_str()),
            None if item.risk_tier >= contracts::plan::RiskTier::High => {
                "each high-risk call needs its own vote; omit `--scope`, or add an `allow` rule, which \
                 `controlplane suggest` can write".to_owned()
            }
            None => "omit `--scope`".to_owned(),
        };
        Failure::Usage(format!(
            "this approval cannot be extended to a {}: {fix}",
            kind.as_str()
        ))
    })
}

async fn has_policy_changed(session: &Session, ballot: &Ballot) -> bool {
    let active = calls::policy(&session.api, None, None).await;
    active.is_ok_and(|it| it.summary.answered_at > ballot.step.blocked_at)
}

/// Shows whose vote will be cast, and prompts for confirmation unless `yes` is set.
fn confirm(session: &Session, verb: &str, subject: &str, yes: bool) -> Result<(), Failure> {
    let screen = session.screen;
    screen.line(&screen.labeled("voter", session.api.principal.as_str()));
    if yes {
        return Ok(());
    }
    prompt::confirm(
        screen,
        &format!("{verb} {subject}"),
        "no vote was cast",
        &format!("{verb} without a prompt"),
    )
}
