//! `controlPlane.retention.get`

use auth::principals::Principal;
use contracts::{
    operations::retention::{GetInput, RetentionOutput},
    position::{Positions, StreamId},
    problem::Problem,
    subject::AggregateId,
};
use domain::retention::Retention;
use host::aggregate::load_confirmed;

use crate::{log, query_context::Api};

pub async fn get(
    api: &Api,
    principal: &Principal,
    _: GetInput,
) -> Result<RetentionOutput, Problem> {
    let (retention, position) = load(api, principal).await?;
    Ok(retention.view(position))
}

pub(super) async fn load(
    api: &Api,
    principal: &Principal,
) -> Result<(Retention, Positions), Problem> {
    let position = log::end_positions(&api.host, [StreamId::Catalogue]).await?;
    let aggregate = AggregateId::erasures(principal.workspace.clone());
    let retention = load_confirmed(api.host.journal.as_ref(), &aggregate).await;
    Ok((retention.map_err(log::load_error)?, position))
}
