//! `controlPlane.access.list`

use auth::principals::Principal;
use contracts::{
    operations::access::{ListInput, ListOutput},
    problem::{Code, Problem},
    registry::OperationName,
    time::Timestamp,
};
use journal::{
    Unavailable,
    access::{PrincipalFilter, Selection, Start},
    format_error_chain,
};

use super::{Findings, cursor::ListId};
use crate::query_context::Api;

/// The number of records that one page covers if a filter may omit some of them.
const SCAN_MAX: usize = 1_000;

/// How far the broker's clock may be behind that of the service that created a record.
const CLOCK_SKEW_MS_MAX: i64 = 5 * 60 * 1000;

pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    let list_id = ListId::of(OperationName::AccessList, &principal.workspace, &input);
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit) as usize;
    let parse = |key: &str| key.parse::<u64>().ok();
    let after = list_id.read(input.cursor.as_deref(), parse, &mut findings);
    findings.finish()?;
    let start = match (after, input.since) {
        (None, Some(since)) if since.as_millis() > CLOCK_SKEW_MS_MAX => {
            // The broker cannot represent times in the distant future.
            let since = since.min(api.host.now()).as_millis();
            Start::StoredAt(Timestamp::from_millis(since - CLOCK_SKEW_MS_MAX))
        }
        (after, _) => Start::After(after.unwrap_or(0)),
    };
    let selections = [Some(principal.workspace.clone()), None].map(|workspace| Selection {
        workspace,
        kind: input.kind,
        principal: match &input.principal_id {
            Some(id) => PrincipalFilter::Exactly(Some(id.clone())),
            None => PrincipalFilter::Any,
        },
    });
    let owner = input.owner_id.as_ref();
    let is_filtered = input.since.is_some()
        || input.until.is_some()
        || input.execution_id.is_some()
        || owner.is_some();
    let count = if is_filtered { SCAN_MAX } else { limit + 1 };
    let _permit = api.limiter.acquire(principal).await?;
    let found = match api.host.journal.access_log() {
        Some(log) => log.list(&selections, start, count).await,
        None => Ok(Vec::new()),
    };
    let found = found.map_err(|error| read_error(&error))?;

    let mut has_more = found.len() == count;
    let mut items = Vec::new();
    let mut reached = 0;
    for (sequence, record) in found {
        if input.since.is_none_or(|since| record.last_at >= since)
            && input.until.is_none_or(|until| record.at < until)
            && record.access.may_concern(input.execution_id, owner)
        {
            if items.len() == limit {
                has_more = true;
                break;
            }
            items.push(record);
        }
        reached = sequence;
    }
    Ok(ListOutput {
        items,
        next_cursor: has_more.then(|| list_id.cursor_after(&reached.to_string())),
    })
}

fn read_error(error: &Unavailable) -> Problem {
    tracing::warn!(reason = format_error_chain(error), "query failed");
    if error.is_permanent() {
        let detail = "the access log is not set up: regenerate the broker configuration with \
                      `controlplane broker-config`, and run `controlplane install`";
        return Problem::new(Code::ServiceUnavailable, detail);
    }
    Problem::of(Code::LogUnavailable)
}
