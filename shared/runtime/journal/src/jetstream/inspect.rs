//! Read-only inspection of a broker as one of its users: its version, clock and servers, and the user's
//! permissions.

use std::collections::BTreeMap;

use bytes::Bytes;
use connection::access::{AccountReport, ReportedPermissions, Subjects, User};
use contracts::{position::StreamId, time::Timestamp};
use serde::Deserialize;
use serde_json::Value;

use super::{
    call::{CallError, READ_TIMEOUT, parse_response},
    connect::{ConnectError, open},
    link::Link,
    options::ConnectOptions,
    servers::{ServerDetails, query_account_store, query_servers},
};
use crate::{
    Unavailable,
    permissions::{ACCOUNT_QUERY, Permissions},
};

/// A connection for read-only inspection.
pub struct BrokerInspector {
    link: Link,
}

/// A user's account and permissions, as reported by the broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserAccess {
    pub account: String,
    pub permissions: Permissions,
}

impl BrokerInspector {
    pub async fn open(options: &ConnectOptions) -> Result<Self, ConnectError> {
        Ok(Self {
            link: open(options).await?,
        })
    }

    /// Returns the version of the connected server.
    pub fn version(&self) -> String {
        self.link.client.server_info().version
    }

    /// Returns `true` if the broker requires authentication.
    pub fn requires_auth(&self) -> bool {
        self.link.client.server_info().auth_required
    }

    /// Returns the broker's current time, accurate to one round trip.
    pub async fn now(&self) -> Result<Timestamp, Unavailable> {
        #[derive(Deserialize)]
        struct Info {
            ts: Timestamp,
        }
        let operation = format!("STREAM.INFO.{}", StreamId::Catalogue.name());
        let info = self
            .link
            .api_with_retries::<Info>(&operation, &Value::Null, READ_TIMEOUT);
        match info.await {
            Ok(Info { ts }) => Ok(ts),
            Err(error) => Err(Unavailable::new("query the broker's time", error)),
        }
    }

    /// Returns this user's account and permissions, or `None` if an older broker configuration does not allow the
    /// query.
    pub async fn user_access(&self) -> Result<Option<UserAccess>, Unavailable> {
        let report = self.link.call(ACCOUNT_QUERY, None, Bytes::new()).await;
        let report = match report {
            Ok(message) => parse_response::<AccountReport>(&message.payload),
            Err(CallError::Forbidden(_)) => return Ok(None),
            Err(error) => Err(error),
        };
        let User {
            account,
            permissions,
        } = report
            .map_err(|error| Unavailable::new("query the user's permissions", error))?
            .data;
        let everything = || Subjects {
            allow: vec![">".to_owned()],
            deny: Vec::new(),
        };
        let ReportedPermissions {
            publish,
            subscribe,
            responses,
        } = permissions.unwrap_or_default();
        let publish = publish.unwrap_or_else(everything);
        let subscribe = subscribe.unwrap_or_else(everything);
        Ok(Some(UserAccess {
            account,
            permissions: Permissions {
                publish: publish.allow,
                deny_publish: publish.deny,
                deny_subscribe: subscribe.deny,
                subscribe: subscribe.allow,
                allow_responses: responses.is_some(),
            },
        }))
    }

    /// Returns all servers by name. Empty if this user may not query them.
    pub async fn servers(&self) -> Result<BTreeMap<String, ServerDetails>, Unavailable> {
        query_servers(&self.link).await
    }

    /// Returns the bytes that the account stores, and its limit if it has one. Only the archiver may query them.
    pub async fn account_store(&self) -> Result<(u64, Option<u64>), Unavailable> {
        query_account_store(&self.link).await
    }

    /// Waits until the connection is lost and established again. Calls `on_loss` in between.
    pub async fn next_outage(&self, on_loss: impl FnOnce()) {
        let epoch = self.link.epoch();
        self.link.lost(epoch).await;
        on_loss();
        self.link.reconnected(epoch).await;
    }

    pub async fn close(&self) {
        self.link.disconnect().await;
    }
}
