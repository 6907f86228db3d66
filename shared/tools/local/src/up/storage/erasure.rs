//! The storage's part of an erasure: a new generation without the content, and the deletion of the earlier ones.

use client::failure::Failure;
use host::clock::{Ambient as _, System};
use journal::{erased::Redaction, format_error_chain, generation::Generation};
use ops::{
    broker::BrokerSettings,
    storage::{StorageArgs, admin, failure},
};
use terminal::screen::Screen;

use super::{attachment::Attachment, record::Record};
use crate::up::directory::Directory;

/// Follows a moved data directory, and completes an interrupted change of the storage.
pub async fn prepare(
    directory: &Directory,
    broker: &BrokerSettings,
    screen: Screen,
) -> Result<(), Failure> {
    let admin = admin(broker).await?;
    if let Some(current) = admin.binding().await.map_err(failure)? {
        let attachment = Attachment {
            directory,
            args: &StorageArgs::default(),
            admin: &admin,
            screen,
            is_joined: false,
        };
        Box::pin(attachment.run(Some(current))).await?;
    }
    admin.close().await;
    if Record::load(directory, None)?.replaced.is_empty() {
        return Ok(());
    }
    Err(Failure::Unsuccessful(
        "a change of the storage is incomplete, so nothing was erased: make the storage available"
            .to_owned(),
    ))
}

/// Gives the copy of a store its own generation. The original's is unchanged.
pub async fn redact(copy: &BrokerSettings, redaction: &Redaction) -> Result<(), Failure> {
    let admin = admin(copy).await?;
    if let Some(current) = admin.binding().await.map_err(failure)? {
        Box::pin(admin.relocate(&current.settings, Some(redaction)))
            .await
            .map_err(failure)?;
    }
    admin.close().await;
    Ok(())
}

/// Completes the backup. Returns its generation, or `None` if the log has no storage.
pub async fn ship(broker: &BrokerSettings) -> Result<Option<Generation>, Failure> {
    let admin = admin(broker).await?;
    let shipped = Box::pin(async {
        let Some(current) = admin.binding().await? else {
            return Ok(None);
        };
        let generation = Generation::open(current).await?;
        admin.ship().await?;
        Ok(Some(generation))
    })
    .await;
    admin.close().await;
    shipped.map_err(failure)
}

/// The generation must be shipped, and the store that refers to it must be committed.
pub async fn delete_earlier(generation: &Generation, screen: Screen) -> Result<(), Failure> {
    let are_deleted = generation.activate(System.now()).await.map_err(|error| {
        Failure::Unsuccessful(format!(
            "the storage may still have a copy of erased data: {}\nonce it is available, a running `up` or a repeated \
             `erase` deletes that copy",
            format_error_chain(&error)
        ))
    })?;
    if !are_deleted {
        screen.note("warning", "the storage still keeps the backup from before the last restore, which was not searched");
    }
    Ok(())
}
