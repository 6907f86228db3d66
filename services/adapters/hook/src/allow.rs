//! `hook allow`: the user confirms a waiting call, or manages the command prefixes that are always allowed.

use std::path::Path;

use anyhow::Context as _;
use client::failure::Failure;
use contracts::wording::sanitize_text;
use serde_json::{Value, json};
use terminal::{
    prompt,
    screen::{Screen, truncate_text},
    session::GlobalArgs,
};

use super::{
    classify::{self, Surroundings},
    confirmations::{Confirmations, Rule, WaitingCall, spell},
};

/// How much of a call's ID is shown.
const ID_CHARS: usize = 6;

/// How much of a call is shown in a list. It is shown in full before it is confirmed.
const SUMMARY_CHARS_MAX: usize = 100;

#[derive(Debug, clap::Args)]
#[command(group(clap::ArgGroup::new("rule").args(["always", "revoke"])))]
pub struct AllowArgs {
    /// Always allow the call's commands, or PREFIX, in the project
    #[arg(long)]
    always: bool,
    /// List the allowed prefixes
    #[arg(long, conflicts_with_all = ["rule", "call"])]
    list: bool,
    /// Stop allowing PREFIX
    #[arg(long, requires = "prefix")]
    revoke: bool,
    /// The call, if several are waiting
    #[arg(long, value_name = "ID", conflicts_with = "prefix")]
    call: Option<String>,
    /// The first words of a command
    #[arg(requires = "rule", trailing_var_arg = true)]
    prefix: Vec<String>,
}

pub fn run(args: &AllowArgs, global: &GlobalArgs) -> Result<(), Failure> {
    let confirmations = Confirmations::new(global)?;
    let screen = global.screen();
    if args.list {
        list(&confirmations, screen);
        return Ok(());
    }
    let mut prefix: Vec<_> = match args.prefix.as_slice() {
        [] => return confirm(args, &confirmations, screen),
        [quoted] => quoted.split_whitespace().map(str::to_owned).collect(),
        words => words.to_vec(),
    };
    // The classifier spells a script of the project with `./`.
    if let Some(script) = prefix
        .first_mut()
        .filter(|it| it.contains('/') && !it.starts_with(['.', '/']))
    {
        script.insert_str(0, "./");
    }
    let directory = std::env::current_dir().context("cannot determine the current directory")?;
    if args.revoke {
        let project = confirmations.project_of(&directory);
        return revoke(&Rule { project, prefix }, &confirmations, screen);
    }
    let project = confirmations
        .intended_project(&directory, &prefix)?
        .ok_or_else(|| {
            Failure::Usage(format!(
                "`{}` is not a project: run this command in the project's directory",
                directory.display()
            ))
        })?;
    let rule = Rule { project, prefix };
    check(&rule, global.home())?;
    confirmations.add_rule(&rule)?;
    screen.print_result(&json!({ "allowed": [&rule] }), || {
        describe_rule("Always allowed", &rule) + ", unless policy requires an approver"
    });
    Ok(())
}

fn confirm(args: &AllowArgs, confirmations: &Confirmations, screen: Screen) -> Result<(), Failure> {
    let call = select(confirmations.waiting(), args.call.as_deref(), screen)?;
    if args.call.is_none() && !prompt::is_possible(screen) {
        require_current_project(&call, confirmations)?;
    }
    if args.always && call.prefixes.is_empty() {
        return Err(Failure::Usage(
            "no command prefix can cover this call: omit `--always` to confirm it once".to_owned(),
        ));
    }
    screen.line(&describe_call(&call, screen));
    let prefixes = call.prefixes.iter().map(|it| format!("`{}`", spell(it)));
    let question = if args.always {
        let prefixes = prefixes.collect::<Vec<_>>().join(" and ");
        sanitize_text(&format!("Always allow {prefixes} in this project"))
    } else {
        "Allow this call once".to_owned()
    };
    if prompt::is_possible(screen) {
        let answer = prompt::confirm(
            screen,
            &question,
            "the call was not confirmed",
            "confirm it",
        );
        if answer.is_err() {
            confirmations.forget(&call)?;
            return answer;
        }
    }
    let mut rules = Vec::new();
    if args.always {
        for prefix in &call.prefixes {
            let rule = Rule {
                project: confirmations.project_of(&call.project),
                prefix: prefix.clone(),
            };
            confirmations.add_rule(&rule)?;
            rules.push(rule);
        }
        confirmations.forget(&call)?;
    } else {
        confirmations.confirm(&call)?;
    }
    let report = json!({ "action": call.action, "inputs": call.inputs, "allowed": rules });
    screen.print_result(&report, || {
        let mut lines: Vec<_> = rules
            .iter()
            .map(|it| describe_rule("Always allowed", it))
            .collect();
        lines.push("Confirmed. Tell the agent to repeat the call.".to_owned());
        lines.join("\n")
    });
    Ok(())
}

/// Without a prompt, nobody sees the call before it is confirmed. In another repository, it is hardly the intended one.
fn require_current_project(
    call: &WaitingCall,
    confirmations: &Confirmations,
) -> Result<(), Failure> {
    let directory = std::env::current_dir().context("cannot determine the current directory")?;
    let current = confirmations.project_of(&directory);
    if !current.join(".git").exists() || current == confirmations.project_of(&call.project) {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "the only waiting call is from another project: to confirm it, pass `--call {:.ID_CHARS$}`\n{}",
        call.id(),
        summarize(call)
    )))
}

