//! Archive settings: the live window, which is the range of recent events that are not archived, and the credential
//! for archiving older events.

use std::time::Duration;

use auth::secret::Secret;
use journal::{archive::LiveWindow, jetstream::ConnectOptions};

use super::{Config, ConfigError, names, parse_var, secret_file};

/// The broker user for archiving.
pub const USER: &str = "archiver";

/// The archive settings. Archiving is disabled in this process if there is no password.
#[derive(Debug, Clone)]
pub struct Archive {
    pub password: Option<Secret>,
    pub live: LiveWindow,
}

impl Default for Archive {
    fn default() -> Self {
        Self {
            password: None,
            live: LiveWindow::DEFAULT,
        }
    }
}

impl Archive {
    pub(super) fn from_env() -> Result<Self, ConfigError> {
        let defaults = LiveWindow::DEFAULT;
        let events = parse_var(
            names::LIVE_EVENTS,
            "use a number of events, at least 1",
            |text| text.parse().ok().filter(|events| *events > 0),
        )?;
        let age = parse_var(
            names::LIVE_AGE,
            "use a duration such as `90m`, `1h` or `2d`, at least `10m`",
            |text| {
                let age = parse_duration(text)?;
                LiveWindow::try_new(defaults.events(), age)
                    .ok()
                    .map(|_| age)
            },
        )?;
        let events = events.unwrap_or(defaults.events());
        let Ok(live) = LiveWindow::try_new(events, age.unwrap_or(defaults.age())) else {
            unreachable!("both limits are validated independently")
        };
        Ok(Self {
            password: secret_file(names::ARCHIVER_PASSWORD_FILE)?,
            live,
        })
    }
}

impl Config {
    /// Returns the options for the projector's archiver connection, if the credential is configured.
    pub fn archiver_options(&self) -> Option<(ConnectOptions, LiveWindow)> {
        let Archive { password, live } = &self.archive;
        let password = password.as_ref()?;
        let options = ConnectOptions::new(&self.nats_url, USER)
            .streams(self.streams)
            .tls(self.nats_tls.clone())
            .credentials(USER, password.reveal());
        Some((options, *live))
    }
}

pub(super) fn parse_duration(text: &str) -> Option<Duration> {
    contracts::duration::parse_ms(text)
        .ok()
        .map(Duration::from_millis)
}
