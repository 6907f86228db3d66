//! The projector: it turns the log into a read model in SQL, and answers queries from both.
//!
//! Single executions are folded from the log itself. Lists come from SQL and name the position they reflect.
//! Deliberately absent: any decision, and any state that the log does not have. The database can be deleted
//! at any time and is built anew.
//!
//! * [`projection`]: reading the log into the read model, each event once
//! * [`history`], [`folds`]: checking histories, and folding them to states
//! * [`effects`]: the outcomes of steps that change something
//! * [`database`]: the read model in SQLite
//! * [`excerpt`]: short forms of inputs for lists
//! * [`reached`]: waiting for a position
//! * [`archiver`]: sealing and purging events that have left the live window of the log
//! * [`store`]: how full the broker is
//! * [`sight`]: the right to see payloads
//! * [`turns`]: the limits on work done at once
//! * [`workers`]: whether workers serve a skill now
//! * [`api`], [`query`], [`log`], [`answer`]: the queries over HTTP
//! * [`console`]: the files of the browser console
//! * [`feed`]: live feeds of executions, workspaces and approvals

use std::sync::Arc;

use anyhow::Context as _;
use contracts::{event::Service, registry::Kind};
use edge::{
    config::{Config, names},
    http::{
        door::{Door, Limits},
        seen::seen,
    },
    micro,
    principals::Principals,
    serve::Work,
    session::{self, Encryption},
};
use host::process::Host;

use crate::{
    api::Api,
    database::{Database, read::Reader},
    feed::Feeds,
    projection::Projection,
    query::policy::engines::Engines,
    reached::{Reached, Waits},
    turns::Turns,
    workers::Workers,
};

pub mod answer;
pub mod api;
pub mod archiver;
pub mod console;
pub mod database;
pub mod effects;
pub mod excerpt;
pub mod feed;
pub mod folds;
pub mod history;
pub mod log;
pub mod projection;
pub mod query;
pub mod reached;
pub mod sight;
mod store;
pub mod turns;
pub mod workers;

/// Starts the projector.
pub async fn start(host: Arc<Host>, config: Config) -> anyhow::Result<Work> {
    let api_options = config.api_options(Service::Projector);
    let archiver_options = config.archiver_options();
    let signatory = query::evidence::signatory(&config.checkpoints)?;
    let principals = Principals::configured(&config)?;
    let encryption = Encryption::of(&config);
    let url = config.database_url.with_context(|| {
        format!(
            "no database is named: set `{}` to `sqlite://<path>`",
            names::DATABASE_URL
        )
    })?;
    let Database { writer, readers } = Database::open(&url).await?;
    let feeds = Arc::new(Feeds::default());
    let waits = Arc::new(Waits::default());
    let (projection, positions) = Projection::start(
        Arc::clone(&host),
        writer,
        Arc::clone(&feeds),
        Arc::clone(&waits),
    )
    .await?;
    let archiving = archiver::run(Arc::clone(&host), archiver_options, positions.clone());
    let streams = host.journal.streams();
    let door = Door::new(principals, Limits::default(), Arc::clone(&host.ambient));
    let progress = {
        let (feeds, host) = (Arc::clone(&feeds), Arc::clone(&host));
        async move { feeds.progress.receive(&host).await }
    };
    let api = Api {
        door: Arc::clone(&door),
        host: Arc::clone(&host),
        reader: Reader::new(readers, streams.clone()),
        reached: Reached::new(positions, streams, waits),
        feeds,
        engines: Engines::default(),
        workers: Workers::default(),
        signatory,
        turns: Turns::new(api::TURNS),
    };
    let routes = api::routes(Arc::new(api));
    let for_browsers =
        console::routes::<::console::Files>().merge(session::routes(Arc::clone(&door), encryption));
    let for_browsers = seen(for_browsers, &host);
    let over_nats = micro::run(api_options, host, door, routes.clone(), Kind::Query);
    Ok(Work {
        routes: routes.merge(for_browsers),
        task: tokio::spawn(async move {
            let archiving = async {
                tokio::join!(archiving, progress);
                Ok(())
            };
            tokio::try_join!(projection.run(), over_nats, archiving)?;
            Ok(())
        }),
    })
}
