//! `evidence checkpoint|get|verify`: lets others check that the log was not changed.
//!
//! * [`verify`]: checks what `get` wrote
//! * [`shown`]: the events of the evidence, and which of them were changed

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::Context as _;
use contracts::{
    ids::ExecutionId,
    operations::evidence::{CheckpointInput, CheckpointOutput, GetInput, GetOutput},
    registry::OperationName,
};
use domain::evidence::{
    checkpoint::{Checkpoint, Signatory, Verifier},
    growth::{self, Break},
};
use edge::config::Checkpoints;

use crate::{
    context::write_private,
    failure::Failure,
    screen::{count, plain, put},
    session::Global,
    skill::signing,
};

pub mod shown;
mod verify;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Get what the log holds now, signed
    Checkpoint {
        /// Check that the log grew out of the one in this file, and put the new one in its place
        #[arg(long, value_name = "FILE")]
        keep: Option<PathBuf>,
        #[command(flatten)]
        keys: Keys,
    },
    /// Get the history of an execution and of all that it was decided on, with proofs
    Get {
        /// Its id
        execution: ExecutionId,
        /// Where it goes; standard output where it is left out
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
        /// With the proof that the log grew out of the checkpoint in this file, for who has kept it
        #[arg(long, value_name = "FILE")]
        checkpoint: Option<PathBuf>,
        #[command(flatten)]
        keys: Keys,
    },
    /// Check what `get` gave, and decide everything in it again; needs no control plane
    Verify(verify::Args),
}

/// Whose signatures are believed.
#[derive(Debug, Clone, clap::Args)]
pub struct Keys {
    /// The key of who signs for the log, as he told it: `<name>+<8 digits>+<key>`; may be repeated
    /// where it was changed [default: the context's, where `up` made it]
    #[arg(long = "key", value_name = "KEY")]
    keys: Vec<Verifier>,
}

impl Keys {
    /// The keys that were named, or else the key of one's own control plane.
    fn known(&self, global: &Global) -> Vec<Verifier> {
        if !self.keys.is_empty() {
            return self.keys.clone();
        }
        let own = || global.context().ok()?.checkpoint_key?.parse().ok();
        own().into_iter().collect()
    }

    /// Opens a checkpoint that was signed with one of the keys.
    pub fn open(&self, global: &Global, file: &Path) -> Result<Checkpoint, Failure> {
        let note = crate::ask::input::lines(file)?;
        // A file with evidence contains a checkpoint.
        let evidence = serde_json::from_str::<GetOutput>(&note);
        let note = evidence.map_or(note, |evidence| evidence.checkpoint);
        opened(&self.needed(global)?, &note, &file.display().to_string())
    }

    fn needed(&self, global: &Global) -> Result<Vec<Verifier>, Failure> {
        let known = self.known(global);
        if known.is_empty() {
            return Err(Failure::Usage(
                "name the key of who signs for the log with `--key`: who runs the control plane \
                 tells it"
                    .to_owned(),
            ));
        }
        Ok(known)
    }
}

/// The public key for checkpoints that are signed with the private key in `file`. The private key
/// is made if the file does not exist.
pub fn own_key(file: &Path) -> Result<Verifier, Failure> {
    if !file.exists() {
        signing::make_key(file)?;
    }
    let name = Checkpoints::default().name.parse();
    let name = name.map_err(anyhow::Error::new)?;
    Ok(Signatory::new(name, signing::read_key(file)?).verifier())
}

pub async fn run(command: Command, global: &Global) -> Result<ExitCode, Failure> {
    match command {
        Command::Checkpoint { keep, keys } => match keep {
            Some(file) => keep_up(global, &file, &keys).await?,
            None => show(global, &keys).await?,
        },
        Command::Get {
            execution,
            output,
            checkpoint,
            keys,
        } => {
            let kept = checkpoint
                .map(|file| keys.open(global, &file))
                .transpose()?;
            get(global, execution, output, kept).await?;
        }
        Command::Verify(args) => return verify::run(args, global).await,
    }
    Ok(ExitCode::SUCCESS)
}

