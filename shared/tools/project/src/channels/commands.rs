//! Checks a channel's commands against the tools and the rules, so that no sender is the first to find a mistake.

use std::collections::BTreeMap;

use channels::{command::Command, reply};
use contracts::{bundle::ALL_TOOLS, ids::SkillKey, operations::several::Several};
use rules::scope::Skill;
use serde_json::Value;

use super::problem;
use crate::{
    file::{ProjectFile, Rule},
    plan::require_tool,
    source::{Problem, alternatives},
    tools::skills::Skills,
    workspace::Workspace,
};

pub(crate) fn check(
    file: &ProjectFile,
    skills: &[Skill],
    tools: &BTreeMap<SkillKey, Skills>,
    workspace: &Workspace,
) -> Result<(), Problem> {
    for (name, channel) in &file.channels {
        let playbooks = playbooks(tools, workspace);
        for (index, command) in channel.commands.iter().enumerate() {
            check_command(command, skills, &playbooks)
                .map_err(|it| problem(name, &format!("/commands/{index}"), &it))?;
        }
    }
    Ok(())
}

/// Warns of a rule for all tools, which its author may not expect to cover replies.
pub(crate) fn reply_warning(file: &ProjectFile) -> Option<Problem> {
    let restricts_all = |rule: &Rule| {
        rule.deny
            .iter()
            .chain(&rule.ask)
            .flat_map(Several::iter)
            .any(|it| it == ALL_TOOLS)
    };
    let index = file.rules.iter().position(restricts_all)?;
    let mut earlier = file
        .rules
        .iter()
        .take(index)
        .flat_map(|it| [&it.allow, &it.ask, &it.deny])
        .flatten()
        .flat_map(Several::iter);
    let is_deliberate = earlier.any(|it| it.split('/').next() == Some(reply::SKILL));
    let message = "this rule also covers the results that channels post: add `allow: channel/reply` before it";
    (!file.channels.is_empty() && !is_deliberate)
        .then(|| Problem::new(format!("/rules/{index}"), message))
}

/// Warns of commands that do different things under the same `key`, of which only the first event would run.
pub(crate) fn key_warnings(file: &ProjectFile) -> Vec<Problem> {
    let mut warnings = Vec::new();
    for (name, channel) in &file.channels {
        let mut first = BTreeMap::new();
        let commands = channel.commands.iter().enumerate();
        for (index, command) in commands.filter(|it| it.1.signal.is_none()) {
            let Some(key) = &command.key else { continue };
            let earlier: &Command = first.entry(key).or_insert(command);
            if (&earlier.call, &earlier.playbook) != (&command.call, &command.playbook) {
                let message = format!(
                    "`{}` has the same `key`, so only the first of both events runs: add a prefix, as in `{}-{key}`",
                    earlier.pattern, command.pattern
                );
                warnings.push(problem(name, &format!("/commands/{index}"), &message));
            }
        }
    }
    warnings
}

/// Returns the name of each playbook, with and without its skill.
fn playbooks(tools: &BTreeMap<SkillKey, Skills>, workspace: &Workspace) -> Vec<String> {
    let mut qualified = Vec::new();
    for manifest in tools.values().flat_map(|it| &it.manifests) {
        let declared = manifest
            .skill_metadata()
            .map(|it| it.playbooks)
            .unwrap_or_default();
        qualified.extend(
            declared
                .keys()
                .map(|it| format!("{}/{it}", manifest.skill.key)),
        );
    }
    for skill in &workspace.skills {
        qualified.extend(
            skill
                .playbooks
                .iter()
                .flatten()
                .map(|it| format!("{}/{}", skill.skill_key, it.name)),
        );
    }
    let short: Vec<_> = qualified
        .iter()
        .filter_map(|it| Some(it.split_once('/')?.1.to_owned()))
        .collect();
    [short, qualified].concat()
}

fn check_command(command: &Command, skills: &[Skill], playbooks: &[String]) -> Result<(), String> {
    if let Some(name) = command
        .playbook
        .as_ref()
        .filter(|it| !playbooks.contains(it))
    {
        return Err(format!(
            "unknown playbook `{name}`: {}",
            alternatives(name, playbooks.iter())
        ));
    }
    let Some(call) = &command.call else {
        return Ok(());
    };
    require_tool(call, skills)?;
    match skills
        .iter()
        .flat_map(|it| &it.actions)
        .find(|it| it.tool.name() == *call)
    {
        Some(action) => check_arguments(&command.sample_arguments(), &action.listed.input)
            .map_err(|it| format!("`{call}` {it}")),
        None => Ok(()),
    }
}

/// Checks only names and types, because the values are not known yet.
fn check_arguments(sample: &Value, schema: &Value) -> Result<(), String> {
    let Some((given, known)) = sample
        .as_object()
        .zip(schema.get("properties").and_then(Value::as_object))
    else {
        return Ok(());
    };
    let required = schema
        .get("required")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    if let Some(name) = required
        .filter_map(Value::as_str)
        .find(|it| !given.contains_key(*it))
    {
        return Err(format!(
            "requires the argument `{name}`: name a placeholder `{{{name}}}`, or set it in `with`"
        ));
    }
    let is_closed = schema.get("additionalProperties") == Some(&Value::Bool(false))
        && schema.get("patternProperties").is_none();
    for (name, value) in given {
        let Some(field) = known.get(name) else {
            if is_closed {
                return Err(format!(
                    "has no argument `{name}`: {}",
                    alternatives(name, known.keys())
                ));
            }
            continue;
        };
        if value.is_string()
            && matches!(
                field.get("type").and_then(Value::as_str),
                Some("number" | "integer")
            )
        {
            return Err(format!(
                "requires a number for `{name}`: add `:number` to its placeholder in `match`"
            ));
        }
        check_arguments(value, field)?;
    }
    Ok(())
}
