//! Keeps a proxy from closing a request whose call takes long. Most close one that is silent for a minute, and the agent
//! would then not learn what its call has done.

use std::time::Duration;

use axum::{
    body::{Body, Bytes, to_bytes},
    extract::Request,
    http::header::{CACHE_CONTROL, CONTENT_TYPE},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use futures::{
    FutureExt as _, StreamExt as _,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use rmcp::model::ErrorCode;
use serde_json::json;
use tokio::time::timeout;

/// Until then, the response can still be plain JSON, with any status.
const SILENCE_MAX: Duration = Duration::from_secs(50);
const INTERVAL: Duration = Duration::from_secs(15);

const EVENT_STREAM: &str = "text/event-stream";
const COMMENT: Bytes = Bytes::from_static(b": waiting\n\n");

/// The headers with which proxies identify themselves.
const FORWARDED: [&str; 3] = ["forwarded", "x-forwarded-for", "x-forwarded-proto"];

type Chunks = BoxStream<'static, Result<Bytes, axum::Error>>;

pub(super) async fn behind_proxy(request: Request, next: Next) -> Response {
    if FORWARDED
        .iter()
        .any(|it| request.headers().contains_key(*it))
    {
        with_heartbeat(next.run(request).boxed()).await
    } else {
        next.run(request).await
    }
}

/// Turns a late response into an event stream, which every client of this transport must accept.
async fn with_heartbeat(mut pending: BoxFuture<'static, Response>) -> Response {
    if let Ok(response) = timeout(SILENCE_MAX, &mut pending).await {
        return response;
    }
    let comment = || stream::iter([Ok(COMMENT)]).boxed();
    let later = stream::unfold(Some(pending), move |pending| async move {
        let mut pending = pending?;
        Some(match timeout(INTERVAL, &mut pending).await {
            Ok(response) => (events(response).await, None),
            Err(_) => (comment(), Some(pending)),
        })
    });
    let headers = [(CONTENT_TYPE, EVENT_STREAM), (CACHE_CONTROL, "no-cache")];
    (headers, Body::from_stream(comment().chain(later.flatten()))).into_response()
}

async fn events(response: Response) -> Chunks {
    let kind = response.headers().get(CONTENT_TYPE);
    if kind.is_some_and(|it| it.as_bytes().starts_with(EVENT_STREAM.as_bytes())) {
        return response.into_body().into_data_stream().boxed();
    }
    let status = response.status();
    // This process has built the whole body already.
    let body = to_bytes(response.into_body(), usize::MAX)
        .await
        .unwrap_or_default();
    let text = String::from_utf8_lossy(&body);
    let message = if status.is_success() {
        // In JSON, a line break can only be white space.
        text.replace(['\r', '\n'], " ")
    } else {
        let error =
            json!({ "code": ErrorCode::INTERNAL_ERROR, "message": format!("{status}: {text}") });
        json!({ "jsonrpc": "2.0", "id": null, "error": error }).to_string()
    };
    stream::iter([Ok(format!("data: {message}\n\n").into())]).boxed()
}

#[cfg(test)]
mod tests {
    use axum::Json;
    use tokio::time::sleep;

    use super::*;

    async fn after(seconds: u64, response: Response) -> String {
        let late = sleep(Duration::from_secs(seconds)).map(|()| response);
        let body = with_heartbeat(late.boxed()).await.into_body();
        String::from_utf8(to_bytes(body, 1024).await.unwrap().to_vec()).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_late_response_becomes_a_stream() {
        let result = || Json(json!({ "id": 1 })).into_response();
        assert_eq!(after(49, result()).await, r#"{"id":1}"#);
        assert_eq!(
            after(70, result()).await,
            ": waiting\n\n: waiting\n\ndata: {\"id\":1}\n\n"
        );
        let stream = ([(CONTENT_TYPE, EVENT_STREAM)], "data: 1\n\n").into_response();
        assert_eq!(after(51, stream).await, ": waiting\n\ndata: 1\n\n");
    }
}
