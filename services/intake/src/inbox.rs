//! Durable inboxes. The broker retains intents published as `CloudEvents` until intake consumes them, even while
//! intake is down. A message is acknowledged once its intent is stored, or its rejection and the
//! outcome that reports it. It is retried after a transient error.
//!
//! Each workspace has its own inbox and connection, so a message that breaks the connection does not block other
//! workspaces.
//!
//! INVARIANT: the broker lets a principal publish only on its own subject, so the subject identifies the sender. If
//! the broker does not require authentication, nothing is consumed.

mod duplicates;
mod refusal;
mod revoked;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use cloudevents::Event;
use compiler::input::invalid;
use contracts::{
    ids::WorkspaceId,
    problem::{Code, Problem},
    registry::cloud_events::{BATCH, STRUCTURED},
    time::Timestamp,
};
use edge::http::{
    admission::{Caller, Preauthenticated},
    body,
};
use host::observe;
use journal::{
    delivery::{ACK_WAIT, Delivery, Message, OutstandingCounter, Purpose},
    format_error_chain,
    inbox::{is_valid_header, sender},
    jetstream::{ConnectError, ConnectOptions, Inbox},
    stored::Raw,
};
use serde_json::Value;
use telemetry::{
    metrics::consumption::Consumer,
    trace::{is_well_formed, tracestate},
};
use tokio::{sync::Semaphore, task::JoinSet, time::sleep};

use self::{
    duplicates::Duplicates,
    refusal::refuse,
    revoked::{is_revocation, require_current_holder},
};
use crate::{
    cloud_event,
    event::{self, RequestTrace},
    state::Intake,
};

/// The number of messages processed concurrently, in total and per workspace. The same per-workspace limit applies
/// to messages waiting in this process.
const CONCURRENCY_MAX: usize = 64;
const WORKSPACE_CONCURRENCY_MAX: usize = 32;

/// The minimum and maximum retry delay after a transient error.
const RETRY_AFTER: Duration = Duration::from_millis(500);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(30);

/// The delay before reopening a closed connection.
const RECONNECT_AFTER: Duration = Duration::from_secs(1);

/// The polling interval for new workspaces and inboxes. Intake is not notified when they are created.
const POLL_INTERVAL: Duration = Duration::from_secs(15);

/// How often the file that pauses the inboxes is checked, during the start.
const PAUSE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Consumes published intents until shutdown. Without `options`, only waits for shutdown.
pub(crate) async fn run(
    options: Option<ConnectOptions>,
    intake: Arc<Intake>,
) -> anyhow::Result<()> {
    let shutdown = intake.host.shutdown.clone();
    let Some(options) = options else {
        shutdown.cancelled().await;
        return Ok(());
    };
    if let Some(file) = edge::config::inbox_pause_file() {
        while file.exists() && !shutdown.is_cancelled() {
            sleep(PAUSE_CHECK_INTERVAL).await;
        }
    }
    let held = Arc::new(HeldMessages::default());
    let unacknowledged = {
        let held = Arc::clone(&held);
        Box::new(move || held.unacknowledged())
    };
    let consumption = &intake.host.metrics.consumption;
    let shared = Arc::new(Shared {
        options,
        metrics: consumption.consumer(Purpose::Inbox.as_str(), unacknowledged),
        held,
        permits: Semaphore::new(CONCURRENCY_MAX),
        intake,
    });
    // A workspace's inbox is consumed until shutdown, even if all of its principals are removed. Their remaining
    // messages are rejected with a reason.
    let mut workspaces = BTreeSet::new();
    let mut consumers = JoinSet::new();
    loop {
        for workspace in shared.intake.authenticator.workspaces() {
            if workspaces.insert(workspace.clone()) {
                consumers.spawn(Arc::clone(&shared).consume(workspace));
            }
        }
        tokio::select! {
            () = shutdown.cancelled() => break,
            () = sleep(POLL_INTERVAL) => {}
        }
    }
    while let Some(ended) = consumers.join_next().await {
        ended?;
    }
    Ok(())
}

/// State shared by all inboxes.
struct Shared {
    options: ConnectOptions,
    intake: Arc<Intake>,
    metrics: Consumer,
    held: Arc<HeldMessages>,
    permits: Semaphore,
}

/// The message counts of each workspace's inbox. Metrics report their sum.
#[derive(Default)]
struct HeldMessages(Mutex<BTreeMap<WorkspaceId, WorkspaceMessages>>);

struct WorkspaceMessages {
    unacknowledged: OutstandingCounter,
    /// The pending count that the broker last reported.
    pending: u64,
}

impl HeldMessages {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<WorkspaceId, WorkspaceMessages>> {
        // A panic cannot leave the map partially updated.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn unacknowledged(&self) -> usize {
        self.lock()
            .values()
            .map(|held| (held.unacknowledged)())
            .sum()
    }

