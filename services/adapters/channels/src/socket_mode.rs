//! Slack's Socket Mode, which needs no public address. Slack delivers an event again until it is acknowledged.

use std::{sync::Arc, time::Duration};

use anyhow::{Context as _, ensure};
use axum::http::header::{
    CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION, UPGRADE,
};
use futures::{SinkExt as _, StreamExt as _, stream::FuturesUnordered};
use reqwest::Upgraded;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Message,
        handshake::{client::generate_key, derive_accept_key},
        protocol::{Role, WebSocketConfig},
    },
};
use url::Url;

use crate::{
    channel::{Channel, REQUEST_TIMEOUT},
    health::Concern,
    providers::{slack, text_at},
    settings::is_confidential,
};

/// Slack pings much more often, so a connection that is silent for this long is lost.
const SILENCE_MAX: Duration = Duration::from_mins(1);
const RECONNECT_INTERVAL_MIN: Duration = Duration::from_secs(2);
const RECONNECT_INTERVAL_MAX: Duration = Duration::from_mins(1);
const ENVELOPES_MAX: usize = 64;

pub async fn run(channel: Arc<Channel>) {
    let mut interval = RECONNECT_INTERVAL_MIN;
    let mut is_announced = false;
    loop {
        let next_attempt = sleep(interval);
        let result = match connect(&channel).await {
            Ok(socket) => {
                interval = RECONNECT_INTERVAL_MIN;
                channel.health.clear(Concern::Connection);
                if !std::mem::replace(&mut is_announced, true) {
                    channel.note("connected to Slack in Socket Mode");
                }
                serve(&channel, socket).await
            }
            Err(error) => {
                interval = (interval * 2).min(RECONNECT_INTERVAL_MAX);
                Err(error)
            }
        };
        if let Err(error) = result {
            is_announced = false;
            let problem = format!("Socket Mode is disconnected, and will reconnect: {error:#}");
            channel.warn(&problem);
            channel.health.report(Concern::Connection, problem);
        }
        next_attempt.await;
    }
}

/// The HTTP client makes the connection, so that proxies and certificates apply as usual.
async fn connect(channel: &Channel) -> anyhow::Result<WebSocketStream<Upgraded>> {
    let settings = &channel.settings;
    let client = channel.client.as_ref().context("`apiUrl` is invalid")?;
    let open = slack::api(client, settings, &settings.app_token).open_socket();
    let opened = channel.send(open).await?;
    let url = text_at(&opened, "/url")
        .and_then(|it| Url::parse(&format!("http{}", it.strip_prefix("ws")?)).ok())
        .filter(is_confidential)
        .context("Slack returned no `wss:` URL")?;
    let key = generate_key();
    let request = client
        .get(url)
        .header(CONNECTION, "Upgrade")
        .header(UPGRADE, "websocket")
        .header(SEC_WEBSOCKET_VERSION, "13")
        .header(SEC_WEBSOCKET_KEY, &key);
    // The URL contains a ticket.
    let response = timeout(REQUEST_TIMEOUT, request.send())
        .await?
        .map_err(reqwest::Error::without_url)?;
    let accepted = response.headers().get(SEC_WEBSOCKET_ACCEPT);
    ensure!(
        accepted.is_some_and(|it| *it == derive_accept_key(key.as_bytes())),
        "the WebSocket handshake failed with {}",
        response.status()
    );
    let limit = Some(crate::REQUEST_BYTES_MAX);
    let config = WebSocketConfig::default()
        .max_message_size(limit)
        .max_frame_size(limit);
    Ok(
        WebSocketStream::from_raw_socket(response.upgrade().await?, Role::Client, Some(config))
            .await,
    )
}

/// Returns when Slack requests a new connection. Envelopes that have arrived are handled even if the connection fails.
async fn serve(
    channel: &Arc<Channel>,
    mut socket: WebSocketStream<Upgraded>,
) -> anyhow::Result<()> {
    let mut handling = FuturesUnordered::new();
    let mut is_open = true;
    let mut heard_at = Instant::now();
    while is_open || !handling.is_empty() {
        tokio::select! {
            Some(handled) = handling.next() => {
                if let Ok(Some(acknowledgment)) = handled {
                    timeout(REQUEST_TIMEOUT, socket.send(acknowledgment)).await??;
                }
            }
            frame = socket.next(), if is_open && handling.len() < ENVELOPES_MAX => {
                heard_at = Instant::now();
                let Message::Text(text) = frame.context("Slack closed the connection")?? else {
                    continue;
                };
                let envelope: Value = serde_json::from_str(&text).unwrap_or_default();
                is_open = text_at(&envelope, "/type") != Some("disconnect");
                handling.push(tokio::spawn(handle(Arc::clone(channel), envelope)));
            }
            () = sleep_until(heard_at + SILENCE_MAX) => anyhow::bail!("Slack is not responding"),
        }
    }
    Ok(())
}

/// Returns the acknowledgment, once the envelope's intent is stored.
async fn handle(channel: Arc<Channel>, envelope: Value) -> Option<Message> {
    let id = text_at(&envelope, "/envelope_id")?;
    if let Err(problem) = channel.accept(slack::read(envelope.get("payload")?)).await {
        channel.warn(&format!("rejected a request: {}", problem.detail));
        return None;
    }
    Some(Message::text(json!({ "envelope_id": id }).to_string()))
}
