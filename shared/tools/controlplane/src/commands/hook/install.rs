//! Installs the skill and the policy for coding agents.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::ValueEnum as _;
use client::{api::Api, calls, context::DESKTOP_AGENT, failure::Failure};
use contracts::{
    bundle::{Bundle, HookSettings},
    operations::principal::TokenOutput,
    registry::OperationName,
};
use hook::{
    Program,
    preset::{ACTIONS, POLICY_FILE, Preset, SETTINGS, SKILL, VERSION, read_commands},
};
use ops::keys::{DEVELOPMENT, sign_manifest};
use serde_json::json;
use skills::signature::Validity;
use terminal::session::GlobalArgs;

use crate::{
    bundle_files,
    manifests::{caller_manifest, publisher_key},
};

#[derive(Debug, clap::Args)]
pub struct InstallArgs {
    /// Replace the policy with this one [default: keep it, or `standard` if there is none]
    #[arg(long)]
    preset: Option<Preset>,
    /// Run calls below high risk without asking, and record them
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", hide_possible_values = true)]
    trial: Option<bool>,
    /// Allow inspection while the control plane is unreachable
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", hide_possible_values = true)]
    offline_inspection: Option<bool>,
    /// Definitions of your own commands, for all developers. They replace earlier ones
    #[arg(long, value_name = "FILE")]
    commands: Option<PathBuf>,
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
    let is_new = !active.bundle.policies.contains_key(POLICY_FILE);
    let bundle = extend(active.bundle.clone(), &args)?;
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
    let mut lines = describe(&bundle);
    if !is_new && Preset::of(&active.bundle).is_none() && args.preset.is_some() {
        let earlier = active.summary.hash;
        lines.push(format!(
            "Your edited {POLICY_FILE} was replaced. It is still in the bundle {earlier}."
        ));
    }
    if active.bundle.trial.contains(SKILL) && !bundle.trial.contains(SKILL) {
        lines.push("Trial mode has ended: the policy is now enforced.".to_owned());
    }
    let had_commands = active
        .bundle
        .hook
        .as_ref()
        .is_some_and(|it| it.commands.is_some());
    if had_commands && args.commands.is_some() {
        lines
            .push("They replace the earlier ones, so keep all definitions in one file.".to_owned());
    }
    for warning in rules::coding::warnings_of(&bundle) {
        session
            .screen
            .with_notes_to_stderr()
            .note("warning", &warning.message);
    }
    let report = json!({
        "skillKey": SKILL, "version": VERSION, "policyAdded": is_new, "preset": Preset::of(&bundle),
    });
    // Activate the policy first. Without it, the default policy would allow every read.
    if bundle != active.bundle {
        let verb = if is_new { "Add" } else { "Change" };
        let message = format!("{verb} the rules for coding agents");
        calls::activate_policy(&session.api, bundle, based_on, Some(&message)).await?;
    }
    calls::request_install(&session.api, signed, manifest.artifact.digest, None).await?;
    let prefix = &session.command_prefix;
    // An existing installation may have policies, budgets or holds on its one agent.
    let programs = Program::value_variants().iter().map(|it| it.name());
    let mut agents = vec![DESKTOP_AGENT.to_owned()];
    if is_new {
        agents.extend(programs);
    }
    if !add_agents(&session.api, &agents).await? {
        lines.push(format!(
            "If the hook's agent is missing, add it: {prefix} user add {DESKTOP_AGENT} --type agent"
        ));
    }
    lines.push(format!(
        "Next, add the hook to your coding agents: {prefix} hook enroll"
    ));
    session.screen.print_result(&report, || lines.join("\n"));
    Ok(())
}

/// Applies the options to a bundle. What they do not specify stays as it is.
fn extend(mut bundle: Bundle, args: &InstallArgs) -> Result<Bundle, Failure> {
    let is_new = !bundle.policies.contains_key(POLICY_FILE);
    if let Some(preset) = args.preset.or(is_new.then_some(Preset::Standard)) {
        let settings: Bundle = serde_json::from_str(SETTINGS).map_err(anyhow::Error::new)?;
        let policy = preset.policy().to_owned();
        bundle.policies.insert(POLICY_FILE.to_owned(), policy);
        // An input that no policy reads causes a warning. The administrator's own policies may read one.
        for (name, input) in settings.visible {
            if bundle.policies.values().any(|it| it.contains(&name)) {
                bundle.visible.insert(name, input);
            } else if bundle.limits.is_empty() {
                bundle.visible.remove(&name);
            }
        }
    }
    match args.trial {
        Some(true) => drop(bundle.trial.insert(SKILL.to_owned())),
        Some(false) => drop(bundle.trial.remove(SKILL)),
        None => {}
    }
    let mut hook = bundle.hook.take().unwrap_or_default();
    hook.offline_inspection = args.offline_inspection.unwrap_or(hook.offline_inspection);
    if let Some(file) = &args.commands {
        hook.commands = Some(read_commands(file)?).filter(|it| !it.trim().is_empty());
    }
    let needs_classification = hook.offline_inspection || args.commands.is_some();
    if needs_classification && Preset::of(&bundle) == Some(Preset::Strict) {
        return Err(Failure::Usage(
            "the preset `strict` supports neither offline inspection nor command definitions: pass `--preset standard`, \
             or `--offline-inspection false`"
                .to_owned(),
        ));
    }
    bundle.hook = Some(hook).filter(|it| *it != HookSettings::default());
    Ok(bundle)
}

fn describe(bundle: &Bundle) -> Vec<String> {
    let mut lines = vec![match Preset::of(bundle) {
        Some(Preset::Standard) => {
            "Coding agents use the standard preset: routine work in the project runs automatically."
        }
        Some(Preset::Strict) => {
            "Coding agents use the strict preset. For fewer interruptions, pass `--preset standard`."
        }
        None => "Coding agents use your own policy. To replace it, pass `--preset standard`.",
    }];
    let hook = bundle.hook.clone().unwrap_or_default();
    if bundle.trial.contains(SKILL) {
        lines.push(
            "Trial mode is on: only high risk needs a person, whatever your own rules require. To end it, pass `--trial false`.",
        );
    }
    if hook.offline_inspection {
        lines.push("Inspection is allowed during an outage, once a developer's next prompt has fetched this setting.");
    }
    if hook.commands.is_some() {
        lines.push("Your command definitions apply.");
    }
    lines.into_iter().map(str::to_owned).collect()
}

/// Adds the principals that the hook's calls are recorded for. Returns whether they are known to exist. Their tokens
/// are not needed, because a host opens their tasks.
async fn add_agents(api: &Api, agents: &[String]) -> Result<bool, Failure> {
    // An agent that was revoked stays revoked.
    let Some(known) = calls::if_permitted(calls::principals(api, true).await)? else {
        return Ok(false);
    };
    for agent in agents
        .iter()
        .filter(|name| known.iter().all(|it| it.id.as_str() != *name))
    {
        let input = json!({ "principalId": agent, "type": "agent" });
        match api
            .call::<TokenOutput>(OperationName::PrincipalAdd, &input)
            .await
        {
            Err(failure) if failure.status() == Some(403) => return Ok(false),
            Err(failure) if failure.status() != Some(409) => return Err(failure),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(true)
}