    /// Returns the delivery with its pending count replaced by the total for all workspaces.
    fn with_total_pending(&self, workspace: &WorkspaceId, delivery: Delivery) -> Delivery {
        let mut held = self.lock();
        if let Some(own) = held.get_mut(workspace)
            && let Some(pending) = delivery.pending
        {
            own.pending = pending;
        }
        let pending = held.values().map(|held| held.pending).sum();
        Delivery {
            pending: delivery.pending.map(|_| pending),
            ..delivery
        }
    }
}

impl Shared {
    /// Consumes the published intents of a workspace until shutdown.
    async fn consume(self: Arc<Self>, workspace: WorkspaceId) {
        let shutdown = &self.intake.host.shutdown;
        let mut is_missing = false;
        loop {
            let served = self.serve(&workspace).await;
            self.held.lock().remove(&workspace);
            let after = match served {
                Ok(()) if shutdown.is_cancelled() => return,
                Ok(()) => {
                    tracing::error!(%workspace, "the inbox connection was closed");
                    RECONNECT_AFTER
                }
                Err(error) if is_missing_error(&error) => {
                    // Warn only once. A workspace needs no inbox if none of its principals is a broker user.
                    if !is_missing {
                        tracing::warn!(
                            %workspace,
                            "the workspace has no inbox: create it with `controlplane install --principals`"
                        );
                    }
                    is_missing = true;
                    POLL_INTERVAL
                }
                Err(error) => {
                    tracing::error!(%workspace, "cannot consume from the inbox: {error:#}");
                    RECONNECT_AFTER
                }
            };
            tokio::select! {
                () = shutdown.cancelled() => return,
                () = sleep(after) => {}
            }
        }
    }

    async fn serve(self: &Arc<Self>, workspace: &WorkspaceId) -> anyhow::Result<()> {
        let intake = &self.intake;
        let inbox = Arc::new(Inbox::open(&self.options, workspace.clone()).await?);
        anyhow::ensure!(
            inbox.requires_auth(),
            "the broker does not require authentication, so a subject cannot identify the sender"
        );
        let mut losses = inbox.connection_losses();
        remove_unparsable(intake, &inbox).await?;
        let mut deliveries = inbox.consume(ACK_WAIT, WORKSPACE_CONCURRENCY_MAX).await?;
        let messages = WorkspaceMessages {
            unacknowledged: deliveries.outstanding_counter(),
            pending: 0,
        };
        self.held.lock().insert(workspace.clone(), messages);
        tracing::info!(%workspace, "consuming intents from the inbox");
        let mut workers = JoinSet::new();
        let mut duplicates = Duplicates::default();
        let shutdown = &intake.host.shutdown;
        loop {
            let has_room = workers.len() < WORKSPACE_CONCURRENCY_MAX;
            tokio::select! {
                biased;
                () = shutdown.cancelled() => break,
                ended = losses.next() => {
                    if ended {
                        return Ok(());
                    }
                    remove_unparsable(intake, &inbox).await?;
                }
                Some(_) = workers.join_next() => {}
                delivery = deliveries.next(), if has_room => {
                    let delivery = self.held.with_total_pending(workspace, delivery);
                    observe::record_delivery(&self.metrics, &delivery);
                    let shared = Arc::clone(self);
                    let inbox = Arc::clone(&inbox);
                    let Message::Inbox { raw, .. } = delivery.message.as_ref() else {
                        continue;
                    };
                    let event = parse_event(raw);
                    let mut turn = duplicates.enter(event.as_ref().ok());
                    workers.spawn(async move {
                        turn.wait().await;
                        shared.process(&inbox, &delivery, event).await;
                    });
                }
            }
        }
        // Acknowledge in-flight messages and return all others to the broker.
        while workers.join_next().await.is_some() {}
        deliveries.stop().await?;
        inbox.close().await;
        Ok(())
    }
}

fn is_missing_error(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(ConnectError::Missing { .. }))
}

/// Removes messages that no client can parse, because every delivery of one would close the connection.
async fn remove_unparsable(intake: &Intake, inbox: &Inbox) -> anyhow::Result<()> {
    for unparsable in inbox.find_unparsable().await? {
        refuse(
            intake,
            inbox,
            unparsable.sequence,
            &unparsable.raw,
            invalid_headers(),
        )
        .await?;
        inbox.delete(unparsable.sequence).await?;
    }
    Ok(())
}

fn invalid_headers() -> Problem {
    Problem::new(
        Code::InvalidInput,
        "invalid message headers: names must be visible ASCII, and values must be UTF-8 without control characters",
    )
}

/// The maximum number of delivery attempts for a message from an unknown sender. Retrying helps because the broker
/// may learn of a new principal shortly before intake does. `INTERNAL_ERROR_ATTEMPTS_MAX` is the limit for internal
/// errors, which may or may not be transient.
const UNKNOWN_SENDER_ATTEMPTS_MAX: u64 = 7;
const INTERNAL_ERROR_ATTEMPTS_MAX: u64 = 30;

