//! A control plane and its transports: HTTP, NATS and the CLI. Every response is validated against the published
//! schemas.

use std::{collections::BTreeMap, fmt::Write as _, sync::Arc, time::Duration};

use client::context::{BrokerUser, Context, Identity};
use contracts::{
    caller::CALLER_INBOX_PREFIX,
    event::{EventName, Service},
    ids::{ExecutionId, PrincipalId, WorkspaceId},
    position::Positions,
    registry::OperationName,
    subject::AggregateId,
};
use journal::{
    Journal,
    history::ReadConsistency,
    permissions::{caller_name, caller_subject},
    tail::Scope,
};
use ops::users::password_file;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use testkit::user_client::UserClient;

use crate::{
    conformance::{check_answer, check_event, check_problem},
    world::{STOP_WITHIN, World, type_in},
};

/// The workspace that `up` creates.
pub const WORKSPACE: &str = "demo";

/// The only principal of [`crate::support::stage::Stage`] that belongs to the workspace `global`.
pub const ROOT: &str = "root";

/// The timeout for every wait in these tests.
pub const PATIENCE: Duration = Duration::from_mins(1);

/// The trace context of every request that these tests send over HTTP and NATS.
pub const TRACEPARENT: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
pub const TRACE_ID: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

/// A transport for requesting an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Transport {
    Http,
    Nats,
    Command,
}

impl Transport {
    pub const ALL: [Self; 3] = [Self::Http, Self::Nats, Self::Command];
}

/// A result or a problem. When it comes from the CLI, it has no headers, and a problem has fewer fields.
#[derive(Debug, Clone)]
pub struct Reply {
    pub status: u16,
    pub headers: BTreeMap<String, String>,
    pub body: Value,
}

impl Reply {
    pub fn is_answer(&self) -> bool {
        matches!(self.status, 200..300)
    }

    #[track_caller]
    pub fn ok(&self) -> &Value {
        assert!(self.is_answer(), "{self:#?}");
        &self.body
    }

    #[track_caller]
    pub fn text(&self, member: &str) -> String {
        let text = self.ok()[member].as_str();
        text.unwrap_or_else(|| panic!("no `{member}`: {self:#?}"))
            .to_owned()
    }

    #[track_caller]
    pub fn code(&self) -> &str {
        let code = self.body["code"].as_str();
        code.unwrap_or_else(|| panic!("expected a rejection: {self:#?}"))
    }
}

/// A principal, with a token for HTTP and a connection to the broker.
pub struct Person {
    pub workspace: WorkspaceId,
    pub id: PrincipalId,
    pub token: String,
    pub guest: UserClient,
}

pub struct Plane {
    pub world: World,
    pub context: Context,
    pub journal: Arc<dyn Journal>,
    people: BTreeMap<(String, String), Person>,
    http: reqwest::Client,
}

/// A principal in addition to those that `up` creates.
pub struct Newcomer {
    pub workspace: String,
    pub id: String,
    /// The `user add` options that set the principal's permissions.
    pub may: &'static [&'static str],
}

impl Plane {
    /// Starts a control plane and adds the extra principals. The broker loads its users only at startup, so
    /// everything is restarted once.
    pub async fn open(options: &[&str], newcomers: &[Newcomer]) -> Self {
        // Fails harmlessly if another test has already installed the provider.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let mut world = World::up_with_provider(options).await;
        let mut tokens: BTreeMap<(String, String), String> = BTreeMap::new();
        for Newcomer { workspace, id, may } in newcomers {
            let mut words = vec!["user", "add", id, "--workspace", workspace];
            words.extend(*may);
            let token = world.ask(&words)["token"].as_str().unwrap().to_owned();
            tokens.insert((workspace.clone(), id.clone()), token);
        }
        world.process().term();
        assert!(world.process().wait(STOP_WITHIN).await.success());
        world.again().await;
        let context = Context::read(&world.path("context.json")).unwrap();
        for identity in context.identities.values() {
            let key = (context.workspace.to_string(), identity.id.to_string());
            tokens.insert(key, identity.token.clone());
        }
        let mut people = BTreeMap::new();
        let mut contexts: BTreeMap<String, Context> = BTreeMap::new();
        for ((workspace, id), token) in tokens {
            let key = (workspace.clone(), id.clone());
            let (workspace, id): (WorkspaceId, PrincipalId) =
                (workspace.parse().unwrap(), id.parse().unwrap());
            let user = caller_name(&workspace, &id);
            let password_file = world.path("secrets").join(password_file(&user));
            let password = std::fs::read_to_string(&password_file).unwrap();
            let url = context.nats_url.as_str();
            let password = password.trim_end();
            let guest = UserClient::connect(url, &user, password, CALLER_INBOX_PREFIX).await;
            let of_workspace = contexts.entry(key.0.clone()).or_insert_with(|| Context {
                workspace: workspace.clone(),
                identities: BTreeMap::new(),
                ..context.clone()
            });
            let identity = Identity {
                id: id.clone(),
                token: token.clone(),
                broker: Some(BrokerUser {
                    user,
                    password_file,
                }),
            };
            of_workspace.identities.insert(key.1.clone(), identity);
            let person = Person {
                workspace,
                id,
                token,
                guest,
            };
            people.insert(key, person);
        }
        for (workspace, context) in &contexts {
            context.write(&context_of(&world, workspace)).unwrap();
        }
        let journal = ops::log::open(&context).await.unwrap();
        Self {
            world,
            context,
            journal,
            people,
            http: client::api::client().unwrap(),
        }
    }

