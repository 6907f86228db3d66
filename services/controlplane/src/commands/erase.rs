//! `erase`: permanently removes the content of executions and tasks.

use std::path::{Path, PathBuf};

use client::{context::NatsTls, failure::Failure};
use contracts::{
    ids::{ExecutionId, TaskId, WorkspaceId},
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use domain::evidence::checkpoint::{CheckpointSigner, Name};
use edge::config::Checkpoints;
use host::clock::{Ambient as _, System};
use journal::layout::StreamCount;
use local::up::{
    self,
    child::Children,
    directory::{Directory, PRINCIPALS},
    setup::LocalSetup,
};
use ops::{
    broker::BrokerSettings,
    erasure::{
        Authority, erase_to_backup,
        plan::Outcome,
        search::{Search, SearchValue},
        selection::{Repeated, Selection},
    },
    users::Passwords,
};
use serde::Serialize;
use terminal::{
    screen::{Screen, count, sanitize_text},
    session::GlobalArgs,
    stop::Stop,
};

use crate::arguments::parse_timestamp;

const TEXT_CHARS_MAX: usize = 500;

#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    targets: Targets,
    /// Keep this execution or task, for example under a legal hold; can be repeated
    #[arg(long, value_name = "ID")]
    except: Vec<ExecutionId>,
    /// Also erase matches inside a longer word or email address
    #[arg(long, requires = "containing")]
    include_partial: bool,
    /// Also erase executions that have an unknown outcome or an open incident
    #[arg(long)]
    include_unresolved: bool,
    /// Workspace to erase in [default: the one that `up` created]
    #[arg(long)]
    workspace: Option<WorkspaceId>,
    /// List what would be erased, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Your name, for the permanent record
    #[arg(long, value_name = "NAME", required_unless_present = "dry_run", value_parser = parse_text)]
    by: Option<String>,
    /// Reason for the permanent record, such as a ticket number
    #[arg(long, value_name = "TEXT", required_unless_present = "dry_run", value_parser = parse_text)]
    reason: Option<String>,
    /// Data directory of `up`
    #[arg(
        long,
        value_name = "DIR",
        required_unless_present = "nats_url",
        conflicts_with = "nats_url"
    )]
    data: Option<PathBuf>,
    /// Path to nats-server 2.15 or newer; defaults to the one on PATH, or downloads one
    #[arg(
        long,
        value_name = "FILE",
        env = "CONTROL_PLANE_NATS_SERVER",
        hide_env_values = true
    )]
    nats_server: Option<PathBuf>,
    /// Read this broker instead of a data directory, and write an erased backup for you to restore
    #[arg(long, value_name = "URL", requires = "workspace")]
    nats_url: Option<String>,
    /// Directory with one password file per broker user, as written by `broker-config`
    #[arg(long, value_name = "DIR", requires = "nats_url")]
    nats_passwords: Option<PathBuf>,
    #[command(flatten)]
    nats_tls: NatsTls,
    /// Directory for the erased backup; must be new or empty
    #[arg(long, value_name = "DIR", requires = "nats_url")]
    output: Option<PathBuf>,
    /// Private key that signs the log's checkpoints
    #[arg(long, value_name = "FILE", requires = "nats_url")]
    checkpoint_key: Option<PathBuf>,
    /// Signer name of that key [default: control-plane]
    #[arg(long, value_name = "NAME", requires = "checkpoint_key")]
    checkpoint_name: Option<Name>,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = true)]
struct Targets {
    /// Executions to erase
    #[arg(value_name = "EXECUTION")]
    executions: Vec<ExecutionId>,
    /// Erase this task and all of its executions; can be repeated
    #[arg(long, value_name = "TASK")]
    task: Vec<TaskId>,
    /// Erase every execution and task that contains this value, such as an email address; can be repeated
    #[arg(long, value_name = "VALUE")]
    containing: Vec<SearchValue>,
    /// Erase every execution and task whose last event is older: a date, a timestamp, or an age such as 90d
    #[arg(long, value_name = "WHEN", value_parser = parse_cutoff, conflicts_with_all = ["executions", "task", "containing", "repeat"])]
    before: Option<Timestamp>,
    /// After a restore, repeat the erasures in this output of `report erasures --json`
    #[arg(long, value_name = "FILE")]
    repeat: Option<PathBuf>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary<'a> {
    dry_run: bool,
    /// The erased backup, if one was written.
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<&'a Path>,
    #[serde(flatten)]
    outcome: Outcome,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    if global.selected_workspace().is_some() {
        return Err(Failure::Usage(
            "`erase` uses no context: replace `-w` with `--workspace`".to_owned(),
        ));
    }
    let screen = global.screen().with_notes_to_stderr();
    let outcome = match args.nats_url.as_ref().zip(args.workspace.as_ref()) {
        Some((url, workspace)) => erase_on_broker(&args, url, workspace).await?,
        None => erase_in_directory(&args, screen).await?,
    };
    let backup = args
        .output
        .as_deref()
        .filter(|_| !args.dry_run && !outcome.changes_nothing());
    let summary = Summary {
        dry_run: args.dry_run,
        backup,
        outcome,
    };
    screen.print_result(&summary, || summary.render());
    match summary.outcome.kept.len() {
        0 => Ok(()),
        kept => Err(Failure::Unsuccessful(format!(
            "{} cannot be erased: see the entries marked `kept`",
            count(kept as u64, "selected item")
        ))),
    }
}

