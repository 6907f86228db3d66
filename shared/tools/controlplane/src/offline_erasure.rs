//! Erases in a data directory whose control plane is stopped, for `erase` and `restore`.

use std::path::{Path, PathBuf};

use client::failure::Failure;
use domain::evidence::checkpoint::CheckpointSigner;
use edge::config::Checkpoints;
use erasure::{outcome::Outcome, selection::Selection};
use local::up::{self, child::Children, directory::Directory, setup::LocalSetup};
use terminal::{screen::Screen, stop::Stop};

/// Erases what is due in a directory that a restore has just created. Returns the number of fulfilled targets.
pub(crate) async fn erase_due(
    data: &Path,
    nats_server: Option<PathBuf>,
    screen: Screen,
    stop: &Stop,
) -> Result<u64, Failure> {
    let directory = Directory::open(data)?;
    let up_args = up::Args {
        data: data.to_owned(),
        nats_server,
        ..up::Args::default()
    };
    let setup = LocalSetup::resolve(&directory, &up_args, screen).await?;
    let signer = load_signer(&checkpoint_key(&directory)?, None)?;
    let outcome = erase_store(&setup, &Selection::due(), Some(&signer), stop).await?;
    Ok(outcome.fulfilled)
}

/// Returns the key's file. A restored directory may have none yet.
pub(crate) fn checkpoint_key(directory: &Directory) -> Result<PathBuf, Failure> {
    let file = directory.checkpoint_key();
    ops::keys::checkpoint_verifier(&file)?;
    Ok(file)
}

pub(crate) async fn erase_store(
    setup: &LocalSetup<'_>,
    selection: &Selection,
    signer: Option<&CheckpointSigner>,
    stop: &Stop,
) -> Result<Outcome, Failure> {
    let children = Children::new(setup.screen, stop.force_token());
    let erasing = up::erasure::erase(setup, selection, signer, &children);
    stop.run_until_stopped(Box::pin(erasing)).await
}

/// A tombstone is permanent, so it must not be signed with a key that auditors do not trust.
pub(crate) fn load_signer(
    key: &Path,
    checkpoint: Option<&Path>,
) -> Result<CheckpointSigner, Failure> {
    let mismatch = || {
        Failure::Usage("the file of `--checkpoint` was not signed with `--checkpoint-key`: specify the projector's key".to_owned())
    };
    let note = checkpoint.map(client::input::read_normalized).transpose()?;
    let default = Checkpoints::default().name;
    let name = note
        .as_deref()
        .and_then(|it| it.lines().next())
        .unwrap_or(&default);
    let signer = CheckpointSigner::new(
        name.parse().map_err(|_| mismatch())?,
        ops::keys::read_key(key)?,
    );
    if note.is_some_and(|it| signer.verifier().open(&it).is_err()) {
        return Err(mismatch());
    }
    Ok(signer)
}
