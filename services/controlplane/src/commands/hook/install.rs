//! Installs the skill and the policy for coding agents.

use std::path::PathBuf;

use anyhow::Context as _;
use client::{calls, failure::Failure};
use contracts::bundle::Bundle;
use ops::keys::{DEVELOPMENT, sign_manifest};
use serde_json::json;
use skills::signature::Validity;
use terminal::session::GlobalArgs;

use crate::{
    bundle_files,
    manifests::{caller_manifest, publisher_key},
};

pub const SKILL: &str = "coding";
const VERSION: &str = "1.0.0";
const ACTIONS: &str = include_str!("preset/actions.json");
const SETTINGS: &str = include_str!("preset/bundle.json");
pub const POLICY: (&str, &str) = ("coding.cedar", include_str!("preset/coding.cedar"));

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
