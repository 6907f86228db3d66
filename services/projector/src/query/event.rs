//! `controlPlane.event.list`

use auth::principals::Principal;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    canonical::Digest,
    event::EventName,
    ids::WorkspaceId,
    operations::{
        access::{Access, AccessKind},
        event::{ListInput, ListOutput, OmittedEvents, StoredEvent},
    },
    position::{Position, Positions, StreamId},
    problem::Problem,
    registry::Grant,
    truncate,
};
use domain::evidence::tree;
use edge::access;

use super::Findings;
use crate::{
    database::read::stored::{SequenceRange, StoredFilter, StoredRow},
    log,
    query_context::Api,
};

/// The size of the events in a page. A page always has room for one event, however large. Smaller events fit in one
/// NATS message, together with the hashes of omitted events.
const PAGE_BYTES: u64 = 512 * 1024;

/// The number of events, matching or not, that one page covers.
const SCAN_MAX: u64 = 20_000;

/// Replaces [`SCAN_MAX`] if the page contains a hash for each omitted event.
const SCAN_MAX_WITH_HASHES: u64 = 2_048;

pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    // `evidence.read` alone gives access only to executions whose IDs the caller knows.
    if input.execution_id.is_none() {
        principal.require(Grant::ExecutionRead)?;
    }
    let workspace = &principal.workspace;
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    let types = input.types.as_deref();
    let filter = StoredFilter {
        workspace: workspace.clone(),
        execution: input.execution_id,
        types: types.map(|names| parse_types(names, &mut findings)),
        since: input.since,
        until: input.until,
    };
    findings.finish()?;
    let mut reached = match &input.cursor {
        Some(cursor) => open_cursor(api, workspace, cursor, input.up_to.as_ref()).await?,
        None => Positions::start(),
    };
    let end = find_end(api, &input, &reached).await?;

    let _permit = api.limiter.acquire(principal).await?;
    let mut page = PageBuilder::new(limit, input.include_omitted == Some(true));
    let mut ends: Vec<Position> = end.iter().collect();
    ends.sort_by_key(|end| end.stream != StreamId::Catalogue);
    for Position { stream, sequence } in ends {
        let range = SequenceRange {
            stream,
            after: reached.get(stream),
            last: sequence,
        };
        if range.after >= range.last {
            continue;
        }
        let sequence = page.add(api, &filter, range).await?;
        reached.advance(Position { stream, sequence });
        if sequence < range.last {
            break;
        }
    }
    // Every page counts, because a cursor can come from another caller or an earlier export.
    if !page.items.is_empty() {
        access::note(Access {
            execution_id: input.execution_id,
            ..Access::of(AccessKind::Export)
        });
    }
    Ok(ListOutput {
        items: page.items,
        cursor: build_cursor(api, workspace, &reached).await?,
        has_more: !reached.covers(&end),
        streams: api.host.journal.stream_count().get(),
        omitted: page.omitted,
        position: Some(end),
    })
}

fn parse_types(names: &[String], findings: &mut Findings) -> Vec<EventName> {
    let parse = |(index, name): (usize, &String)| {
        let parsed = EventName::parse(name);
        if parsed.is_none() {
            let name = truncate::chars(name, 64);
            let message =
                format!("unknown event `{name}`: use a name such as `execution.approved`");
            findings.add(&format!("/types/{index}"), INVALID_VALUE, message);
        }
        parsed
    };
    let mut types: Vec<_> = names.iter().enumerate().filter_map(parse).collect();
    types.sort_unstable();
    types.dedup();
    types
}

