//! Brings the broker's store to the requested encryption before the broker starts.

use std::path::Path;

use client::{failure::Failure, secrets::read_json};

use super::{
    child::Children,
    setup::LocalSetup,
    store_copy::{self, Store, StoreCopy},
    store_key::{KeyRecord, RECORD, StoreKey, require_outside},
};

/// Converts the store to the requested key if necessary, and returns the key that opens it.
pub(super) async fn prepare(
    setup: &LocalSetup<'_>,
    binary: &Path,
    store: &Path,
    children: &Children,
) -> Result<Option<StoreKey>, Failure> {
    if store_copy::is_abandoned(store) {
        setup.screen.note(
            "store",
            "an interrupted erasure or key change was discarded; the data is unchanged",
        );
    }
    if store_copy::is_committed(store) {
        setup
            .screen
            .note("store", "completing an interrupted erasure or key change");
    }
    store_copy::recover(store)?;
    let recorded: Option<KeyRecord> = read_json(&store.join(RECORD))?;
    let current = || recorded.as_ref().map(KeyRecord::key).transpose();
    let wanted = match &setup.args.store_key {
        Some(option) => option.file()?.as_deref().map(StoreKey::read).transpose()?,
        None => current()?,
    };
    if let Some(key) = &wanted {
        require_outside(setup.directory, "store key", &key.record.file)?;
        key.share(setup.directory)?;
        setup.settings.save_format(setup.directory, true)?;
    }
    if store.exists()
        && recorded.as_ref().map(|it| it.digest) != wanted.as_ref().map(|it| it.record.digest)
    {
        let previous = current()?;
        if let Some(key) = &previous {
            key.share(setup.directory)?;
        }
        let copy = StoreCopy {
            directory: setup.directory,
            from: &Store::new(setup, binary, store, previous)?,
            to: wanted.clone(),
        };
        setup
            .screen
            .note("store", "copying all streams to change their encryption");
        Box::pin(copy.replace(None, children)).await?;
        if let Some(old) = &recorded {
            setup.screen.note(
                "store",
                &format!(
                    "keep the previous key in {} until the control plane is up",
                    old.file.display()
                ),
            );
        }
    }
    if let Some(key) = &wanted {
        key.record_in(store)?;
        let file = key.record.file.display();
        setup.screen.note(
            "store",
            &format!(
                "encrypted with the key in {file}; the read model and full backups are not encrypted"
            ),
        );
    } else if recorded.is_some() {
        setup.settings.save_format(setup.directory, false)?;
        setup.screen.note("store", "no longer encrypted");
    }
    Ok(wanted)
}
