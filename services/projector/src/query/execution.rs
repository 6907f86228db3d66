//! `controlPlane.execution.get` and `.list`

use auth::principals::Principal;
use compiler::schema::findings::INVALID_VALUE;
use contracts::{
    ids::ExecutionId,
    operations::{
        execution::{ExecutionSummary, GetInput, GetOutput, ListInput, ListOutput, Sort},
        several::Several,
    },
    plan::Status,
    position::{Position, Positions},
    problem::{Code, Problem},
    registry::{Grant, OperationName},
    subject::AggregateId,
    time::Timestamp,
};
use domain::{
    execution::Execution,
    record::{self, explanation, progress::Progress},
};
use masking::Secrets;

use super::{Findings, cursor::ListId};
use crate::{
    database::read::executions::{ExecutionCursor, ExecutionFilter, PageStart, TimeRange},
    database::read::search::Search,
    log,
    measures::Measure,
    ownership,
    payload_access::{PayloadReader, Target, Viewer},
    query_context::Api,
    secrets, summaries,
};

pub async fn get(api: &Api, principal: &Principal, input: GetInput) -> Result<GetOutput, Problem> {
    let id = input.execution_id;
    let owner = ownership::limit(principal, OperationName::ExecutionGet);
    ownership::require(api, principal, owner, id).await?;
    let viewer = Viewer::of(api, principal);
    let (mut output, history) = read(api, principal, &viewer, &input).await?;
    let requester = output.execution.actor.as_ref();
    let reader = viewer.of_execution(id, requester).await?;
    // A channel repeats to a thread what it reads, so even its own executions are masked.
    let is_masked = !reader.is_requester()
        || output.execution.message.is_some()
        || input.reveal_secrets == Some(false);
    if is_masked {
        secrets::wait_for_task(&api.host, &api.read_position, requester).await?;
    } else if input.include_summaries == Some(true) && secrets::task_of(requester).is_some() {
        // Summaries are masked for the requester too, but it knows the secrets, so its call need not fail.
        api.read_position.refresh().await;
    }
    crate::external_planners::explain(api, &principal.workspace, &mut output).await;
    let summaries = match &history {
        _ if input.include_summaries != Some(true) => None,
        Some(history) => summaries::of_history(api, &reader, &history.events).await?,
        None => {
            summaries::load(api, &Viewer::of(api, principal), id, Target::Execution(id)).await?
        }
    };
    if is_masked {
        let secrets = if let Some(history) = history {
            secrets::of_history(api, &history.events).await?
        } else {
            let execution = AggregateId::execution(principal.workspace.clone(), id);
            secrets::of_execution(api, &execution).await?
        };
        mask_secrets(principal, &reader, &secrets, &input, &mut output)?;
    }
    (output.summary, output.calls) = summaries.map(|it| (it.execution, it.calls)).unzip();
    Ok(output)
}

fn mask_secrets(
    principal: &Principal,
    reader: &PayloadReader,
    secrets: &Secrets,
    input: &GetInput,
    output: &mut GetOutput,
) -> Result<(), Problem> {
    if input.reveal_secrets == Some(true) {
        reader.require()?;
    }
    // A planner copies values from the intent's text into its draft.
    let is_drafting = output.execution.status == Status::AwaitingDraft
        && Grant::PlanDraft.is_held_by(&principal.actor);
    if input.reveal_secrets.unwrap_or(is_drafting) {
        return reader.reveal(secrets, output);
    }
    let message = output.execution.message.clone();
    output.secrets_masked = reader.mask(secrets, output)?.then_some(true);
    if reader.is_requester() {
        // A phone number can resemble a card number.
        output.execution.message = message;
    }
    Ok(())
}

