//! The `controlPlane.health.*` operations, which report the status of the services.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::position::Positions;

message! {
    /// `controlPlane.health.get`: Returns the status and lag of each service. The data comes from the log and the
    /// broker; the services themselves are not queried. Not in the reference contract.
    input GetInput {
    }, optional {
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output GetOutput {
        services: Vec<ServiceHealth>,
    }, optional {
        /// Whether an external planner follows this workspace's requests for drafts. Omitted if that is unknown.
        external_planner_connected: bool,
        position: Positions,
    }

    output ServiceHealth {
        /// The service name, such as `executor`.
        service: String,
        state: ServiceState,
    }, optional {
        /// The number of broker connections from the service's processes. Each process has one or two.
        connections: u64,
        /// The number of messages that no process has received yet.
        waiting: u64,
        /// The number of messages that have been received but not yet fully processed.
        under_way: u64,
        /// The number of events in the log that the service has not read yet.
        behind: u64,
        /// The reasons the service is not ready, by topic, as reported by `/readyz`. Empty if it is ready.
        /// Available only for the process that handles this request.
        reasons: BTreeMap<String, String>,
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ServiceState {
    Running,
    /// None of the service's processes is connected.
    Away,
    /// The broker does not report the service's status.
    Unknown,
}
