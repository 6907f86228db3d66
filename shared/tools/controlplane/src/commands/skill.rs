//! `skill new|dev|keygen|sign|import|verify|install|list|actions|disable`

pub mod actions;
mod dev;
pub mod import;
mod new;
mod removed;
pub mod signing;

use std::path::PathBuf;

use client::{
    api::Api,
    calls::{request_install, skill_identity},
    failure::{Failure, format_findings},
};
use contracts::{
    ids::{SkillKey, SkillVersion},
    manifest::SkillManifest,
    operations::skill::{
        DisableInput, DisableOutput, InstallOutput, ListInput, ListOutput, SkillStatus,
        SkillSummary, UntrustedSkill, VerifyInput, VerifyOutput,
    },
    plan::Finding,
    position::Positions,
    registry::OperationName,
    time::Timestamp,
};
use domain::skill::part_number;
use ops::manifest::{digest_of, read_manifest};
use skills::review::{self, Review};
use terminal::{
    screen::{Screen, sanitize_text},
    session::{GlobalArgs, Session},
};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a skill project in Python or TypeScript, with an action, a playbook and a test
    New(new::Args),
    /// Install and serve a skill project, and reload it when its code changes
    Dev(dev::Args),
    /// Generate a publisher key and print the public key to add to `trust` in `bundle.json`
    Keygen {
        /// File to write the private key to; only you can read it
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Sign a manifest; any later change invalidates the signature
    Sign {
        /// Manifest to sign; it may already have a signature
        manifest: PathBuf,
        /// Private key file; defaults to the context's key for the manifest's publisher
        #[arg(long, value_name = "FILE")]
        key: Option<PathBuf>,
        /// File to write the signed manifest to; defaults to standard output
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
        /// Time after which the signature is rejected. This is advisory, because anyone with the manifest can
        /// remove it; to retire a key, set its `notAfter` in `bundle.json`
        #[arg(long, value_name = "WHEN", value_parser = crate::arguments::parse_future_time)]
        expires: Option<Timestamp>,
    },
    /// Generate a skill from existing tools, ready to review and sign
    #[command(subcommand)]
    Import(import::Command),
    /// Run all installation checks on a manifest without installing or recording anything
    Verify(SignedManifestArgs),
    /// Install a skill from its signed manifest
    Install {
        #[command(flatten)]
        signed: SignedManifestArgs,
        /// Allow a lower effect or risk than an installed version has, and record this reason; outside
        /// development, a second administrator must run the same command
        #[arg(long, value_name = "REASON")]
        lower: Option<String>,
    },
    /// List the skills of the workspace
    List {
        /// Include disabled skills
        #[arg(long)]
        all: bool,
        /// Maximum number of skills to list
        #[arg(long, default_value_t = 100)]
        limit: u32,
        /// Number of skills to skip
        #[arg(long)]
        offset: Option<u32>,
        /// Return data at least as recent as this log position, taken from an earlier response
        #[arg(long, value_name = "POSITION")]
        at_least: Option<Positions>,
    },
    /// List the actions of installed skills and whether a worker is connected for each
    Actions(actions::Args),
    /// Disable a skill so that no new steps use it
    Disable {
        /// Skill key, as shown by `skill list`
        skill: SkillKey,
        /// Disable only this version; defaults to all versions
        #[arg(long, value_name = "VERSION", value_parser = parse_version)]
        only: Option<SkillVersion>,
        /// Reason to record in the audit trail
        #[arg(long)]
        reason: Option<String>,
    },
}

#[derive(Debug, clap::Args)]
pub struct SignedManifestArgs {
    /// Signed manifest file
    manifest: PathBuf,
    /// Artifact whose digest is checked against the manifest; if omitted, the digest stated in the manifest is sent
    #[arg(long, value_name = "FILE")]
    artifact: Option<PathBuf>,
}

