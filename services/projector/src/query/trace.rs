//! `controlPlane.trace.get`

use std::slice;

use auth::principals::Principal;
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    facts::Actor,
    operations::{
        bounds::LIMIT_MAX,
        trace::{GetInput, GetOutput, TraceEntry},
    },
    plan::Status,
    problem::Problem,
    record::RecordedEvent,
    registry::OperationName,
    subject::AggregateId,
};
use domain::trace::{Payloads, entries};
use masking::Secrets;

use crate::{
    database::read::traces::TraceFilter,
    history::requester,
    log, ownership,
    payload_access::{PayloadReader, Viewer},
    query_context::Api,
    secrets,
};

pub async fn get(api: &Api, principal: &Principal, input: GetInput) -> Result<GetOutput, Problem> {
    let owner = ownership::limit(principal, OperationName::TraceGet);
    ownership::require(api, principal, owner, input.execution_id).await?;
    let is_paged = input.step_id.is_some() || input.after.is_some() || input.limit.is_some();
    if is_paged && let Some(page) = get_page(api, principal, &input).await? {
        return Ok(page);
    }
    let at_least = input.at_least.as_ref();
    let history = log::execution(api, principal, input.execution_id, at_least).await?;
    let requester = requester(&history.events);
    let viewer = Viewer::of(api, principal);
    let reader = viewer.of_execution(input.execution_id, requester).await?;
    let mut entries = entries(&history.events, payloads(&reader, &input)?);
    let after = input.after.map_or(0, u64::from);
    entries.retain(|entry| {
        entry.version.is_some_and(|version| version > after)
            && (input.step_id.is_none() || entry.step_id == input.step_id)
    });
    let max_entries = input.limit.and_then(|limit| usize::try_from(limit).ok());
    let more = max_entries.is_some_and(|max_entries| entries.len() > max_entries);
    entries.truncate(max_entries.unwrap_or(usize::MAX));
    let is_masked = prepare_masking(api, &reader, &input, requester).await?
        && protect(
            &mut entries,
            &secrets::of_history(api, &history.events).await?,
            &input,
            &reader,
        )?;
    Ok(GetOutput {
        secrets_masked: is_masked.then_some(true),
        execution_id: input.execution_id,
        next_after: next_after(&entries, more),
        entries,
        position: Some(history.position),
    })
}

/// Returns whether the trace is masked for this caller, and if so, waits until its secrets are known.
async fn prepare_masking(
    api: &Api,
    reader: &PayloadReader,
    input: &GetInput,
    requester: Option<&Actor>,
) -> Result<bool, Problem> {
    if reader.is_requester() && input.reveal_secrets != Some(false) {
        return Ok(false);
    }
    secrets::wait_for_task(&api.host, &api.read_position, requester).await?;
    Ok(true)
}

/// Returns one page of a trace from the read model, which avoids reading a long history. Returns `None` if the
/// history is unknown or corrupt, so that the caller reads the log and reports the error.
async fn get_page(
    api: &Api,
    principal: &Principal,
    input: &GetInput,
) -> Result<Option<GetOutput>, Problem> {
    if input
        .limit
        .is_some_and(|limit| !(1..=LIMIT_MAX).contains(&limit))
    {
        let message = format!("must be between 1 and {LIMIT_MAX}: use `after` to get more entries");
        return Err(one_finding("/limit", INVALID_VALUE, message));
    }
    let aggregate = AggregateId::execution(principal.workspace.clone(), input.execution_id);
    let mut position = log::required_position(api, input.at_least.as_ref()).await?;
    let Ok(Some((last, _))) = api.host.journal.head(&aggregate).await else {
        return Ok(None);
    };
    api.read_position.wait_for(Some(&last.into())).await?;
    let requester_actor = api.reader.requester(&aggregate).await?;
    let requester = requester_actor.as_ref();
    let viewer = Viewer::of(api, principal);
    let reader = viewer.of_execution(input.execution_id, requester).await?;
    let payloads = payloads(&reader, input)?;
    let _permit = api.limiter.acquire(principal).await?;
    let filter = TraceFilter {
        aggregate: &aggregate,
        step: input.step_id.as_ref(),
        after: input.after.map_or(0, u64::from),
        limit: input.limit,
    };
    if api.reader.status(&aggregate).await? == Some(Status::Corrupt) {
        return Ok(None);
    }
    let found = api.reader.trace(filter).await?;
    let events = found.events.iter();
    let mut entries: Vec<TraceEntry> = events
        .filter_map(|(event, status)| entry(event, *status, payloads))
        .collect();
    position.advance(last);
    let is_masked = prepare_masking(api, &reader, input, requester).await?
        && protect(
            &mut entries,
            &secrets::of_execution(api, &aggregate).await?,
            input,
            &reader,
        )?;
    Ok(Some(GetOutput {
        secrets_masked: is_masked.then_some(true),
        execution_id: input.execution_id,
        next_after: next_after(&entries, found.more),
        entries,
        position: Some(position),
    }))
}

/// Masks the secrets, or notes that they are revealed. Returns whether any were masked.
fn protect(
    entries: &mut [TraceEntry],
    secrets: &Secrets,
    input: &GetInput,
    reader: &PayloadReader,
) -> Result<bool, Problem> {
    let hidden = reader.hidden(secrets);
    // Clients check payloads against their digests, so only personal results are masked by default.
    let is_revealed = input.include_payloads == Some(true)
        && input
            .reveal_secrets
            .unwrap_or(!hidden.has_personal_results());
    let parts = entries
        .iter_mut()
        .flat_map(|it| [&mut it.metadata, &mut it.payload])
        .flatten();
    if is_revealed {
        for part in parts {
            reader.reveal(secrets, part)?;
        }
        return Ok(false);
    }
    Ok(parts.fold(false, |found, it| hidden.mask_fields(it) | found))
}

/// Builds the entry for a single event. The status is passed in, because it depends on earlier events.
fn entry(event: &RecordedEvent, status: Status, payloads: Payloads) -> Option<TraceEntry> {
    let entry = entries(slice::from_ref(event), payloads).pop()?;
    Some(TraceEntry { status, ..entry })
}

fn next_after(entries: &[TraceEntry], more: bool) -> Option<u64> {
    if more { entries.last()?.version } else { None }
}

fn payloads(reader: &PayloadReader, input: &GetInput) -> Result<Payloads, Problem> {
    if input.include_payloads == Some(true) {
        reader.require()
    } else {
        Ok(Payloads::Masked)
    }
}
