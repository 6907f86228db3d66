//! A channel's connections to the control plane and to its provider.

use std::{collections::VecDeque, time::Duration};

use client::{
    api::{self, Api},
    context::Context,
    failure::Failure,
};
use contracts::{
    ids::{ChannelName, ExecutionId},
    operations::{execution::ExecutionRecord, intent::SourceMessage},
    truncate,
};
use outbound::{Options, Tls};
use reqwest::{Client, RequestBuilder, Response, StatusCode};
use serde_json::Value;
use shared_state::Store;
use terminal::screen::{Screen, sanitize_text};
use tokio::{
    sync::{OnceCell, watch},
    time::Instant,
};
use url::Url;

use crate::{
    command::Pattern,
    health::{Concern, Health},
    providers::{Post, Reply, text_at},
    rate::Rate,
    settings::{self, Settings},
};

/// The limits per minute.
pub(crate) const MESSAGES_PER_SENDER_MAX: u32 = 30;
const STRANGERS_MAX: usize = 300;
const NOTICES_MAX: usize = 60;
const WARNINGS_MAX: usize = 20;

pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 256 * 1024;
const REASON_CHARS_MAX: usize = 200;
const RECENT_MAX: usize = 1024;
const DELAY_MIN: Duration = Duration::from_secs(2);
const DELAY_MAX: Duration = Duration::from_hours(1);

/// Where the providers describe an error.
const REASONS: [&str; 4] = ["/error", "/error/message", "/description", "/message"];

pub struct Channel {
    pub(crate) name: ChannelName,
    pub(crate) settings: Settings,
    /// One for each command.
    pub(crate) patterns: Vec<Pattern>,
    pub(crate) api: Api,
    /// For the control plane's routes that are not operations.
    pub(crate) plane_client: Client,
    /// Absent for a webhook that gets no replies.
    pub(crate) client: Option<Client>,
    pub(crate) users: Rate,
    pub(crate) strangers: Rate,
    /// Where the replicas count each sender's messages together.
    pub(crate) rates: Option<Store>,
    /// The responses to messages that were not submitted.
    pub(crate) notices: Rate,
    /// The records of those messages in the log.
    pub(crate) denials: Rate,
    /// The name of a Telegram bot, once a message has needed it.
    pub(crate) own_name: OnceCell<String>,
    pub(crate) voters: Option<std::sync::Arc<crate::Voters>>,
    pub(crate) health: Health,
    recent: watch::Sender<VecDeque<ExecutionId>>,
    warnings: Rate,
    paused_until: watch::Sender<Instant>,
    screen: Screen,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum PostError {
    /// Nothing was posted.
    #[error("{reason}")]
    Postponed { reason: String, delay: Duration },
    #[error("the provider rejected the request: {0}")]
    Rejected(String),
    #[error("the provider did not confirm the request: {0}")]
    OutcomeUnknown(String),
}

impl Channel {
    /// `settings` must be [resolved](Settings::resolved), and `token` must belong to the channel's principal.
    pub fn new(
        name: ChannelName,
        settings: Settings,
        context: &Context,
        token: &str,
        screen: Screen,
    ) -> Result<Self, Failure> {
        let patterns = settings.commands.iter().map(|it| Pattern::new(&it.pattern));
        let url = Url::parse(&settings.api_url).ok();
        let client = url.map(|it| Options::unguarded(Tls::default()).client(&it));
        Ok(Self {
            patterns: patterns.collect::<Result<_, _>>().map_err(Failure::Usage)?,
            api: Api::token_client(context, token)?
                .assume(settings::principal(&name), context.workspace.clone()),
            plane_client: api::client_for(context)?,
            client: client.transpose().map_err(anyhow::Error::new)?,
            users: Rate::new(MESSAGES_PER_SENDER_MAX, settings.users.len()),
            strangers: Rate::new(MESSAGES_PER_SENDER_MAX, STRANGERS_MAX),
            notices: Rate::new(1, NOTICES_MAX),
            denials: Rate::new(1, NOTICES_MAX),
            own_name: OnceCell::new(),
            rates: None,
            voters: None,
            health: Health::default(),
            recent: watch::Sender::default(),
            warnings: Rate::new(1, WARNINGS_MAX),
            paused_until: watch::Sender::new(Instant::now()),
            name,
            settings,
            screen,
        })
    }

    #[must_use]
    pub fn with_rates(mut self, store: Option<Store>) -> Self {
        self.rates = store;
        self
    }

