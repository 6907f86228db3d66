//! The operations of an HTTP API, as actions.
//!
//! * [`request`]: a request from the inputs of a call
//! * [`outcome`]: what an answer, or its absence, says of the effect
//! * [`import`]: the actions that an OpenAPI document describes

pub mod import;
mod outcome;
mod request;

use std::{collections::BTreeMap, time::Duration};

use contracts::ids::ActionName;
use tokio::time::{Instant, sleep, timeout};
use worker::{Call, Failure, Reply};

use self::outcome::Answered;
use crate::{
    file::{HttpAction, HttpApi, Unusable},
    remote,
};

/// The shortest pause before a request is sent again, whatever the API says.
const AGAIN_AFTER_MIN: Duration = Duration::from_secs(1);

/// An HTTP API, and the operations of it that are served.
pub struct Api {
    connection: remote::Connection,
    actions: BTreeMap<ActionName, HttpAction>,
}

impl Api {
    pub fn new(api: HttpApi) -> Result<Self, Unusable> {
        let connection = remote::Connection::new(&api.server)?;
        for action in api.actions.values() {
            let unknown = || Unusable::Method(action.method.clone());
            request::method(action).ok_or_else(unknown)?;
        }
        Ok(Self {
            connection,
            actions: api.actions,
        })
    }

    /// Calls the operation of an action, and tells the outcome within the time given. Where the API asks
    /// for a pause and the time allows it, the same request is sent again after it.
    pub async fn call(&self, call: &Call, within: Duration) -> Reply {
        let action = call.action.parse::<ActionName>().ok();
        let Some(action) = action.and_then(|action| self.actions.get(&action)) else {
            let message = format!("this bridge has no operation for `{}`", call.action);
            return Reply::Error(Failure::permanent("NOT_SERVED", message));
        };
        let until = Instant::now() + within;
        loop {
            let credentials = match self.connection.credentials().await {
                Ok(credentials) => credentials,
                Err(error) => return Reply::Error(error.failure()),
            };
            let (client, url) = (self.connection.client(), self.connection.url());
            let mut request = match request::of(&client, url, &credentials.headers, action, call) {
                Ok(request) => request,
                Err(why) => return Reply::Error(Failure::permanent("INVALID_INPUT", why)),
            };
            *request.url_mut() = credentials.url(request.url());
            let left = until.saturating_duration_since(Instant::now());
            let answered = timeout(left, outcome::fetch(&client, request)).await;
            match outcome::of(answered.ok(), action) {
                Answered::Reply(reply) => return reply,
                Answered::Busy {
                    failure,
                    again_after,
                } => {
                    let left = until.saturating_duration_since(Instant::now());
                    let pause = again_after.map(|pause| pause.max(AGAIN_AFTER_MIN));
                    let Some(pause) = pause.filter(|pause| *pause < left) else {
                        return Reply::Error(failure);
                    };
                    sleep(pause).await;
                }
            }
        }
    }
}
