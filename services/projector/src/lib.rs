//! The projector, which builds a SQL read model from the log and serves queries from both.
//!
//! Individual executions are folded directly from the log. Lists come from SQL and report the log position they
//! reflect. The projector decides nothing, and its database has no state that is not in the log, so it can be
//! deleted and rebuilt at any time. Its process also runs the [`keeper`], and the optional PostgreSQL projection of
//! [`warehouse`].
//!
//! * [`projection`]: applying each event in the log to the read model exactly once
//! * [`history`], [`folds`]: checking histories and folding them into states
//! * [`effects`]: the effects and rejections that approvers are warned about
//! * `comparisons`: records their number for Slack messages
//! * `stranded`: reports the approval requests that nobody can approve
//! * `interruption`: whether a task's call needed a person, for the statistics
//! * [`database`]: the SQLite read model; `outdated`: replaces it after a restore or a missed erasure
//! * `search_index`: lets an erasure search skip most of the log
//! * [`excerpt`]: truncated inputs for lists
//! * [`read_position`]: waiting for a log position
//! * [`audience`], [`ownership`], [`payload_access`]: which executions and payloads a caller can see
//! * `secrets`: loads the secrets that views mask
//! * [`limiter`]: concurrency limits
//! * [`workers`]: whether a worker is connected for a skill; `check_ins`: the reports of runners and replicas
//! * `external_planners`: whether an external planner is connected
//! * [`api`], [`query`], [`log`], [`query_response`]: HTTP queries; `query_context`: their shared state
//! * [`console`]: the web console's files
//! * [`feed`]: live feeds of executions, workspaces and approvals
//! * `outcomes`, `views`: what publishers and dashboards receive over NATS

pub mod api;
pub mod audience;
mod check_ins;
mod comparisons;
pub mod console;
pub mod database;
pub mod effects;
pub mod excerpt;
mod external_planners;
pub mod feed;
pub mod folds;
pub mod history;
mod interruption;
pub mod limiter;
pub mod log;
mod measures;
mod mixed_batch;
mod outcomes;
mod outdated;
mod ownership;
pub mod payload_access;
pub mod projection;
pub mod query;
mod query_context;
pub mod query_response;
pub mod read_position;
mod search_index;
mod search_terms;
mod secrets;
mod stranded;
mod summaries;
mod views;
pub mod workers;

use std::sync::Arc;

use anyhow::Context as _;
use contracts::{event::Service, registry::Kind};
use edge::{
    config::{Config, names},
    http::{
        admission::{Authenticator, Limits},
        instrumentation::instrument_routes,
    },
    micro,
    serve::Work,
    session::{self, Encryption},
};
use futures::future::OptionFuture;
use host::process::Host;
use keeper::{Keeper, index::Index};

use crate::{
    database::{Database, read::Reader},
    feed::Feeds,
    limiter::QueryLimiter,
    projection::Projection,
    query::policy::engines::Engines,
    query_context::Api,
    read_position::{ReadPosition, Waiters},
    search_index::SearchIndex,
    workers::Workers,
};

/// Starts the projector.
pub async fn start(host: Arc<Host>, config: Config) -> anyhow::Result<Work> {
    let api_options = config.api_options(Service::Projector);
    let signer = query::evidence::load_signer(&config.checkpoints)?;
    let principals = config.principals()?.with_log(Arc::clone(&host)).await;
    let encryption = Encryption::of(&config);
    let postgres = config.postgres_url.as_ref();
    let postgres = postgres
        .map(|url| warehouse::Projection::new(Arc::clone(&host), url.reveal()))
        .transpose()
        .with_context(|| format!("cannot use the file in `{}`", names::POSTGRES_URL_FILE))?;
    let url = config.database_url.clone().with_context(|| {
        format!(
            "no database is configured: set `{}` to `sqlite://<path>`",
            names::DATABASE_URL
        )
    })?;
    let Database { writer, readers } = outdated::open_current(&host, &url).await?;
    let streams = host.journal.streams();
    let end = log::end_positions(&host, streams.clone())
        .await
        .map_err(|it| anyhow::anyhow!(it.detail))?;
    let feeds = Arc::new(Feeds::default());
    let waiters = Arc::new(Waiters::default());
    let (projection, positions) = Projection::start(
        Arc::clone(&host),
        writer,
        Arc::clone(&feeds),
        Arc::clone(&waiters),
    )
    .await?;
    let filter_sender = projection.filter_sender();
    let search_index = SearchIndex::new(signer.as_ref(), readers.clone(), filter_sender);
    let reader = Reader::new(readers, Arc::clone(&host.journal));
    let (queue, comparing) = comparisons::Queue::start(Arc::clone(&host), reader.clone());
    let stranded = Arc::new(stranded::Changes::default());
    let projection = projection.with_observers(queue, Arc::clone(&stranded));
    // It ends with the projection, which owns its queue.
    tokio::spawn(comparing);
    let index = Index {
        lookups: Arc::new(reader.clone()),
        positions: positions.clone(),
        scrubbed: projection.scrubbed(),
    };
    let tombstone_signer = query::evidence::load_signer(&config.checkpoints)?;
    let keeper = Keeper::new(Arc::clone(&host), &config, tombstone_signer, index)?;
    if let Some(postgres) = postgres {
        // Nothing waits for this task, so PostgreSQL cannot delay queries, archiving or shutdown.
        tokio::spawn(postgres.run(positions.clone()));
    }
    let check_ins = check_ins::CheckIns::new(principals.seal(), keeper.backup_report());
    let authenticator =
        Authenticator::new(principals, Limits::default(), Arc::clone(&host.ambient));
    let api = Arc::new(Api {
        authenticator: Arc::clone(&authenticator),
        host: Arc::clone(&host),
        reader,
        read_position: ReadPosition::new(positions, streams, waiters, end),
        feeds,
        search_index,
        engines: Engines::default(),
        workers: Workers::default(),
        check_ins,
        signer,
        eraser_status: keeper.erasure_status(),
        limiter: QueryLimiter::new(api::QUERY_LIMITS),
    });
    let routes = api::routes(Arc::clone(&api));
    let browser_routes = console::routes::<::console::Files>()
        .merge(session::routes(Arc::clone(&authenticator), encryption));
    let browser_routes = instrument_routes(browser_routes, &host);
    let over_nats = micro::run(
        api_options.clone(),
        host,
        authenticator,
        routes.clone(),
        Kind::Query,
    );
    let view_routes = api_options.is_some().then(|| routes.clone());
    Ok(Work {
        routes: routes.merge(browser_routes),
        task: tokio::spawn(async move {
            let background = async {
                let progress = api.feeds.progress.receive(&api.host);
                let outcomes = outcomes::run(&api, api_options);
                let views = OptionFuture::from(view_routes.map(|it| views::run(&api, it)));
                tokio::join!(
                    keeper.run(),
                    progress,
                    check_ins::serve(&api),
                    stranded::report(&api, &stranded),
                    outcomes,
                    views
                );
                Ok(())
            };
            tokio::try_join!(projection.run(), over_nats, background)?;
            Ok(())
        }),
    })
}
