//! The `controlPlane.schedule.*` operations, which create, disable and list schedules.

use serde_json::{Map, Value};

use super::bounds::{LIMIT_MAX, TEXT_BYTES_MAX};
use crate::{
    ids::{ExecutionId, PrincipalId, ScheduleId},
    plan::{Mode, Start, Status},
    position::Positions,
    schedule::{
        CATCH_UP_MS_MAX, CATCH_UP_MS_MIN, CRON_CHARS_MAX, DEADLINE_AFTER_MS_MAX, Overlap,
        REASON_CHARS_MAX, TIME_ZONE_CHARS_MAX,
    },
    time::Timestamp,
};

message! {
    /// `controlPlane.schedule.create`: Creates a schedule that submits an intent at the specified times on behalf
    /// of the caller. If an identical schedule exists, it is left unchanged. Not in the reference contract.
    input CreateInput {
        schedule_id: ScheduleId,
        /// A cron expression with five fields (minute, hour, day of month, month, day of week), or a shortcut such
        /// as `@daily`.
        #[schemars(extend("maxLength" = CRON_CHARS_MAX))]
        cron: String,
        /// The text of the intent submitted for each run, up to 64 KiB in UTF-8.
        #[schemars(extend("x-pii" = true, "maxLength" = TEXT_BYTES_MAX))]
        text: String,
    }, optional {
        /// The time zone of the cron expression, such as `Europe/Berlin`. Defaults to `UTC`.
        #[schemars(extend("maxLength" = TIME_ZONE_CHARS_MAX))]
        time_zone: String,
        /// Additional data. Set `playbook` and `params` to use a playbook of an installed skill.
        metadata: Map<String, Value>,
        /// A plan draft. If omitted, a playbook or an external planner provides the draft. The combined size of
        /// `draft` and `metadata` is limited to 64 KiB.
        draft: Map<String, Value>,
        start: Start,
        mode: Mode,
        /// The time limit for each run, in milliseconds. A run that exceeds it fails with `DEADLINE_EXCEEDED`.
        #[schemars(extend("minimum" = 1, "maximum" = DEADLINE_AFTER_MS_MAX))]
        deadline_after_ms: u64,
        /// Whether to skip a run while an earlier one is still in progress. Defaults to `skip`.
        overlap: Overlap,
        /// The catch-up window in milliseconds: how late a missed run may still be submitted. Defaults to one day.
        #[schemars(extend("minimum" = CATCH_UP_MS_MIN, "maximum" = CATCH_UP_MS_MAX))]
        catch_up_ms: u64,
        /// Whether to replace an existing schedule with this ID. Also requires the `schedule.disable` grant.
        replace: bool,
        /// An agent from `principal.add` that owns the schedule instead of the caller. This requires the grant
        /// `principal.manage` instead of `schedule.create`.
        owner: PrincipalId,
    }

    output CreateOutput {
        schedule: ScheduleSummary,
        /// Whether this request created the schedule. False if it already existed.
        created: bool,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.schedule.disable`: Disables a schedule so that it submits no more intents. Executions in
    /// progress continue. Not in the reference contract.
    input DisableInput {
        schedule_id: ScheduleId,
    }, optional {
        #[schemars(extend("maxLength" = REASON_CHARS_MAX))]
        reason: String,
    }

    output DisableOutput {
        schedule_id: ScheduleId,
        disabled_at: Timestamp,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.schedule.list`: Lists schedules, ordered by ID, with their upcoming run times and last run.
    /// Not in the reference contract.
    input ListInput {
    }, optional {
        /// Returns only this schedule, even if it is disabled.
        schedule_id: ScheduleId,
        /// Whether to include disabled schedules.
        include_disabled: bool,
        /// Whether to include drafts and metadata. Also requires the `trace.payloads` grant, except for the
        /// caller's own schedules.
        include_payloads: bool,
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The `nextCursor` from the previous response. Use the same filters.
        cursor: String,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output ListOutput {
        items: Vec<ScheduleSummary>,
        total: u64,
    }, optional {
        next_cursor: String,
        position: Positions,
    }

    output ScheduleSummary {
        schedule_id: ScheduleId,
        cron: String,
        time_zone: String,
        #[schemars(extend("x-pii" = true))]
        text: String,
        /// The principal on whose behalf the intents are submitted: the creator, unless it named an agent.
        owner: PrincipalId,
        created_at: Timestamp,
        start: Start,
        mode: Mode,
        overlap: Overlap,
        catch_up_ms: u64,
        /// The upcoming run times. Empty if the schedule is disabled or its owner has been revoked.
        next: Vec<Timestamp>,
    }, optional {
        deadline_after_ms: u64,
        /// The most recent run that was not skipped.
        last_run: LastRun,
        disabled_at: Timestamp,
        disabled_by: PrincipalId,
        disabled_because: String,
        /// True if the owner has been revoked. Runs are skipped until the schedule is replaced.
        owner_revoked: bool,
        metadata: Map<String, Value>,
        draft: Map<String, Value>,
    }

    output LastRun {
        execution_id: ExecutionId,
        /// The time the run was scheduled for.
        at: Timestamp,
        status: Status,
    }, optional {
        /// True if a step has an unknown outcome.
        may_have_been_done: bool,
    }
}
