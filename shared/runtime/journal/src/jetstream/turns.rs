//! Sends and receives [`Turn`] announcements, with which one writer requests that another pause its appends. They
//! are plain NATS messages that no stream stores.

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
    let sent = link.send(turn.subject(), None, turn.payload()).await;
    sent.map_err(|error| Unavailable::new("announce a turn", error))
}

pub(super) async fn listen(link: &Link) -> Result<Box<dyn Turns>, Unavailable> {
    let subject = format!("{TURNS_ROOT}.>");
    let subscriber = link.client.subscribe(subject).await;
    let subscriber =
        subscriber.map_err(|error| Unavailable::new("subscribe to turn announcements", error))?;
    // Flush to make sure that the broker has registered the subscription. Otherwise an announcement sent right
    // after this call could be missed.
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
        // The client has shut down, so no more announcements will arrive.
        std::future::pending().await
    }
}
