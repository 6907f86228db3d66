//! The read view of a schedule.

use contracts::{
    events::intake::{ScheduleCreated, ScheduleDisabled},
    operations::schedule::ScheduleSummary,
    time::Timestamp,
};

use super::timing::Timing;

/// Number of upcoming run times to show: enough to see the pattern.
pub const UPCOMING_TIMES: usize = 3;

/// Returns a schedule's summary, without its last run, draft and metadata.
pub fn summary(
    created: &ScheduleCreated,
    disabled: Option<&ScheduleDisabled>,
    now: Timestamp,
) -> ScheduleSummary {
    let timing = if disabled.is_none() {
        Timing::of(created).ok()
    } else {
        None
    };
    let next = timing.map(|timing| timing.times(now).take(UPCOMING_TIMES).collect());
    ScheduleSummary {
        schedule_id: created.schedule_id.clone(),
        cron: created.cron.clone(),
        time_zone: created.time_zone.clone(),
        text: created.text.clone(),
        owner: created.by.id.clone(),
        created_at: created.created_at,
        start: created.start,
        mode: created.mode,
        overlap: created.overlap,
        catch_up_ms: created.catch_up_ms,
        next: next.unwrap_or_default(),
        deadline_after_ms: created.deadline_after_ms,
        last_run: None,
        owner_revoked: None,
        disabled_at: disabled.map(|disabled| disabled.disabled_at),
        disabled_by: disabled.map(|disabled| disabled.by.id.clone()),
        disabled_because: disabled.and_then(|disabled| disabled.reason.clone()),
        metadata: None,
        draft: None,
    }
}