impl SignedManifestArgs {
    /// Returns the manifest and the digest of its artifact.
    fn read(&self) -> Result<(SkillManifest, String), Failure> {
        let manifest = read_manifest(&self.manifest)?;
        let digest = match &self.artifact {
            Some(artifact) => digest_of(artifact)?,
            None => manifest.artifact.digest.clone(),
        };
        Ok((manifest, digest))
    }
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    match command {
        Command::New(args) => new::run(args, global),
        Command::Dev(args) => Box::pin(dev::run(args, global)).await,
        Command::Keygen { out } => signing::keygen(global, &out),
        Command::Sign {
            manifest,
            key,
            out,
            expires,
        } => signing::sign(global, &manifest, key, out.as_deref(), expires),
        Command::Import(command) => Box::pin(import::run(command, global)).await,
        Command::Verify(signed) => verify(global, &signed).await,
        Command::Install { signed, lower } => {
            let session = global.session("admin")?;
            let (manifest, digest) = signed.read()?;
            let Review { warnings, .. } = review::review(&manifest);
            print_findings(session.screen, "warning", &warnings);
            let screen = session.screen;
            let output = install_and_warn(&session, manifest, digest, lower).await?;
            screen.print_result(&output, || {
                format!(
                    "{}  {}@{}",
                    screen.state(output.status.as_str()),
                    output.skill_key,
                    output.version
                )
            });
            Ok(())
        }
        Command::List {
            all,
            limit,
            offset,
            at_least,
        } => {
            let input = ListInput {
                include_disabled: Some(all),
                limit: Some(limit),
                offset,
                cursor: None,
                at_least,
            };
            list(global, &input).await
        }
        Command::Actions(args) => actions::run(args, global).await,
        Command::Disable {
            skill,
            only,
            reason,
        } => disable(global, skill, only, reason).await,
    }
}

async fn verify(global: &GlobalArgs, signed: &SignedManifestArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let (manifest, artifact_digest) = signed.read()?;
    let (skill_key, version) = skill_identity(&manifest)?;
    let input = VerifyInput {
        skill_key,
        version,
        artifact_digest,
        manifest,
    };
    let output: VerifyOutput = session.api.call(OperationName::SkillVerify, &input).await?;
    let screen = session.screen;
    let Review {
        errors: mut faults,
        warnings,
    } = review::review(&input.manifest);
    let issues: Vec<_> = output.issues.iter().flatten().collect();
    let is_reported =
        |error: &Finding| issues.iter().any(|it| it.message.ends_with(&error.message));
    faults.retain(|error| !is_reported(error));
    print_findings(screen, "fault", &faults);
    print_findings(screen, "warning", &warnings);
    screen.print_result(&output, || render_verification(screen, &input, &output));
    if output.verified {
        return Ok(());
    }
    let message = "verification failed: the skill would not be installed".to_owned();
    Err(Failure::Unsuccessful(message))
}

/// Prints review findings about a manifest to standard error.
fn print_findings(screen: Screen, topic: &str, findings: &[Finding]) {
    for line in format_findings(findings.iter()) {
        screen.with_notes_to_stderr().note(topic, &line);
    }
}

fn render_verification(screen: Screen, input: &VerifyInput, output: &VerifyOutput) -> String {
    let mut lines = vec![format!("{}@{}", input.skill_key, input.version)];
    for (name, passed) in [
        ("signature", output.signature_verified),
        ("publisher", output.publisher_trusted),
        ("compatibility", output.compatibility_verified),
    ] {
        let passed = match passed {
            Some(true) => screen.success("passed"),
            Some(false) | None => screen.alert("failed"),
        };
        lines.push(format!("{name:<14} {passed}"));
    }
    if let Some(digest) = &output.manifest_digest {
        lines.push(format!("{:<14} {digest}", "digest"));
    }
    for issue in output.issues.iter().flatten() {
        lines.push(format!(
            "{}  {}",
            screen.alert(&issue.code),
            sanitize_text(&issue.message)
        ));
    }
    lines.join("\n")
}

async fn install_and_warn(
    session: &Session,
    manifest: SkillManifest,
    artifact_digest: String,
    lowering_reason: Option<String>,
) -> Result<InstallOutput, Failure> {
    let warning = removed::warning(&session.api, &manifest).await;
    let output = request_install(&session.api, manifest, artifact_digest, lowering_reason).await?;
    if let Some(warning) = warning {
        session
            .screen
            .with_notes_to_stderr()
            .note("warning", &warning);
    }
    Ok(output)
}

