//! The state that all queries and feeds share.

use std::sync::Arc;

use domain::evidence::checkpoint::CheckpointSigner;
use edge::http::admission::Authenticator;
use host::process::Host;
use keeper::ErasureStatus;

use crate::{
    check_ins::CheckIns, database::read::Reader, feed::Feeds, limiter::QueryLimiter,
    query::policy::engines::Engines, read_position::ReadPosition, search_index::SearchIndex,
    workers::Workers,
};

/// The state shared by all queries.
pub struct Api {
    pub host: Arc<Host>,
    pub authenticator: Arc<Authenticator>,
    pub reader: Reader,
    pub read_position: ReadPosition,
    pub search_index: SearchIndex,
    pub feeds: Arc<Feeds>,
    pub engines: Engines,
    pub workers: Workers,
    pub check_ins: CheckIns,
    /// The signer of the log's checkpoints, if one is configured.
    pub signer: Option<CheckpointSigner>,
    pub eraser_status: Arc<ErasureStatus>,
    pub limiter: QueryLimiter,
}