    pub fn person(&self, workspace: &str, who: &str) -> &Person {
        let key = (workspace.to_owned(), who.to_owned());
        let person = self.people.get(&key);
        person.unwrap_or_else(|| panic!("no principal `{who}` in workspace `{workspace}`"))
    }

    /// Returns the concatenated metrics of all services.
    pub async fn metrics(&self) -> String {
        let mut all = String::new();
        // This control plane has no notification destinations, so it runs no notifier.
        let running = |service: &Service| *service != Service::Notifier;
        for service in Service::ALL.into_iter().filter(running) {
            let address = self.world.file(&format!("run/{service}.address"));
            let url = format!("http://{}/metrics", address.trim());
            let answer = self.http.get(url).send().await.unwrap();
            all.push_str(&answer.text().await.unwrap());
        }
        all
    }

    /// Connects to the broker as the given user.
    pub async fn guest(&self, user: &str, inbox: &str) -> UserClient {
        let file = self.world.path("secrets").join(password_file(user));
        let password = std::fs::read_to_string(file).unwrap();
        UserClient::connect(
            self.context.nats_url.as_str(),
            user,
            password.trim_end(),
            inbox,
        )
        .await
    }

    /// Sends a request over HTTP as a principal of the workspace that `up` created.
    pub async fn ask(&self, who: &str, operation: OperationName, input: &Value) -> Reply {
        self.through(Transport::Http, WORKSPACE, who, operation, input, None)
            .await
    }

    /// Sends a request that must succeed as `admin`.
    pub async fn admin(&self, operation: OperationName, input: &Value) {
        self.ask("admin", operation, input).await.ok();
    }

    /// Sends a request over a transport, with an optional idempotency key.
    pub async fn through(
        &self,
        transport: Transport,
        workspace: &str,
        who: &str,
        operation: OperationName,
        input: &Value,
        key: Option<&str>,
    ) -> Reply {
        let workspace = if who == ROOT {
            WorkspaceId::GLOBAL
        } else {
            workspace
        };
        let body = serde_json::to_vec(input).unwrap();
        let mut headers = vec![("traceparent", TRACEPARENT)];
        headers.extend(key.map(|key| ("idempotency-key", key)));
        match transport {
            Transport::Http => {
                self.over_http(workspace, who, operation, &headers, body)
                    .await
            }
            Transport::Nats => {
                self.over_nats(workspace, who, operation, &headers, body)
                    .await
            }
            Transport::Command => {
                let input = input.to_string();
                let mut words = vec!["ask", operation.short_name(), &input];
                words.extend(key.iter().flat_map(|key| ["--key", key]));
                self.typed(workspace, who, operation, &words).await
            }
        }
    }

