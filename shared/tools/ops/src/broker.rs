//! Connection settings for a running broker, including its users' passwords.

use std::{fs, path::PathBuf};

use client::{
    context::{BrokerUrl, Context, NatsTls},
    failure::Failure,
};
use journal::{
    jetstream::{BrokerInspector, ConnectOptions},
    layout::StreamCount,
};

use crate::{log::connection_error, users::Passwords};

/// The command-line options that specify a broker.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct BrokerArgs {
    /// Broker URL [default: from the context]
    #[arg(long = "nats-url", value_name = "URL")]
    url: Option<BrokerUrl>,
    /// Directory with one password file per broker user, as written by `broker-config` [default: from the context]
    #[arg(long = "nats-passwords", value_name = "DIR")]
    passwords: Option<PathBuf>,
    #[command(flatten)]
    tls: NatsTls,
}

/// The resolved connection settings of a broker.
#[derive(Debug, Clone)]
pub struct BrokerSettings {
    /// Empty if no address is known.
    pub url: BrokerUrl,
    pub tls: NatsTls,
    pub passwords: Option<Passwords>,
    pub streams: StreamCount,
}

impl BrokerArgs {
    pub fn is_specified(&self) -> bool {
        self.url.is_some()
    }

    /// Fills in unspecified options from the context.
    pub fn resolve(self, context: Option<&Context>) -> BrokerSettings {
        let tls = if self.tls.is_default() {
            context.map_or_else(NatsTls::default, |context| context.nats_tls.clone())
        } else {
            self.tls
        };
        let context_passwords = if self.url.as_ref().is_some_and(BrokerUrl::has_credentials) {
            None
        } else {
            context.and_then(|context| context.reader.as_ref()?.password_file.parent())
        };
        let streams = context.map_or(1, |context| context.streams);
        BrokerSettings {
            url: self
                .url
                .or_else(|| Some(context?.nats_url.clone()))
                .unwrap_or_default(),
            tls,
            passwords: self
                .passwords
                .or_else(|| context_passwords.map(PathBuf::from))
                .map(Passwords),
            streams: StreamCount::try_new(streams).unwrap_or(StreamCount::ONE),
        }
    }
}

impl BrokerSettings {
    /// Returns true if connections are encrypted.
    pub fn is_encrypted(&self) -> bool {
        !self.url.is_empty() && (self.url.as_str().contains("tls://") || !self.tls.is_default())
    }

    /// Returns a user's connection options, or `None` if there is a password directory but it has no password for
    /// this user.
    pub fn options(&self, user: &str) -> Result<Option<ConnectOptions>, Failure> {
        let options = ConnectOptions::new(&self.url, user)
            .streams(self.streams)
            .tls(self.tls.options()?);
        let Some(passwords) = &self.passwords else {
            return Ok(Some(options));
        };
        // Read the file directly, because `Passwords::read_or_generate` would create a missing password.
        let password = fs::read_to_string(passwords.file(user)).ok();
        Ok(password.map(|password| options.credentials(user, password.trim_end())))
    }

    /// Returns whether the broker accepts this user's password.
    pub async fn accepts(&self, user: &str) -> Result<bool, Failure> {
        match BrokerInspector::open(&self.required_options(user)?).await {
            Ok(inspector) => {
                inspector.close().await;
                Ok(true)
            }
            Err(error) if error.is_rejected() => Ok(false),
            Err(error) => Err(connection_error(error)),
        }
    }

    /// Like [`Self::options`], but fails if the broker URL or the user's password is missing.
    pub fn required_options(&self, user: &str) -> Result<ConnectOptions, Failure> {
        if self.url.is_empty() {
            return Err(Failure::Usage(
                "the context has no broker URL: specify one with `--nats-url`".to_owned(),
            ));
        }
        self.options(user)?.ok_or_else(|| {
            Failure::Usage(format!(
                "the password of the broker user `{user}` is required: specify the password directory with \
                 `--nats-passwords`"
            ))
        })
    }
}
