//! Checks that the destinations of the notification rules receive their messages.

use contracts::{
    notice::{Destination, DestinationState},
    operations::notice::{ListInput, ListOutput},
    registry::OperationName,
};

use super::{finding::Finding, setup::Setup};

/// The fix for a rule that refers to an unknown destination.
pub const CONFIGURE: &str =
    "correct the name with `notice set`, or add the destination to the notifier's file";

/// Returns a finding for each destination. Returns none if there are no rules, or if they cannot be listed, because
/// the address checks report that failure.
pub async fn check(setup: &Setup) -> Vec<Finding> {
    let Some(api) = setup.api("admin") else {
        return Vec::new();
    };
    match api.call(OperationName::NoticeList, &ListInput {}).await {
        Ok(ListOutput {
            rules,
            destinations,
            ..
        }) if destinations.is_empty() && !rules.is_empty() => {
            vec![Finding::problem(
                "there are notification rules, but no notifier has reported on their destinations",
                "start a notifier, for example with `up --notices FILE`, and run `notice test`",
            )]
        }
        Ok(output) => output.destinations.iter().map(evaluate).collect(),
        Err(_) => Vec::new(),
    }
}

fn evaluate(
    Destination {
        name, state, error, ..
    }: &Destination,
) -> Finding {
    match state {
        DestinationState::Ready => {
            Finding::ok(format!("destination `{name}` has no known problems"))
        }
        DestinationState::Failing => Finding::problem(
            format!(
                "deliveries to `{name}` fail: {}",
                error.as_deref().unwrap_or_default()
            ),
            format!("remove the cause, and run `notice test {name}`"),
        ),
        DestinationState::Unknown => Finding::problem(
            format!("a rule sends to `{name}`, which is not configured"),
            CONFIGURE,
        ),
    }
}
