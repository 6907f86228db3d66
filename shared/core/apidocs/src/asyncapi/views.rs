//! Views: the query responses that are published for a dashboard.

use contracts::{
    caller::{VIEW_ERROR, VIEW_ROOT, View},
    operations::execution::ExecutionSummary,
    registry::Grant,
};
use serde_json::{Value, json};

use super::parts::{JSON, Parts, security, tag_list};
use crate::components::{component_name, reference};

pub(super) const TAG: (&str, &str) = (
    "views",
    "Query responses that dashboards subscribe to. Each is published after every change, and repeated every 2 seconds.",
);

pub(super) fn add(parts: &mut Parts) {
    for view in View::ALL {
        let description = match view {
            View::Executions => {
                "The 50 executions that changed last, and the number of all executions by status."
            }
            View::Approvals => {
                "The 100 pending approvals that expire first, and their total number."
            }
            View::Totals => "Executions, money, decision times and budgets over the last 7 days.",
        };
        let payload = reference(&component_name(view.operation(), "Output"));
        add_view(parts, view.as_str(), view.as_str(), description, &payload);
    }
    let execution = schemars::schema_for!(ExecutionSummary);
    let execution = parts.schemas.add("ExecutionSummary", execution);
    add_view(
        parts,
        "execution",
        &format!("{}.{{executionId}}", View::Executions.as_str()),
        "One execution, after it has changed. It is not repeated.",
        &execution,
    );
    add_view(
        parts,
        VIEW_ERROR,
        VIEW_ERROR,
        "Why the views are not published, for example because the principal was revoked.",
        &reference("Problem"),
    );
}

fn add_view(parts: &mut Parts, name: &str, suffix: &str, description: &str, payload: &Value) {
    let name = format!("view.{name}");
    parts.add_message(
        &name,
        json!({ "name": name, "contentType": JSON, "payload": payload }),
    );
    let address = format!("{VIEW_ROOT}.{{workspace}}.{{principal}}.{suffix}");
    let fields = json!({
        "security": security("principal"),
        "tags": tag_list(TAG),
        "x-grant": Grant::ViewSubscribe.as_str(),
    });
    parts.add_subscription(&name, &address, description, fields);
}
