//! `access-log`: lists the records of the access log.

use client::failure::Failure;
use contracts::{
    ids::{ExecutionId, PrincipalId},
    operations::{
        access::{AccessKind, AccessRecord, AccessTransport, ListInput, ListOutput},
        bounds::LIMIT_MAX,
    },
    registry::OperationName,
    time::Timestamp,
};
use terminal::{screen::sanitize_text, session::GlobalArgs};

use crate::arguments::{parse_enum, parse_timestamp};

const KINDS: &str =
    "use denied, sign_in_failed, payload_read, secret_revealed, export, backup, restore or dropped";

const COLUMNS: [&str; 9] = [
    "time",
    "kind",
    "principal",
    "via",
    "operation",
    "target",
    "owner",
    "count",
    "reason",
];

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Filter by kind: `denied`, `sign_in_failed`, `payload_read`, `secret_revealed`, `export`, `backup`, `restore`
    /// or `dropped`
    #[arg(long, value_parser = |text: &str| parse_enum::<AccessKind>(text, KINDS))]
    kind: Option<AccessKind>,
    /// Filter by the principal that made the request
    #[arg(long, value_name = "ID")]
    principal: Option<PrincipalId>,
    /// Filter by execution, including the lists and exports that may have covered it
    #[arg(long, value_name = "ID")]
    execution: Option<ExecutionId>,
    /// Filter by the requester whose data was read, including the reads that may have covered it
    #[arg(long, value_name = "ID")]
    owner: Option<PrincipalId>,
    /// Start of the period, inclusive: a timestamp, or a relative time such as 24h
    #[arg(long, value_name = "WHEN", value_parser = parse_timestamp)]
    since: Option<Timestamp>,
    /// End of the period, exclusive: a timestamp or a relative time
    #[arg(long, value_name = "WHEN", value_parser = parse_timestamp)]
    until: Option<Timestamp>,
    /// Maximum number of records to show, oldest first
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let api = global.session("admin")?.api;
    let mut input = ListInput {
        kind: args.kind,
        principal_id: args.principal,
        execution_id: args.execution,
        owner_id: args.owner,
        since: args.since,
        until: args.until,
        limit: None,
        cursor: None,
    };
    let mut items = Vec::new();
    let has_more = loop {
        let remaining = args.limit - u32::try_from(items.len()).unwrap_or(args.limit);
        input.limit = Some(remaining.min(LIMIT_MAX));
        let page: ListOutput = api.call(OperationName::AccessList, &input).await?;
        items.extend(page.items);
        input.cursor = page.next_cursor;
        if input.cursor.is_none() || items.len() >= args.limit as usize {
            break input.cursor.is_some();
        }
    };
    let screen = global.screen();
    let result = serde_json::json!({ "items": items, "hasMore": has_more });
    screen.print_result(&result, || {
        if items.is_empty() {
            return screen.faint("no matching records");
        }
        let rows: Vec<_> = items.iter().map(cells).collect();
        let table = screen.table(&COLUMNS, &rows);
        if has_more {
            format!("{table}\nnewer records are not shown: use `--since` or a higher `--limit`")
        } else {
            table
        }
    });
    Ok(())
}

fn cells(record: &AccessRecord) -> Vec<String> {
    let access = &record.access;
    let execution = access.execution_id.map(|id| id.to_string());
    let schedule = access.schedule_id.as_ref().map(ToString::to_string);
    let operation = access.operation.as_deref();
    let operation = operation.map(|key| key.trim_start_matches("controlPlane."));
    let cells = [
        Some(record.at.to_string()),
        Some(access.kind.as_str().to_owned()),
        access.principal_id.as_ref().map(ToString::to_string),
        access
            .transport
            .map(AccessTransport::as_str)
            .map(str::to_owned),
        operation.map(sanitize_text),
        execution.or(schedule),
        access.owner_id.as_ref().map(ToString::to_string),
        Some(record.count.to_string()),
        access.reason.as_deref().map(sanitize_text),
    ];
    cells.map(Option::unwrap_or_default).into()
}
