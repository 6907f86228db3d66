//! Stores which selections a session has, so that their loss is noticed. See [`contracts::selection`].

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, SystemTime},
};

use contracts::{canonical::Digest, facts::facts_digest, step_error::StepError};
use worker::Failure;

use crate::store::{Section, Store, StoreError};

/// The value of a marker until a call reports the selection's loss. It is then replaced by the time of that report.
const UNREPORTED: i64 = 0;

/// The selections that earlier sessions had.
pub struct Loss {
    pub actions: BTreeSet<String>,
    pub reported_ago: Option<Duration>,
}

/// The stored facts that a requester has selected something, for each selecting action. They outlast the session and the process.
pub struct Markers<'a> {
    section: Section,
    /// All selecting actions of the server.
    pub actions: &'a BTreeSet<String>,
}

impl<'a> Markers<'a> {
    /// `requester` is absent if all calls share a session.
    pub fn new(
        store: &Store,
        skill: &str,
        requester: Option<Digest>,
        actions: &'a BTreeSet<String>,
    ) -> Self {
        Self {
            section: store.session_section(skill, requester),
            actions,
        }
    }

    /// Returns the selections of earlier sessions.
    pub async fn loss(&self) -> Result<Loss, Failure> {
        let mut stored = BTreeMap::new();
        for action in self.actions {
            let marker = self
                .section
                .get_plain(&name(action))
                .await
                .or_else(unavailable)?;
            stored.extend(marker.map(|it| (action.clone(), it)));
        }
        // A report matters only to work that is older than it, and a later selection replaces that work's too.
        if stored.values().any(|it| *it == UNREPORTED) {
            stored.retain(|_, it| *it == UNREPORTED);
        }
        let reported_at = stored.values().max().filter(|it| **it != UNREPORTED);
        Ok(Loss {
            reported_ago: reported_at.map(|at| {
                Duration::from_millis(now_ms().saturating_sub(*at).try_into().unwrap_or(0))
            }),
            actions: stored.into_keys().collect(),
        })
    }

    pub async fn set_selected(&self, action: &str) -> Result<(), Failure> {
        self.set(action, UNREPORTED).await
    }

    /// Stores that a call has reported the loss of a selection. Work that was requested earlier still relies on it.
    pub async fn set_reported(&self, action: &str, ago: Duration) -> Result<(), Failure> {
        self.set(
            action,
            now_ms().saturating_sub(ago.as_millis().try_into().unwrap_or(0)),
        )
        .await
    }

    async fn set(&self, action: &str, value: i64) -> Result<(), Failure> {
        let changing = async {
            self.section
                .lock()
                .await?
                .put_plain(&name(action), value)
                .await
        };
        changing.await.or_else(unavailable)
    }
}

fn now_ms() -> i64 {
    let elapsed = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    elapsed.as_millis().try_into().unwrap_or(i64::MAX)
}

fn name(action: &str) -> String {
    facts_digest(&action).to_string()
}

/// A call waits for the end of an outage. A bridge that has no store at all still serves calls.
#[expect(
    clippy::needless_pass_by_value,
    reason = "it handles the error of a result"
)]
fn unavailable<T: Default>(error: StoreError) -> Result<T, Failure> {
    if error.is_transient() {
        let message = format!("cannot track what the MCP server's session has selected: {error}");
        return Err(Failure::of(StepError::ToolUnreachable, message));
    }
    tracing::warn!(%error, "cannot track a session's selection, so its loss may go unnoticed");
    Ok(T::default())
}
