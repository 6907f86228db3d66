//! Broker connection options.

use std::{net::IpAddr, time::Duration};

use connection::{BrokerTls, BrokerUrl, is_jwt_credentials};

use crate::{broker::Durability, layout::StreamCount};

/// The timeout for an append. It is longer than the 4 to 9 s of a leader election. A split vote doubles the
/// election time, in which case the append ends with an unknown outcome.
const APPEND_DEADLINE: Duration = Duration::from_secs(10);

/// The broker address and the user to connect as.
#[derive(Clone, PartialEq, Eq)]
pub struct ConnectOptions {
    pub url: BrokerUrl,
    pub user: Option<String>,
    /// A password, or the content of a `.creds` file.
    pub password: Option<String>,
    pub tls: BrokerTls,
    /// The name shown in the broker's monitoring.
    pub name: String,
    /// The prefix of reply subjects. The broker lets a user subscribe only to its own prefix.
    pub inbox_prefix: String,
    pub streams: StreamCount,
    /// The durability mode that the broker is configured with. If every append is fsynced, group commit is used.
    pub durability: Durability,
    /// How long an append is retried before it ends with an unknown outcome.
    pub append_deadline: Duration,
}

impl ConnectOptions {
    /// Returns `true` if TLS is required, which is the case if any address uses `tls://` or any TLS file is set.
    pub fn requires_tls(&self) -> bool {
        self.tls.is_required(&self.url)
    }

    /// Returns the options that do not concern the log.
    pub(super) fn connection(&self) -> connection::Options {
        connection::Options {
            url: self.url.clone(),
            user: self.user.clone(),
            password: self.password.clone(),
            tls: self.tls.clone(),
            // Releases that cannot read a storage sent only the name.
            name: format!("{} {}", self.name, env!("CARGO_PKG_VERSION")),
            inbox_prefix: self.inbox_prefix.clone(),
        }
    }

    /// Creates options with only the URL's credentials. The inbox prefix is `_INBOX_<name>`, which matches the
    /// permissions of the user with that name.
    pub fn new(url: impl Into<BrokerUrl>, name: impl Into<String>) -> Self {
        let name = name.into();
        Self {
            url: url.into(),
            user: None,
            password: None,
            tls: BrokerTls::default(),
            inbox_prefix: format!("_INBOX_{name}"),
            name,
            streams: StreamCount::ONE,
            durability: Durability::Process,
            append_deadline: APPEND_DEADLINE,
        }
    }

    /// Returns `true` if the password would be sent unencrypted to another host.
    pub fn exposes_password(&self) -> bool {
        let is_remote = |url: &str| {
            let address = url.split_once("://").map_or(url, |(_, address)| address);
            let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
            let host = host.trim_start_matches('[').trim_end_matches(']');
            let is_loopback = host.parse::<IpAddr>().is_ok_and(|it| it.is_loopback());
            host != "localhost" && !is_loopback
        };
        let mut addresses = self.url.addresses();
        // JWT credentials are safe without TLS, because their secret seed is never sent.
        let has_password = self
            .password
            .as_deref()
            .map_or(self.url.has_credentials(), |it| !is_jwt_credentials(it));
        has_password && !self.requires_tls() && addresses.any(is_remote)
    }

    #[must_use]
    pub fn credentials(self, user: impl Into<String>, password: impl Into<String>) -> Self {
        Self {
            user: Some(user.into()),
            password: Some(password.into()),
            ..self
        }
    }

    #[must_use]
    pub fn tls(self, tls: BrokerTls) -> Self {
        Self { tls, ..self }
    }

    #[must_use]
    pub fn streams(self, streams: StreamCount) -> Self {
        Self { streams, ..self }
    }

    #[must_use]
    pub fn durability(self, durability: Durability) -> Self {
        Self { durability, ..self }
    }
}