/// Returns the unmasked response, and the history if it had to be loaded.
async fn read(
    api: &Api,
    principal: &Principal,
    viewer: &Viewer,
    input: &GetInput,
) -> Result<(GetOutput, Option<log::History>), Problem> {
    let at_least = input.at_least.as_ref();
    if input.include_payloads != Some(true)
        && let Some(found) = get_from_record(api, principal, input.execution_id, at_least).await?
    {
        return Ok((found, None));
    }
    let history = log::execution(api, principal, input.execution_id, at_least).await?;
    let position = history.position.clone();
    if input.include_payloads == Some(true) {
        let requester = crate::history::requester(&history.events);
        let reader = viewer.of_execution(input.execution_id, requester).await?;
        reader.require()?;
        // A corrupt history has no values to show.
        if let Some(known) = Execution::fold(&history.events).valid_state() {
            let output = reader.values(known, &history.events, position)?;
            return Ok((output, Some(history)));
        }
    }
    // `from_events` fails if the first event is invalid, so report the execution as corrupt.
    let mut execution =
        record::from_events(&history.events).ok_or_else(|| Problem::of(Code::ExecutionCorrupt))?;
    Progress::of(&history.events).annotate(&mut execution);
    let output = GetOutput {
        explanation: Some(explanation::explain_execution(&execution)),
        execution,
        summary: None,
        calls: None,
        values: None,
        secrets_masked: None,
        lacks_planner: None,
        position: Some(position),
    };
    Ok((output, Some(history)))
}

/// Responds from the execution record that the read model stores for long histories, once that record has caught up
/// with the log. Returns `None` if the history is short or corrupt, in which case the caller reads it from the log.
async fn get_from_record(
    api: &Api,
    principal: &Principal,
    id: ExecutionId,
    at_least: Option<&Positions>,
) -> Result<Option<GetOutput>, Problem> {
    let aggregate = AggregateId::execution(principal.workspace.clone(), id);
    let record = || api.reader.record(&aggregate);
    let Some(mut found) = record().await? else {
        return Ok(None);
    };
    let mut position = log::required_position(api, at_least).await?;
    // On failure, the caller reads the whole history and reports any error from the log.
    let Ok(Some((last, head))) = api.host.journal.head(&aggregate).await else {
        return Ok(None);
    };
    if found.head.version < head.version {
        if api
            .read_position
            .wait_for(Some(&last.into()))
            .await
            .is_err()
        {
            return Ok(None);
        }
        match record().await? {
            Some(later) => found = later,
            None => return Ok(None),
        }
    }
    let has_diverged = found.head.version == head.version && found.head.hash != head.hash;
    if found.head.version < head.version || has_diverged {
        return Ok(None);
    }
    position.advance(Position {
        stream: last.stream,
        sequence: found.sequence,
    });
    Ok(Some(GetOutput {
        explanation: Some(explanation::explain_execution(&found.record)),
        execution: found.record,
        summary: None,
        calls: None,
        values: None,
        secrets_masked: None,
        lacks_planner: None,
        position: Some(position),
    }))
}

pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    if input
        .workspace_id
        .as_ref()
        .is_some_and(|requested| *requested != principal.workspace)
    {
        return Err(Problem::of(Code::WorkspaceMismatch));
    }
    let list_id = ListId::of(OperationName::ExecutionList, &principal.workspace, &input);
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    let from = parse_page_start(&list_id, &input, &mut findings);
    findings.search_text("/text", input.text.as_deref());
    findings.search_text("/search", input.search.as_deref().map(str::trim));
    if input
        .segment
        .as_deref()
        .is_some_and(|it| Measure::parse(it).is_none())
    {
        findings.add(
            "/segment",
            INVALID_VALUE,
            "use a `segment` from `overview.get`",
        );
    }
    findings.finish()?;
    let at_least = input.at_least.clone();
    let is_counted = input.count_by_status == Some(true);
    let has_summaries = input.include_summaries == Some(true);
    let all_payloads = Viewer::of(api, principal).of_request(None, Target::Any);
    let execution_filter = build_filter(principal, &all_payloads, input);
    api.read_position.wait_for_lists(at_least.as_ref()).await?;
    let _permit = api.limiter.acquire(principal).await?;
    let (mut page, counts) = api
        .reader
        .executions(&execution_filter, from, limit, is_counted)
        .await?;
    if execution_filter.search.is_some() {
        // A match reveals an input value.
        all_payloads.payloads();
    }
    if has_summaries {
        summaries::add_to_list(api, principal, &mut page.items).await;
    }
    let last = page.continues_after();
    let last = last.and_then(|last| key(last, execution_filter.sort));
    let is_visible = |id: &&str| {
        execution_filter
            .owner
            .as_ref()
            .is_none_or(|it| it.id.as_str() == *id)
    };
    let omits_erased = match execution_filter
        .actor
        .as_ref()
        .map(contracts::ids::PrincipalId::as_str)
        .filter(is_visible)
    {
        Some(id) => {
            api.reader
                .has_erased(&principal.workspace, id, execution_filter.updated.from)
                .await?
        }
        None => false,
    };
    Ok(ListOutput {
        omits_erased: omits_erased.then_some(true),
        next_cursor: last.map(|key| list_id.cursor_after(&key)),
        counts,
        items: page.items,
        total: page.total,
        position: Some(page.position),
    })
}

