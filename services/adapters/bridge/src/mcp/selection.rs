//! Tools such as `use_database`, which select what the later calls of a session act on.
//!
//! No MCP annotation marks them, so their names are used. A match can only stop a call.

use contracts::canonical::Digest;
use skills::words::{has_any, words};

use crate::store::{Section, Store, StoreError};

const SELECTING_WORDS: &str = "use switch connect login cd chdir navigate begin";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Selection {
    /// The session is new, and its [`Marker`] has not been read yet.
    #[default]
    Unknown,
    Absent,
    Made,
    /// It was made in a lost session, and no caller has been notified yet.
    Lost,
}

/// The stored fact that a requester has selected something. It outlasts the session and the process.
///
/// A failing store does not stop calls, so a loss can then go unnoticed.
pub struct Marker(Section);

impl Marker {
    const NAME: &str = "selection";

    /// `requester` is absent if all calls share a session.
    pub fn new(store: &Store, skill: &str, requester: Option<Digest>) -> Self {
        Self(store.session_section(skill, requester))
    }

    pub async fn is_set(&self) -> bool {
        let stored = self.0.read::<bool>(Self::NAME).await;
        stored.inspect_err(warn).is_ok_and(|it| it.is_some())
    }

    pub async fn set(&self, is_set: bool) {
        let changing = async {
            let locked = self.0.lock().await?;
            if is_set {
                locked.write(Self::NAME, &true).await
            } else {
                locked.delete(Self::NAME).await
            }
        };
        changing.await.unwrap_or_else(|it| warn(&it));
    }
}

fn warn(error: &StoreError) {
    tracing::warn!(%error, "cannot track a session's selection, so its loss may go unnoticed");
}

pub fn is_selecting(action: &str, is_read: bool) -> bool {
    let name = words(action);
    // A read with this verb is a query.
    has_any(&name, SELECTING_WORDS) || (!is_read && has_any(&name, "select"))
}
