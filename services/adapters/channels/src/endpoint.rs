//! Directs each HTTP request to its channel.

use std::sync::Arc;

use axum::http::HeaderMap;
use contracts::problem::{Code, Problem};
use tokio::sync::{Semaphore, watch};

use crate::{channel::Channel, providers::Request};

/// A body must be read before its sender is known, so this bounds the memory that strangers can use.
const UNVERIFIED_BODIES_MAX: usize = 64;

#[derive(Clone)]
pub struct Endpoint {
    /// `None` until the channels have started.
    pub(crate) channels: watch::Sender<Option<Vec<Arc<Channel>>>>,
    unverified: Arc<Semaphore>,
}

impl Default for Endpoint {
    fn default() -> Self {
        Self {
            channels: watch::Sender::new(None),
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
            let received = (channel.settings.provider().receive)(&request)?;
            drop(permit);
            channel.accept(received).await
        };
        accepted
            .await
            .inspect_err(|it| channel.warn(&format!("rejected a request: {}", it.detail)))
    }

    /// Fails as a message to this channel would, unless it is running.
    pub fn check(&self, name: &str) -> Result<(), Problem> {
        self.find(name).map(drop)
    }

    /// Makes senders retry until the channels have started again.
    pub fn suspend(&self) {
        self.channels.send_replace(None);
    }

    /// Rejects all further requests as addressed to an unknown channel.
    pub fn clear(&self) {
        self.channels.send_replace(Some(Vec::new()));
    }

    fn find(&self, name: &str) -> Result<Arc<Channel>, Problem> {
        let channels = self.channels.borrow();
        let channels = channels.as_ref().ok_or_else(|| {
            Problem::new(
                Code::ServiceUnavailable,
                "the gateway is starting, lacks a secret, or has another version of the project file; its log states which",
            )
        })?;
        let found = channels.iter().find(|it| it.name.as_str() == name).cloned();
        found.ok_or_else(|| {
            Problem::new(
                Code::NotFound,
                "no channel with this name is running: check `channels` in the project file",
            )
        })
    }
}
