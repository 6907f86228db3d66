//! Finds the data in a restored log that had been erased after its backup, and requests its erasure.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    erasure::{Fingerprint, Target},
    events::{RULES_VERSION, workspace::ErasureRequested},
    facts::Actor,
    hold::REASON_CHARS_MAX,
    ids::WorkspaceId,
    operations::erasure::{PENDING_MAX, TARGETS_MAX},
    time::Timestamp,
};
use domain::erasure::tombstone_names;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use journal::{
    Journal,
    history::{LoadError, ReadConsistency},
};

use crate::{
    list::{ErasureList, Origin},
    target::{Lookup, look_up},
};

/// The number of targets that are looked up concurrently.
const CONCURRENCY: usize = 64;

/// What the log still has of one earlier erasure.
#[derive(Default)]
struct Repetition {
    targets: Vec<Target>,
    names: BTreeSet<Fingerprint>,
}

/// Returns the events to append in each workspace. Each earlier erasure becomes a request of its own.
pub async fn requests(
    journal: &dyn Journal,
    list: &ErasureList,
    by: &Actor,
    now: Timestamp,
) -> anyhow::Result<BTreeMap<WorkspaceId, Vec<ErasureRequested>>> {
    let mut requests: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut number = 0;
    for ((workspace, origin), repetition) in find(journal, list).await? {
        let reason: String = origin.to_string().chars().take(REASON_CHARS_MAX).collect();
        // An offline erasure lists all targets of a request in one record.
        for targets in repetition.targets.chunks(PENDING_MAX) {
            number += 1;
            for targets in targets.chunks(TARGETS_MAX) {
                let request = ErasureRequested {
                    name: format!("restore-{}-{number}", now.as_millis() / 1000).parse()?,
                    targets: targets.iter().copied().collect(),
                    // The first erasure has already passed this check.
                    include_unresolved: true,
                    names: repetition.names.clone(),
                    remains: None,
                    by: by.clone(),
                    reason: reason.clone(),
                    requested_at: now,
                    rules: RULES_VERSION,
                };
                requests.entry(workspace.clone()).or_default().push(request);
            }
        }
    }
    Ok(requests)
}

async fn find<'a>(
    journal: &dyn Journal,
    list: &'a ErasureList,
) -> Result<BTreeMap<(&'a WorkspaceId, &'a Origin), Repetition>, LoadError> {
    let mut inspected = stream::iter(&list.targets)
        .map(|((workspace, target), origin)| async move {
            let lookup = look_up(journal, workspace, *target).await?;
            let names = omitted_names(journal, list, workspace, *target).await?;
            Ok::<_, LoadError>(((workspace, origin.as_ref()), *target, lookup, names))
        })
        .buffered(CONCURRENCY);
    let mut repetitions: BTreeMap<_, Repetition> = BTreeMap::new();
    while let Some((key, target, lookup, names)) = inspected.try_next().await? {
        let repetition = repetitions.entry(key).or_default();
        repetition.names.extend(names);
        // The executions of a task are erased with it.
        if let Lookup::Found = lookup {
            repetition.targets.push(target);
        }
    }
    Ok(repetitions)
}

async fn omitted_names(
    journal: &dyn Journal,
    list: &ErasureList,
    workspace: &WorkspaceId,
    target: Target,
) -> Result<Vec<Fingerprint>, LoadError> {
    let history = target.history(workspace);
    let Some(history) = history.filter(|it| list.has_omitted_any(it)) else {
        return Ok(Vec::new());
    };
    let events = match journal.load(&history, ReadConsistency::Confirmed).await {
        Err(LoadError::Erased(_) | LoadError::Corrupt { .. } | LoadError::Unreadable { .. }) => {
            Vec::new()
        }
        loaded => loaded?,
    };
    let names = events.iter().flat_map(|it| tombstone_names(&it.1.event));
    Ok(names
        .filter(|name| list.has_omitted(&history, name))
        .map(|name| Fingerprint::of_name(workspace, name))
        .collect())
}