/// Returns the position that the list stops at, once the read model has reached it.
async fn find_end(api: &Api, input: &ListInput, reached: &Positions) -> Result<Positions, Problem> {
    if let Some(up_to) = &input.up_to {
        if !wait_if_in_log(api, up_to).await? {
            let message = "the position is not in this log, which may have been restored from a backup: \
                           start again without `upTo`";
            return Err(one_finding("/upTo", INVALID_VALUE, message.to_owned()));
        }
        return Ok(up_to.clone());
    }
    if input.wait == Some(true) {
        let shutdown = &api.host.shutdown;
        return Ok(api.read_position.wait_past(reached, shutdown).await);
    }
    // Query the catalog last, so that it includes everything that the other events depend on.
    let streams = api.host.journal.streams().into_iter();
    let streams = streams.filter(|stream| *stream != StreamId::Catalogue);
    let mut end = log::end_positions(&api.host, streams).await?;
    end.advance_to(&log::end_positions(&api.host, [StreamId::Catalogue]).await?);
    api.read_position.wait_for(Some(&end)).await?;
    Ok(end)
}

/// Waits until the read model has reached `wanted`. Returns false if the log itself does not contain that position.
async fn wait_if_in_log(api: &Api, wanted: &Positions) -> Result<bool, Problem> {
    if api.read_position.check(wanted).is_err() {
        return Ok(false);
    }
    if api.read_position.covers(wanted) {
        return Ok(true);
    }
    let end = log::end_positions(&api.host, wanted.iter().map(|it| it.stream)).await?;
    if !end.covers(wanted) {
        return Ok(false);
    }
    api.read_position.wait_for(Some(wanted)).await?;
    Ok(true)
}

/// Builds a cursor from the positions, a digest of the events there, and a digest that identifies the log. A broker that
/// has lost events reuses their sequence numbers, so positions alone would silently skip its new events.
async fn build_cursor(
    api: &Api,
    workspace: &WorkspaceId,
    reached: &Positions,
) -> Result<String, Problem> {
    let events = digest_events(api, workspace, reached).await?;
    let origin = digest_origin(api, workspace, reached).await?;
    let reached = reached.clone().in_epoch(api.host.catalogue.log_epoch());
    Ok(format!("{reached}~{events}~{origin}"))
}

async fn digest_events(
    api: &Api,
    workspace: &WorkspaceId,
    positions: &Positions,
) -> Result<String, Problem> {
    let mut content = format!("{workspace}\n").into_bytes();
    for position in positions.iter() {
        if let Some(hash) = api.reader.event_hash(position).await? {
            content.extend(hash.bytes());
        }
    }
    Ok(Digest::of(&content).to_string())
}

/// Digests the catalog's first event, which a restore keeps.
async fn digest_origin(
    api: &Api,
    workspace: &WorkspaceId,
    reached: &Positions,
) -> Result<String, Problem> {
    let first = Position {
        stream: StreamId::Catalogue,
        sequence: reached.get(StreamId::Catalogue).min(1),
    };
    digest_events(api, workspace, &first.into()).await
}

/// Returns the positions in a cursor, after checking that the log still contains the same events there. If a restore
/// has cut those events, returns the cut, so that the reader continues with the record of that restore.
async fn open_cursor(
    api: &Api,
    workspace: &WorkspaceId,
    cursor: &str,
    up_to: Option<&Positions>,
) -> Result<Positions, Problem> {
    let invalid = |message: &str| one_finding("/cursor", INVALID_VALUE, message.to_owned());
    let malformed = || invalid("invalid cursor: copy it unchanged from an earlier response");
    let replaced = || {
        invalid(
            "the log was restored from a backup or replaced, or the cursor belongs to another workspace: start \
             again without the cursor",
        )
    };
    let (issued, digests) = cursor.split_once('~').ok_or_else(malformed)?;
    let issued: Positions = issued.parse().map_err(|_| malformed())?;
    let Some((events, origin)) = digests.split_once('~') else {
        // An earlier version issued this cursor, so its epoch is unknown.
        let is_valid = wait_if_in_log(api, &issued).await?
            && digest_events(api, workspace, &issued).await? == digests;
        return is_valid.then_some(issued).ok_or_else(replaced);
    };
    let catalogue = api.host.catalogue.unconfirmed();
    let restores = catalogue.restores();
    let translate = |it: &Positions| restores.translate(it.clone()).map_err(|_| replaced());
    // A snapshot that the restore has cut cannot be completed.
    if issued.epoch() != restores.epoch()
        && let Some(up_to) = up_to
        && !translate(up_to)?.covers(up_to)
    {
        return Err(replaced());
    }
    let reached = translate(&issued)?.in_epoch(None);
    let was_cut = !reached.covers(&issued);
    let is_valid = wait_if_in_log(api, &reached).await?
        && digest_origin(api, workspace, &reached).await? == origin
        && (was_cut || digest_events(api, workspace, &reached).await? == events);
    is_valid.then_some(reached).ok_or_else(replaced)
}

