//! `skill import proposal`: turns the tools that an application proposed into a manifest. The application supplies
//! only names, descriptions and input schemas. Effects and risks come from the administrator.

use std::{collections::BTreeMap, fs, path::PathBuf};

use anyhow::Context as _;
use bridge::proposal::warning_lines;
use client::{api::Api, calls, failure::Failure};
use contracts::{
    ids::{ActionName, ExecutionId, SkillKey},
    manifest::{ActionDefinition, DeclaredRisk, Effect, SkillManifest, SkillMetadata},
    operations::call::{PROPOSAL_FIELD, Proposal},
    task::TaskSettings,
};
use ops::keys::DEVELOPMENT;
use project::tools::review::Protection;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use skills::review;
use terminal::{
    screen::{sanitize_text, shell_quote},
    session::GlobalArgs,
};

use super::{credentials::parse_assignment, files, installation};
use crate::{
    commands::skill::all_versions,
    manifests::caller_manifest,
    output::{execution::effect_label, protection},
};

/// How long a new action may take before a missing report becomes an unknown outcome.
const TIMEOUT_MS: u64 = 5 * 60 * 1000;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The execution that contains the proposal, as shown in the application's error message
    execution: ExecutionId,
    /// Set an action's effect: read, write, external, money or irreversible; may be repeated
    #[arg(long, value_name = "ACTION=EFFECT", value_parser = parse_setting::<Effect>)]
    effect: Vec<(ActionName, Effect)>,
    /// Set an action's risk: low, medium or high; may be repeated [default: derived from the effect]
    #[arg(long, value_name = "ACTION=RISK", value_parser = parse_setting::<DeclaredRisk>)]
    risk: Vec<(ActionName, DeclaredRisk)>,
    /// The publisher that signs the skill
    #[arg(long, default_value = DEVELOPMENT)]
    publisher: String,
    /// Output directory; edits to the manifest of an earlier import are preserved
    #[arg(long, value_name = "DIR", default_value = ".")]
    out: PathBuf,
    /// Sign the skill with the context's key and install it
    #[arg(long)]
    install: bool,
}

fn parse_setting<T: DeserializeOwned>(text: &str) -> Result<(ActionName, T), String> {
    let (name, value) = parse_assignment(text)?;
    let value = serde_json::from_value(Value::String(value)).map_err(|error| error.to_string())?;
    Ok((name.parse().map_err(|error| format!("{error}"))?, value))
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let (key, proposal) = load(&session.api, args.execution).await?;
    let versions = all_versions(&session.api)
        .await?
        .into_iter()
        .filter(|it| it.skill_key == key);
    let installed = versions
        .filter_map(|it| semver::Version::parse(it.version.as_str()).ok())
        .max();
    let file = args.out.join(format!("{key}.skill.json"));
    let previous: Option<SkillManifest> = files::read(&file, &SkillManifest::schema())?;
    if installed.is_some() && previous.is_none() {
        return Err(Failure::Usage(format!(
            "`{key}` is installed, but `{}` does not exist, so its effects and labels would be lost: pass the \
             directory of its manifest with `--out`",
            file.display()
        )));
    }
    let earlier = previous
        .as_ref()
        .map(SkillManifest::skill_metadata)
        .transpose();
    let mut metadata = earlier
        .with_context(|| format!("invalid manifest `{}`", file.display()))?
        .unwrap_or_default();
    let changes = merge(&mut metadata, proposal, &args)?;
    let version = installed.map_or_else(
        || "1.0.0".to_owned(),
        |it| format!("{}.{}.{}", it.major, it.minor, it.patch.saturating_add(1)),
    );
    let mut manifest = caller_manifest(key.as_str(), &version, &args.publisher, &metadata)?;
    if let Some(previous) =
        previous.filter(|it| it.publisher.id == args.publisher || args.publisher == DEVELOPMENT)
    {
        manifest.publisher = previous.publisher;
    }
    if let Some(error) = review::full_review(&manifest).errors.first() {
        return Err(Failure::Unsuccessful(format!(
            "the proposal is invalid: {}: {}",
            error.path, error.message
        )));
    }
    let unfinished = if args.install {
        installation::sign_and_install(global, std::slice::from_ref(&manifest)).await?
    } else {
        None
    };
    fs::create_dir_all(&args.out)
        .with_context(|| format!("cannot create `{}`", args.out.display()))?;
    files::replace(&file, &manifest)?;
    if let Some(unfinished) = unfinished {
        return Err(unfinished.report(global, &file));
    }
    let protected = [Protection::of(&manifest, &TaskSettings::default())];
    let warnings = warning_lines(&manifest);
    let report = json!({
        "skillKey": key, "version": version, "manifest": file, "changes": changes, "installed": args.install,
        "protection": protected, "warnings": warnings,
    });
    session.screen.print_result(&report, || {
        let rows: Vec<_> = metadata
            .actions
            .iter()
            .map(|(name, action)| row(name, action, &changes))
            .collect();
        let table = session
            .screen
            .table(&["ACTION", "CHANGE", "EFFECT", "RISK", "INPUTS"], &rows);
        let shown = shell_quote(&file.to_string_lossy());
        let command = &session.command_prefix;
        let next = if args.install {
            format!("{key}@{version} is installed. Keep {shown} for the next import. A project file lists it under `tools`:\n  {key}: {{ imported: {shown} }}")
        } else {
            format!(
                "Set each action's effect and risk, and review its targets, in {shown}. Then:\n  \
                 {command} skill sign {shown} --out {shown}\n  {command} skill install {shown}"
            )
        };
        let mut lines = vec![table];
        lines.extend(protection::render(session.screen, &protected));
        lines.extend(protection::render_warnings(session.screen, &warnings));
        format!("{}\n\n{next}", lines.join("\n"))
    });
    Ok(())
}

