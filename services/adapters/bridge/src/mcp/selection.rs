//! Tools such as `use_database`, which select what the later calls of a session act on.
//!
//! No MCP annotation marks them, so their names are used. A match can only stop a call.

use contracts::{canonical::Digest, step_error::StepError};
use skills::words::{has_any, words};
use worker::Failure;

use crate::store::{Section, Store, StoreError};

const SELECTING_WORDS: &str = "use switch connect login cd chdir navigate begin";

/// A read with the verb `select` is a query, unless its name has one of these words.
const SELECTED_WORDS: &str =
    "account cluster context database db namespace page project schema tab workspace";

/// The stored fact that a requester has selected something. It outlasts the session and the process.
pub struct Marker(Section);

impl Marker {
    const NAME: &str = "selection";

    /// `requester` is absent if all calls share a session.
    pub fn new(store: &Store, skill: &str, requester: Option<Digest>) -> Self {
        Self(store.session_section(skill, requester))
    }

    pub async fn is_set(&self) -> Result<bool, Failure> {
        self.0.is_marked(Self::NAME).await.or_else(unavailable)
    }

    pub async fn set(&self, is_set: bool) -> Result<(), Failure> {
        let changing = async {
            let locked = self.0.lock().await?;
            if is_set {
                locked.mark(Self::NAME).await
            } else {
                locked.delete(Self::NAME).await
            }
        };
        changing.await.or_else(unavailable)
    }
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

pub fn is_selecting(action: &str, is_read: bool) -> bool {
    let name = words(action);
    has_any(&name, SELECTING_WORDS)
        || (has_any(&name, "select") && (!is_read || has_any(&name, SELECTED_WORDS)))
}
