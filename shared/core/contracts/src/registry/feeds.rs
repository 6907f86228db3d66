//! Live feeds: `GET` endpoints that respond with a stream of server-sent events.

use schemars::Schema;

use super::grant::Grant;
use crate::{
    ids::ExecutionId, operations::several::Several, plan::Status, position::Positions,
    problem::Code,
};

/// A live feed. Each message is a complete `CloudEvent`, and its `id` is the position from which a client can
/// resume.
#[derive(Debug)]
pub struct Feed {
    pub path: &'static str,
    /// The `operationId` in the API description.
    pub key: &'static str,
    pub description: &'static str,
    /// The grant required to open the feed. Individual messages may require additional grants, which `description`
    /// lists.
    pub grant: Grant,
    pub parameters: &'static [Parameter],
    /// Whether the feed is finite. A client that resumes after the end receives status 204.
    pub ends: bool,
    /// Errors in addition to [`FEED_ERRORS`].
    pub errors: &'static [Code],
}

impl Feed {
    /// The extension attribute that contains the execution's status after the event.
    pub const STATUS: &str = "status";
}

/// A parameter of a feed.
#[derive(Debug)]
pub struct Parameter {
    pub name: &'static str,
    pub location: ParameterLocation,
    pub description: &'static str,
    schema: fn() -> Schema,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParameterLocation {
    Path,
    Query,
    Header,
}

impl ParameterLocation {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Path => "path",
            Self::Query => "query",
            Self::Header => "header",
        }
    }
}

impl Parameter {
    pub fn schema(&self) -> Schema {
        (self.schema)()
    }
}

/// Errors that every feed may return.
pub const FEED_ERRORS: [Code; 9] = [
    Code::InvalidInput,
    Code::Unauthenticated,
    Code::Forbidden,
    Code::MethodNotAllowed,
    Code::RateLimited,
    Code::Internal,
    Code::LogUnavailable,
    Code::TokenUnverifiable,
    Code::PositionNotReached,
];

/// The name of a feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FeedName {
    Workspace,
    Execution,
    Approvals,
}

impl FeedName {
    pub const ALL: [Self; 3] = [Self::Workspace, Self::Execution, Self::Approvals];

    pub fn entry(self) -> &'static Feed {
        match self {
            Self::Workspace => &WORKSPACE,
            Self::Execution => &EXECUTION,
            Self::Approvals => &APPROVALS,
        }
    }
}

static WORKSPACE: Feed = Feed {
    path: "/v1/events",
    key: "events.feed",
    description: "Streams all events in the workspace that match the filters, starting from the specified position or, \
     by default, from now. Events from the same stream are delivered in order. Skill events require the \
     `skill.read` grant and policy events require `policy.read`; otherwise they are omitted. Principal \
     events require `principal.read`. With only `execution.read.own`, other principals' executions are omitted. \
     Unless the \
     caller has `trace.read` and `trace.payloads`, `data` includes personal data only for the caller's own \
     requests.",
    grant: Grant::ExecutionRead,
    parameters: &[
        LAST_EVENT_ID,
        AFTER,
        Parameter {
            name: "back",
            location: ParameterLocation::Query,
            description: "Starts this many events earlier in each stream, relative to the specified position or, by \
             default, to now. Events from other workspaces count toward this number.",
            schema: || schemars::schema_for!(u32),
        },
        Parameter {
            name: "type",
            location: ParameterLocation::Query,
            description: "Filters by event name, such as `execution.completed`. Repeat the parameter or separate names \
             with commas. A trailing `*` matches a prefix, as in `execution.step.*`.",
            schema: || schemars::schema_for!(Several<String>),
        },
        Parameter {
            name: "executionId",
            location: ParameterLocation::Query,
            description: "Returns only the events of this execution.",
            schema: || schemars::schema_for!(ExecutionId),
        },
        Parameter {
            name: "status",
            location: ParameterLocation::Query,
            description: "Returns only events after which the execution has one of these statuses.",
            schema: || schemars::schema_for!(Several<Status>),
        },
        Parameter {
            name: "omitPayloads",
            location: ParameterLocation::Query,
            description: "Whether to omit personal data from `data`. The access log then records no read.",
            schema: || schemars::schema_for!(bool),
        },
    ],
    ends: false,
    errors: &[],
};

static EXECUTION: Feed = Feed {
    path: "/v1/executions/{executionId}/events",
    key: "execution.feed",
    description: "Streams the events of an execution until it finishes, starting from the specified position or, by \
     default, from the first event. Unless the caller has `trace.read` and `trace.payloads`, `data` includes \
     personal data only if the caller is the requester.",
    grant: Grant::ExecutionRead,
    parameters: &[
        Parameter {
            name: "executionId",
            location: ParameterLocation::Path,
            description: "The execution ID.",
            schema: || schemars::schema_for!(ExecutionId),
        },
        LAST_EVENT_ID,
        AFTER,
        Parameter {
            name: "progress",
            location: ParameterLocation::Query,
            description: "Whether to include the progress that workers report for running steps. Progress messages have \
             the SSE event type `progress` and no ID. They are not stored, may be lost, and are sent only to \
             clients that are allowed to read payloads.",
            schema: || schemars::schema_for!(bool),
        },
        Parameter {
            name: "updates",
            location: ParameterLocation::Query,
            description: "Like `progress`, but the feed stays open after the execution has finished, to report the \
             updates of a resource that it subscribed to.",
            schema: || schemars::schema_for!(bool),
        },
    ],
    ends: true,
    errors: &[
        Code::ExecutionNotFound,
        Code::ExecutionCorrupt,
        Code::Erased,
    ],
};

static APPROVALS: Feed = Feed {
    path: "/v1/approvals/events",
    key: "approval.feed",
    description: "Streams the events that change the result of `controlPlane.approval.list`: approval requests that the \
     caller may vote on, votes, and events that close a request. It starts from the specified position or, \
     by default, from now. Unless the caller has `trace.read` and `trace.payloads`, `data` includes personal \
     data only for the caller's own requests.",
    grant: Grant::ExecutionRead,
    parameters: &[LAST_EVENT_ID, AFTER],
    ends: false,
    errors: &[],
};

const LAST_EVENT_ID: Parameter = Parameter {
    name: "Last-Event-ID",
    location: ParameterLocation::Header,
    description: "The `id` of the last message received. The feed resumes after it.",
    schema: || schemars::schema_for!(Positions),
};

const AFTER: Parameter = Parameter {
    name: "after",
    location: ParameterLocation::Query,
    description: "An alternative to `Last-Event-ID` for clients that cannot send headers. If both are specified, the \
     header takes precedence. Use `v1` to start from the beginning.",
    schema: || schemars::schema_for!(Positions),
};