async fn load(api: &Api, execution: ExecutionId) -> Result<(SkillKey, Proposal), Failure> {
    // Masking would also change the schemas, if a secret in the inputs is a word such as `password`.
    let trace = calls::trace(api, execution, calls::TraceDetail::Secrets, None).await?;
    let intent = trace.entries.into_iter().next().and_then(|it| it.payload);
    let intent = Value::Object(intent.unwrap_or_default());
    let uses = intent
        .pointer("/draft/steps/0/uses")
        .and_then(Value::as_str);
    let key = uses.and_then(|it| it.split_once('/')?.0.parse().ok());
    let proposal = intent.get("metadata").and_then(|it| it.get(PROPOSAL_FIELD));
    let proposal = proposal.and_then(|it| serde_json::from_value(it.clone()).ok());
    key.zip(proposal).ok_or_else(|| {
        Failure::Unsuccessful(format!(
            "execution {execution} contains no proposal: use the ID from the application's error message"
        ))
    })
}

/// Applies the proposal and the options. Returns how each proposed action changed.
fn merge(
    metadata: &mut SkillMetadata,
    proposal: Proposal,
    args: &Args,
) -> Result<BTreeMap<ActionName, &'static str>, Failure> {
    let earlier = metadata.actions.clone();
    let mut changes = BTreeMap::new();
    for (name, proposed) in proposal.actions {
        let change = match metadata.actions.get(&name) {
            None => "new",
            Some(it) if it.input != proposed.input => "inputs",
            Some(_) => "none",
        };
        if change == "new" && args.install && args.effect.iter().all(|(it, _)| *it != name) {
            return Err(Failure::Usage(format!(
                "the action `{name}` has no effect yet: pass `--effect {name}=EFFECT`, or omit `--install` to review \
                 the manifest first"
            )));
        }
        let strictest = json!({
            "input": {}, "output": {}, "effect": Effect::Irreversible, "risk": DeclaredRisk::High, "timeoutMs": TIMEOUT_MS,
        });
        let strictest = serde_json::from_value(strictest).map_err(anyhow::Error::new)?;
        let action = metadata.actions.entry(name.clone()).or_insert(strictest);
        action.input = proposed.input;
        action.description = action.description.take().or(proposed.description);
        changes.insert(name, change);
    }
    let unknown =
        |name: &ActionName| Failure::Usage(format!("the proposal has no action `{name}`"));
    for (name, effect) in &args.effect {
        let action = metadata
            .actions
            .get_mut(name)
            .ok_or_else(|| unknown(name))?;
        if action.effect != *effect {
            action.risk = default_risk(*effect);
        }
        action.effect = *effect;
    }
    for (name, risk) in &args.risk {
        metadata
            .actions
            .get_mut(name)
            .ok_or_else(|| unknown(name))?
            .risk = *risk;
    }
    for (name, action) in &mut metadata.actions {
        bridge::proposal::complete_function(name.as_str(), action, earlier.get(name));
    }
    Ok(changes)
}

const fn default_risk(effect: Effect) -> DeclaredRisk {
    match effect {
        Effect::Read | Effect::Write => DeclaredRisk::Low,
        Effect::External | Effect::Money => DeclaredRisk::Medium,
        Effect::Irreversible => DeclaredRisk::High,
    }
}

fn row(
    name: &ActionName,
    action: &ActionDefinition,
    changes: &BTreeMap<ActionName, &str>,
) -> Vec<String> {
    let fields = action.input.get("properties").and_then(Value::as_object);
    let fields: Vec<&str> = fields
        .into_iter()
        .flatten()
        .map(|(name, _)| name.as_str())
        .collect();
    vec![
        name.to_string(),
        changes
            .get(name)
            .copied()
            .unwrap_or("not proposed")
            .to_owned(),
        effect_label(action.effect).to_owned(),
        json!(action.risk).as_str().unwrap_or_default().to_owned(),
        sanitize_text(&fields.join(", ")),
    ]
}
