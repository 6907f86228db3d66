//! The storage of a data directory, which holds the archive and the continuous backup.
//!
//! * `record`: the remembered options; `attachment`: applies them to the broker
//! * `erasure`: removes erased content

mod attachment;
pub(super) mod erasure;
mod record;

use std::time::Duration;

use client::failure::Failure;
use edge::config::archive;
use journal::{
    Connection as _,
    generation::{Binding, Location, Settings},
    jetstream::{ConnectOptions, JetStreamJournal, SnapshotClient},
    permissions::OPERATOR,
};
use ops::{
    broker::BrokerSettings,
    install::attach_storage,
    log::connection_error,
    storage::{StorageArgs, admin, describe, failure},
    users::INSTALLER,
};
use tokio::time::timeout;

pub use self::record::of_directory;
use self::{attachment::Attachment, record::Record};
use super::{
    broker::Broker, child::Children, directory::Directory, joined::restore_advice,
    saved_settings::saver::Saver, setup::LocalSetup,
};

const TOPIC: &str = "storage";

/// How long an unresponsive storage can delay the start.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// Attaches the storage, and keeps the settings saved in it. The streams must exist, and no service may be running.
pub(super) async fn start(
    setup: &LocalSetup<'_>,
    broker: &Broker,
    children: &mut Children,
) -> Result<Option<Settings>, Failure> {
    let connection = BrokerSettings {
        url: broker.url.clone(),
        tls: setup.nats_tls.clone(),
        passwords: broker.passwords.clone(),
        streams: setup.settings.stream_count()?,
    };
    // Several data directories can share a broker that they have not joined, so none has the installation's settings.
    let is_exclusive = broker.is_managed || setup.args.nats_include.is_some();
    let settings = if is_exclusive {
        Box::pin(attach_exclusive(setup, &connection)).await?
    } else {
        Box::pin(attach_external(setup, &connection)).await?
    };
    let Some(settings) = settings else {
        return Ok(None);
    };
    if settings != Location::Directory(setup.directory.storage()).into() {
        setup.screen.note(TOPIC, &describe(&settings));
    }
    if is_exclusive {
        let saver = Saver::new(setup, connection.required_options(OPERATOR)?);
        children.start_task(|stop| saver.run(stop));
    }
    Ok(Some(settings))
}

/// Records the storage of a data directory that is being restored, and returns its settings.
pub fn for_restore(directory: &Directory, args: &StorageArgs) -> Result<Settings, Failure> {
    let own = Location::Directory(directory.storage());
    let record = Record::inferred(directory, args.applied_to(own.into()))?;
    let settings = record.settings(directory)?;
    record.save(directory)?;
    Ok(settings)
}

/// Waits until a service exits because a restore has replaced this installation, or because the broker has lost events.
/// No restart can change that.
pub async fn until_unusable(
    directory: &Directory,
    reader: &ConnectOptions,
    children: &Children,
) -> Failure {
    loop {
        children.next_service_exit().await;
        let Ok(journal) = Box::pin(JetStreamJournal::connect(reader)).await else {
            continue;
        };
        let usable = require_usable(directory, &journal).await;
        journal.close().await;
        if let Err(failure) = usable {
            return failure;
        }
    }
}

async fn require_usable(directory: &Directory, journal: &JetStreamJournal) -> Result<(), Failure> {
    let Ok(Some(current)) = journal.binding().await else {
        return Ok(());
    };
    require_unfenced(&current).await?;
    match journal.require_whole_log().await {
        Err(error) if error.is_loss() => Err(lost_events(directory, &current.settings.location)),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn lost_events(directory: &Directory, location: &Location) -> Failure {
    Failure::Unsuccessful(format!(
        "the backup in `{location}` has events that the server has lost, so their calls could run again\n{}",
        restore_advice(directory)
    ))
}

/// Returns whether the services take the storage's credentials from the environment of this process.
pub(super) fn uses_environment(settings: &Settings) -> bool {
    matches!(settings.location, Location::Bucket(_)) && settings.credentials_file.is_none()
}

pub async fn binding(reader: &ConnectOptions) -> Result<Option<Binding>, Failure> {
    let journal = Box::pin(JetStreamJournal::connect(reader))
        .await
        .map_err(connection_error)?;
    let binding = journal.binding().await;
    journal.close().await;
    binding.map_err(failure)
}

async fn attach_exclusive(
    setup: &LocalSetup<'_>,
    broker: &BrokerSettings,
) -> Result<Option<Settings>, Failure> {
    let admin = admin(broker).await?;
    let current = admin.binding().await.map_err(failure)?;
    let args = &setup.args.storage;
    let settings = if current.is_none() && !args.is_specified() && is_too_old(broker).await? {
        setup.screen.note(
            TOPIC,
            "the continuous backup and erasure runs are off: they require nats-server 2.15 or newer",
        );
        None
    } else {
        let attachment = Attachment {
            directory: setup.directory,
            args,
            admin: &admin,
            screen: setup.screen,
            is_joined: setup.args.nats_include.is_some(),
        };
        Some(Box::pin(attachment.run(current)).await?)
    };
    admin.close().await;
    Ok(settings)
}

/// A broker that cannot use a storage keeps the archive itself.
async fn is_too_old(broker: &BrokerSettings) -> Result<bool, Failure> {
    let client = SnapshotClient::open(&broker.required_options(INSTALLER)?)
        .await
        .map_err(connection_error)?;
    let is_too_old = client.version().is_err();
    client.close().await;
    Ok(is_too_old)
}

/// An external broker has no default storage, and remembers its own.
async fn attach_external(
    setup: &LocalSetup<'_>,
    broker: &BrokerSettings,
) -> Result<Option<Settings>, Failure> {
    let installer = broker.required_options(INSTALLER)?;
    if setup.args.storage.is_specified() {
        if broker.passwords.is_none() {
            return Err(Failure::Usage(
                "the projector needs the archiver's password to use a storage: specify `--nats-passwords`".to_owned(),
            ));
        }
        let archiver = broker.required_options(archive::USER)?;
        for warning in attach_storage(&installer, &archiver, &setup.args.storage)
            .await?
            .warnings
        {
            setup.screen.note("warning", &warning);
        }
    }
    let Some(current) = binding(&installer).await? else {
        return Ok(None);
    };
    require_unfenced(&current).await?;
    Ok(Some(current.settings))
}

/// Succeeds if the storage is unavailable, because the services check the fence themselves.
async fn require_unfenced(binding: &Binding) -> Result<(), Failure> {
    match timeout(CHECK_TIMEOUT, Box::pin(binding.fence())).await {
        Ok(Ok(Some(fence))) => Err(Failure::Unsuccessful(fence.to_string())),
        Ok(Ok(None) | Err(_)) | Err(_) => Ok(()),
    }
}
