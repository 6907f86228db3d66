//! Attaches a storage to a broker whose services this process does not control.

use client::failure::Failure;
use host::clock::{Ambient as _, System};
use journal::{
    format_error_chain,
    generation::{Binding, Generation, Location, Settings, StorageError},
    jetstream::{ConnectOptions, Consumer, SnapshotClient, SnapshotError, Stage, StorageAdmin},
};

use crate::{
    log::connection_error,
    storage::{StorageArgs, check_key, failure, remaining_copy},
};

pub struct Attachment {
    pub settings: Settings,
    pub warnings: Vec<String>,
}

/// Options that are omitted keep the value that the broker records. The streams must exist.
pub async fn attach_storage(
    installer: &ConnectOptions,
    archiver: &ConnectOptions,
    args: &StorageArgs,
) -> Result<Attachment, Failure> {
    let admin = Box::pin(StorageAdmin::connect(installer, archiver))
        .await
        .map_err(connection_error)?;
    let attached = Box::pin(attach(&admin, archiver, args)).await;
    admin.close().await;
    attached
}

async fn attach(
    admin: &StorageAdmin,
    archiver: &ConnectOptions,
    args: &StorageArgs,
) -> Result<Attachment, Failure> {
    let current = admin.binding().await.map_err(failure)?;
    let settings = match &current {
        Some(current) => args.applied_to(current.settings.clone()),
        None => args.settings().ok_or_else(|| {
            Failure::Usage("the log has no storage yet: specify `--storage`".to_owned())
        })?,
    };
    check_key(&settings)?;
    let mut warnings = Vec::new();
    match current {
        None => {
            let running = admin.running_services().await;
            if let Some((service, _)) = running.iter().find(|(_, is_outdated)| **is_outdated) {
                return Err(Failure::Unsuccessful(format!(
                    "`{service}` runs an earlier release, which cannot read a storage: upgrade all services first"
                )));
            }
            if is_in_use(archiver).await? && running.is_empty() {
                warnings.push("a service of an earlier release cannot read the storage: stop any that is running".to_owned());
            }
            admin.attach(&settings).await.map_err(failure)?;
        }
        Some(current) if current.settings == settings => {
            match Generation::open(current.clone()).await {
                Ok(_) => return Ok(Attachment { settings, warnings }),
                Err(StorageError::Missing { .. }) if !is_in_use(archiver).await? => {
                    change(admin, &current, &settings).await.map_err(failure)?;
                    warnings.push(format!(
                        "the backup was missing from `{}`, and starts again",
                        settings.location
                    ));
                }
                Err(error @ StorageError::WrongKey { .. }) => return Err(failure(error)),
                Err(error) => warnings.push(format!(
                    "the storage is unavailable: {}",
                    format_error_chain(&error)
                )),
            }
        }
        Some(current) if has_same_content(&current, &settings).await => {
            admin.attach(&settings).await.map_err(failure)?;
        }
        Some(current) => {
            if is_in_use(archiver).await? || !admin.running_services().await.is_empty() {
                return Err(Failure::Unsuccessful(format!(
                    "the log is in use: stop all services before you change its storage `{}`",
                    current.settings.location
                )));
            }
            warnings.extend(change(admin, &current, &settings).await.map_err(failure)?);
        }
    }
    warnings.extend(crate::storage::feature_warning(&settings).await);
    if let Location::Directory(path) = &settings.location {
        warnings.push(format!(
            "all hosts must share the directory `{}`, at that path",
            path.display()
        ));
    }
    Ok(Attachment { settings, warnings })
}

/// Returns whether only the key's path or the credentials differ. Running services follow such a change.
async fn has_same_content(current: &Binding, settings: &Settings) -> bool {
    let wanted = Binding {
        settings: settings.clone(),
        ..current.clone()
    };
    current.settings.location == settings.location && Generation::open(wanted).await.is_ok()
}

/// Returns a warning if a copy remains in the previous location.
async fn change(
    admin: &StorageAdmin,
    current: &Binding,
    settings: &Settings,
) -> Result<Option<String>, StorageError> {
    let generation = admin.attach(settings).await?;
    admin.ship().await?;
    generation.activate(System.now()).await?;
    Ok(remaining_copy(current, generation.binding()))
}

/// Returns whether a service is running. Also checks that the archiver has the permissions that the backup needs.
pub async fn is_in_use(archiver: &ConnectOptions) -> Result<bool, Failure> {
    let client = SnapshotClient::open(archiver)
        .await
        .map_err(connection_error)?;
    let found = has_connected_consumer(&client).await;
    client.close().await;
    found.map_err(|error| {
        Failure::Unsuccessful(format!(
            "{}\na storage requires nats-server 2.15 or newer, configured with this release's `broker-config`",
            format_error_chain(&error)
        ))
    })
}

async fn has_connected_consumer(client: &SnapshotClient) -> Result<bool, SnapshotError> {
    client.version()?;
    for stream in client.streams().await? {
        if matches!(Stage::of(&stream), Stage::Log | Stage::Catalogue)
            && client
                .service_consumers(&stream)
                .await?
                .iter()
                .any(Consumer::is_connected)
        {
            return Ok(true);
        }
    }
    Ok(false)
}
