//! The skill and the policy for coding agents, and the settings that make an agent run the hook.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::ValueEnum as _;
use client::{calls, failure::Failure};
use contracts::bundle::Bundle;
use ops::keys::{DEVELOPMENT, sign_manifest};
use serde_json::{Map, json};
use skills::signature::Validity;
use terminal::{screen::shell_quote, session::GlobalArgs};

use super::{BLOCK, Options, Program};
use crate::{
    bundle_files,
    manifests::{caller_manifest, publisher_key},
};

pub const SKILL: &str = "coding";
const VERSION: &str = "1.0.0";
const ACTIONS: &str = include_str!("preset/actions.json");
const SETTINGS: &str = include_str!("preset/bundle.json");
pub const POLICY: (&str, &str) = ("coding.cedar", include_str!("preset/coding.cedar"));

/// How much later than the hook's own deadline the agent times out, in seconds.
const TIMEOUT_MARGIN_S: u64 = 15;

#[derive(Debug, clap::Args)]
pub struct InstallArgs {
    /// Write the unsigned manifest and the extended bundle to this directory for review, and change nothing
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// The publisher that signs the skill
    #[arg(long, default_value = DEVELOPMENT)]
    publisher: String,
}

pub async fn install(args: InstallArgs, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let metadata = serde_json::from_str(ACTIONS).map_err(anyhow::Error::new)?;
    let manifest = caller_manifest(SKILL, VERSION, &args.publisher, &metadata)?;
    let active = calls::policy(&session.api, None, None).await?;
    let based_on = Some(active.summary.hash);
    let mut bundle = active.bundle;
    let is_new = !bundle.policies.contains_key(POLICY.0);
    if is_new {
        let preset: Bundle = serde_json::from_str(SETTINGS).map_err(anyhow::Error::new)?;
        bundle
            .policies
            .insert(POLICY.0.to_owned(), POLICY.1.to_owned());
        bundle.visible.extend(preset.visible);
    }
    if let Some(directory) = args.out {
        bundle_files::write(global, &directory.join("policy"), &bundle, based_on)?;
        let file = directory.join(format!("{SKILL}.skill.json"));
        let text = serde_json::to_string_pretty(&manifest).map_err(anyhow::Error::new)?;
        std::fs::write(&file, text + "\n")
            .with_context(|| format!("cannot write `{}`", file.display()))?;
        let note = format!("after the activation, sign and install {}", file.display());
        session.screen.with_notes_to_stderr().note("next", &note);
        return Ok(());
    }
    let signed = sign_manifest(
        &manifest,
        &publisher_key(global, &args.publisher)?,
        Validity::default(),
    )?;
    // Activate the policy first. Without it, the default policy would allow every read.
    if is_new {
        let message = Some("Add the rules for coding agents");
        calls::activate_policy(&session.api, bundle, based_on, message).await?;
    }
    calls::request_install(&session.api, signed, manifest.artifact.digest, None).await?;
    let report = json!({ "skillKey": SKILL, "version": VERSION, "policyAdded": is_new });
    session.screen.print_result(&report, || {
        let policy = if is_new { "was added to" } else { "is already in" };
        format!(
            "{SKILL}@{VERSION} is installed, and {} {policy} the active bundle.\nNext, add the output of one of these \
             commands to your agent's settings:\n  {prefix} hook settings claude-code\n  {prefix} hook settings codex",
            POLICY.0,
            prefix = session.command_prefix
        )
    });
    Ok(())
}

pub fn print_settings(
    program: Program,
    options: &Options,
    global: &GlobalArgs,
) -> Result<(), Failure> {
    let api = global.session(local::up::identities::AGENT_HOST)?.api;
    // Use absolute paths. The hook runs in the agent's project, which could contain another context.
    let binary = std::env::current_exe().context("cannot determine the path of this program")?;
    let context = global
        .context_file()
        .canonicalize()
        .context("cannot find the context file")?;
    let name = program
        .to_possible_value()
        .map(|it| it.get_name().to_owned())
        .unwrap_or_default();
    let words = [
        &*binary.to_string_lossy(),
        "--context",
        &*context.to_string_lossy(),
        "-w",
        api.workspace.as_str(),
        "hook",
        &name,
        "--agent",
        options.agent.as_str(),
        "--wait",
        &options.wait.to_string(),
    ]
    .map(shell_quote);
    let command = words.join(" ");
    // The call must also be blocked if the program is missing or crashes.
    let guarded = format!(
        "{command} || {{ echo 'The control plane hook failed, so the call was blocked.' >&2; exit {BLOCK}; }}"
    );
    let mut events = vec![
        ("UserPromptSubmit", &command),
        ("PreToolUse", &guarded),
        ("PostToolUse", &command),
    ];
    if program == Program::ClaudeCode {
        events.push(("PostToolUseFailure", &command));
    }
    let timeout = options.deadline().as_secs() + TIMEOUT_MARGIN_S;
    let hooks = events.into_iter().map(|(event, command)| {
        (
            event.to_owned(),
            json!([{ "hooks": [{ "type": "command", "command": command, "timeout": timeout }] }]),
        )
    });
    let settings = json!({ "hooks": hooks.collect::<Map<_, _>>() });
    global
        .screen()
        .print_result(&settings, || format!("{settings:#}"));
    if program == Program::Codex {
        let warning = "Codex silently skips a new or changed hook: trust it with `/hooks` each time you save these settings";
        global
            .screen()
            .with_notes_to_stderr()
            .note("warning", warning);
    }
    Ok(())
}
