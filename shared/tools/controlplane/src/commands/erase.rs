//! `erase`: permanently removes the content of executions and tasks.

use std::path::{Path, PathBuf};

use client::{
    context::{BrokerUrl, NatsTls},
    failure::Failure,
};
use contracts::{
    erasure::Basis,
    ids::{ExecutionId, TaskId, WorkspaceId},
    subject::AggregateId,
    time::Timestamp,
};
use domain::evidence::checkpoint::CheckpointSigner;
use erasure::{
    list,
    outcome::{Outcome, totals},
    search::{Search, SearchValue},
    selection::{Attribution, Selection},
};
use host::clock::{Ambient as _, System};
use journal::layout::StreamCount;
use local::up::{
    self,
    directory::{Directory, PRINCIPALS},
    setup::LocalSetup,
};
use ops::{
    broker::BrokerSettings,
    erasure::{erase_to_backup, read_list},
    users::Passwords,
};
use serde::Serialize;
use terminal::{
    screen::{Screen, count, sanitize_text},
    session::GlobalArgs,
    stop::Stop,
};

use crate::{
    arguments::parse_timestamp,
    offline_erasure::{checkpoint_key, erase_store, load_signer},
};

const TEXT_CHARS_MAX: usize = 500;

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub struct Args {
    #[command(flatten)]
    targets: Targets,
    /// Keep this execution or task in this run; can be repeated
    #[arg(long, value_name = "ID")]
    except: Vec<ExecutionId>,
    /// Also erase matches inside a longer word, and calls that the person only could have voted on
    #[arg(long, requires = "containing")]
    include_partial: bool,
    /// Also erase executions that have an unknown outcome or an open incident
    #[arg(long)]
    include_unresolved: bool,
    /// Workspace to erase in [default: all for `--due` and `--repeat`, otherwise that of `--data`]
    #[arg(long)]
    workspace: Option<WorkspaceId>,
    /// Erase in every workspace
    #[arg(long, conflicts_with_all = ["workspace", "executions", "task"])]
    all_workspaces: bool,
    /// List what would be erased, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Your name, for the permanent record
    #[arg(long, value_name = "NAME", required_unless_present_any = ["dry_run", "due"], conflicts_with = "due", value_parser = parse_text)]
    by: Option<String>,
    /// Reason for the permanent record, such as a ticket number
    #[arg(long, value_name = "TEXT", required_unless_present_any = ["dry_run", "due"], conflicts_with = "due", value_parser = parse_text)]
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
    #[arg(long, value_name = "URL")]
    nats_url: Option<BrokerUrl>,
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
    /// Any checkpoint of this log, to confirm that the key is the right one
    #[arg(long, value_name = "FILE", requires = "checkpoint_key")]
    checkpoint: Option<PathBuf>,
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
    /// Erase what has been requested with `erasure request`, and what has expired
    #[arg(long, conflicts_with_all = ["executions", "task", "containing", "repeat", "before"])]
    due: bool,
    /// After a restore, repeat the erasures in this `erasures.jsonl`
    #[arg(long, value_name = "FILE", conflicts_with_all = ["executions", "task", "containing"])]
    repeat: Option<PathBuf>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary<'a> {
    dry_run: bool,
    /// The erased backup, if one was written.
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<&'a Path>,
    #[serde(skip_serializing_if = "Option::is_none")]
    list: Option<PathBuf>,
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
    let (mut outcome, has_backup) = match &args.nats_url {
        Some(url) => erase_on_broker(&args, url).await?,
        None => (erase_in_directory(&args, screen).await?, false),
    };
    if !args.dry_run {
        outcome.remove_content();
    }
    let backup = if has_backup {
        args.output.as_deref()
    } else {
        None
    };
    let list_directory = if args.dry_run {
        None
    } else {
        backup.or(args.data.as_deref())
    };
    let summary = Summary {
        dry_run: args.dry_run,
        backup,
        outcome,
        list: list_directory.map(|it| it.join(list::FILE)),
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
    if Directory::is_in_use(&data) {
        return Err(Failure::Unsuccessful(
            "the control plane is running: stop it, or use `erasure search` and `erasure request`"
                .to_owned(),
        ));
    }
    let directory = Directory::open(&data)?;
    let up_args = up::Args {
        data,
        nats_server: args.nats_server.clone(),
        ..up::Args::default()
    };
    let setup = LocalSetup::resolve(&directory, &up_args, screen).await?;
    let selection = args.selection(Some(&setup.settings.workspace))?;
    let signer = args.signer(&selection, &checkpoint_key(&directory)?)?;
    let erased = erase_store(&setup, &selection, signer.as_ref(), &Stop::on_signals()?).await;
    if let Err(Failure::Interrupted) = erased {
        screen.note("store", "the erasure is incomplete: repeat the command");
    }
    erased
}

async fn erase_on_broker(args: &Args, url: &BrokerUrl) -> Result<(Outcome, bool), Failure> {
    let selection = args.selection(None)?;
    let signer = match (&args.checkpoint_key, &args.checkpoint, &args.output) {
        (Some(key), Some(_), Some(_)) => args.signer(&selection, key)?,
        _ if args.dry_run => None,
        _ => {
            return Err(Failure::Usage(
                "with `--nats-url`, specify `--output`, `--checkpoint-key` and `--checkpoint`"
                    .to_owned(),
            ));
        }
    };
    let broker = BrokerSettings {
        url: url.clone(),
        tls: args.nats_tls.clone(),
        passwords: args.nats_passwords.clone().map(Passwords),
        streams: StreamCount::ONE,
    };
    Box::pin(erase_to_backup(
        broker,
        &selection,
        args.output.as_deref().zip(signer.as_ref()),
    ))
    .await
}

impl Args {
    fn selection(&self, default: Option<&WorkspaceId>) -> Result<Selection, Failure> {
        let targets = &self.targets;
        let covers_all = self.all_workspaces || targets.due || targets.repeat.is_some();
        let default = if covers_all { None } else { default };
        let workspace = self.workspace.as_ref().or(default);
        if workspace.is_none() && !covers_all {
            return Err(Failure::Usage(
                "with `--nats-url`, specify `--workspace` or `--all-workspaces`".to_owned(),
            ));
        }
        let executions = targets
            .executions
            .iter()
            .filter_map(|it| Some(AggregateId::execution(workspace?.clone(), *it)));
        let tasks = targets
            .task
            .iter()
            .filter_map(|it| Some(AggregateId::task(workspace?.clone(), *it)));
        Ok(Selection {
            workspace: workspace.cloned(),
            is_workspace_explicit: self.workspace.is_some(),
            named: executions.chain(tasks).collect(),
            repeated: targets
                .repeat
                .as_deref()
                .map(read_list)
                .transpose()?
                .unwrap_or_default(),
            search: Search {
                values: targets.containing.clone(),
                includes_partial: self.include_partial,
            },
            before: targets.before,
            is_due: targets.due,
            operator: Attribution {
                basis: Basis::Operator,
                by: self.by.clone().unwrap_or_default(),
                reason: self.reason.clone().unwrap_or_default(),
            },
            except: self.except.iter().map(ToString::to_string).collect(),
            includes_unresolved: self.include_unresolved,
        })
    }

    /// Returns `None` for a dry run.
    fn signer(
        &self,
        selection: &Selection,
        key: &Path,
    ) -> Result<Option<CheckpointSigner>, Failure> {
        if [&selection.operator.by, &selection.operator.reason]
            .iter()
            .any(|it| selection.search.in_text(it).is_some())
        {
            return Err(Failure::Usage("`--by` and `--reason` are kept permanently, so they must not contain a value that you erase".to_owned()));
        }
        let signer = load_signer(key, self.checkpoint.as_deref())?;
        Ok((!self.dry_run).then_some(signer))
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
            for it in items {
                lines.push(sanitize_text(&format!(
                    "{result:<12} {} {:<9} {}  {}",
                    it.workspace, it.kind, it.id, it.reason
                )));
                lines.extend(
                    it.found
                        .iter()
                        .map(|it| format!("{:13}{}", "", sanitize_text(it))),
                );
            }
        }
        lines.push(format!("{verb} {}", totals(&outcome.erased)));
        if outcome.hidden > 0 {
            lines.push(format!(
                "{verb} the bytes of {}",
                count(outcome.hidden, "already unreadable item")
            ));
        }
        if outcome.absent > 0 {
            lines.push(format!("warning: this log lacks {} of the listed executions and tasks, so a resubmission or a schedule's catch-up can run them again", outcome.absent));
        }
        if let Some(backup) = self.backup {
            lines.push(format!("the broker still has this data: replace its store by restoring `{}` with `--after-erase`, and delete the read models and process logs", backup.display()));
        }
        if self.dry_run || (outcome.erased.is_empty() && outcome.hidden == 0) {
            lines.push("nothing was erased".to_owned());
        }
        lines.extend(self.list.iter().map(|it| {
            format!(
                "earlier full backups still contain erased data: keep a copy of `{}` with them",
                it.display()
            )
        }));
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
