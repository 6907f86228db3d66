//! Raises incidents for the events that the broker has lost, before the backup forgets them too.

use contracts::{canonical::Digest, ids::WorkspaceId, wording::count};
use domain::incident::EVENTS_LOST;
use host::{
    incident::{Incident, RaiseError, raise_unless},
    process::Host,
};
use journal::generation::{Loss, LostEvents};

pub async fn report(host: &Host, loss: &Loss) -> Result<(), RaiseError> {
    let catalogue = host.catalogue.unconfirmed();
    for (workspace, events) in &loss.workspaces {
        // Nobody can list the incidents of the global scope, or of a workspace whose creation was lost.
        let is_listed = catalogue.workspaces().contains_key(workspace);
        let mut audiences: Vec<_> = catalogue.workspaces().keys().collect();
        if is_listed || audiences.is_empty() {
            audiences = vec![workspace];
        }
        for audience in audiences {
            let incident = incident(audience, events, audience == workspace);
            // Every keeper finds the same loss, which must not reopen a resolved incident.
            raise_unless(host, &incident, |it| !it.raised.is_empty()).await?;
        }
    }
    Ok(())
}

fn incident(workspace: &WorkspaceId, lost: &LostEvents, is_own: bool) -> Incident {
    let mut parts = vec![format!(
        "the broker has lost {}",
        count(lost.count, "event")
    )];
    parts.extend(
        lost.period
            .map(|(start, end)| format!("stored from {start} to {end}")),
    );
    if !is_own {
        parts.push("outside this workspace".to_owned());
    }
    if lost.has_catalogue_events {
        parts
            .push("including changes to settings, such as rules, tools, users or holds".to_owned());
    }
    if is_own && !lost.executions.is_empty() {
        let ids: Vec<_> = lost.executions.iter().map(ToString::to_string).collect();
        let more = if lost.has_more_executions {
            " and others"
        } else {
            ""
        };
        parts.push(format!("of the executions {}{more}", ids.join(", ")));
    }
    let cause = parts.join(", ");
    Incident {
        workspace: workspace.clone(),
        subject_id: Digest::of(cause.as_bytes()).to_string(),
        code: EVENTS_LOST,
        cause,
        about: "the log".to_owned(),
        event: None,
    }
}
