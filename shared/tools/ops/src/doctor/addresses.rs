//! Checks that the API and the services respond.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use client::api;
use contracts::{problem::MEDIA_TYPE, time::Timestamp};
use host::clock::{Ambient as _, System};
use reqwest::{
    StatusCode,
    header::{CONTENT_TYPE, DATE},
};
use serde_json::Value;

use super::{finding::Finding, setup::Setup};

/// The probe timeout. A service reports its readiness within a second.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// A probed address and its response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probe {
    /// The display name of the service expected at this address.
    pub name: String,
    pub url: String,
    pub reply: Reply,
    pub clock: Option<ClockSample>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    Ready,
    /// The reasons why the service is not ready.
    NotReady(Vec<String>),
    /// The response is not from a control plane.
    Unrecognized(u16),
    NoResponse(String),
}

/// The server's time from a response, and the local times before the request and after the response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockSample {
    pub server_time: Timestamp,
    pub sent_at: Timestamp,
    pub received_at: Timestamp,
}

impl Probe {
    pub fn is_reachable(&self) -> bool {
        !matches!(self.reply, Reply::NoResponse(_))
    }
}

pub async fn probe_all(setup: &Setup) -> Vec<Probe> {
    let mut targets = Vec::new();
    if let Some(context) = &setup.context {
        // The access log would record a probe without a token as a failed sign-in.
        let identity = context.select_identity(None, "admin").ok();
        let token = identity.map(|it| it.token.as_str());
        targets.push(("the API".to_owned(), context.url.clone(), "/v1/me", token));
        let queries = context.queries_url.iter();
        targets
            .extend(queries.map(|url| ("the query API".to_owned(), url.clone(), "/v1/me", token)));
    }
    let services = setup.services.iter();
    targets.extend(
        services.map(|(service_name, url)| (service_name.clone(), url.clone(), "/readyz", None)),
    );
    let tls = outbound::Tls {
        ca_file: setup.ca_file().map(Into::into),
        ..setup
            .context
            .as_ref()
            .map(client::context::Context::tls)
            .unwrap_or_default()
    };
    let mut probes = Vec::new();
    for (service_name, url, path, token) in targets {
        let (probe_reply, clock) = match &api::client_at(&url, tls.clone()) {
            Ok(client) => {
                probe_url(
                    client,
                    &format!("{}{path}", url.trim_end_matches('/')),
                    token,
                )
                .await
            }
            Err(failure) => (Reply::NoResponse(failure.to_string()), None),
        };
        probes.push(Probe {
            name: service_name,
            url,
            reply: probe_reply,
            clock,
        });
    }
    probes
}

async fn probe_url(
    client: &reqwest::Client,
    url: &str,
    token: Option<&str>,
) -> (Reply, Option<ClockSample>) {
    let mut request = client.get(url).timeout(PROBE_TIMEOUT);
    if let Some(token) = token {
        request = request.bearer_auth(token);
    }
    let sent = System.now();
    let response = match request.send().await {
        Ok(response) => response,
        Err(error) => return (Reply::NoResponse(outbound::cause(&error)), None),
    };
    let received = System.now();
    let date = response.headers().get(DATE);
    let date = date.and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok());
    let clock = date.map(|remote_time| ClockSample {
        server_time: timestamp_from(remote_time),
        sent_at: sent,
        received_at: received,
    });
    let status = response.status();
    let kind = response.headers().get(CONTENT_TYPE);
    let is_api_rejection = kind.is_some_and(|kind| kind == MEDIA_TYPE) && status.is_client_error();
    let probe_reply = match status {
        StatusCode::OK => Reply::Ready,
        // A rejection in the API's own error format shows that it is up. It rejects the probe because there is no
        // valid token, or because this address accepts only commands.
        _ if is_api_rejection => Reply::Ready,
        StatusCode::SERVICE_UNAVAILABLE => {
            Reply::NotReady(reasons(&response.json().await.unwrap_or_default()))
        }
        _ => Reply::Unrecognized(status.as_u16()),
    };
    (probe_reply, clock)
}

fn timestamp_from(time: SystemTime) -> Timestamp {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_millis(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

fn reasons(body: &Value) -> Vec<String> {
    let reasons = body.get("reasons").and_then(Value::as_object);
    let reasons = reasons.into_iter().flatten();
    reasons
        .filter_map(|(_, reason)| reason.as_str().map(str::to_owned))
        .collect()
}

pub fn evaluate(probes: &[Probe]) -> Vec<Finding> {
    let findings = probes.iter().map(
        |Probe {
             name: service_name,
             url,
             reply: probe_reply,
             ..
         }| match probe_reply {
            Reply::Ready => Finding::ok(format!("{service_name} is responding at {url}")),
            Reply::NotReady(reasons) if reasons.is_empty() => Finding::problem(
                format!("{service_name} at {url} is not ready and reports no reason"),
                "check its log",
            ),
            Reply::NotReady(reasons) => Finding::problem(
                format!("{service_name} at {url} is not ready: {}", reasons.join("; ")),
                "see the broker checks in this report, and the service's log for details",
            ),
            Reply::Unrecognized(status @ (502 | 504)) => Finding::problem(
                format!("the proxy at {url} cannot reach {service_name} (status {status})"),
                "check that intake and the projector are running, and that the proxy has their addresses",
            ),
            Reply::Unrecognized(status) => Finding::problem(
                format!(
                    "expected {service_name} at {url}, but a different server responded (status {status})"
                ),
                "correct the address or the proxy configuration",
            ),
            Reply::NoResponse(cause) => Finding::problem(
                format!("{service_name} is not responding at {url}: {cause}"),
                "start it, for example with `controlplane up`, or check network access; if it exited, its log shows why",
            ),
        },
    );
    findings.collect()
}
