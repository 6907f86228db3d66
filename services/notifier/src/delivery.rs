//! Delivery of due messages. A failed message is retried with increasing backoff, independently of other messages.

use std::time::Duration;

use contracts::{
    event::Event,
    notice::{Destination, DestinationState},
    record::Recorded,
    subject::AggregateId,
};
use domain::notices::Notices;
use host::{failpoint, process::Host, trouble::Trouble};
use telemetry::metrics::notices::Fate;
use tokio::time::Instant;

use crate::{
    health::rest,
    letter::Letter,
    notice::{self, Notice},
    outbox::{Outbox, arm, at, history, stands},
    report,
    send::{SendError, send},
};

/// The time after which an undelivered message is dropped.
const GIVEN_UP_AFTER_MS: u64 = 24 * 60 * 60 * 1000;

impl Outbox {
    /// Sends a message or schedules a retry.
    pub(super) async fn deliver(
        &self,
        host: &Host,
        aggregate: &AggregateId,
        letter: &Letter,
        received: Instant,
    ) -> Result<(), Trouble> {
        let name = &letter.destination;
        let all = self.destinations.current();
        let Some(known) = all.get(name) else {
            return self.unknown(host, aggregate, letter, received).await;
        };
        let place = match self.health.enter(name) {
            Ok(place) => place,
            Err(wait) => return arm(host, aggregate, letter, wait).await,
        };
        let history = history(host, aggregate).await?;
        let event = at(&history, letter.version)?;
        let catalogue = host.catalogue.confirmed_since(received).await?;
        let notices = catalogue.notices(aggregate.workspace());
        let now = host.now();
        let console = self.console.as_ref();
        let notice = notice::compose(letter.happening, event, &history, console, now);
        let Some(notice) = notice.filter(|_| is_wanted(notices, letter)) else {
            self.count(host, name, Fate::Outdated);
            return Ok(());
        };
        let notice = Notice {
            id: notice::id(event, letter.happening, name.as_str()),
            ..notice
        };
        let before = notices.and_then(|notices| notices.destinations.get(name));
        let Err(error) = send(known, &notice, letter.pending, now).await else {
            failpoint::reach("notifier.sent");
            place.took();
            self.count(host, name, Fate::Sent);
            if before.is_some_and(|before| before.state != DestinationState::Ready) {
                tell(host, event, stands(name, Some(known), None, now)).await;
            }
            return Ok(());
        };
        let (is_failing, retry) = if let SendError::Recipients { pending, .. } = error {
            // The server works, so other messages are not delayed.
            place.took();
            let retry = Letter {
                pending,
                ..letter.clone()
            };
            (true, pending.is_some().then_some(retry))
        } else {
            (place.failed(), Some(letter.clone()))
        };
        let delay = error.retry_after().unwrap_or_default();
        place.pause(delay);
        drop(place);
        self.count(host, name, Fate::Failed);
        let reason = error.for_log();
        tracing::warn!(destination = %name, id = %notice.id, reason, "notification delivery failed");
        if is_failing && before.is_none_or(|before| before.state != DestinationState::Failing) {
            tell(host, event, stands(name, Some(known), Some(&error), now)).await;
        }
        match retry {
            Some(letter) => self.again(host, event, &letter, &notice.title, delay).await,
            None => Ok(()),
        }
    }

    /// Retains a message whose destination is missing from the destinations file, because the operator may add it.
    async fn unknown(
        &self,
        host: &Host,
        aggregate: &AggregateId,
        letter: &Letter,
        received: Instant,
    ) -> Result<(), Trouble> {
        let catalogue = host.catalogue.confirmed_since(received).await?;
        let notices = catalogue.notices(aggregate.workspace());
        if !is_wanted(notices, letter) {
            self.count(host, &letter.destination, Fate::Outdated);
            return Ok(());
        }
        let history = history(host, aggregate).await?;
        let event = at(&history, letter.version)?;
        let name = &letter.destination;
        let known = notices.and_then(|notices| notices.destinations.get(name));
        if known.is_none_or(|known| known.state != DestinationState::Unknown) {
            tell(host, event, stands(name, None, None, host.now())).await;
        }
        self.count(host, name, Fate::Failed);
        let title = letter.happening.as_str();
        self.again(host, event, letter, title, Duration::ZERO).await
    }

    /// Schedules a retry, unless the retry period has elapsed.
    async fn again(
        &self,
        host: &Host,
        event: &Recorded,
        letter: &Letter,
        title: &str,
        delay_min: Duration,
    ) -> Result<(), Trouble> {
        let name = &letter.destination;
        let now = host.now();
        // A reminder or an escalation may be due days after its event.
        let still_waits =
            matches!(&event.event, Event::StepBlocked(blocked) if now < blocked.expires_at);
        if now.since_ms(event.time()) > GIVEN_UP_AFTER_MS && !still_waits {
            tracing::error!(destination = %name, title, "dropping a notification: the retry period has elapsed");
            self.count(host, name, Fate::GivenUp);
            return Ok(());
        }
        let again = Letter {
            tries: letter.tries + 1,
            ..letter.clone()
        };
        arm(
            host,
            &event.subject.aggregate,
            &again,
            rest(again.tries).max(delay_min),
        )
        .await
    }
}

/// Returns false if the rules have changed and the destination is no longer subscribed.
fn is_wanted(notices: Option<&Notices>, letter: &Letter) -> bool {
    notices.is_some_and(|notices| notices.is_told(letter.happening, &letter.destination))
}

/// Stores the status of a destination. A failure is only logged, because it must not cause this message to be sent
/// again. The next message updates the status.
async fn tell(host: &Host, event: &Recorded, stands: Destination) {
    let workspace = event.subject.aggregate.workspace();
    let stored = report::store(host, workspace, None, Some(event.id()), &[stands]).await;
    if let Err(trouble) = stored {
        tracing::warn!(reason = %trouble, "failed to store the destination status");
    }
}