    /// Returns where only the sender of a request reads a reply, if the provider has such an address.
    pub(crate) fn private_address<'a>(&self, source: &'a SourceMessage) -> Option<&'a str> {
        let thread = crate::thread::address(&source.thread);
        (self.settings.provider().private_address)(thread, &source.sender)
    }

    /// Returns whether nobody but its sender reads the thread of a request.
    pub(crate) fn is_private(&self, source: &SourceMessage) -> bool {
        self.private_address(source) == Some(crate::thread::address(&source.thread))
    }

    pub(crate) fn remember(&self, execution: ExecutionId) {
        self.recent.send_modify(|recent| {
            recent.push_front(execution);
            recent.truncate(RECENT_MAX);
        });
    }

    pub(crate) fn remembers(&self, execution: &str) -> bool {
        execution
            .parse()
            .is_ok_and(|it| self.recent.borrow().contains(&it))
    }

    /// A principal that was given more roles can also read the executions of others.
    pub(crate) fn has_submitted(&self, record: &ExecutionRecord) -> bool {
        let sender = record
            .actor
            .as_ref()
            .map(|it| it.via.as_ref().unwrap_or(&it.id));
        sender == Some(&self.api.principal)
    }

    pub(crate) fn note(&self, text: &str) {
        self.screen
            .note("channel", &sanitize_text(&format!("{}: {text}", self.name)));
    }

    /// Like [`Self::note`], for something that can recur at any rate.
    pub(crate) fn warn(&self, text: &str) {
        if self.warnings.admit(text) {
            self.note(text);
        }
    }

    /// Makes one attempt. A rate limit pauses all posts of the channel.
    pub(crate) async fn post(&self, thread: &str, reply: &Reply) -> Result<(), PostError> {
        let Some(client) = &self.client else {
            return Ok(());
        };
        let delay = self
            .paused_until
            .borrow()
            .saturating_duration_since(Instant::now());
        if !delay.is_zero() {
            return Err(PostError::rate_limited(delay));
        }
        let post = Post {
            client,
            settings: &self.settings,
            thread: crate::thread::address(thread),
            reply,
        };
        let posted = self.send((self.settings.provider().post)(&post)).await;
        match &posted {
            Ok(_) => self.health.clear(Concern::Replies),
            Err(error) => {
                let problem = format!("its last reply failed: {error}");
                self.health.report(Concern::Replies, problem);
            }
        }
        posted.map(drop)
    }

    /// Sends a request to the provider, and returns the response's body.
    pub(crate) async fn send(&self, request: RequestBuilder) -> Result<Value, PostError> {
        let mut response = request.timeout(REQUEST_TIMEOUT).send().await?;
        let status = response.status();
        let body = read_json(&mut response).await?;
        // Slack reports most errors with the status 200.
        if status.is_success() && body.get("ok") != Some(&Value::Bool(false)) {
            return Ok(body);
        }
        let requested = outbound::retry_after(response.headers())
            .or_else(|| (self.settings.provider().requested_delay)(response.headers(), &body));
        if requested.is_some() || status == StatusCode::TOO_MANY_REQUESTS {
            let delay = requested.unwrap_or_default().clamp(DELAY_MIN, DELAY_MAX);
            self.paused_until.send_replace(Instant::now() + delay);
            return Err(PostError::rate_limited(delay));
        }
        let described = REASONS.iter().find_map(|it| text_at(&body, it));
        let reason = described.map_or_else(|| status.to_string(), |it| self.without_tokens(it));
        if status == StatusCode::SERVICE_UNAVAILABLE {
            Err(PostError::Postponed {
                reason,
                delay: DELAY_MIN,
            })
        } else if status.is_server_error()
            || matches!(described, Some("internal_error" | "fatal_error"))
        {
            Err(PostError::OutcomeUnknown(reason))
        } else {
            Err(PostError::Rejected(reason))
        }
    }

    /// Meta's errors quote a malformed token.
    fn without_tokens(&self, reason: &str) -> String {
        let secrets = outbound_auth::Secrets::default();
        for token in [&self.settings.token, &self.settings.app_token] {
            secrets.register(token);
        }
        truncate::with_ellipsis(&secrets.mask(reason), REASON_CHARS_MAX)
    }
}

impl PostError {
    fn rate_limited(delay: Duration) -> Self {
        let reason = "the provider has requested a pause".to_owned();
        Self::Postponed { reason, delay }
    }
}

impl From<reqwest::Error> for PostError {
    fn from(error: reqwest::Error) -> Self {
        // Telegram's URLs contain the token.
        let error = error.without_url();
        let reason = outbound::cause(&error);
        if error.is_connect() {
            Self::Postponed {
                reason,
                delay: DELAY_MIN,
            }
        } else if error.is_builder() {
            Self::Rejected(reason)
        } else {
            Self::OutcomeUnknown(reason)
        }
    }
}

/// Returns `null` for a body that is too large, or is not JSON.
async fn read_json(response: &mut Response) -> reqwest::Result<Value> {
    let mut body = Vec::new();
    while body.len() < RESPONSE_BYTES_MAX
        && let Some(chunk) = response.chunk().await?
    {
        body.extend_from_slice(&chunk);
    }
    Ok(serde_json::from_slice(&body).unwrap_or_default())
}

/// Describes a failure of the control plane in one line.
pub(crate) fn describe(failure: &Failure) -> String {
    if let Failure::Rejected(rejection) = failure {
        return rejection.detail.clone();
    }
    failure.chain()
}

/// Returns whether a request has used a personal account, whose results only its sender may read.
pub(crate) fn is_personal(record: &ExecutionRecord) -> bool {
    let mut steps = record.steps.iter().flatten();
    steps.any(|it| it.connection.is_some())
}