async fn list(global: &GlobalArgs, input: &ListInput) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let output: ListOutput = session.api.call(OperationName::SkillList, input).await?;
    let screen = session.screen;
    let untrusted = output.untrusted.as_deref().unwrap_or_default();
    screen.print_result(&output, || {
        let rows: Vec<_> = output
            .items
            .iter()
            .map(|item| {
                vec![
                    item.skill_key.to_string(),
                    item.version.to_string(),
                    status_text(item, untrusted).to_owned(),
                    item.publisher.clone().unwrap_or_default(),
                    item.provenance.clone().unwrap_or_default(),
                    item.installed_at
                        .map(|at| at.to_string())
                        .unwrap_or_default(),
                ]
            })
            .collect();
        let headings = [
            "SKILL",
            "VERSION",
            "STATUS",
            "PUBLISHER",
            "PROVENANCE",
            "INSTALLED",
        ];
        let table = screen.table(&headings, &rows);
        format!(
            "{table}\n{}",
            screen.faint(&format!("{} of {}", rows.len(), output.total))
        )
    });
    if !screen.is_json() {
        warn_about_untrusted(screen, untrusted);
    }
    Ok(())
}

fn status_text(item: &SkillSummary, untrusted: &[UntrustedSkill]) -> &'static str {
    let found = untrusted.iter().find(|it| {
        item.status == SkillStatus::Installed && item.manifest_digest == Some(it.manifest_digest)
    });
    match found {
        Some(skill) if skill.is_denied => "installed, denied",
        Some(_) => "installed, untrusted",
        None => item.status.as_str(),
    }
}

/// Prints a warning and a fix for each skill, to standard error.
pub fn warn_about_untrusted(screen: Screen, untrusted: &[UntrustedSkill]) {
    let screen = screen.with_notes_to_stderr();
    for skill in untrusted {
        screen.note("warning", &skill.describe());
        screen.note("fix", &skill.advice);
    }
}

/// Fetches every version of every skill, including disabled ones.
async fn all_versions(api: &Api) -> Result<Vec<SkillSummary>, Failure> {
    versions_since(api, None).await
}

/// Like [`all_versions`], but at least as recent as a log position.
async fn versions_since(
    api: &Api,
    at_least: Option<Positions>,
) -> Result<Vec<SkillSummary>, Failure> {
    let mut versions = Vec::new();
    let mut input = ListInput {
        include_disabled: Some(true),
        limit: None,
        offset: None,
        cursor: None,
        at_least,
    };
    loop {
        let page: ListOutput = api.call(OperationName::SkillList, &input).await?;
        versions.extend(page.items);
        input.cursor = page.next_cursor;
        if input.cursor.is_none() {
            return Ok(versions);
        }
    }
}

async fn disable(
    global: &GlobalArgs,
    skill_key: SkillKey,
    version: Option<SkillVersion>,
    reason: Option<String>,
) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let input = DisableInput {
        skill_key,
        disabled_by: session.api.principal.clone(),
        version,
        reason,
    };
    let output: DisableOutput = session
        .api
        .call(OperationName::SkillDisable, &input)
        .await?;
    tokio::time::sleep(contracts::hold::STOP_DELAY_MAX).await;
    let screen = session.screen;
    screen.print_result(&output, || {
        let version = output.version.as_ref().map(|version| format!("@{version}"));
        format!(
            "{}  {}{}",
            screen.state(output.status.as_str()),
            output.skill_key,
            version.unwrap_or_default()
        )
    });
    // Ignore errors: the skill is already disabled, even if this identity cannot list skills.
    let versions = all_versions(&session.api).await.unwrap_or_default();
    let parts = versions.iter().filter(|it| {
        it.status == SkillStatus::Installed
            && part_number(&input.skill_key, it.skill_key.as_str()).is_some()
            && input
                .version
                .as_ref()
                .is_none_or(|version| *version == it.version)
    });
    for SkillSummary {
        skill_key, version, ..
    } in parts
    {
        let warning = format!(
            "`{skill_key}@{version}` is part of the same import and is still enabled: disable it too"
        );
        screen.with_notes_to_stderr().note("warning", &warning);
    }
    Ok(())
}

fn parse_version(text: &str) -> Result<SkillVersion, String> {
    text.parse()
        .map_err(|error: contracts::ids::InvalidId| error.to_string())
}
