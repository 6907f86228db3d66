//! Reading the latest events of an aggregate.

use crate::{
    backends::World,
    samples::{append_each, execution, history},
};

pub async fn the_last_events_are_read_without_the_history(world: &World) {
    let (journal, aggregate) = (world.journal().await, execution());
    assert!(journal.latest(&aggregate, 3).await.unwrap().is_empty());
    append_each(journal.as_ref(), &history(&aggregate, 5)).await;
    for (count, expected) in [(1, vec![5]), (3, vec![3, 4, 5]), (9, vec![1, 2, 3, 4, 5])] {
        let latest = journal.latest(&aggregate, count).await.unwrap();
        let versions: Vec<u64> = latest
            .iter()
            .map(contracts::record::RecordedEvent::version)
            .collect();
        assert_eq!(versions, expected);
    }
}
