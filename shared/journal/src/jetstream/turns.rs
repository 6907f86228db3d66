//! Turn announcements, sent as plain messages that no stream stores.

use async_nats::Subscriber;
use async_trait::async_trait;
use futures::StreamExt as _;

use super::{
    call::{READ_TIMEOUT, with_retries},
    link::Link,
};
use crate::{
    Unavailable,
    turn::{TURNS_ROOT, Turn, Turns},
};

pub(super) async fn announce(link: &Link, turn: &Turn) -> Result<(), Unavailable> {
    let told = link.send(turn.subject(), None, turn.payload()).await;
    told.map_err(|error| Unavailable::new("announce a turn", error))
}

pub(super) async fn listen(link: &Link) -> Result<Box<dyn Turns>, Unavailable> {
    let subject = format!("{TURNS_ROOT}.>");
    let subscriber = link.client.subscribe(subject).await;
    let subscriber =
        subscriber.map_err(|error| Unavailable::new("subscribe to turn announcements", error))?;
    // The subscription is only queued at this point, and would miss a turn announced right after this call.
    let flushed = with_retries(READ_TIMEOUT, || link.flush()).await;
    flushed.map_err(|error| Unavailable::new("subscribe to turn announcements", error))?;
    Ok(Box::new(TurnListener(subscriber)))
}

struct TurnListener(Subscriber);

#[async_trait]
impl Turns for TurnListener {
    async fn next(&mut self) -> Turn {
        while let Some(message) = self.0.next().await {
            if let Some(turn) = Turn::decode(&message.subject, &message.payload) {
                return turn;
            }
        }
        // The client has shut down, so no more turns will arrive.
        std::future::pending().await
    }
}
