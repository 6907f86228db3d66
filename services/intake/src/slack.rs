//! Receives clicks on the buttons of Slack messages.
//!
//! Slack waits three seconds for a response, and never sends a click again. A vote therefore has its own task, which
//! outlasts the request and retries transient errors. If the response must precede the outcome, the user is notified of
//! the delay and then of the outcome, so that even a crash loses no click unnoticed.
//!
//! * [`settings`]: the operator's file; [`source`]: that file or a channel, which links the user
//! * [`reply`]: replies to the user who clicked
//! * [`vote`]: the checks and the command

mod reply;
mod settings;
mod source;
mod vote;

use std::{
    collections::BTreeMap,
    path::Path,
    pin::pin,
    sync::{Arc, Weak},
    time::Duration,
};

use auth::relayed_click::{INTERACTIONS_PATH, RELAYED, RelayedClick};
use axum::{Router, body::Body, extract::State, http::HeaderMap, routing::post};
use contracts::{
    ids::BlockId,
    problem::{Code, Problem},
};
use edge::{
    access,
    http::{HttpRejection, body},
};
use slack::vote::Click;
use tokio::{
    sync::{Mutex, Semaphore},
    time::{Instant, sleep, timeout_at},
};

pub(crate) use self::source::SlackFile;
use self::{settings::Settings, source::Source};
use crate::state::Intake;

/// Slack includes the whole message, URL-encoded.
const BODY_BYTES_MAX: usize = 256 * 1024;

/// A body must be read before its sender is known, so this bounds the memory that strangers can use.
const UNVERIFIED_BODIES_MAX: usize = 128;

/// Bounds the memory of the votes that wait for the log. Slack shows an error for a further click.
const PENDING_VOTES_MAX: usize = 1024;

/// Leaves a second of Slack's three for the network.
const RESPOND_WITHIN: Duration = Duration::from_secs(2);

