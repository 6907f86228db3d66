//! Chooses the replica that publishes views. The leader announces itself, and another replica takes over when it falls
//! silent. Two leaders only send some messages twice, until the one with the higher ID yields.

use std::{sync::Arc, time::Duration};

use contracts::{ids::Incarnation, position::Positions};
use futures::FutureExt as _;
use host::process::Host;
use journal::{Unavailable, permissions::VIEWS_LEADER_SUBJECT, request::Requests};
use serde::{Deserialize, Serialize};
use tokio::{task::unconstrained, time::Instant};

pub const ANNOUNCEMENT_INTERVAL: Duration = Duration::from_secs(1);

/// The silence after which a leader is replaced.
const SILENCE_MAX: Duration = Duration::from_secs(5);

pub struct Election {
    host: Arc<Host>,
    announcements: Box<dyn Requests>,
    is_leader: bool,
    /// The time from which this replica may lead.
    vacant_at: Instant,
}

#[derive(Serialize, Deserialize)]
struct Announcement {
    leader: Incarnation,
    /// The events whose changes have been published.
    published: Positions,
}

impl Election {
    pub async fn join(host: &Arc<Host>) -> Result<Self, Unavailable> {
        let queue = format!("views-{}", host.incarnation);
        Ok(Self {
            announcements: host.journal.serve(VIEWS_LEADER_SUBJECT, &queue).await?,
            host: Arc::clone(host),
            is_leader: false,
            vacant_at: Instant::now() + ANNOUNCEMENT_INTERVAL * 3 / 2,
        })
    }

    /// Returns whether this replica leads. If another one does, `published` follows it.
    pub fn decide(&mut self, is_ready: bool, published: &mut Positions) -> bool {
        let own = self.host.incarnation;
        while let Some(Some(message)) = unconstrained(self.announcements.next()).now_or_never() {
            let Ok(other) = serde_json::from_slice::<Announcement>(&message.payload) else {
                continue;
            };
            if other.leader != own && (!self.is_leader || other.leader < own) {
                self.vacant_at = Instant::now() + SILENCE_MAX;
                *published = other.published;
            }
        }
        self.is_leader = is_ready && self.vacant_at <= Instant::now();
        self.is_leader
    }

    pub async fn announce(&mut self, published: &Positions) {
        let announcement = Announcement {
            leader: self.host.incarnation,
            published: published.clone(),
        };
        let payload = serde_json::json!(announcement).to_string().into();
        let subject = VIEWS_LEADER_SUBJECT.to_owned();
        if let Err(error) = self.host.journal.broadcast(subject, payload).await {
            tracing::debug!(%error, "an announcement of the views' leader was lost");
        }
    }
}
