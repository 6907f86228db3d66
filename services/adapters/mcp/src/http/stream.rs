//! The `GET` stream, on which a client before protocol version 2026-07-28 receives the notifications that belong to no call.

use std::{
    convert::Infallible,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use axum::{
    http::{StatusCode, header::ALLOW},
    response::{
        IntoResponse as _, Response,
        sse::{Event, KeepAlive, Sse},
    },
};
use client::api::Api;
use contracts::ids::{PrincipalId, WorkspaceId};
use futures::{StreamExt as _, stream};
use rmcp::model::{ServerJsonRpcMessage, ServerNotification};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use crate::{notices::Notices, sessions::Session};

/// Clients open a stream whether or not they need it. Each takes a connection and a feed, most of which must remain for calls.
const STREAMS_MAX: usize = 128;
const STREAMS_PER_PRINCIPAL_MAX: usize = 16;

type Owner = (WorkspaceId, PrincipalId);

#[derive(Default)]
pub struct Streams {
    open: Mutex<Vec<Weak<Owner>>>,
    pub stop: CancellationToken,
}

struct OpenStream {
    notices: Notices,
    _slot: Arc<Owner>,
    /// Prevents the session's eviction.
    _session: Arc<Session>,
}

impl Streams {
    pub async fn open(&self, api: Api, session: Arc<Session>) -> Response {
        let Some(slot) = self.acquire(&api) else {
            return unavailable("too many are open");
        };
        let notices = match Notices::of_token(api, session.subscriptions.subscribe()).await {
            Ok(notices) => notices,
            Err(failure) => return unavailable(&failure.to_string()),
        };
        let end = self.stop.child_token();
        session.replace_stream(end.clone());
        let open = OpenStream {
            notices,
            _slot: slot,
            _session: session,
        };
        let batches = stream::unfold(open, |mut open| async move {
            let notifications = open.notices.next().await.ok()?;
            Some((stream::iter(notifications), open))
        });
        // A proxy may withhold the headers until the body starts.
        let events =
            stream::iter([Event::default().comment("open")]).chain(batches.flatten().map(event));
        let events = events
            .take_until(end.cancelled_owned())
            .map(Ok::<_, Infallible>);
        Sse::new(events)
            .keep_alive(KeepAlive::default())
            .into_response()
    }

    fn acquire(&self, api: &Api) -> Option<Arc<Owner>> {
        let slot = Arc::new((api.workspace.clone(), api.principal.clone()));
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|it| it.strong_count() > 0);
        let own = open
            .iter()
            .filter_map(Weak::upgrade)
            .filter(|it| *it == slot)
            .count();
        if open.len() >= STREAMS_MAX || own >= STREAMS_PER_PRINCIPAL_MAX {
            return None;
        }
        open.push(Arc::downgrade(&slot));
        Some(slot)
    }
}

fn event(notification: ServerNotification) -> Event {
    Event::default().data(json!(ServerJsonRpcMessage::notification(notification)).to_string())
}

/// Only after this status does every client continue without a stream.
fn unavailable(cause: &str) -> Response {
    let message = format!("cannot open a notification stream: {cause}");
    (
        StatusCode::METHOD_NOT_ALLOWED,
        [(ALLOW, "POST, DELETE")],
        message,
    )
        .into_response()
}
