//! `evidence checkpoint|get|verify`: lets third parties verify that the log has not been altered.
//!
//! * [`verify`]: verifies the output of `get`; [`receipt`]: verifies an erasure receipt

mod receipt;
mod verify;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::Context as _;
use audit::checkpoint::{Keys, verify_note};
use client::{failure::Failure, secrets::write_private};
use contracts::{
    ids::ExecutionId,
    operations::evidence::{CheckpointInput, CheckpointOutput, GetInput, GetOutput},
    registry::OperationName,
};
use domain::evidence::{
    checkpoint::Checkpoint,
    consistency::{self, Inconsistency},
};
use terminal::{
    screen::{count, print_line, sanitize_text},
    session::GlobalArgs,
};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Get a signed checkpoint of the current log
    Checkpoint {
        /// Verify that the log extends the checkpoint in this file, then replace it with the new checkpoint
        #[arg(long, value_name = "FILE")]
        keep: Option<PathBuf>,
        #[command(flatten)]
        keys: Keys,
    },
    /// Export an execution's history and everything its decisions were based on, with proofs
    Get {
        /// Execution ID
        execution: ExecutionId,
        /// File to write the evidence to; defaults to standard output
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
        /// Include a proof that the log extends the checkpoint in this file, for anyone who saved that checkpoint
        #[arg(long, value_name = "FILE")]
        checkpoint: Option<PathBuf>,
        #[command(flatten)]
        keys: Keys,
    },
    /// Verify evidence and replay its decisions, or verify an erasure receipt; works offline
    Verify(verify::Args),
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<ExitCode, Failure> {
    match command {
        Command::Checkpoint { keep, keys } => match keep {
            Some(file) => update_checkpoint(global, &file, &keys).await?,
            None => show(global, &keys).await?,
        },
        Command::Get {
            execution,
            output,
            checkpoint,
            keys,
        } => {
            crate::arguments::check_output_differs(checkpoint.as_deref(), output.as_deref())?;
            let saved = checkpoint
                .map(|file| keys.open(global, &file))
                .transpose()?;
            get(global, execution, output, saved).await?;
        }
        Command::Verify(args) => return verify::run(args, global).await,
    }
    Ok(ExitCode::SUCCESS)
}

async fn fetch_checkpoint(
    global: &GlobalArgs,
    keys: &Keys,
    since: Option<&Checkpoint>,
) -> Result<(Checkpoint, CheckpointOutput), Failure> {
    let session = global.session("admin")?;
    let input = CheckpointInput {
        since: since.map(Checkpoint::positions),
        at_least: None,
    };
    let operation = OperationName::EvidenceCheckpoint;
    let output: CheckpointOutput = session.api.call(operation, &input).await?;
    let mut trusted = keys.trusted(global);
    if trusted.is_empty() {
        let named = sanitize_text(&output.verifier);
        let own = output.verifier.parse();
        trusted.push(own.map_err(|error| Failure::Unsuccessful(format!("`{named}`: {error}")))?);
        let message = format!(
            "{named}: reported by the control plane itself and not verified; pass it with `--key` from now on"
        );
        session.screen.with_notes_to_stderr().note("key", &message);
    }
    let checkpoint = verify_note(&trusted, &output.checkpoint, "the checkpoint")?;
    Ok((checkpoint, output))
}

async fn show(global: &GlobalArgs, keys: &Keys) -> Result<(), Failure> {
    let (_, output) = fetch_checkpoint(global, keys, None).await?;
    global.screen().print_result(&output, || {
        let lines: Vec<_> = output.checkpoint.lines().map(sanitize_text).collect();
        lines.join("\n")
    });
    Ok(())
}

