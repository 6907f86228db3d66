//! Directs each HTTP request to its channel.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use axum::http::HeaderMap;
use contracts::{
    ids::ChannelName,
    operations::health::{ChannelProblem, TokenState},
    problem::{Code, Problem},
};
use tokio::sync::{Semaphore, watch};

use crate::{channel::Channel, health::Concern, providers::Request};

/// A body must be read before its sender is known, so this bounds the memory that strangers can use.
const UNVERIFIED_BODIES_MAX: usize = 64;

#[derive(Clone)]
pub struct Endpoint {
    pub(crate) running: watch::Sender<Vec<Arc<Channel>>>,
    /// The channels that should be running. `None` until that is known.
    expected: watch::Sender<Option<BTreeSet<ChannelName>>>,
    unverified: Arc<Semaphore>,
}

impl Default for Endpoint {
    fn default() -> Self {
        Self {
            running: watch::Sender::default(),
            expected: watch::Sender::default(),
            unverified: Arc::new(Semaphore::new(UNVERIFIED_BODIES_MAX)),
        }
    }
}

impl Endpoint {
    /// Returns the body of the response.
    pub async fn receive(
        &self,
        name: &str,
        query: &str,
        headers: &HeaderMap,
        body: impl Future<Output = Result<Vec<u8>, Problem>>,
    ) -> Result<String, Problem> {
        let channel = self.find(name)?;
        let accepted = async {
            let permit = self
                .unverified
                .try_acquire()
                .map_err(|_| Problem::of(Code::RateLimited))?;
            let body = body.await?;
            let request = Request {
                channel: name,
                settings: &channel.settings,
                headers,
                query,
                body: &body,
            };
            let received = (channel.settings.provider().receive)(&request);
            drop(permit);
            match &received {
                Ok(_) => channel.health.clear(Concern::Requests),
                Err(problem) if problem.code == Code::Unauthenticated => {
                    let problem = format!("it rejected its last request: {}", problem.detail);
                    channel.health.report(Concern::Requests, problem);
                }
                Err(_) => {}
            }
            channel.accept(received?).await
        };
        accepted
            .await
            .inspect_err(|it| channel.warn(&format!("rejected a request: {}", it.detail)))
    }

    /// Fails as a message to this channel would, unless it is running.
    pub fn check(&self, name: &str) -> Result<(), Problem> {
        self.find(name).map(drop)
    }

    /// Tests a running channel's token at its provider.
    pub async fn test_token(&self, name: &str) -> Result<TokenState, Problem> {
        Ok(self.find(name)?.test_token().await)
    }

    /// Returns the problems of the running channels that have any.
    pub fn problems(&self) -> BTreeMap<ChannelName, Vec<ChannelProblem>> {
        let running = self.running.borrow();
        let all = running
            .iter()
            .map(|it| (it.name.clone(), it.health.problems()));
        all.filter(|it| !it.1.is_empty()).collect()
    }

    /// Makes senders retry until the channels have started again.
    pub fn suspend(&self) {
        self.running.send_replace(Vec::new());
    }

    /// Makes senders retry while one of these channels is not running, and rejects requests for any other.
    pub fn expect(&self, names: BTreeSet<ChannelName>) {
        self.expected.send_replace(Some(names));
    }

    fn find(&self, name: &str) -> Result<Arc<Channel>, Problem> {
        let expected = self.expected.borrow();
        if expected
            .as_ref()
            .is_some_and(|all| all.iter().all(|it| it.as_str() != name))
        {
            return Err(Problem::new(
                Code::NotFound,
                "no channel with this name is running: check `channels` in the project file",
            ));
        }
        let running = self.running.borrow();
        let found = running.iter().find(|it| it.name.as_str() == name).cloned();
        found.ok_or_else(|| {
            Problem::new(
                Code::ServiceUnavailable,
                "the channel is not running on this gateway yet: `controlplane status` states why",
            )
        })
    }
}