/// Outlasts a restart of the broker, but ends while the user still remembers the click.
const RETRY_PERIOD: Duration = Duration::from_mins(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A queue for each Slack user and approval request with a pending vote.
type Queues = BTreeMap<(String, BlockId), Weak<Mutex<()>>>;

struct Endpoint {
    intake: Arc<Intake>,
    file: Option<Arc<SlackFile>>,
    unverified: Semaphore,
    pending: Arc<Semaphore>,
    queues: Mutex<Queues>,
}

/// Validates a Slack file without starting intake.
pub fn check_file(path: &Path) -> anyhow::Result<()> {
    Settings::read(path).map(drop)
}

/// Returns the endpoint, or no route if nothing could verify a click.
pub(crate) fn routes(intake: &Arc<Intake>, file: Option<Arc<SlackFile>>) -> Router {
    if file.is_none() && intake.authenticator.principals().seal().is_none() {
        return Router::new();
    }
    let endpoint = Endpoint {
        intake: Arc::clone(intake),
        file,
        unverified: Semaphore::new(UNVERIFIED_BODIES_MAX),
        pending: Arc::new(Semaphore::new(PENDING_VOTES_MAX)),
        queues: Mutex::default(),
    };
    Router::new()
        .route(INTERACTIONS_PATH, post(receive))
        .with_state(Arc::new(endpoint))
}

async fn receive(
    State(endpoint): State<Arc<Endpoint>>,
    headers: HeaderMap,
    body: Body,
) -> Result<(), HttpRejection> {
    let received = Instant::now();
    let Some((click, source)) = endpoint.read_click(&headers, body).await? else {
        return Ok(());
    };
    let permit = Arc::clone(&endpoint.pending).try_acquire_owned();
    let permit = permit.map_err(|_| Problem::of(Code::RateLimited))?;
    let task = tokio::spawn(access::detach(Box::pin(async move {
        let _permit = permit;
        endpoint.vote_and_reply(&click, &source, received).await
    })));
    match timeout_at(received + RESPOND_WITHIN, task).await {
        // Slack does not display the response's body. It does display a warning for an error status.
        Ok(ended) => Ok(ended.map_err(|_| Problem::of(Code::Internal))??),
        Err(_) => Ok(()),
    }
}

impl Endpoint {
    /// Returns `None` for a genuine request that is not a vote.
    async fn read_click(
        &self,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<Option<(Click, Source)>, Problem> {
        if self.file.is_none() && !headers.contains_key(RELAYED) {
            let detail = "there is no Slack file: use the address of the project's channel as the app's request URL";
            return Err(Problem::new(Code::NotFound, detail));
        }
        let _permit = self
            .unverified
            .try_acquire()
            .map_err(|_| Problem::of(Code::RateLimited))?;
        let body = body::bytes(headers, body, BODY_BYTES_MAX).await?;
        let field = |name| {
            form_urlencoded::parse(&body)
                .find(|it| it.0 == name)
                .map(|it| it.1)
        };
        // Slack checks the server's certificate with an unsigned request.
        if field("ssl_check").is_some() {
            return Ok(None);
        }
        let source = self.verify(headers, &body)?;
        let payload = field("payload").and_then(|it| serde_json::from_str(&it).ok());
        let payload = payload.ok_or_else(|| {
            Problem::new(
                Code::InvalidJson,
                "the form field `payload` must contain JSON",
            )
        })?;
        Ok(Click::parse(&payload)?.map(|click| (click, source)))
    }

    /// The operator's file takes precedence, because it may link fewer users than the project.
    fn verify(&self, headers: &HeaderMap, body: &[u8]) -> Result<Source, Problem> {
        let authenticator = &self.intake.authenticator;
        let now = authenticator.unix_seconds();
        let mut reason = "the channel's statement is invalid: check the session key and the clock";
        if let Some(file) = &self.file {
            let secrets = outbound::secret::read(&file.settings().signing_secret_file);
            let secrets = secrets.map_err(|error| {
                tracing::error!(%error, "cannot verify requests from Slack");
                Problem::of(Code::Internal)
            })?;
            match slack::signature::verify(&secrets, headers, body, now) {
                Ok(()) => return Ok(Source::File(Arc::clone(file))),
                Err(cause) => reason = cause,
            }
        }
        let seal = authenticator.principals().seal();
        seal.and_then(|it| RelayedClick::open(it, headers, body, now))
            .map(Source::Channel)
            .ok_or_else(|| Problem::new(Code::Unauthenticated, reason))
    }

    /// Returns an error only if the vote failed and the user could not be notified.
    async fn vote_and_reply(
        &self,
        click: &Click,
        source: &Source,
        received: Instant,
    ) -> Result<(), Problem> {
        let replies = source.replies().map_err(|error| {
            tracing::error!(%error, "cannot reply to clicks in Slack");
            Problem::of(Code::Internal)
        })?;
        let mut voting = pin!(self.vote(click, source, received));
        let outcome = if let Ok(outcome) = timeout_at(received + RESPOND_WITHIN, &mut voting).await
        {
            outcome
        } else {
            let advice = "if no confirmation follows within five minutes, click again";
            let (outcome, _) =
                tokio::join!(voting, replies.send(click, "Your vote is delayed", advice));
            if outcome.is_ok() {
                replies
                    .send(
                        click,
                        "Your vote was recorded",
                        "no further action is needed",
                    )
                    .await;
            }
            outcome
        };
        let Err(problem) = outcome else { return Ok(()) };
        access::note_denial(&problem);
        tracing::info!(user = click.user, code = %problem.code, "a vote from Slack failed");
        let summary = if problem.status >= 500 {
            "Your vote may not have been recorded"
        } else {
            "This click was not recorded as a vote"
        };
        if replies.send(click, summary, &problem.detail).await {
            Ok(())
        } else {
            Err(problem)
        }
    }

    async fn vote(&self, click: &Click, source: &Source, received: Instant) -> Result<(), Problem> {
        // An approval must not overtake a rejection that the same user clicked before it.
        let queue = self.queue(click).await;
        let _turn = queue.lock().await;
        let mut is_retry = false;
        loop {
            let outcome = vote::cast(&self.intake, source, click, is_retry).await;
            let is_transient =
                matches!(&outcome, Err(problem) if matches!(problem.status, 429 | 503 | 504));
            if !is_transient || received.elapsed() >= RETRY_PERIOD {
                return outcome;
            }
            if !is_retry {
                tracing::warn!(
                    user = click.user,
                    "retrying a vote from Slack after a transient error"
                );
            }
            tokio::select! {
                () = sleep(RETRY_DELAY) => is_retry = true,
                () = self.intake.host.shutdown.cancelled() => return outcome,
            }
        }
    }

    async fn queue(&self, click: &Click) -> Arc<Mutex<()>> {
        let mut queues = self.queues.lock().await;
        queues.retain(|_, queue| queue.strong_count() > 0);
        let key = (click.user.clone(), click.target.block_id);
        let queue = queues.get(&key).and_then(Weak::upgrade).unwrap_or_default();
        queues.insert(key, Arc::downgrade(&queue));
        queue
    }
}