async fn update_checkpoint(global: &GlobalArgs, file: &Path, keys: &Keys) -> Result<(), Failure> {
    let before = file.exists().then(|| keys.open(global, file)).transpose()?;
    let (now, output) = fetch_checkpoint(global, keys, before.as_ref()).await?;
    if let Some(before) = &before {
        let proofs = output.consistency.clone().unwrap_or_default();
        let inconsistencies = consistency::find_inconsistencies(before, &now, &proofs);
        if !inconsistencies.is_empty() {
            return Err(inconsistency_error(file, before, &output, &inconsistencies));
        }
    }
    write(file, &output.checkpoint)?;
    global.screen().print_result(&output, || {
        let size = |checkpoint: &Checkpoint| checkpoint.trees.values().map(|tree| tree.size).sum();
        // The trees include padding, so their size is not a number of events.
let messages = count(size(&now), "message");
        let file = file.display();
        match &before {
            None => format!(
                "{messages} at {}, saved to {file}: later checkpoints will be verified against it",
                now.at
            ),
            Some(before) => format!(
                "{messages} at {}, {} more than at {} and consistent with that checkpoint; saved to {file}",
                now.at,
                size(&now).saturating_sub(size(before)),
                before.at
            ),
        }
    });
    Ok(())
}

/// Builds the error for a new checkpoint that does not extend the saved one. Leaves the saved file unchanged and
/// writes the new checkpoint next to it.
fn inconsistency_error(
    file: &Path,
    before: &Checkpoint,
    output: &CheckpointOutput,
    inconsistencies: &[Inconsistency],
) -> Failure {
    let rejected_path = unused_rejection_path(file);
    if let Err(failure) = write(&rejected_path, &output.checkpoint) {
        return failure;
    }
    let file = file.display();
    let rejected_path = rejected_path.display();
    let contradict = inconsistencies
        .iter()
        .any(|it| matches!(it, Inconsistency::Contradicts(_)));
    let advice = if contradict {
        format!(
            "{file} and {rejected_path} are both signed but contradict each other: keep both files"
        )
    } else {
        format!(
            "{rejected_path} is not necessarily wrong: try again, and ask the control plane's operator about the cause"
        )
    };
    let lines = inconsistencies.iter().map(ToString::to_string);
    let restores = output
        .restores
        .iter()
        .flatten()
        .filter(|it| it.restored_at > before.at)
        .map(|it| format!("the control plane reports that {}", it.describe_cut()));
    let lines: Vec<_> = lines.chain(restores).chain([advice]).collect();
    Failure::Unsuccessful(lines.join("\n"))
}

/// Returns `<file>.refused` or, if that exists, a numbered variant. An earlier file may be the only proof of a
/// contradiction.
fn unused_rejection_path(file: &Path) -> PathBuf {
    let first = file.with_added_extension("refused");
    let mut path = first.clone();
    let mut number = 1_u64;
    while path.exists() {
        number += 1;
        path = first.with_added_extension(number.to_string());
    }
    path
}

/// Writes the file atomically, because it may hold the only copy of a checkpoint.
fn write(file: &Path, text: &str) -> Result<(), Failure> {
    let written = write_private(file, text.as_bytes());
    Ok(written.with_context(|| format!("cannot write `{}`", file.display()))?)
}

async fn get(
    global: &GlobalArgs,
    execution_id: ExecutionId,
    file: Option<PathBuf>,
    saved: Option<Checkpoint>,
) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let input = GetInput {
        execution_id,
        since: saved.as_ref().map(Checkpoint::positions),
        at_least: None,
    };
    let output: GetOutput = session.api.call(OperationName::EvidenceGet, &input).await?;
    let text = serde_json::to_string(&output).map_err(anyhow::Error::new)?;
    let Some(file) = file else {
        print_line(&text);
        return Ok(());
    };
    write(&file, &text)?;
    session.screen.line(&format!(
        "wrote {} to {}: verify the file with `evidence verify` and the key {}",
        count(output.entries.len() as u64, "event"),
        file.display(),
        sanitize_text(&output.verifier)
    ));
    Ok(())
}
