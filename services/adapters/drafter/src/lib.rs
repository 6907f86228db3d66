//! An external planner that has a language model write drafts. It is an ordinary client with the role `planner`.
//!
//! The model only proposes. It sees an intent's text and the actions, but never a step's result, and its draft is
//! compiled, evaluated and approved like any other.
//!
//! * [`settings`]: the settings file
//! * `drafting`: one intent, from its request to a plan or a reason to decline
//! * `selection`: the actions that are relevant to an intent
//! * `prompt`, `reply`: what the model receives, and what it may return
//! * [`model`], `wire`: requests to the model, and their two formats

mod drafting;
pub mod model;
mod prompt;
mod reply;
mod selection;
pub mod settings;
mod wire;

use std::{
    collections::{BTreeSet, VecDeque},
    pin::pin,
};

use client::{api::Api, failure::Failure, feed::Feed, retry::RetryLimits};
use contracts::{
    event::EventName, ids::ExecutionId, operations::execution::ListOutput, position::Positions,
    registry::OperationName,
};
use futures::{
    StreamExt as _,
    stream::{self, FuturesUnordered},
};
use serde_json::json;

use self::model::Model;

/// The log line that signals that the drafter is ready.
pub const READY: &str = "the drafter is ready";

/// The queue length at which the feed is no longer read. It resumes from its position afterwards.
const QUEUE_MAX: usize = 10_000;

/// Responds to the workspace's requests for drafts, oldest first. Returns only if the control plane rejects the drafter.
pub async fn serve(api: &Api, model: &Model) -> Result<(), Failure> {
    let (mut queue, position) = waiting_executions(api).await?;
    let mut feed = Feed::endless(
        api,
        format!(
            "/v1/events?type={}&after={position}",
            EventName::DraftRequested
        ),
        true,
    );
    feed.connect().await?;
    tracing::info!(
        model = model.settings.model,
        waiting = queue.len(),
        "{READY}"
    );
    // The stream keeps an unfinished read alive when another branch of `select!` completes.
    let mut requests = pin!(stream::unfold(feed, async |mut feed| Some((
        feed.next().await,
        feed
    ))));
    let mut active = BTreeSet::new();
    let mut running = FuturesUnordered::new();
    loop {
        // A rejected draft causes another request. It stays queued until its execution is no longer being drafted.
        while running.len() < model.settings.concurrency
            && let Some(id) = queue
                .iter()
                .position(|it| !active.contains(it))
                .and_then(|index| queue.remove(index))
        {
            active.insert(id);
            running.push(async move { drafting::respond(api, model, id).await.map(|()| id) });
        }
        tokio::select! {
            Some(finished) = running.next() => {
                active.remove(&finished?);
            }
            Some(request) = requests.next(), if queue.len() < QUEUE_MAX => {
                let request = request?.ok_or_else(|| Failure::Unsuccessful("the control plane ended the feed".to_owned()))?;
                queue.extend(request.string_field("executionId").and_then(|it| it.parse::<ExecutionId>().ok()));
            }
        }
    }
}

/// Returns the executions that wait for a draft, oldest first, and the position from which later ones must be read.
async fn waiting_executions(api: &Api) -> Result<(VecDeque<ExecutionId>, Positions), Failure> {
    let mut waiting = VecDeque::new();
    let mut position = None;
    let mut input = json!({ "status": "awaiting_draft" });
    loop {
        let page: ListOutput = api
            .query_with_retries(
                OperationName::ExecutionList,
                &input,
                RetryLimits::FIRST_REQUEST,
                |_, _| {},
            )
            .await?;
        position = position.or(page.position);
        for item in page.items {
            waiting.push_front(item.execution_id);
        }
        match page.next_cursor {
            Some(cursor) => input = json!({ "status": "awaiting_draft", "cursor": cursor }),
            None => return Ok((waiting, position.unwrap_or_default())),
        }
    }
}
