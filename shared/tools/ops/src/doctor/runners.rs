//! Reports the tools of the project file that a runner does not run, and why.

use std::fmt::Display;

use client::api::Api;
use contracts::{
    operations::health::{GetOutput, RunnerStatus, ToolStatus},
    registry::OperationName,
    wording::sanitize_text,
};
use serde_json::json;

use super::finding::{Finding, State};

/// Returns `None` if the runners are unknown, or the caller may not see them.
pub async fn list(api: &Api) -> Option<Vec<RunnerStatus>> {
    let health = api
        .call::<GetOutput>(OperationName::HealthGet, &json!({}))
        .await;
    health.ok()?.runners
}

pub fn evaluate(runners: &[RunnerStatus]) -> Vec<Finding> {
    let mut findings = Vec::from_iter(compare_keys(runners));
    for runner in runners {
        for (name, tool) in &runner.tools {
            findings.extend(finding(&runner.host, name, tool));
        }
    }
    findings
}

/// Returns `None` if a tool or a channel needs no attention.
pub(super) fn finding(host: &str, name: &impl Display, status: &ToolStatus) -> Option<Finding> {
    let text = format!("on {host}, {}", status.describe(name)?);
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let state = if status.state.needs_attention() {
        State::Wrong
    } else {
        State::Warning
    };
    Some(Finding {
        state,
        text: sanitize_text(&line),
        advice: None,
    })
}

/// Each runner must be able to decrypt what any other one encrypts.
fn compare_keys(runners: &[RunnerStatus]) -> Option<Finding> {
    let with_keys = || {
        runners
            .iter()
            .filter_map(|it| Some((&it.host, it.credential_keys.as_ref()?)))
    };
    with_keys().find_map(|(writer, keys)| {
        let key = keys.first()?;
        let (reader, _) = with_keys().find(|it| !it.1.contains(key))?;
        let text = format!("the runner on {reader} lacks the credentials key of the runner on {writer}, so it cannot use the same accounts and connections");
        Some(Finding::problem(sanitize_text(&text), "give all runners the same `CONTROL_PLANE_CREDENTIALS_KEY_FILE`"))
    })
}
