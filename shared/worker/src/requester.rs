//! The requester of the current call.

use async_nats::Message;
use contracts::requester::{REQUESTER_HEADER, Requester};

use crate::wire::header;

tokio::task_local! {
    pub(crate) static REQUESTER: Option<Requester>;
}

/// Returns the requester of the current handler's call. Earlier releases of the control plane do not send it.
pub fn requester() -> Option<Requester> {
    REQUESTER.try_with(Clone::clone).ok().flatten()
}

pub(crate) fn read(call: &Message) -> Option<Requester> {
    serde_json::from_str(header(call, REQUESTER_HEADER)?)
        .inspect_err(
            |error| tracing::warn!(%error, "ignoring an invalid `{REQUESTER_HEADER}` header"),
        )
        .ok()
}
