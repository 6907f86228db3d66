//! `controlPlane.schedule.list`

use auth::principals::Principal;
use contracts::{
    ids::ScheduleId,
    operations::schedule::{ListInput, ListOutput, ScheduleSummary},
    problem::Problem,
    registry::OperationName,
    time::Timestamp,
};
use domain::schedule::view::summary;
use masking::SecretCollector;

use super::{Findings, cursor::ListId};
use crate::{
    database::read::schedules::{ScheduleFilter, StoredSchedule},
    ownership,
    payload_access::{PayloadReader, Target, Viewer},
    query_context::Api,
};

pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    let list_id = ListId::of(OperationName::ScheduleList, &principal.workspace, &input);
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    let parse = |key: &str| key.parse::<ScheduleId>().ok();
    let after = list_id.read(input.cursor.as_deref(), parse, &mut findings);
    findings.finish()?;
    api.read_position
        .wait_for_lists(input.at_least.as_ref())
        .await?;
    let schedule_filter = ScheduleFilter {
        workspace: principal.workspace.clone(),
        id: input.schedule_id,
        owner: ownership::limit(principal, OperationName::ScheduleList).cloned(),
        with_disabled: input.include_disabled == Some(true),
    };
    let page = api
        .reader
        .schedules(&schedule_filter, after.as_ref(), limit)
        .await?;
    let last = page.continues_after();
    let next_cursor = last.map(|last| list_id.cursor_after(last.created.schedule_id.as_str()));
    let viewer = Viewer::of(api, principal);
    let has_payloads = input.include_payloads == Some(true);
    let now = api.host.now();
    let items = page.items.into_iter();
    let catalogue = api.host.catalogue.unconfirmed();
    let items = items.map(|found| {
        let is_revoked = catalogue
            .principals()
            .is_revoked(&principal.workspace, &found.created.by);
        let target = Target::Schedule(found.created.schedule_id.clone());
        let reader = viewer.of_request(Some(&found.created.by), target);
        let mut collector = SecretCollector::default();
        collector.add_schedule(&found.created, &principal.workspace, &catalogue);
        let mut summary = build_summary(found, has_payloads.then_some(&reader), now)?;
        if !reader.is_requester() {
            reader.mask(&collector.secrets, &mut summary)?;
        }
        if is_revoked {
            summary.owner_revoked = Some(true);
            summary.next = Vec::new();
        }
        Ok(summary)
    });
    Ok(ListOutput {
        next_cursor,
        items: items.collect::<Result<_, Problem>>()?,
        total: page.total,
        position: Some(page.position),
    })
}

/// Builds a schedule's summary, including its draft and metadata if the caller requested them.
fn build_summary(
    found: StoredSchedule,
    reader: Option<&PayloadReader>,
    now: Timestamp,
) -> Result<ScheduleSummary, Problem> {
    let StoredSchedule {
        created,
        disabled,
        last_run,
    } = found;
    let mut shown = summary(&created, disabled.as_ref(), now);
    shown.last_run = last_run;
    if let Some(reader) = reader {
        reader.require()?;
        shown.draft = created.draft;
        shown.metadata = created.metadata;
    }
    Ok(shown)
}
