//! Erases data in the data directory of a stopped control plane.

use client::failure::Failure;
use domain::evidence::checkpoint::CheckpointSigner;
use erasure::{outcome::Outcome, selection::Selection, signed::Erasure};

use super::{
    broker,
    child::Children,
    directory::STORE,
    encryption,
    setup::LocalSetup,
    storage,
    store_copy::{self, Store, StoreCopy},
};

/// Without a signer, only reports what would be erased.
pub async fn erase(
    setup: &LocalSetup<'_>,
    selection: &Selection,
    signer: Option<&CheckpointSigner>,
    children: &Children,
) -> Result<Outcome, Failure> {
    let binary = broker::find(setup.args.nats_server.as_deref(), setup.screen).await?;
    let store = setup.directory.root().join(STORE);
    broker::migrate_streams(&store)?;
    let key = encryption::prepare(setup, &binary, &store, children).await?;
    if !store.exists() {
        return Err(Failure::Usage(
            "the data directory has no store: specify its broker with `--nats-url`".to_owned(),
        ));
    }
    let directory = setup.directory;
    let store = Store::new(setup, &binary, &store, key)?;
    let copy = StoreCopy {
        directory,
        from: &store,
        to: store.key.clone(),
    };
    let screen = children.screen();
    let mut server = children.new_group();
    let plan = Box::pin(async {
        let broker = copy.open(&mut server).await?;
        storage::erasure::prepare(directory, &broker, screen).await?;
        screen.note("log", "reading all events");
        let plan = ops::erasure::plan(&broker, selection).await?;
        // An earlier erasure may have been interrupted after its commit.
        if signer.is_some()
            && plan.changes_nothing()
            && let Some(generation) = storage::erasure::ship(&broker).await?
        {
            storage::erasure::delete_earlier(&generation, screen).await?;
        }
        Ok::<_, Failure>(plan)
    })
    .await;
    server.stop().await;
    store_copy::recover(&store.path)?;
    let plan = plan?;
    let outcome = plan.outcome.clone();
    let changes_nothing = plan.changes_nothing();
    if let Some(signer) = signer {
        let mut erasure = Erasure::sign(plan, signer)?;
        let earlier = directory.root().join(erasure::list::FILE);
        if earlier.exists() {
            erasure.list.include(&ops::erasure::read_list(&earlier)?);
        }
        if changes_nothing {
            ops::erasure::write_list(&erasure.list, directory.root())?;
        } else {
            screen.note("store", "copying all streams without the erased content");
            Box::pin(copy.replace(Some(&erasure), children)).await?;
        }
    }
    Ok(outcome)
}
