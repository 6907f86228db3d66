//! Whether an external planner is connected. While a planner's feed is open, its projector holds a subscription that
//! receives nothing, so that every projector can learn about the planner from the broker.

use auth::principals::Principal;
use contracts::{
    canonical::Digest,
    event::{EventName, Service},
    ids::WorkspaceId,
    operations::{execution::GetOutput, explanation::Standing},
    registry::Grant,
};
use journal::{permissions::inbox_prefix, request::Requests};
use tokio::sync::Mutex;

use crate::{database::read::events::EventFilter, query_context::Api};

/// Marks a planner as connected until it is dropped.
pub struct Registration {
    /// The mutex only makes the type `Sync`.
    _subscription: Mutex<Box<dyn Requests>>,
}

/// The subject is in the projector's inbox, which every broker configuration lets it subscribe to.
fn subject(workspace: &WorkspaceId) -> String {
    let inbox = inbox_prefix(Service::Projector.as_str());
    let token = Digest::of(workspace.as_str().as_bytes());
    format!("{inbox}.planners.{token}")
}

/// Registers a feed if it belongs to an external planner.
pub async fn register(
    api: &Api,
    principal: &Principal,
    filter: &EventFilter,
) -> Option<Registration> {
    // Submitters may also send drafts, but their broad feeds, such as the console's, only display events.
    let is_dedicated =
        filter.events.len() == 1 || !Grant::IntentSubmit.is_held_by(&principal.actor);
    let receives_requests =
        filter.events.contains(&EventName::DraftRequested) && filter.aggregate.is_none();
    if !(is_dedicated && receives_requests && Grant::PlanDraft.is_held_by(&principal.actor)) {
        return None;
    }
    let subscribed = api
        .host
        .journal
        .serve(&subject(&principal.workspace), "planners")
        .await;
    let subscription = subscribed
        .inspect_err(|error| tracing::warn!(%error, "cannot register an external planner"))
        .ok()?;
    Some(Registration {
        _subscription: Mutex::new(subscription),
    })
}

pub async fn is_connected(api: &Api, workspace: &WorkspaceId) -> Option<bool> {
    api.host.journal.has_subscriber(&subject(workspace)).await
}

/// Adds to the explanation of an execution that waits for a draft whether a planner is connected.
pub async fn explain(api: &Api, workspace: &WorkspaceId, output: &mut GetOutput) {
    let Some(wait) = output
        .explanation
        .iter_mut()
        .flatten()
        .find(|it| it.kind == Standing::Draft)
    else {
        return;
    };
    let next = match is_connected(api, workspace).await {
        None => return,
        Some(true) => "Wait for the connected planner, or cancel the execution.",
        Some(false) => {
            output.lacks_planner = Some(true);
            wait.text.extend([" ", contracts::wording::NO_PLANNER]);
            "Start a drafter (`up --drafter`, or `controlplane drafter`), send a draft with `plan.compile`, or cancel the \
             execution and submit the intent again with a draft or a playbook."
        }
    };
    wait.next = Some(next.to_owned());
}
