//! Erases data in the data directory of a stopped control plane.

use client::failure::Failure;
use ops::erasure::{Authority, Erasure, outcome::Outcome, plan::Plan, selection::Selection};

use super::{
    broker,
    child::Children,
    setup::LocalSetup,
    store_copy::{self, StoreCopy},
    store_key,
};

/// Without an authority, only reports what would be erased.
pub async fn erase(
    setup: &LocalSetup<'_>,
    selection: &Selection,
    authority: Option<&Authority>,
    children: &Children,
) -> Result<Outcome, Failure> {
    let binary = broker::find(setup.args.nats_server.as_deref(), setup.screen).await?;
    let store = setup.directory.broker().join("data");
    broker::migrate_streams(&store)?;
    let key = store_key::prepare(setup, &binary, &store, children).await?;
    if !store.exists() {
        return Err(Failure::Usage(
            "the data directory has no store: specify its broker with `--nats-url`".to_owned(),
        ));
    }
    let copy = StoreCopy {
        setup,
        binary: &binary,
        store: &store,
        from: key.clone(),
        to: key,
    };
    setup.screen.note("log", "reading all events");
    let mut server = children.new_group();
    let plan = async { Plan::create(&copy.open(&mut server).await?, selection).await }.await;
    server.stop().await;
    store_copy::recover(&store)?;
    let plan = plan?;
    let outcome = plan.outcome.clone();
    if let Some(authority) = authority {
        let erasure = Erasure::sign(plan, authority)?;
        if !outcome.changes_nothing() {
            setup
                .screen
                .note("store", "copying all streams without the erased content");
            Box::pin(copy.replace(Some(&erasure), children)).await?;
        }
        // An interrupted run may have erased data without listing it.
        erasure.list.write(setup.directory.root())?;
    }
    Ok(outcome)
}