fn should_retry(problem: &Problem, delivered: u64) -> bool {
    if problem.code == Code::Unauthenticated {
        return delivered < UNKNOWN_SENDER_ATTEMPTS_MAX;
    }
    if problem.code == Code::Internal {
        return delivered < INTERNAL_ERROR_ATTEMPTS_MAX;
    }
    event::is_transient(problem)
}

impl Shared {
    async fn process(&self, inbox: &Inbox, delivery: &Delivery, event: Result<Event, Problem>) {
        let Message::Inbox {
            sequence,
            stored_at,
            raw,
        } = delivery.message.as_ref()
        else {
            return;
        };
        // The semaphore is never closed.
        let _permit = self.permits.acquire().await;
        let intake = &self.intake;
        let handle = &delivery.handle;
        let times = u32::try_from(delivery.delivery_count)
            .unwrap_or(u32::MAX)
            .min(10);
        let wait = RETRY_AFTER.saturating_mul(1 << times.saturating_sub(1));
        let wait = wait.min(RETRY_AFTER_MAX);
        let settled = match self.submit(raw, *stored_at, event).await {
            Ok(()) => handle.ack().await,
            Err(problem)
                if should_retry(&problem, delivery.delivery_count)
                    && !is_revocation(intake, raw, &problem) =>
            {
                tracing::debug!(code = %problem.code, times, "inbox message will be retried");
                handle.retry_later(wait).await
            }
            Err(problem) => match refuse(intake, inbox, *sequence, raw, problem).await {
                Ok(()) => handle.ack().await,
                Err(error) => {
                    tracing::warn!(
                        reason = format_error_chain(&error),
                        "cannot store the rejection yet"
                    );
                    handle.retry_later(wait).await
                }
            },
        };
        if let Err(error) = settled {
            // The message will be redelivered, which is harmless.
            tracing::debug!(
                reason = format_error_chain(&error),
                "failed to send an acknowledgment"
            );
        }
    }

    async fn submit(
        &self,
        raw: &Raw,
        stored_at: Timestamp,
        event: Result<Event, Problem>,
    ) -> Result<(), Problem> {
        let (workspace, principal) = sender(&raw.subject).ok_or_else(|| {
            Problem::new(Code::NotFound, "the subject does not identify a principal")
        })?;
        let intake = &self.intake;
        let authenticator = &intake.authenticator;
        let identity = authenticator
            .authenticate_broker_user(&workspace, &principal)
            .await?;
        require_current_holder(intake, (&workspace, &principal), stored_at)?;
        let admitted = authenticator
            .admit(&Caller::preauthenticated(Preauthenticated(identity)))
            .await
            .map_err(|rejection| rejection.problem().clone())?;
        let traceparent = header(raw, "traceparent").filter(|text| is_well_formed(text));
        let trace = RequestTrace {
            traceparent: traceparent.map(str::to_owned),
            tracestate: traceparent.and_then(|_| tracestate(header(raw, "tracestate"))),
            has_own_span: false,
        };
        event::submit(intake, &admitted.principal, &trace, event?).await?;
        Ok(())
    }
}

/// Parses a message as an event. A message without headers is in structured mode.
fn parse_event(raw: &Raw) -> Result<Event, Problem> {
    // The client library accepts some invalid headers. Reject them with the same error that `remove_unparsable`
    // stores.
    if !(raw.headers.iter()).all(|(name, value)| is_valid_header(name, value)) {
        return Err(invalid_headers());
    }
    let kind = header(raw, "content-type").map(|value| {
        let kind = value.split(';').next().unwrap_or_default();
        kind.trim().to_ascii_lowercase()
    });
    if raw.payload.len() > body::BYTES_MAX {
        let detail = format!(
            "the message is {} bytes, but the limit is {}: send large data by reference",
            raw.payload.len(),
            body::BYTES_MAX
        );
        return Err(Problem::new(Code::BodyTooLarge, detail));
    }
    let data = || body::parse_object(&raw.payload);
    let is_binary = cloud_event::is_binary(raw.headers.iter().map(|(name, _)| name.as_str()));
    match kind.as_deref() {
        Some(BATCH) => Err(Problem::new(
            Code::UnsupportedMediaType,
            "a message can contain only one event: send batches over HTTP",
        )),
        Some(STRUCTURED) => event::parse_event(Value::Object(data()?)),
        Some("application/json") | None if is_binary => {
            let pairs = raw.headers.iter();
            let pairs = pairs.map(|(name, value)| (name.as_str(), value.as_bytes()));
            cloud_event::parse_binary(pairs, Value::Object(data()?)).map_err(invalid)
        }
        Some("application/json") | None => event::parse_event(Value::Object(data()?)),
        Some(_) => Err(Problem::new(
            Code::UnsupportedMediaType,
            format!("send `Content-Type: {STRUCTURED}` or `application/json`"),
        )),
    }
}

fn header<'a>(raw: &'a Raw, name: &str) -> Option<&'a str> {
    let mut found = raw
        .headers
        .iter()
        .filter(|(held, _)| held.eq_ignore_ascii_case(name));
    found.next().map(|(_, value)| value.as_str())
}
