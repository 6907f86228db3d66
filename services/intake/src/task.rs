//! `controlPlane.task.open`, `.continue`, `.subtask.open`, `.declare`, `.confirm`, `.approval.revoke` and `.close`

use auth::principals::{task_token, token_hash};
use compiler::{
    input::{invalid, one_finding},
    schema::findings::{INVALID_VALUE, finding},
};
use contracts::{
    bundle::HookSettings,
    event::Event,
    events::{
        RULES_VERSION,
        task::{SubtaskOpened, TaskOpened},
    },
    facts::{Actor, ActorType},
    ids::{ActionName, ExecutionId, PrincipalId, TaskId},
    operations::{
        bounds::TEXT_BYTES_MAX,
        task::{
            ChangeOutput, CloseInput, ConfirmInput, ContinueInput, DECLARED_MAX, DeclareInput,
            NAME_CHARS_MAX, OpenInput, OpenOutput, RevokeInput, SubtaskInput,
        },
    },
    problem::{Code, Problem},
    subject::AggregateId,
    task::{
        DeclaredStep, LIFETIME_MS_DEFAULT, LIFETIME_MS_MAX, StandingRequest, USES_MAX, VARY_MAX,
    },
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    execution::{Execution, intake},
    task::{
        ImplicitTask, Task, implicit_id,
        requests::{self, Decision, Rejection},
    },
};
use host::aggregate::Aggregate;
use journal::history::ReadConsistency;

use crate::{
    call::Call,
    error_response::IntoProblem,
    execution::{commit_on_existing, missing_event_error},
    history::History,
};

pub(crate) async fn open(call: &Call<'_>, input: OpenInput) -> Result<OpenOutput, Problem> {
    check_request(&input.request)?;
    check_name("/endUser", input.end_user.as_deref())?;
    check_range("/lifetimeMs", input.lifetime_ms, LIFETIME_MS_MAX)?;
    check_steps(call, input.steps.as_deref().unwrap_or_default()).await?;
    let agent = find_agent(call, &input.agent_id).await?;
    call.require_linked(agent.id.as_str())?;
    if let Some(end_user) = &input.end_user {
        call.require_linked(end_user.trim())?;
        // A user reads only the calls that were made for them after their addition was recorded.
        Box::pin(crate::principal::file::record(call.intake, true)).await?;
    }
    let hook = hook_settings(call).await?;
    let task_id = TaskId::of(call.intake.host.ambient.ordered_uuid());
    let token = new_token(call, task_id);
    let open = |history: &History<Task>, now: Timestamp| {
        let opened = TaskOpened {
            task_id,
            by: call.actor().clone(),
            agent_id: agent.id.clone(),
            agent_name_since: agent.name_since,
            request: input.request.clone(),
            end_user: input.end_user.clone(),
            confirm: input.confirm,
            steps: input.steps.clone(),
            token_hash: token_hash(&token),
            opened_at: now,
            expires_at: now.plus_ms(input.lifetime_ms.unwrap_or(LIFETIME_MS_DEFAULT)),
            rules: RULES_VERSION,
        };
        Ok(Vec::from_iter(
            history.events.is_empty().then(|| opened.into()),
        ))
    };
    let empty = History::empty(&call.intake.host);
    let by = (call.traceparent(), None);
    let committed = call
        .commit_from_guess(empty, &aggregate(call, task_id), by, open)
        .await?;
    let output = token_output(&committed.history, token)?;
    Ok(OpenOutput { hook, ..output })
}

pub(crate) async fn add_request(
    call: &Call<'_>,
    input: ContinueInput,
) -> Result<ChangeOutput, Problem> {
    check_request(&input.request)?;
    let steps = input.steps.as_deref().unwrap_or_default();
    check_steps(call, steps).await?;
    let id = input.task_id;
    let hook = hook_settings(call).await?;
    let output = change(call, id, |task, now| {
        requests::add_request(task, id, (&input.request, steps), call.actor(), now)
    })
    .await?;
    Ok(ChangeOutput { hook, ..output })
}