fn select(
    mut calls: Vec<WaitingCall>,
    id: Option<&str>,
    screen: Screen,
) -> Result<WaitingCall, Failure> {
    if let Some(id) = id {
        calls.retain(|it| it.id().starts_with(id));
    }
    let summaries: Vec<_> = calls.iter().map(summarize).collect();
    let index = match (calls.len(), id) {
        (0, None) => {
            let message = "no call is waiting for confirmation: have the agent repeat it, or see `--list` for the allowed prefixes";
            return Err(Failure::Unsuccessful(message.to_owned()));
        }
        (0, Some(id)) => {
            return Err(Failure::Usage(format!(
                "no waiting call has the ID `{id}`: omit `--call` to list them"
            )));
        }
        (1, _) => Some(0),
        _ if prompt::is_possible(screen) => prompt::choose("Which call", &summaries),
        _ => {
            let ids = calls.iter().map(WaitingCall::id);
            let lines: Vec<_> = ids
                .zip(summaries)
                .map(|(id, text)| format!("{id:.ID_CHARS$}  {text}"))
                .collect();
            return Err(Failure::Usage(format!(
                "several calls are waiting: select one with `--call ID`\n{}",
                lines.join("\n")
            )));
        }
    };
    let call = index.and_then(|index| calls.into_iter().nth(index));
    call.ok_or_else(|| Failure::Unsuccessful("no call was selected".to_owned()))
}

/// Rejects a prefix that could never cover a call.
fn check(rule: &Rule, home: Option<&Path>) -> Result<(), Failure> {
    let command = spell(&rule.prefix);
    if rule.prefix.iter().all(|it| it.trim().is_empty()) {
        return Err(Failure::Usage(
            "the prefix is empty: specify the first words of a command, such as `git push`"
                .to_owned(),
        ));
    }
    let project = rule.project.to_string_lossy();
    let mut inputs = json!({ "command": command, "directory": project, "project": project });
    let surroundings = Surroundings {
        project: &rule.project,
        other_roots: &[],
        home,
        protected: Vec::new(),
        commands: None,
    };
    let classification = classify::annotate("shell", &mut inputs, &surroundings);
    if !classification.effect().is_severe() {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "{}, so it cannot be always allowed: each such call needs an approver",
        classification.explanation()
    )))
}

/// Revokes the rule of the current project. Elsewhere, revokes the prefix in every project.
fn revoke(wanted: &Rule, confirmations: &Confirmations, screen: Screen) -> Result<(), Failure> {
    let mut rules = confirmations.rules();
    rules.retain(|it| it.prefix == wanted.prefix);
    if rules.contains(wanted) {
        rules.retain(|it| it == wanted);
    }
    if rules.is_empty() {
        return Err(Failure::Unsuccessful(format!(
            "`{}` is not an allowed prefix: see `controlplane hook allow --list`",
            spell(&wanted.prefix)
        )));
    }
    for rule in &rules {
        confirmations.remove_rule(rule)?;
    }
    screen.print_result(&json!({ "revoked": rules }), || {
        let lines: Vec<_> = rules
            .iter()
            .map(|it| describe_rule("Revoked", it))
            .collect();
        lines.join("\n")
    });
    Ok(())
}

fn list(confirmations: &Confirmations, screen: Screen) {
    let rules = confirmations.rules();
    screen.print_result(&json!({ "items": rules }), || {
        if rules.is_empty() {
            return "No prefix is always allowed.".to_owned();
        }
        // A table would shorten the prefixes, which `--revoke` needs in full.
        let mut lines = Vec::new();
        for project in rules.chunk_by(|one, other| one.project == other.project) {
            lines.extend(
                project
                    .first()
                    .map(|it| sanitize_text(&it.project.to_string_lossy())),
            );
            lines.extend(
                project
                    .iter()
                    .map(|it| format!("  {}", sanitize_text(&spell(&it.prefix)))),
            );
        }
        lines.join("\n")
    });
}

fn describe_rule(verb: &str, rule: &Rule) -> String {
    sanitize_text(&format!(
        "{verb} `{}` in {}",
        spell(&rule.prefix),
        rule.project.display()
    ))
}

/// Shows everything that the confirmation covers. Each line has a margin, so that a call cannot imitate a label.
fn describe_call(call: &WaitingCall, screen: Screen) -> String {
    let is_directory_known = call.inputs.get("directoryUnknown").is_none();
    let mut fields = vec![("project", call.project.display().to_string())];
    for name in [
        "tool",
        "directory",
        "options",
        "arguments",
        "paths",
        "url",
        "command",
    ] {
        match call.inputs.get(name).filter(|it| **it != json!({})) {
            Some(_) if name == "directory" && !is_directory_known => {
                fields.push((name, "unknown".to_owned()));
            }
            Some(value) => fields.push((name, text_of(value))),
            None => {}
        }
    }
    fields.push(("reason", call.explanation.clone()));
    let lines = fields.iter().map(|(name, text)| {
        let lines: Vec<_> = text.split('\n').map(sanitize_text).collect();
        format!(
            "{} {}",
            screen.bold(&format!("{name:<10}")),
            lines.join("\n         | ")
        )
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn summarize(call: &WaitingCall) -> String {
    let subject = ["command", "url", "paths", "tool"]
        .iter()
        .find_map(|it| call.inputs.get(it));
    let subject = truncate_text(
        &sanitize_text(&subject.map(text_of).unwrap_or_default()),
        SUMMARY_CHARS_MAX,
    );
    let project = sanitize_text(&call.project.to_string_lossy());
    format!("{} {subject} (in {project})", call.action)
}

fn text_of(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}
