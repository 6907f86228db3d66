//! Deletes the bytes of unreadable content, and appends `policy.erasure.completed`.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    sync::Arc,
};

use contracts::{
    event::Service,
    ids::WorkspaceId,
    record::{Cause, seal},
    subject::{AggregateId, Subject},
};
use host::failpoint;
use journal::{erased::PendingErasure, jetstream::Sweeper};
use tokio::{sync::watch, time::sleep};

use super::{
    context::{Context, RETRY_AFTER},
    workspaces::States,
};

pub(super) async fn serve(context: &Context<'_>, mut scrubbed: watch::Receiver<u64>) -> Infallible {
    let sweeper = Sweeper::new(context.archiver);
    let mut states = context.workspaces.subscribe();
    loop {
        let known = incomplete(&states.borrow());
        let swept = sweeper.sweep().await;
        if swept.is_empty() {
            // The sender outlives this function.
            let _ = states.wait_for(|it| incomplete(it) != known).await;
            continue;
        }
        failpoint::reach("erasure-swept");
        if let Err(error) = complete_all(context, &sweeper, swept, &mut scrubbed).await {
            let reason = format!("{error:#}");
            tracing::warn!(reason, "cannot complete an erasure, will retry");
            sleep(RETRY_AFTER).await;
        }
    }
}

/// Lists the workspaces and versions of the incomplete records.
fn incomplete(states: &States) -> Vec<(WorkspaceId, u64)> {
    let mut records = Vec::new();
    for (workspace, state) in states {
        let versions = state.retention.deleting().keys();
        records.extend(versions.map(|it| (workspace.clone(), *it)));
    }
    records
}

/// A workspace that fails does not affect the others. The next sweep returns its erasures again.
async fn complete_all(
    context: &Context<'_>,
    sweeper: &Sweeper<'_>,
    swept: Vec<Arc<PendingErasure>>,
    scrubbed: &mut watch::Receiver<u64>,
) -> anyhow::Result<()> {
    let mut histories: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for erasure in swept {
        let Subject {
            aggregate, version, ..
        } = erasure.subject.parse()?;
        histories
            .entry(aggregate)
            .or_default()
            .insert(version, erasure);
    }
    let mut completed = Vec::new();
    let mut result = Ok(());
    for (history, erasures) in histories {
        let versions: BTreeSet<u64> = erasures.keys().copied().collect();
        match complete(context, &history, &versions, scrubbed).await {
            Ok(()) => completed.extend(erasures.into_values()),
            Err(error) => result = Err(error.context(format!("in `{}`", history.workspace()))),
        }
    }
    failpoint::reach("erasure-completed");
    sweeper.finish(&completed).await?;
    result
}

async fn complete(
    context: &Context<'_>,
    history: &AggregateId,
    versions: &BTreeSet<u64>,
    scrubbed: &mut watch::Receiver<u64>,
) -> anyhow::Result<()> {
    let workspace = history.workspace();
    loop {
        let state = context.workspaces.load(workspace).await?;
        let last = versions
            .iter()
            .filter_map(|it| state.incomplete_record(*it))
            .max();
        scrubbed.wait_for(|it| Some(*it) >= last).await?;
        let now = context.host.now();
        let Some(event) = state.retention.complete(versions.clone(), now).pop() else {
            return Ok(());
        };
        let head = state.retention.head.as_ref();
        let (envelope, _) = seal(
            history,
            head,
            event,
            Service::Projector,
            &Cause::default(),
            now,
        )?;
        if context.append(&envelope).await? {
            tracing::info!(%workspace, "deleted the bytes of erased data");
        }
    }
}