async fn erase_in_directory(args: &Args, screen: Screen) -> Result<Outcome, Failure> {
    let data = args.data.clone().unwrap_or_default();
    if !data.join(PRINCIPALS).exists() {
        return Err(Failure::Usage(format!(
            "`{}` is not a data directory: specify one with `--data`",
            data.display()
        )));
    }
    let directory = Directory::open(&data)?;
    let up_args = up::Args {
        data,
        nats_server: args.nats_server.clone(),
        ..up::Args::default()
    };
    let setup = LocalSetup::resolve(&directory, &up_args, screen).await?;
    let selection = args.selection(args.workspace.as_ref().unwrap_or(&setup.settings.workspace))?;
    // A restored directory has no key yet.
    ops::keys::checkpoint_verifier(&directory.checkpoint_key())?;
    let authority = args.authority(&selection, &directory.checkpoint_key())?;
    let stop = Stop::on_signals()?;
    let children = Children::new(screen, stop.force_token());
    stop.run_until_stopped(Box::pin(up::erasure::erase(
        &setup,
        &selection,
        authority.as_ref(),
        &children,
    )))
    .await
}

async fn erase_on_broker(
    args: &Args,
    url: &str,
    workspace: &WorkspaceId,
) -> Result<Outcome, Failure> {
    let selection = args.selection(workspace)?;
    let authority = match (&args.checkpoint_key, &args.output) {
        (Some(key), Some(_)) => args.authority(&selection, key)?,
        _ if args.dry_run => None,
        _ => {
            return Err(Failure::Usage(
                "with `--nats-url`, specify `--output` and `--checkpoint-key`".to_owned(),
            ));
        }
    };
    let broker = BrokerSettings {
        url: url.to_owned(),
        tls: args.nats_tls.clone(),
        passwords: args.nats_passwords.clone().map(Passwords),
        streams: StreamCount::ONE,
    };
    Box::pin(erase_to_backup(
        broker,
        &selection,
        args.output.as_deref().zip(authority.as_ref()),
    ))
    .await
}

impl Args {
    fn selection(&self, workspace: &WorkspaceId) -> Result<Selection, Failure> {
        let targets = &self.targets;
        let executions = targets
            .executions
            .iter()
            .map(|it| AggregateId::execution(workspace.clone(), *it));
        let tasks = targets
            .task
            .iter()
            .map(|it| AggregateId::task(workspace.clone(), *it));
        Ok(Selection {
            workspace: workspace.clone(),
            named: executions.chain(tasks).collect(),
            repeated: targets
                .repeat
                .as_deref()
                .map(|it| Repeated::read(it, workspace))
                .transpose()?
                .unwrap_or_default(),
            search: Search {
                values: targets.containing.clone(),
                includes_partial: self.include_partial,
            },
            before: targets.before,
            except: self.except.iter().map(ToString::to_string).collect(),
            includes_unresolved: self.include_unresolved,
        })
    }

    /// Returns `None` for a dry run.
    fn authority(&self, selection: &Selection, key: &Path) -> Result<Option<Authority>, Failure> {
        let Some((by, reason)) = self.by.clone().zip(self.reason.clone()) else {
            return Ok(None);
        };
        if [&by, &reason]
            .iter()
            .any(|it| selection.search.in_text(it).is_some())
        {
            return Err(Failure::Usage("`--by` and `--reason` are kept permanently, so they must not contain a value that you erase".to_owned()));
        }
        let name = self
            .checkpoint_name
            .clone()
            .map_or_else(|| Checkpoints::default().name.parse(), Ok);
        let signer =
            CheckpointSigner::new(name.map_err(anyhow::Error::new)?, ops::keys::read_key(key)?);
        Ok((!self.dry_run).then_some(Authority { by, reason, signer }))
    }
}

impl Summary<'_> {
    fn render(&self) -> String {
        let outcome = &self.outcome;
        let verb = if self.dry_run {
            "would erase"
        } else {
            "erased"
        };
        let lists = [
            (verb, &outcome.erased),
            ("skipped", &outcome.skipped),
            ("kept", &outcome.kept),
        ];
        let mut lines = Vec::new();
        for (result, items) in lists {
            lines.extend(items.iter().map(|it| {
                sanitize_text(&format!(
                    "{result:<12} {:<10} {}  {}",
                    it.kind, it.id, it.reason
                ))
            }));
        }
        let [executions, tasks] = [AggregateKind::Execution, AggregateKind::Task]
            .map(|it| count(outcome.count(it), it.as_str()));
        lines.push(format!(
            "{verb} {executions}, {tasks} and {}",
            count(outcome.rejected_messages, "rejected inbox message")
        ));
        if let Some(backup) = self.backup {
            lines.push(format!("the broker still has this data: replace its store by restoring `{}`, and delete the read models and process logs", backup.display()));
        }
        if self.dry_run || outcome.changes_nothing() {
            lines.push("nothing was changed or written".to_owned());
        } else {
            lines.push("earlier backups and exports still have this data: keep the output of `report erasures --json` with them".to_owned());
        }
        lines.join("\n")
    }
}

fn parse_cutoff(text: &str) -> Result<Timestamp, String> {
    Some(parse_timestamp(text)?)
        .filter(|it| *it <= System.now())
        .ok_or_else(|| "specify a time in the past".to_owned())
}

fn parse_text(text: &str) -> Result<String, String> {
    let is_valid = (1..=TEXT_CHARS_MAX).contains(&text.trim().chars().count());
    is_valid
        .then(|| text.trim().to_owned())
        .ok_or_else(|| format!("specify 1 to {TEXT_CHARS_MAX} characters"))
}