fn build_filter(
    principal: &Principal,
    all_payloads: &PayloadReader,
    input: ListInput,
) -> ExecutionFilter {
    ExecutionFilter {
        statuses: {
            let more = input.statuses.iter().flat_map(Several::iter);
            input.status.iter().chain(more).copied().collect()
        },
        verdicts: collect_values(input.verdict.as_ref()),
        tiers: collect_values(input.risk_tier.as_ref()),
        waits: collect_values(input.waiting_for.as_ref()),
        modes: collect_values(input.mode.as_ref()),
        ids: collect_values(input.execution_id.as_ref()),
        errors: collect_values(input.error_code.as_ref()),
        sort: input.sort.unwrap_or_default(),
        skill: input.skill_key,
        actor: input.actor_id,
        actor_or_via: None,
        principal: input.owner_id,
        revoked: None,
        drafter: input.drafter_id,
        owner: ownership::limit(principal, OperationName::ExecutionList).cloned(),
        channel: input.channel_key,
        schedule: input.schedule_id,
        task: input.task_id,
        request: input.request_id,
        text: input.text,
        search: input.search.map(|text| Search {
            text,
            reader: principal.actor.clone(),
            reads_all_payloads: all_payloads.may_read(),
        }),
        segment: input.segment.as_deref().and_then(Measure::parse),
        outcome_unknown: input.may_have_been_done,
        created: TimeRange {
            from: input.created_from,
            to: input.created_to,
        },
        updated: TimeRange {
            from: input.updated_from,
            to: input.updated_to,
        },
        workspace: principal.workspace.clone(),
    }
}

fn collect_values<T: Ord + Clone>(values: Option<&Several<T>>) -> Vec<T> {
    values
        .into_iter()
        .flat_map(Several::iter)
        .cloned()
        .collect()
}

fn parse_page_start(list: &ListId, input: &ListInput, findings: &mut Findings) -> PageStart {
    if input.cursor.is_some() && input.offset.is_some() {
        findings.add(
            "/offset",
            INVALID_VALUE,
            "`offset` cannot be combined with `cursor`: remove one of them",
        );
    }
    let after = list.read(input.cursor.as_deref(), parse_cursor, findings);
    after.map_or(
        PageStart::Offset(input.offset.unwrap_or(0)),
        PageStart::After,
    )
}

fn key(item: &ExecutionSummary, sort: Sort) -> Option<String> {
    let at = match sort {
        Sort::CreatedAt => item.created_at?,
        Sort::UpdatedAt => item.updated_at,
    };
    let id = item.execution_id;
    Some(key_of(ExecutionCursor { at, id }))
}

/// Returns an execution's cursor key.
pub(super) fn key_of(ExecutionCursor { at, id }: ExecutionCursor) -> String {
    format!("{} {id}", at.as_millis())
}

pub(super) fn parse_cursor(key: &str) -> Option<ExecutionCursor> {
    let (at, id) = key.split_once(' ')?;
    Some(ExecutionCursor {
        at: Timestamp::from_millis(at.parse().ok()?),
        id: id.parse().ok()?,
    })
}
