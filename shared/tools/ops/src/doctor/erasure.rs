//! Checks that erasure requests and retention are not stalled.

use client::api::Api;
use contracts::{
    operations::{
        erasure::{ListInput, ListOutput},
        execution,
        retention::{GetInput, RetentionOutput},
    },
    registry::OperationName,
    retention::RESTORE_HOLD,
    time::Timestamp,
    wording::count,
};
use host::clock::{Ambient as _, System};
use serde_json::json;

use super::{finding::Finding, setup::Setup};

/// Allows for two daily runs, and for ordinary obstacles such as a pending approval.
const OVERDUE_AFTER_MS: u64 = 48 * 60 * 60 * 1000;

/// Returns `None` if the queries fail, because the address checks report that.
pub async fn check(setup: &Setup) -> Option<Vec<Finding>> {
    let api = setup.api("admin")?;
    let requests: ListOutput = api
        .call(OperationName::ErasureList, &ListInput { name: None })
        .await
        .ok()?;
    let retention: RetentionOutput = api
        .call(OperationName::RetentionGet, &GetInput {})
        .await
        .ok()?;
    let overdue = requests.items.iter().filter(|it| {
        !it.pending.is_empty() && System.now().since_ms(it.requested_at) > OVERDUE_AFTER_MS
    });
    let overdue = overdue.map(|it| {
        Finding::warning(
            format!(
                "the erasure request `{}` has been pending since {}",
                it.name, it.requested_at
            ),
            format!(
                "its pending data is still readable: `erasure show {}` reports why",
                it.name
            ),
        )
    });
    let restored = retention
        .legal_holds
        .iter()
        .filter(|it| it.hold.name.as_str() == RESTORE_HOLD);
    let restored = restored.map(|it| {
        Finding::warning(
            format!(
                "the legal hold `{RESTORE_HOLD}` has suspended erasure since {}",
                it.placed_at
            ),
            it.reason.clone().unwrap_or_default(),
        )
    });
    let mut findings: Vec<_> = overdue.chain(restored).collect();
    findings.extend(check_progress(&requests, &retention));
    findings.extend(check_expiry(&api, &retention).await);
    Some(findings)
}

fn check_progress(requests: &ListOutput, retention: &RetentionOutput) -> Option<Finding> {
    let delay = requests.delay.as_deref();
    let Some(deadline) = retention.delete_by else {
        let text = if requests.items.iter().any(|it| !it.pending.is_empty()) {
            "data whose erasure was requested is still readable"
        } else {
            retention
                .keep_ms
                .map(|_| "the erasure of expired data is delayed")?
        };
        return Some(Finding::warning(text, delay?));
    };
    if deadline < System.now() {
        return Some(Finding::warning(
            format!(
                "erased data is unreadable, but the deletion of its bytes has been overdue since {deadline}"
            ),
            delay.unwrap_or("check the projector's log"),
        ));
    }
    let text =
        format!("erased data is unreadable, and its bytes are due for deletion by {deadline}");
    Some(match delay {
        Some(delay) => Finding::warning(text, delay),
        None => Finding::ok(text),
    })
}

async fn check_expiry(api: &Api, retention: &RetentionOutput) -> Option<Finding> {
    let is_suspended = retention
        .legal_holds
        .iter()
        .any(|it| it.hold.covers_workspace());
    if is_suspended {
        return None;
    }
    let age_ms = retention.keep_ms? + OVERDUE_AFTER_MS;
    let cutoff = Timestamp::from_millis(System.now().as_millis().saturating_sub_unsigned(age_ms));
    let input = json!({ "updatedTo": cutoff, "limit": 1 });
    let old: execution::ListOutput = api.call(OperationName::ExecutionList, &input).await.ok()?;
    let example = old.items.first()?.execution_id;
    Some(Finding::warning(
        format!(
            "{} expired over two days ago, including any under a legal hold",
            count(old.total, "stored execution")
        ),
        format!(
            "check `up --erase-at`, and find obstacles with `erasure request check {example} --dry-run`"
        ),
    ))
}