    /// Sends a raw body to an operation over HTTP.
    pub async fn over_http(
        &self,
        workspace: &str,
        who: &str,
        operation: OperationName,
        headers: &[(&str, &str)],
        body: Vec<u8>,
    ) -> Reply {
        let path = format!("/v1/{}", operation.short_name());
        let mut request = self.request(Method::POST, workspace, who, &path).body(body);
        let is_typed = headers.iter().any(|(name, _)| *name == "content-type");
        if !is_typed {
            request = request.header("content-type", "application/json");
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let reply = sent(request).await;
        check(operation, &reply);
        reply
    }

    fn request(&self, method: Method, workspace: &str, who: &str, path: &str) -> RequestBuilder {
        let token = &self.person(workspace, who).token;
        let url = format!("{}{path}", self.context.url);
        self.http.request(method, url).bearer_auth(token)
    }

    /// Sends a GET request to a path.
    pub async fn get(&self, workspace: &str, who: &str, path: &str) -> Reply {
        let request = self.request(Method::GET, workspace, who, path);
        sent(request.header("traceparent", TRACEPARENT)).await
    }

    /// Posts a raw body to a path, as a principal of the workspace that `up` created.
    pub async fn post(&self, who: &str, path: &str, content_type: &str, body: Vec<u8>) -> Reply {
        let request = self.request(Method::POST, WORKSPACE, who, path).body(body);
        let request = request.header("traceparent", TRACEPARENT);
        sent(request.header("content-type", content_type)).await
    }

    /// Opens a live feed.
    pub async fn feed(&self, workspace: &str, who: &str, path: &str) -> reqwest::Response {
        let request = self.request(Method::GET, workspace, who, path);
        let request = request.header("accept", "text/event-stream");
        request.send().await.unwrap()
    }

    /// Sends a raw body to an operation over NATS.
    pub async fn over_nats(
        &self,
        workspace: &str,
        who: &str,
        operation: OperationName,
        headers: &[(&str, &str)],
        body: Vec<u8>,
    ) -> Reply {
        let person = self.person(workspace, who);
        let subject = caller_subject(&person.workspace, &person.id, operation.short_name());
        let message = person.guest.request(&subject, headers, body).await;
        let message = message.unwrap_or_else(|| panic!("no responder on `{subject}`"));
        let headers = message.headers.iter();
        let headers: BTreeMap<String, String> = headers
            .map(|(name, value)| (name.to_ascii_lowercase(), value.clone()))
            .collect();
        let reply = Reply {
            status: headers["cp-status"].parse().unwrap(),
            body: serde_json::from_slice(&message.payload).unwrap(),
            headers,
        };
        let error_code = reply.headers.get("nats-service-error-code");
        let expected = (!reply.is_answer()).then(|| reply.status.to_string());
        assert_eq!(error_code, expected.as_ref(), "{reply:#?}");
        if !reply.is_answer() {
            let title = reply.body["title"].as_str().unwrap();
            let line = format!("{}: {title}", reply.code());
            assert_eq!(reply.headers["nats-service-error"], line);
        }
        check(operation, &reply);
        reply
    }

    /// Runs a CLI command that requests the operation.
    pub async fn typed(
        &self,
        workspace: &str,
        who: &str,
        operation: OperationName,
        words: &[&str],
    ) -> Reply {
        let context = context_of(&self.world, workspace);
        let mut all = vec!["--json".to_owned(), "--context".to_owned()];
        all.push(context.to_str().unwrap().to_owned());
        all.extend(["--as".to_owned(), who.to_owned()]);
        all.extend(words.iter().map(|word| (*word).to_owned()));
        // The worker that responds may run on this thread, so the CLI must not block it.
        let typing = tokio::task::spawn_blocking(move || {
            let words: Vec<&str> = all.iter().map(String::as_str).collect();
            type_in(&words)
        });
        let answer = typing.await.unwrap();
        let (text, is_answer) = match answer.code {
            0 => (&answer.out, true),
            1 => (&answer.err, false),
            code => panic!("{words:?} exited with {code}: {}{}", answer.out, answer.err),
        };
        let mut parsed: Value = serde_json::from_str(text)
            .unwrap_or_else(|error| panic!("{words:?} printed invalid JSON ({error}): {text}"));
        let (status, body) = if is_answer {
            if matches!(
                operation,
                OperationName::ExecutionCancel | OperationName::HoldPlace
            ) {
                // The CLI adds what it has read afterward.
                let report = parsed.as_object_mut().unwrap().remove("executions");
                assert!(report.is_some_and(|it| it["stopped"].is_array()), "{text}");
            }
            check_answer(operation, &parsed);
            (200, parsed)
        } else {
            let problem = parsed["problem"].clone();
            assert!(problem.is_object(), "{words:?} was not rejected: {text}");
            let status = problem["status"].as_u64().unwrap();
            (u16::try_from(status).unwrap(), problem)
        };
        Reply {
            status,
            headers: BTreeMap::new(),
            body,
        }
    }

    /// Waits for an event of an execution, and returns the event as JSON.
    pub async fn until(&self, workspace: &str, execution: &str, event: EventName) -> Value {
        let id: ExecutionId = execution.parse().unwrap();
        let aggregate = AggregateId::execution(workspace.parse().unwrap(), id);
        let scope = Scope::Aggregate(aggregate);
        let mut tail = self.journal.tail(&Positions::start(), scope).await.unwrap();
        let mut seen = Vec::new();
        let waiting = async {
            loop {
                let recorded = tail.next().await.recorded.unwrap();
                let name = recorded.event.name();
                seen.push(name);
                if name == event {
                    return recorded.event.to_json().unwrap();
                }
            }
        };
        let waited = tokio::time::timeout(PATIENCE, waiting).await;
        waited.unwrap_or_else(|_| {
            panic!("timed out waiting for `{event}` of {execution}; saw {seen:?}")
        })
    }

    /// Returns the names of an execution's events, in order.
    pub async fn names(&self, workspace: &str, execution: &str) -> Vec<EventName> {
        let id: ExecutionId = execution.parse().unwrap();
        let aggregate = AggregateId::execution(workspace.parse().unwrap(), id);
        let loaded = self
            .journal
            .load(&aggregate, ReadConsistency::Confirmed)
            .await
            .unwrap();
        loaded
            .into_iter()
            .map(|(_, recorded)| recorded.event.name())
            .collect()
    }

    /// Checks every event in the log against its schema, and counts the events by name.
    pub async fn check_events(&self) -> BTreeMap<EventName, usize> {
        let mut found: BTreeMap<EventName, usize> = BTreeMap::new();
        for stream in self.journal.streams() {
            let end = self.journal.last_sequence(stream).await.unwrap();
            let mut reached = 0;
            while reached < end {
                let entries = self.journal.read(stream, reached, 100).await.unwrap();
                for entry in &entries {
                    *found.entry(check_event(&entry.raw)).or_default() += 1;
                    reached = entry.position.sequence;
                }
            }
        }
        found
    }
}

async fn sent(request: RequestBuilder) -> Reply {
    let response = request.send().await.unwrap();
    let status = response.status().as_u16();
    let headers = response.headers().iter();
    let headers = headers
        .map(|(name, value)| (name.to_string(), value.to_str().unwrap().to_owned()))
        .collect();
    let text = response.text().await.unwrap();
    let body = serde_json::from_str(&text)
        .unwrap_or_else(|error| panic!("the response is not valid JSON ({error}): {text}"));
    Reply {
        status,
        headers,
        body,
    }
}

#[track_caller]
fn check(operation: OperationName, reply: &Reply) {
    if reply.is_answer() {
        check_answer(operation, &reply.body);
    } else {
        check_problem(&reply.body);
        assert_eq!(reply.headers["content-type"], "application/problem+json");
    }
}

fn context_of(world: &World, workspace: &str) -> std::path::PathBuf {
    world.path(&format!("context-of-{workspace}.json"))
}

/// Normalizes a response so that responses for different executions can be compared. IDs are numbered in order of
/// first occurrence. Timestamps and positions become placeholders.
pub fn shape(value: &Value) -> Value {
    let mut ids = Vec::new();
    shaped(value, &mut ids)
}

fn shaped(value: &Value, ids: &mut Vec<String>) -> Value {
    match value {
        Value::Object(members) => members
            .iter()
            .map(|(name, value)| (name.clone(), shaped(value, ids)))
            .collect(),
        Value::Array(items) => items.iter().map(|item| shaped(item, ids)).collect(),
        Value::String(text) => json!(of_text(text, ids)),
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    }
}

fn of_text(text: &str, ids: &mut Vec<String>) -> String {
    if text.parse::<Positions>().is_ok() && text.starts_with("v1.") {
        return "<position>".to_owned();
    }
    if text.parse::<contracts::time::Timestamp>().is_ok() {
        return "<instant>".to_owned();
    }
    // IDs also occur inside strings, such as paths.
    let mut normalized = String::new();
    let mut rest = text;
    while !rest.is_empty() {
        let id = rest
            .get(..36)
            .filter(|id| id.parse::<ExecutionId>().is_ok());
        if let Some(id) = id {
            let known = ids.iter().position(|known| known == id);
            let number = known.unwrap_or_else(|| {
                ids.push(id.to_owned());
                ids.len() - 1
            });
            // Writing to a String cannot fail.
            let _ = write!(normalized, "<id {number}>");
            rest = &rest[36..];
        } else {
            let first = rest.chars().next().unwrap();
            normalized.push(first);
            rest = &rest[first.len_utf8()..];
        }
    }
    normalized
}
