//! Operators who place and lift holds.

use contracts::hold::HoldScope;
use domain::execution::{Execution, Step};
use serde_json::json;

use super::{SimulatedUsers, object};
use crate::{
    audit::Confirmation,
    script::{HoldTarget, Person},
    shop,
};

impl SimulatedUsers {
    pub async fn hold(&self, target: HoldTarget, via: u8) {
        let (scope, by) = (
            shop::scope(target),
            operator(target == HoldTarget::Everywhere),
        );
        let body = object(json!({ "scope": scope, "reason": "a bad day" }));
        let response = self.command(None, by, via, "hold.place", body).await;
        if response.is_some_and(|response| response.status.is_success()) {
            let workspace = shop::workspace_of(by);
            self.observer
                .on_confirmed(&Confirmation::Held { workspace, scope });
        }
    }

    /// Lifts a hold. Returns false if there was none.
    pub async fn lift(&self, scope: &HoldScope, everywhere: bool, via: u8) -> bool {
        let by = operator(everywhere);
        let body = object(json!({ "scope": scope }));
        let response = self.command(None, by, via, "hold.lift", body).await;
        let is_lifted = response.is_some_and(|response| response.status.is_success());
        if is_lifted {
            let (workspace, scope) = (shop::workspace_of(by), scope.clone());
            self.observer
                .on_confirmed(&Confirmation::Lifted { workspace, scope });
        }
        is_lifted
    }
}

const fn operator(everywhere: bool) -> Person {
    if everywhere {
        Person::Olga
    } else {
        Person::Root
    }
}

/// Returns the scope of the hold that a step is waiting for, and whether it covers all workspaces.
pub fn awaited_hold(state: &Execution) -> Option<(HoldScope, bool)> {
    let execution = state.valid_state()?;
    let mut runnable =
        (execution.run()?.steps.values()).filter(|step| execution.may_progress(step));
    let hold = runnable.find_map(Step::awaited_hold)?;
    Some((hold.scope.clone(), hold.everywhere))
}
