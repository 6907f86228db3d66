//! Loads what the catalog specifies about erasure.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    ids::WorkspaceId,
    position::StreamId,
    subject::{AggregateId, Subject},
};
use domain::{catalogue::Catalogue, retention::Retention};
use host::{aggregate::load_confirmed, catalogue::Follower};
use journal::Journal;
use replay::export::StreamReader;
use tokio::time::Instant;

/// Loads the retention period, legal holds and erasure requests of every workspace in the catalog.
pub async fn retention(journal: &dyn Journal) -> anyhow::Result<BTreeMap<WorkspaceId, Retention>> {
    let end = journal.last_sequence(StreamId::Catalogue).await?;
    let mut reader = StreamReader::open(journal, StreamId::Catalogue, end).await?;
    let mut all = BTreeMap::new();
    while let Some(entries) = reader.next().await? {
        let subjects = entries
            .iter()
            .filter_map(|it| it.raw.subject.parse::<Subject>().ok());
        all.extend(subjects.map(|it| (it.aggregate.workspace().clone(), Retention::default())));
    }
    for (workspace, retention) in &mut all {
        *retention = load_confirmed(journal, &AggregateId::erasures(workspace.clone())).await?;
    }
    Ok(all)
}

pub(crate) async fn catalogue(journal: &Arc<dyn Journal>) -> anyhow::Result<Arc<Catalogue>> {
    Ok(Follower::new(Arc::clone(journal))
        .catalogue_since(Instant::now())
        .await?)
}
