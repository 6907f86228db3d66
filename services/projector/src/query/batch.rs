//! `controlPlane.batch.preview`

use auth::principals::Principal;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    operations::batch::{PreviewInput, PreviewOutput},
    problem::{Code, Problem},
};
use tokio::task::spawn_blocking;

use crate::{log, query_context::Api};

/// Converts a spreadsheet to a batch. Neither the file nor its rows are stored or logged.
pub async fn preview(
    api: &Api,
    principal: &Principal,
    input: PreviewInput,
) -> Result<PreviewOutput, Problem> {
    let catalogue = log::catalogue(&api.host).await?;
    let permit = api.limiter.acquire(principal).await?;
    let workspace = principal.workspace.clone();
    let conversion = spawn_blocking(move || {
        // The conversion continues if the caller disconnects, so it must keep the permit.
        let _permit = permit;
        let file = STANDARD.decode(&input.file).map_err(|_| {
            let message = "invalid base64: encode the file with the standard alphabet and padding";
            one_finding("/file", INVALID_VALUE, message.to_owned())
        })?;
        spreadsheet::preview(&file, &input, &workspace, &*catalogue).map_err(|error| {
            let path = format!("/{}", error.input());
            one_finding(&path, INVALID_VALUE, error.to_string())
        })
    });
    match conversion
        .await
        .map_err(tokio::task::JoinError::try_into_panic)
    {
        Ok(result) => result,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        Err(Err(_cancelled)) => Err(Problem::of(Code::ServiceUnavailable)),
    }
}
