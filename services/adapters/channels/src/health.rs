//! What keeps a running channel from working, for `status` and `doctor`.

use std::{collections::BTreeMap, time::Duration};

use contracts::operations::health::{ChannelProblem, TokenState};
use tokio::{
    sync::{Mutex, watch},
    time::Instant,
};

use crate::channel::{Channel, PostError};

/// Anyone can request a test of the token, so its result is reused for this long.
const TOKEN_TEST_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Concern {
    /// The connection of Socket Mode.
    Connection,
    /// The signature of the last request.
    Requests,
    /// The last attempt to post.
    Replies,
}

#[derive(Default)]
pub(crate) struct Health {
    problems: watch::Sender<BTreeMap<Concern, String>>,
    last_token_test: Mutex<Option<(Instant, TokenState)>>,
}

impl Health {
    pub fn report(&self, concern: Concern, problem: String) {
        self.problems.send_modify(|it| {
            it.insert(concern, problem);
        });
    }

    pub fn clear(&self, concern: Concern) {
        self.problems
            .send_if_modified(|it| it.remove(&concern).is_some());
    }

    /// A stranger can cause a failed request, and a single recipient a failed reply, so neither counts as an outage.
    pub fn problems(&self) -> Vec<ChannelProblem> {
        let problems = self.problems.borrow();
        let described = problems.iter().map(|(concern, text)| ChannelProblem {
            text: text.clone(),
            is_outage: *concern == Concern::Connection,
        });
        described.collect()
    }
}

impl Channel {
    pub(crate) async fn test_token(&self) -> TokenState {
        let test = self.settings.provider().test_token;
        let Some((test, client)) = test.zip(self.client.as_ref()) else {
            return TokenState::Untested;
        };
        let mut last = self.health.last_token_test.lock().await;
        if let Some((at, state)) = *last
            && at.elapsed() < TOKEN_TEST_INTERVAL
        {
            return state;
        }
        let state = match self.send(test(client, &self.settings)).await {
            Ok(_) => TokenState::Accepted,
            Err(error) => {
                self.warn(&format!("the test of the token failed: {error}"));
                match error {
                    PostError::Rejected(_) => TokenState::Rejected,
                    PostError::Postponed { .. } | PostError::OutcomeUnknown(_) => {
                        TokenState::Unreachable
                    }
                }
            }
        };
        *last = Some((Instant::now(), state));
        state
    }
}