async fn hook_settings(call: &Call<'_>) -> Result<Option<HookSettings>, Problem> {
    let catalogue = call.catalogue().await?;
    let policy = catalogue.active_policy(&call.principal.workspace);
    Ok(policy.and_then(|it| it.bundle.hook.clone()))
}

pub(crate) async fn open_subtask(
    call: &Call<'_>,
    input: SubtaskInput,
) -> Result<OpenOutput, Problem> {
    check_name("/description", input.description.as_deref())?;
    let task_id = input.task_id;
    let not_found = || Rejection::NotFound(task_id).problem();
    // The token of a subtask could choose the `message` of its intents, and so the thread of their replies.
    if task_id.is_implicit() || task_id.is_thread() {
        return Err(not_found());
    }
    let task = aggregate(call, task_id);
    let history: History<Task> = call.intake.load(&task, ReadConsistency::Confirmed).await?;
    let access = &history.state().access;
    if !access.is_host(call.actor()) {
        return Err(not_found());
    }
    let own_agent = access.agent().ok_or_else(not_found)?;
    let agent = find_agent(call, input.agent_id.as_ref().unwrap_or(&own_agent.id)).await?;
    call.require_linked(agent.id.as_str())?;
    let token = new_token(call, task_id);
    let open = |history: &History<Task>, now| {
        let requested = SubtaskOpened {
            task_id,
            number: 0,
            by: call.actor().clone(),
            agent_id: agent.id.clone(),
            agent_name_since: agent.name_since,
            description: input.description.clone(),
            token_hash: token_hash(&token),
            opened_at: now,
            rules: RULES_VERSION,
        };
        requests::open_subtask(history.state(), requested).map_err(IntoProblem::problem)
    };
    let committed = call
        .commit_from_guess(history, &task, (call.traceparent(), None), open)
        .await?;
    token_output(&committed.history, token)
}

pub(crate) async fn declare(call: &Call<'_>, input: DeclareInput) -> Result<ChangeOutput, Problem> {
    let Some(id) = input.task_id.or(call.actor().task.map(|it| it.id)) else {
        let message = "is required, because the caller's token belongs to no task".to_owned();
        return Err(one_finding("/taskId", INVALID_VALUE, message));
    };
    check_steps(call, &input.steps).await?;
    change(call, id, |task, now| {
        requests::declare(task, id, &input.steps, call.actor(), now)
    })
    .await
}

pub(crate) async fn confirm(call: &Call<'_>, input: ConfirmInput) -> Result<ChangeOutput, Problem> {
    let id = input.execution_id;
    let answer = |history: &History<Execution>, now| {
        intake::require_existing(history.state(), id)
            .and_then(|it| {
                intake::answer(it, input.question_id, input.confirmed, call.actor(), now)
            })
            .map_err(IntoProblem::problem)
    };
    let execution = call.execution(id);
    let history: History<Execution> = call
        .intake
        .load(&execution, ReadConsistency::Confirmed)
        .await?;
    let now = call.intake.host.now();
    let is_new = !answer(&history, now)?.is_empty();
    let scope = history
        .state()
        .valid_state()
        .and_then(|it| it.requester().task);
    let task_id = scope.ok_or_else(missing_event_error)?.id;
    // The next verdict would ignore the confirmation, and the host would not learn that.
    if is_new && input.confirmed {
        let task: History<Task> = call
            .intake
            .load(&aggregate(call, task_id), ReadConsistency::Confirmed)
            .await?;
        if task.state().access.has_ended(now) {
            let detail =
                format!("task `{task_id}` has ended, so only an approver can allow this call");
            return Err(Problem::new(Code::TaskEnded, detail));
        }
    }
    let committed = call.commit(&execution, answer).await?;
    Ok(ChangeOutput {
        task_id,
        changed: committed.appended,
        cancelled: None,
        hook: None,
        position: Some(committed.history.position()),
    })
}

