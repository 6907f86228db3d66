//! Archive settings: the live window, which is the range of recent events that are not archived, and the credential
//! for archiving older events. Erasure uses the same credential.

use std::time::Duration;

use auth::secret::Secret;
use journal::{archive::LiveWindow, jetstream::ConnectOptions};

use super::{Config, ConfigError, names, parse_var, secret_file, var};

/// The broker user for archiving.
pub const USER: &str = "archiver";

/// The start of the reports that concern the backup. All others concern erasures.
pub const BACKUP_REPORT: &str = "the backup ";

/// The archive settings. Archiving is disabled in this process if there is no password.
#[derive(Debug, Clone)]
pub struct Archive {
    pub password: Option<Secret>,
    pub live: LiveWindow,
    /// The value of [`names::ERASE_AT`], which the projector parses.
    pub erase_at: Option<String>,
    pub prints_reports: bool,
}

impl Default for Archive {
    fn default() -> Self {
        Self {
            password: None,
            live: LiveWindow::DEFAULT,
            erase_at: None,
            prints_reports: false,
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
            erase_at: var(names::ERASE_AT),
            prints_reports: parse_var(names::REPORTS, "use `stdout`, or leave it unset", |text| {
                (text == "stdout").then_some(true)
            })?
            .unwrap_or(false),
        })
    }
}

impl Config {
    /// Returns the options for the projector's archiver connection, if the credential is configured.
    pub fn archiver_options(&self) -> Option<(ConnectOptions, LiveWindow)> {
        let Archive { password, live, .. } = &self.archive;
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
