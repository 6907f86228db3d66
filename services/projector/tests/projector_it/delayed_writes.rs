//! The projection delays its writes only while no reader needs them. The clock is simulated.

use std::{sync::Arc, time::Duration};

use contracts::{event::EventName, plan::Mode, position::Positions};
use journal::{Streams as _, tail::Scope};
use projector::{
    feed::watch::Watches,
    projection::read_ahead::ReadAhead,
    read_position::{ReadPosition, Waiters},
};
use serde_json::json;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{in_process::World, story::workspace};

async fn buffer(world: &World, waiters: Arc<Waiters>) -> ReadAhead {
    let tail = world
        .journal
        .tail(&Positions::start(), Scope::Everything)
        .await;
    ReadAhead::new(tail.unwrap(), waiters)
}

async fn duration_ms(work: impl Future<Output = ()>) -> u128 {
    let started = Instant::now();
    work.await;
    started.elapsed().as_millis()
}

#[tokio::test(start_paused = true)]
async fn only_a_feed_that_wants_an_event_has_it_stored_at_once() {
    let world = World::new();
    let (id, _) = world.story.received(Mode::Autonomous, &json!([])).await;
    let watches = Watches::default();
    let delay_ms = async |is_starting| {
        let mut buffer = buffer(&world, Arc::default()).await;
        duration_ms(buffer.until_due(is_starting, &watches)).await
    };
    let intents = [EventName::IntentReceived].into();
    let _other_type = watches.watch_workspace(&workspace(), &[EventName::SkillInstalled].into());
    let _other_workspace = watches.watch_workspace(&"other".parse().unwrap(), &intents);
    assert_eq!(delay_ms(false).await, 250);
    assert_eq!(delay_ms(true).await, 0);

    let feed = watches.watch_workspace(&workspace(), &intents);
    assert_eq!(delay_ms(false).await, 0);
    drop(feed);
    assert_eq!(delay_ms(false).await, 250);
    let _feed = watches.watch_execution(&world.story.aggregate(id));
    assert_eq!(delay_ms(false).await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_query_ends_the_delay_but_does_not_wait_long_for_a_stalled_projection() {
    let world = World::new();
    let (_, end) = world.story.received(Mode::Autonomous, &json!([])).await;
    let waiters = Arc::default();
    let mut buffer = buffer(&world, Arc::clone(&waiters)).await;
    let (stored, positions) = watch::channel(Positions::start());
    let position = ReadPosition::new(
        positions,
        world.journal.streams(),
        waiters,
        Positions::start(),
    );
    let query = async {
        sleep(Duration::from_millis(30)).await;
        duration_ms(position.refresh()).await
    };
    let watches = Watches::default();
    let delay = duration_ms(buffer.until_due(false, &watches));
    assert_eq!(tokio::join!(delay, query), (30, 250));
    stored.send_replace(end);
    assert_eq!(duration_ms(position.refresh()).await, 0);
}
