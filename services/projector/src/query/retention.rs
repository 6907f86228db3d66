//! `controlPlane.retention.get`

use auth::principals::Principal;
use contracts::{
    operations::retention::{GetInput, RetentionOutput},
    position::StreamId,
    problem::Problem,
    subject::AggregateId,
};
use domain::retention::Retention;
use host::aggregate::load_confirmed;

use crate::{api::Api, log};

pub async fn get(
    api: &Api,
    principal: &Principal,
    _: GetInput,
) -> Result<RetentionOutput, Problem> {
    let position = log::end_positions(&api.host, [StreamId::Catalogue]).await?;
    let aggregate = AggregateId::erasures(principal.workspace.clone());
    let retention: Retention = load_confirmed(api.host.journal.as_ref(), &aggregate)
        .await
        .map_err(log::load_error)?;
    Ok(retention.view(position))
}