async fn ask(
    global: &Global,
    keys: &Keys,
    since: Option<&Checkpoint>,
) -> Result<(Checkpoint, CheckpointOutput), Failure> {
    let session = global.session("admin")?;
    let input = CheckpointInput {
        since: since.map(Checkpoint::positions),
        at_least: None,
    };
    let operation = OperationName::EvidenceCheckpoint;
    let output: CheckpointOutput = session.api.ask(operation, &input).await?;
    let mut known = keys.known(global);
    if known.is_empty() {
        let named = plain(&output.verifier);
        let own = output.verifier.parse();
        known.push(own.map_err(|error| Failure::Unsuccessful(format!("`{named}`: {error}")))?);
        let told =
            format!("{named}: the control plane's own word; use it with `--key` from now on");
        session.screen.aside().note("key", &told);
    }
    let checkpoint = opened(&known, &output.checkpoint, "the checkpoint")?;
    Ok((checkpoint, output))
}

fn opened(known: &[Verifier], note: &str, what: &str) -> Result<Checkpoint, Failure> {
    let mut refused = None;
    for verifier in known {
        match verifier.open(note) {
            Ok(checkpoint) => return Ok(checkpoint),
            Err(error) => refused = Some(error),
        }
    }
    let why = refused.map_or_else(|| "no key is known".to_owned(), |error| error.to_string());
    Err(Failure::Unsuccessful(format!("{what}: {why}")))
}

async fn show(global: &Global, keys: &Keys) -> Result<(), Failure> {
    let (_, output) = ask(global, keys, None).await?;
    global.screen().answer(&output, || {
        let lines: Vec<_> = output.checkpoint.lines().map(plain).collect();
        lines.join("\n")
    });
    Ok(())
}

async fn keep_up(global: &Global, file: &Path, keys: &Keys) -> Result<(), Failure> {
    let before = file.exists().then(|| keys.open(global, file)).transpose()?;
    let (now, output) = ask(global, keys, before.as_ref()).await?;
    if let Some(before) = &before {
        let proofs = output.consistency.clone().unwrap_or_default();
        let breaks = growth::breaks(before, &now, &proofs);
        if !breaks.is_empty() {
            return Err(broken(file, &output, &breaks));
        }
    }
    write(file, &output.checkpoint)?;
    global.screen().answer(&output, || {
        let size = |checkpoint: &Checkpoint| checkpoint.trees.values().map(|tree| tree.size).sum();
        let (events, file) = (count(size(&now), "event"), file.display());
        match &before {
            None => format!(
                "{events} at {}, kept in {file}: what the log holds later is checked against it",
                now.at
            ),
            Some(before) => format!(
                "{events} at {}, {} more than at {}, out of which they grew; kept in {file}",
                now.at,
                size(&now).saturating_sub(size(before)),
                before.at
            ),
        }
    });
    Ok(())
}

/// Reports a checkpoint that does not follow from the kept one. The kept one stays, and the new one
/// is written beside it.
fn broken(file: &Path, output: &CheckpointOutput, breaks: &[Break]) -> Failure {
    let mut beside = file.as_os_str().to_owned();
    beside.push(".refused");
    let beside = PathBuf::from(beside);
    if let Err(failure) = write(&beside, &output.checkpoint) {
        return failure;
    }
    let (file, beside) = (file.display(), beside.display());
    let contradict = breaks.iter().any(|it| matches!(it, Break::Contradicts(_)));
    let what = if contradict {
        format!("{file} and {beside} are both signed, and contradict each other: keep them")
    } else {
        format!("{beside} need not be wrong: ask again, and whoever runs the control plane why")
    };
    let lines = breaks.iter().map(ToString::to_string);
    let lines: Vec<_> = lines.chain([what]).collect();
    Failure::Unsuccessful(lines.join("\n"))
}

/// Writes the file whole or not at all: the checkpoint in it may be the only copy.
fn write(file: &Path, text: &str) -> Result<(), Failure> {
    let written = write_private(file, text.as_bytes());
    Ok(written.with_context(|| format!("cannot write `{}`", file.display()))?)
}

async fn get(
    global: &Global,
    execution_id: ExecutionId,
    file: Option<PathBuf>,
    kept: Option<Checkpoint>,
) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let input = GetInput {
        execution_id,
        since: kept.as_ref().map(Checkpoint::positions),
        at_least: None,
    };
    let output: GetOutput = session.api.ask(OperationName::EvidenceGet, &input).await?;
    let text = serde_json::to_string(&output).map_err(anyhow::Error::new)?;
    let Some(file) = file else {
        put(&text);
        return Ok(());
    };
    write(&file, &text)?;
    session.screen.line(&format!(
        "wrote {} to {}: whoever has it checks it with `evidence verify` and the key {}",
        count(output.entries.len() as u64, "event"),
        file.display(),
        plain(&output.verifier)
    ));
    Ok(())
}
