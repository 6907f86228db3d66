//! Checks that a worker is connected for each installed skill, and that no tool has changed since its import.

use std::collections::BTreeMap;

use contracts::{
    operations::{
        action::{ListInput, ListOutput},
        health::{RunnerStatus, ToolState},
    },
    registry::OperationName,
};

use super::{finding::Finding, runners, setup::Setup};

/// Whether a worker is connected for each skill. `None` if the broker does not report it.
pub type Skills = BTreeMap<String, Option<bool>>;

pub async fn check(setup: &Setup) -> Vec<Finding> {
    let runners = match setup.api("admin") {
        Some(api) => runners::list(&api).await.unwrap_or_default(),
        None => Vec::new(),
    };
    let mut findings = check_skills(setup, &runners).await;
    findings.extend(runners::evaluate(&runners));
    findings
}

async fn check_skills(setup: &Setup, runners: &[RunnerStatus]) -> Vec<Finding> {
    let Some(api) = setup.api("submitter") else {
        return Vec::new();
    };
    let mut skills = Skills::new();
    let mut changed = Vec::new();
    let mut input = ListInput {
        omit_denied: None,
        ask_all_servers: Some(true),
        for_execution: None,
        text: None,
        skill_key: None,
        limit: None,
        cursor: None,
        at_least: None,
    };
    loop {
        // Report nothing if the request fails: the address checks already report an unreachable API.
        let Ok(page) = api
            .call::<ListOutput>(OperationName::ActionList, &input)
            .await
        else {
            return Vec::new();
        };
        let changed_here = page.items.iter().filter(|it| {
            it.is_tool_changed == Some(true) && !is_explained(it.skill_key.as_str(), runners)
        });
        changed.extend(changed_here.map(|it| format!("`{}`", it.uses)));
        let actions = page
            .items
            .into_iter()
            .filter(|it| it.runs_in_caller != Some(true));
        skills.extend(actions.map(|it| (it.skill_key.to_string(), it.is_served)));
        match page.next_cursor {
            Some(next) => input.cursor = Some(next),
            None => break,
        }
    }
    let starting = take_starting(&mut skills, runners);
    skills.retain(|name, _| !is_explained(name, runners));
    let mut findings = evaluate(&skills);
    findings.extend(starting);
    if !changed.is_empty() {
        findings.push(Finding::problem(
            format!("every call of {} fails: the tool has changed since its import, or no longer exists", changed.join(", ")),
            "run `skill import mcp` again, review and install the new version, and restart the bridge",
        ));
    }
    findings
}

/// Returns whether every runner of a skill reports what is wrong with it.
fn is_explained(skill: &str, runners: &[RunnerStatus]) -> bool {
    let tools = runners.iter().flat_map(|it| &it.tools);
    let mut states = tools.filter(|it| it.0.as_str() == skill).peekable();
    states.peek().is_some()
        && states.all(|it| it.1.state.needs_attention() && it.1.state != ToolState::Differs)
}

/// Removes the skills that have no worker only because a runner is still starting them, and returns their findings.
pub fn take_starting(skills: &mut Skills, runners: &[RunnerStatus]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, tool) in runners.iter().flat_map(|it| &it.tools) {
        if tool.state == ToolState::Starting && skills.get(name.as_str()) == Some(&Some(false)) {
            skills.remove(name.as_str());
            let text = format!("`{name}` is still starting, and its calls wait");
            findings.push(Finding::warning(
                text,
                "if this lasts, see the runner's log",
            ));
        }
    }
    findings
}

pub fn evaluate(skills: &Skills) -> Vec<Finding> {
    let with_state = |wanted: Option<bool>| {
        let found = skills.iter().filter(move |(_, served)| **served == wanted);
        found
            .map(|(skill, _)| format!("`{skill}`"))
            .collect::<Vec<_>>()
    };
    let mut findings = Vec::new();
    let served = with_state(Some(true));
    let unserved = with_state(Some(false));
    let unreported = with_state(None);
    if !served.is_empty() {
        findings.push(Finding::ok(format!(
            "a worker is connected for {}",
            served.join(", ")
        )));
    }
    if !unserved.is_empty() {
        findings.push(Finding::problem(
            format!("no worker is connected for {}", unserved.join(", ")),
            "start the worker, or `controlplane service runner` for a project; if it is running, check that `broker-config --serves` includes its entry point, and its log for authentication errors; after a restore, connect a tool from the console again",
        ));
    }
    if !unreported.is_empty() {
        findings.push(Finding::unknown(format!(
            "the broker does not report whether a worker is connected for {}",
            unreported.join(", ")
        )));
    }
    findings
}
