//! The feed of the execution that a call waits for.

use std::{sync::Arc, time::Duration};

use client::{
    api::Api,
    feed::{Feed, Item},
};
use contracts::{ids::ExecutionId, position::Positions};
use futures::{Stream, StreamExt as _, stream};
use tokio::time::sleep;

use crate::pacing::Allowance;

/// The delay before retrying a feed that could not be opened.
const FEED_RETRY: Duration = Duration::from_millis(250);

/// A message of a feed with its log position, or `None` if the credential was rejected, so that the call can end at once.
pub(super) type FeedItem = Option<(Item, Option<Positions>)>;

/// Streams the messages of an execution's feed, once the caller may open another one. Retries if it cannot be opened.
pub(super) fn feed_items(
    api: &Api,
    allowance: Arc<Allowance>,
    id: ExecutionId,
) -> impl Stream<Item = FeedItem> {
    let opening = async move {
        let permit = Arc::clone(&allowance.feeds).acquire_owned().await;
        // The stream owns both, so that they are released when it is dropped.
        items(api, id).inspect(move |_| {
            let _held = (&permit, &allowance);
        })
    };
    stream::once(opening).flatten()
}

fn items(api: &Api, id: ExecutionId) -> impl Stream<Item = FeedItem> {
    stream::unfold(Feed::with_progress(api, id), move |mut feed| async move {
        loop {
            let failure = match feed.next_item().await {
                Ok(Some(item)) => return Some((Some((item, feed.position())), feed)),
                ended => ended.err(),
            };
            sleep(FEED_RETRY).await;
            feed = Feed::with_progress(api, id);
            if failure.is_some_and(|it| it.status() == Some(401)) {
                return Some((None, feed));
            }
        }
    })
}