pub(crate) async fn revoke(call: &Call<'_>, input: RevokeInput) -> Result<ChangeOutput, Problem> {
    let id = input.task_id;
    change(call, id, |task, now| {
        requests::revoke(task, id, input.approval_id, call.actor(), now)
    })
    .await
}

pub(crate) async fn close(call: &Call<'_>, input: CloseInput) -> Result<ChangeOutput, Problem> {
    let id = input.task_id;
    let caller = call.actor();
    // A model that has the caller's credential must not be able to make its own task forget.
    if id
        == implicit_id(
            call.catalogue().await?.as_ref(),
            &call.principal.workspace,
            &caller.id,
        )
    {
        let detail = "nobody can reset their own implicit task: another operator must do it";
        return Err(Problem::new(Code::Forbidden, detail));
    }
    let is_limited = call.operation.entry().owner_limit(caller).is_some();
    let mut output = change(call, id, |task, now| {
        if is_limited && !task.access.is_host(caller) {
            return Err(Rejection::NotFound(id));
        }
        requests::close(task, id, caller, now)
    })
    .await?;
    if !id.is_implicit() {
        output.cancelled =
            Some(cancel_unclaimed_calls(call, id).await?).filter(|it| !it.is_empty());
    }
    Ok(output)
}

/// Cancels the in-process calls of a closed task that were allowed but have not started, because no caller can run them.
async fn cancel_unclaimed_calls(call: &Call<'_>, id: TaskId) -> Result<Vec<ExecutionId>, Problem> {
    const REASON: &str = "its task was closed";
    let mut cancelled = Vec::new();
    let task: History<Task> = call
        .intake
        .load(&aggregate(call, id), ReadConsistency::Confirmed)
        .await?;
    for execution in task.state().possibly_unfinished() {
        let history = commit_on_existing(call, execution, |state, now| {
            let is_unclaimed = intake::caller_step(state).is_some_and(|(_, step)| step.tries == 0);
            if !is_unclaimed || state.is_finished() || state.stop.is_some() {
                return Ok(Vec::new());
            }
            intake::cancel(state, call.actor(), Some(REASON), now)
        })
        .await?;
        cancelled.extend(history.last(|event| {
            matches!(event, Event::CancelRequested(it) if it.reason.as_deref() == Some(REASON))
                .then_some(execution)
        }));
    }
    Ok(cancelled)
}

/// Validates the terms of a standing approval.
pub(crate) fn check_standing(request: &StandingRequest) -> Result<(), Problem> {
    check_range(
        "/standing/uses",
        request.uses.map(u64::from),
        USES_MAX.into(),
    )?;
    check_range("/standing/forMs", request.for_ms, LIFETIME_MS_MAX)?;
    if request.vary.len() > VARY_MAX {
        let message = format!("must have at most {VARY_MAX} items");
        return Err(one_finding("/standing/vary", INVALID_VALUE, message));
    }
    request
        .vary
        .iter()
        .try_for_each(|name| check_name("/standing/vary", Some(name)))
}

async fn change(
    call: &Call<'_>,
    id: TaskId,
    decide: impl Fn(&Task, Timestamp) -> Decision,
) -> Result<ChangeOutput, Problem> {
    if id.is_implicit() {
        commit::<ImplicitTask>(call, id, decide).await
    } else {
        commit::<Task>(call, id, decide).await
    }
}

async fn commit<A: Aggregate + AsRef<Task> + Clone + 'static>(
    call: &Call<'_>,
    task_id: TaskId,
    decide: impl Fn(&Task, Timestamp) -> Decision,
) -> Result<ChangeOutput, Problem> {
    let decide = |history: &History<A>, now| {
        decide(history.state().as_ref(), now).map_err(IntoProblem::problem)
    };
    let committed = call.commit(&aggregate(call, task_id), decide).await?;
    Ok(ChangeOutput {
        cancelled: None,
        hook: None,
        task_id,
        changed: committed.appended,
        position: Some(committed.history.position()),
    })
}

