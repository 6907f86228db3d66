//! The `controlPlane.incident.*` operations, which list and resolve incidents.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{bounds::LIMIT_MAX, several::Several};
use crate::{
    ids::{EventId, ExecutionId, IncidentId, PrincipalId},
    position::Positions,
    time::Timestamp,
};

message! {
    /// `controlPlane.incident.list`: Lists incidents, newest first. An incident is a failure that requires an
    /// operator's attention. Not in the reference contract.
    input ListInput {
    }, optional {
        status: IncidentStatus,
        /// Filters by the affected execution.
        execution_id: ExecutionId,
        /// Filters by incident code, such as `POISON_MESSAGE`.
        code: Several<String>,
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The `nextCursor` from the previous response. Use the same filters.
        cursor: String,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output ListOutput {
        items: Vec<IncidentSummary>,
        /// The total number of matching items, regardless of `limit`.
        total: u64,
        /// The number of matching incidents that are open, ignoring the `status` filter.
        open: u64,
    }, optional {
        /// The cursor for the next page. Omitted on the last page.
        next_cursor: String,
        position: Positions,
    }

    output IncidentSummary {
        incident_id: IncidentId,
        status: IncidentStatus,
        code: String,
        cause: String,
        /// The affected aggregate or message.
        about: String,
        /// The service that raised the incident.
        service: String,
        raised_at: Timestamp,
        /// Human-readable guidance on how to resolve the incident.
        advice: String,
    }, optional {
        /// The affected execution.
        execution_id: ExecutionId,
        /// The event that could not be processed.
        event_id: EventId,
        resolved_at: Timestamp,
        resolved_by: PrincipalId,
        /// The reason given when the incident was resolved.
        reason: String,
    }

    /// `controlPlane.incident.resolve`: Marks an incident's cause as fixed. The services process the execution
    /// again and raise a new incident if the problem persists. All open incidents with the same code and subject
    /// are resolved too. Not in the reference contract.
    input ResolveInput {
        incident_id: IncidentId,
    }, optional {
        reason: String,
        /// The acting principal. Specifying anyone other than the caller requires the `act-as` grant.
        resolved_by: PrincipalId,
    }

    output ResolveOutput {
        incident_id: IncidentId,
        resolved_at: Timestamp,
    }, optional {
        position: Positions,
    }
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum IncidentStatus {
    Open,
    Resolved,
}

impl IncidentStatus {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Resolved => "resolved",
        }
    }
}
