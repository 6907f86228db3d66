//! Schedules, which submit intents at specified times.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    ids::{ExecutionId, ScheduleId},
    time::Timestamp,
};

/// The maximum number of enabled schedules per workspace. The limit bounds the load on the intake service and keeps
/// the list small enough to review.
pub const SCHEDULES_MAX: usize = 100;

/// The maximum length of a cron expression, in characters. It is enough to list every minute.
pub const CRON_CHARS_MAX: usize = 200;

/// The maximum length of a time zone name, in characters. The longest existing name has 32.
pub const TIME_ZONE_CHARS_MAX: usize = 64;

/// The maximum combined size of the draft and metadata, in bytes of JSON. Schedule definitions are never purged
/// from the log. Use a playbook for a larger plan.
pub const DEFINITION_BYTES_MAX: usize = 64 * 1024;

/// The minimum catch-up window is one minute, because any run may be a few seconds late. The maximum is one week.
pub const CATCH_UP_MS_MIN: u64 = 60_000;
pub const CATCH_UP_MS_MAX: u64 = 7 * 24 * 60 * 60 * 1000;

/// The default catch-up window. A nightly run that was missed during an outage still runs on the same day.
pub const CATCH_UP_MS_DEFAULT: u64 = 24 * 60 * 60 * 1000;

/// The maximum time limit for a run, in milliseconds: one year.
pub const DEADLINE_AFTER_MS_MAX: u64 = 366 * 24 * 60 * 60 * 1000;

/// The maximum length of the reason for disabling a schedule, in characters.
pub const REASON_CHARS_MAX: usize = 1000;

/// What happens when a run is due while an earlier run is still in progress.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Default,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Overlap {
    /// The new run is skipped. Its execution is cancelled immediately and references the run in progress.
    #[default]
    Skip,
    /// Both runs proceed concurrently.
    Allow,
}

impl Overlap {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Skip => "skip",
            Self::Allow => "allow",
        }
    }
}

/// The scheduled occurrence that an intent was submitted for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Occurrence {
    pub id: ScheduleId,
    /// The scheduled time of the run. The intent may have been received later.
    pub at: Timestamp,
    /// The earlier run that was still in progress. Present only if this run was skipped because of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<ExecutionId>,
}