fn aggregate(call: &Call<'_>, id: TaskId) -> AggregateId {
    AggregateId::task(call.principal.workspace.clone(), id)
}

fn new_token(call: &Call<'_>, id: TaskId) -> String {
    task_token(
        &call.principal.workspace,
        id,
        call.intake.host.ambient.random_bytes(),
    )
}

fn token_output(history: &History<Task>, token: String) -> Result<OpenOutput, Problem> {
    let access = &history.state().access;
    let scope = access.holder(&token_hash(&token)).and_then(|it| it.task);
    let (scope, opened) = scope
        .zip(access.opened.as_ref())
        .ok_or_else(missing_event_error)?;
    Ok(OpenOutput {
        task_id: scope.id,
        token,
        expires_at: opened.expires_at,
        subtask: scope.subtask,
        hook: None,
        position: Some(history.position()),
    })
}

async fn find_agent(call: &Call<'_>, id: &PrincipalId) -> Result<Actor, Problem> {
    let principals = call.intake.authenticator.principals();
    let now = call.intake.host.now();
    let found = principals
        .find_local(&call.principal.workspace, id, now)
        .await?;
    let agent = found
        .map(|it| it.actor)
        .filter(|it| it.kind == ActorType::Agent);
    agent.ok_or_else(|| {
        let message = format!(
            "`{id}` is not an agent of this workspace: add it with `user add {id} --type agent`"
        );
        Problem::new(Code::PrincipalNotFound, message)
    })
}

fn check_request(request: &str) -> Result<(), Problem> {
    if request.len() <= TEXT_BYTES_MAX {
        return Ok(());
    }
    let message = format!("must be at most {TEXT_BYTES_MAX} bytes");
    Err(one_finding("/request", INVALID_VALUE, message))
}

fn check_name(path: &str, name: Option<&str>) -> Result<(), Problem> {
    if name.is_none_or(|it| (1..=NAME_CHARS_MAX).contains(&it.chars().count())) {
        return Ok(());
    }
    Err(one_finding(
        path,
        INVALID_VALUE,
        format!("must have 1 to {NAME_CHARS_MAX} characters"),
    ))
}

fn check_range(path: &str, value: Option<u64>, max: u64) -> Result<(), Problem> {
    if value.is_none_or(|it| (1..=max).contains(&it)) {
        return Ok(());
    }
    Err(one_finding(
        path,
        INVALID_VALUE,
        format!("must be from 1 to {max}"),
    ))
}

/// Rejects steps that no call could match. A typo would otherwise appear only as an unexpected approval request.
async fn check_steps(call: &Call<'_>, steps: &[DeclaredStep]) -> Result<(), Problem> {
    if steps.len() > DECLARED_MAX {
        let message =
            format!("must have at most {DECLARED_MAX} items: use `times` for repeated calls");
        return Err(one_finding("/steps", INVALID_VALUE, message));
    }
    let catalogue = call.catalogue().await?;
    let mut findings = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        check_range(
            &format!("/steps/{index}/times"),
            step.times.map(u64::from),
            USES_MAX.into(),
        )?;
        if is_installed(call, &catalogue, &step.uses).is_none() {
            let message =
                "is not an installed action: use `skill.key/action`, without a version".to_owned();
            findings.push(finding(
                format!("/steps/{index}/uses"),
                INVALID_VALUE,
                message,
            ));
        }
    }
    if findings.is_empty() {
        Ok(())
    } else {
        Err(invalid(findings))
    }
}

fn is_installed(call: &Call<'_>, catalogue: &Catalogue, uses: &str) -> Option<()> {
    let (key, action) = uses.split_once('/')?;
    let skill = catalogue.resolve(&call.principal.workspace, &key.parse().ok()?, None)?;
    skill
        .metadata
        .actions
        .contains_key(&action.parse::<ActionName>().ok()?)
        .then_some(())
}
