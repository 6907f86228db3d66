//! When this projector erases, and why a workspace's requests are delayed.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

use contracts::{ids::WorkspaceId, time::Timestamp};
use domain::schedule::timing::Timing;
use edge::config::{archive::Archive, names};
use erasure::timing;
use host::mutex::lock;

/// Why targets without an obstacle are not erased. Requesters see it, so it has no details of the installation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Delay {
    #[error(
        "the projector has no archiver credential: set `{}`, or run `erase --due`",
        names::ARCHIVER_PASSWORD_FILE
    )]
    NoCredential,
    #[error(
        "the projector has no checkpoint key: set `{}`, or run `erase --due`",
        names::CHECKPOINT_KEY_FILE
    )]
    NoKey,
    #[error("the log has no storage: set one up with `install --storage`, or run `erase --due`")]
    NoStorage,
    #[error(
        "the projector is connecting, or its read model is catching up: if this lasts, see its log"
    )]
    CatchingUp,
    #[error("the verifier has not processed a target's last event: if this lasts, run `doctor`")]
    Unprocessed,
    #[error("the last attempt failed, and will be repeated: see the projector's log")]
    Failed,
}

impl Delay {
    pub(super) fn of(error: &anyhow::Error) -> Self {
        error.downcast_ref().copied().unwrap_or(Self::Failed)
    }
}

pub struct Status {
    /// The times of runs. `None` if they are off.
    pub(super) timing: Option<Timing>,
    /// Whether the operator chose the times. Nothing is then erased between runs.
    pub(super) is_timing_explicit: bool,
    missing_setting: Option<Delay>,
    has_started: AtomicBool,
    /// What delays the requests that are erased between runs.
    pub(super) requests: Delays,
    /// Why the last run failed.
    pub(super) runs: Delays,
}

#[derive(Default)]
pub(super) struct Delays(Mutex<BTreeMap<WorkspaceId, Delay>>);

impl Status {
    pub(super) fn new(settings: &Archive, has_key: bool, now: Timestamp) -> anyhow::Result<Self> {
        let schedule = settings.erase_at.as_deref().unwrap_or(timing::DAILY);
        let timing = timing::parse(schedule, now).map_err(|reason| {
            anyhow::anyhow!(
                "invalid value `{schedule}` for `{}`: {reason}",
                names::ERASE_AT
            )
        })?;
        let missing_setting = if has_key {
            settings.password.is_none().then_some(Delay::NoCredential)
        } else {
            Some(Delay::NoKey)
        };
        Ok(Self {
            timing,
            is_timing_explicit: settings.erase_at.is_some(),
            missing_setting,
            has_started: AtomicBool::new(false),
            requests: Delays::default(),
            runs: Delays::default(),
        })
    }

    /// Returns why the workspace's pending targets are not being erased.
    pub fn delay(&self, workspace: &WorkspaceId, now: Timestamp) -> Option<String> {
        let failure = if self.is_timing_explicit {
            self.runs.get(workspace)
        } else {
            self.requests.get(workspace)
        };
        if let Some(delay) = self.missing_setting.or(failure) {
            return Some(delay.to_string());
        }
        if !self.is_timing_explicit {
            let has_started = self.has_started.load(Ordering::Relaxed);
            return (!has_started).then(|| Delay::CatchingUp.to_string());
        }
        let schedule = match self.timing.as_ref().and_then(|it| it.after(now)) {
            Some(next) => format!("the next erasure run is at {next}"),
            None => "erasure runs are off".to_owned(),
        };
        Some(format!(
            "{schedule} (`--erase-at`): to start one now, send SIGUSR1 to `up` or a projector"
        ))
    }

    /// Returns why the workspace's expired data is not erased at the scheduled times.
    pub fn expiry_delay(&self, workspace: &WorkspaceId) -> Option<Delay> {
        self.missing_setting.or(self.runs.get(workspace))
    }

    pub(super) fn mark_started(&self) {
        self.has_started.store(true, Ordering::Relaxed);
    }
}

impl Delays {
    fn get(&self, workspace: &WorkspaceId) -> Option<Delay> {
        lock(&self.0).get(workspace).copied()
    }

    pub fn set(&self, workspace: &WorkspaceId, delay: Option<Delay>) {
        let mut delays = lock(&self.0);
        match delay {
            Some(delay) => delays.insert(workspace.clone(), delay),
            None => delays.remove(workspace),
        };
    }
}

#[cfg(test)]
mod tests {
    use auth::secret::Secret;

    use super::*;

    fn started(erase_at: Option<&str>, has_key: bool) -> anyhow::Result<Status> {
        let settings = Archive {
            password: Some(Secret::new("password")),
            erase_at: erase_at.map(str::to_owned),
            ..Archive::default()
        };
        let status = Status::new(&settings, has_key, Timestamp::from_millis(0))?;
        status.mark_started();
        Ok(status)
    }

    fn delay(status: &Status, workspace: &str) -> Option<String> {
        status.delay(&workspace.parse().unwrap(), Timestamp::from_millis(0))
    }

    #[test]
    fn a_delay_names_the_setting_that_causes_it() {
        for (erase_at, has_key, expected) in [
            (None, false, names::CHECKPOINT_KEY_FILE),
            (Some("off"), true, "runs are off"),
            (Some(timing::DAILY), true, "1970-01-01T03:00"),
        ] {
            let delay = delay(&started(erase_at, has_key).unwrap(), "sales").unwrap();
            assert!(delay.contains(expected), "{delay}");
        }
        assert!(started(Some("sometimes"), true).is_err());
    }

    #[test]
    fn a_failure_is_shown_without_details_and_only_in_its_workspace() {
        let status = started(None, true).unwrap();
        let error = anyhow::anyhow!("cannot write to the bucket `internal`");
        status
            .requests
            .set(&"sales".parse().unwrap(), Some(Delay::of(&error)));
        assert_eq!(delay(&status, "sales"), Some(Delay::Failed.to_string()));
        assert_eq!(delay(&status, "support"), None);
    }
}