/// A page, and the room that remains in it.
struct PageBuilder {
    items: Vec<StoredEvent>,
    omitted: Option<Vec<OmittedEvents>>,
    limit: usize,
    bytes: u64,
    scan_remaining: u64,
}

impl PageBuilder {
    fn new(limit: u32, includes_omitted: bool) -> Self {
        Self {
            items: Vec::new(),
            omitted: includes_omitted.then(Vec::new),
            limit: limit as usize,
            bytes: 0,
            scan_remaining: if includes_omitted {
                SCAN_MAX_WITH_HASHES
            } else {
                SCAN_MAX
            },
        }
    }

    /// Adds as much of the range as fits, and returns the last sequence number covered.
    async fn add(
        &mut self,
        api: &Api,
        filter: &StoredFilter,
        mut range: SequenceRange,
    ) -> Result<u64, Problem> {
        // An execution's events are found through an index, without a scan.
        let is_indexed = filter.execution.is_some() && range.stream != StreamId::Catalogue;
        if !is_indexed || self.omitted.is_some() {
            range.last = range.last.min(range.after + self.scan_remaining);
            self.scan_remaining -= range.last - range.after;
        }
        let room = self.limit - self.items.len();
        let sizes = api.reader.stored_sizes(filter, range, room + 1).await?;
        for (index, (sequence, bytes)) in sizes.into_iter().enumerate() {
            if index == room || (self.bytes > 0 && self.bytes + bytes > PAGE_BYTES) {
                range.last = sequence - 1;
                break;
            }
            self.bytes += bytes;
        }
        let rows = api.reader.stored_events(filter, range).await?;
        if let Some(omitted) = &mut self.omitted
            && (rows.len() as u64) < range.last - range.after
        {
            let hashes = api.reader.event_hashes(range).await?;
            omitted.extend(omitted_runs(range, &hashes, &rows));
        }
        self.items.extend(rows.into_iter().map(|row| StoredEvent {
            stream: range.stream.name(),
            sequence: row.sequence,
            subject: row.raw.subject,
            headers: row.raw.headers,
            payload: STANDARD.encode(&row.raw.payload),
            stored_at: row.stored_at,
        }));
        Ok(range.last)
    }
}

/// Groups the events of the range that are not in `rows` into consecutive runs. Only their leaf hashes are disclosed,
/// as in an inclusion proof.
fn omitted_runs(range: SequenceRange, hashes: &[Digest], rows: &[StoredRow]) -> Vec<OmittedEvents> {
    let mut runs: Vec<OmittedEvents> = Vec::new();
    let mut included = rows.iter().map(|row| row.sequence).peekable();
    for (sequence, hash) in (range.after + 1..).zip(hashes) {
        if included.next_if_eq(&sequence).is_some() {
            continue;
        }
        let leaf = tree::leaf(hash.bytes());
        match runs.last_mut() {
            Some(run) if run.sequence + run.leaves.len() as u64 == sequence => {
                run.leaves.push(leaf);
            }
            Some(_) | None => runs.push(OmittedEvents {
                stream: range.stream.name(),
                sequence,
                leaves: vec![leaf],
            }),
        }
    }
    runs
}
