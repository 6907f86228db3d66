//! Stores which selections a session has, so that their loss is noticed. See [`contracts::selection`].

use std::collections::BTreeSet;

use contracts::{canonical::Digest, facts::facts_digest, step_error::StepError};
use worker::Failure;

use crate::store::{Section, Store, StoreError};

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

    pub async fn marked(&self) -> Result<BTreeSet<String>, Failure> {
        let mut marked = BTreeSet::new();
        for action in self.actions {
            if self
                .section
                .is_marked(&name(action))
                .await
                .or_else(unavailable)?
            {
                marked.insert(action.clone());
            }
        }
        Ok(marked)
    }

    pub async fn set(&self, action: &str, is_set: bool) -> Result<(), Failure> {
        let changing = async {
            let locked = self.section.lock().await?;
            if is_set {
                locked.mark(&name(action)).await
            } else {
                locked.delete(&name(action)).await
            }
        };
        changing.await.or_else(unavailable)
    }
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
