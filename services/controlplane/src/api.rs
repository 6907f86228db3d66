//! Client for the operations of a control plane, with one credential: over HTTP, or over [`nats`].

mod nats;

use std::time::Duration;

use contracts::{
    canonical::decimal,
    ids::{PrincipalId, WorkspaceId},
    registry::{Kind, OperationName},
};
use outbound::{Options, SetupError, Tls};
use reqwest::{Response, Url, header};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use self::nats::Nats;
use crate::{
    context::{Context, Identity},
    failure::{Failure, Refusal},
};

/// A client that has only a token: its identity and workspace are not known yet.
#[derive(Clone)]
pub struct Bare {
    http: reqwest::Client,
    commands: String,
    queries: String,
    token: String,
}

/// The owner of a token, as the control plane reports it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Me {
    pub id: PrincipalId,
    pub workspace: WorkspaceId,
    pub grants: Vec<String>,
}

impl Bare {
    pub fn new(http: reqwest::Client, commands: String, queries: String) -> Self {
        Self {
            http,
            commands,
            queries,
            token: String::new(),
        }
    }

    /// The same client with another token.
    #[must_use]
    pub fn with_token(&self, token: &str) -> Self {
        Self {
            token: token.to_owned(),
            ..self.clone()
        }
    }

    /// Asks who owns the token.
    pub async fn me(&self) -> Result<Me, Failure> {
        self.get("/v1/me").await
    }

    /// The client of the token's owner.
    pub async fn identified(self) -> Result<Api, Failure> {
        let me = self.me().await?;
        Ok(Api {
            http: self.http,
            commands: self.commands,
            queries: self.queries,
            token: self.token,
            nats: None,
            principal: me.id,
            workspace: me.workspace,
        })
    }

    async fn get<O: DeserializeOwned>(&self, path: &str) -> Result<O, Failure> {
        let url = format!("{}{path}", self.queries);
        let request = self.http.get(&url).bearer_auth(&self.token);
        let response = request.timeout(ANSWER_WITHIN).send().await;
        let response = accepted(response.map_err(|error| unreachable_at(&url, error))?).await?;
        response.json().await.map_err(|error| {
            Failure::Other(
                anyhow::Error::new(error)
                    .context(format!("`{url}` gave an answer that cannot be read")),
            )
        })
    }
}

/// A command may wait 10 s for its outcome before it answers that it is pending.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

/// How operations are asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum Over {
    #[default]
    Http,
    Nats,
}

/// The client of one identity, for commands and queries.
#[derive(Clone)]
pub struct Api {
    http: reqwest::Client,
    commands: String,
    queries: String,
    token: String,
    nats: Option<Nats>,
    pub principal: PrincipalId,
    pub workspace: WorkspaceId,
}

impl Api {
    pub fn new(context: &Context, identity: &str, over: Over) -> Result<Self, Failure> {
        Self::of(context, context.identity(identity)?, over)
    }

    pub fn of(context: &Context, identity: &Identity, over: Over) -> Result<Self, Failure> {
        let nats = match over {
            Over::Http => None,
            Over::Nats => Some(Nats::new(context, identity)?),
        };
        let (commands, queries) = addresses(context);
        Ok(Self {
            http: client_for(context)?,
            commands,
            queries,
            token: identity.token.clone(),
            nats,
            principal: identity.id.clone(),
            workspace: context.workspace.clone(),
        })
    }

    pub fn bare(context: &Context, token: &str) -> Result<Bare, Failure> {
        let (commands, queries) = addresses(context);
        Ok(Bare {
            http: client_for(context)?,
            commands,
            queries,
            token: token.to_owned(),
        })
    }

    /// The address of a page of the console.
    pub fn page(&self, path: &str) -> String {
        format!("{}{path}", self.commands)
    }

    pub async fn ask<O: DeserializeOwned>(
        &self,
        operation: OperationName,
        input: &impl Serialize,
    ) -> Result<O, Failure> {
        self.ask_once(operation, input, None).await
    }

    /// Like [`Self::ask`], with an idempotency key: repeated under the same key, it is the same
    /// request.
    pub async fn ask_once<O: DeserializeOwned>(
        &self,
        operation: OperationName,
        input: &impl Serialize,
        key: Option<&str>,
    ) -> Result<O, Failure> {
        let entry = operation.entry();
        let name = entry.key.trim_start_matches("controlPlane.");
        let input = decimal::untag_bytes(serde_json::to_vec(input).map_err(anyhow::Error::new)?);
        if let Some(nats) = &self.nats {
            let answer = nats.ask(name, input, key).await?;
            return serde_json::from_slice(&decimal::tag(&answer)).map_err(|error| {
                Failure::Other(
                    anyhow::Error::new(error)
                        .context(format!("`{name}` gave an answer that cannot be read")),
                )
            });
        }
        let base = match entry.kind {
            Kind::Command => &self.commands,
            Kind::Query => &self.queries,
        };
        let url = format!("{base}/v1/{name}");
        let mut request = self
            .http
            .post(&url)
            .bearer_auth(&self.token)
            .timeout(ANSWER_WITHIN)
            .header(header::CONTENT_TYPE, "application/json")
            .body(input);
        if let Some(key) = key {
            request = request.header("Idempotency-Key", key);
        }
        let response = request
            .send()
            .await
            .map_err(|error| unreachable_at(&url, error))?;
        let response = accepted(response).await?;
        let read = async {
            anyhow::Ok(serde_json::from_slice(&decimal::tag(
                &response.bytes().await?,
            ))?)
        };
        read.await.map_err(|error| {
            Failure::Other(error.context(format!("`{url}` gave an answer that cannot be read")))
        })
    }

    /// Opens a live feed that continues after the event `last`.
    pub(crate) async fn open_feed(
        &self,
        path: &str,
        last: Option<&str>,
    ) -> Result<Response, Failure> {
        let url = format!("{}{path}", self.queries);
        let mut request = self
            .http
            .get(&url)
            .bearer_auth(&self.token)
            .header(header::ACCEPT, "text/event-stream");
        if let Some(last) = last {
            request = request.header("Last-Event-ID", last);
        }
        let response = request
            .send()
            .await
            .map_err(|error| unreachable_at(&url, error))?;
        accepted(response).await
    }
}

/// A client for a control plane on this machine. Connections there are not encrypted, and no
/// certificates are loaded: a machine may have none.
pub fn client() -> Result<reqwest::Client, Failure> {
    client_at("http://localhost", Tls::default())
}

/// The addresses of commands and of queries.
fn addresses(context: &Context) -> (String, String) {
    let queries = context.queries_url.as_ref().unwrap_or(&context.url);
    let [commands, queries] = [&context.url, queries].map(|url| url.trim_end_matches('/'));
    (commands.to_owned(), queries.to_owned())
}

/// A client for the control plane of a context.
pub fn client_for(context: &Context) -> Result<reqwest::Client, Failure> {
    let mut urls = [&context.url].into_iter().chain(&context.queries_url);
    let encrypted = urls.find(|url| url.starts_with("https:"));
    client_at(encrypted.unwrap_or(&context.url), context.tls())
}

/// A client for the control plane at `url`. The certificates apply only to `https:`.
pub fn client_at(url: &str, tls: Tls) -> Result<reqwest::Client, Failure> {
    let parsed = Url::parse(url).map_err(|error| {
        Failure::Usage(format!(
            "invalid URL `{url}` ({error}): use one such as `https://control-plane.example.com`"
        ))
    })?;
    let tls = if parsed.scheme() == "https" {
        tls
    } else {
        Tls::default()
    };
    match Options::unguarded(tls).client(&parsed) {
        Ok(client) => Ok(client),
        Err(error @ SetupError::Client(_)) => Err(Failure::Other(error.into())),
        Err(error) => Err(Failure::Usage(error.to_string())),
    }
}

async fn accepted(response: Response) -> Result<Response, Failure> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let url = response.url().to_string();
    let body = response.bytes().await.unwrap_or_default();
    Err(Failure::Refused(Box::new(refusal(
        status.as_u16(),
        &url,
        &body,
    ))))
}

fn refusal(status: u16, url: &str, body: &[u8]) -> Refusal {
    serde_json::from_slice(body).unwrap_or_else(|_| Refusal {
        title: format!("`{url}` answered {status}"),
        status,
        detail: "the answer does not say why: is it a control plane that listens there?".to_owned(),
        code: "UNKNOWN".to_owned(),
        trace_id: None,
        findings: Vec::new(),
        position: None,
    })
}

fn unreachable_at(url: &str, error: reqwest::Error) -> Failure {
    let error = error.without_url();
    if error.is_builder() {
        return Failure::Usage(format!(
            "the context does not say how to ask `{url}`: {}",
            outbound::cause(&error)
        ));
    }
    let cause = outbound::cause(&error);
    if error.is_connect() && url.starts_with("https:") {
        return Failure::unreachable(
            format!("cannot reach `{url}`"),
            format!("{cause}\ncheck that it is running, and that the context's `caFile` is its CA"),
        );
    }
    if error.is_connect() {
        return Failure::unreachable(
            format!("cannot reach `{url}`"),
            format!("{cause}\nis `controlplane up` running, and is this its context?"),
        );
    }
    let what = if error.is_timeout() {
        format!(
            "`{url}` gave no answer within {} s",
            ANSWER_WITHIN.as_secs()
        )
    } else {
        format!("the connection to `{url}` broke off")
    };
    Failure::unreachable(what, cause)
}
