//! Which standing approval of a task covers a call.

use std::collections::BTreeSet;

use contracts::{
    facts::facts_digest,
    ids::Fingerprint,
    task::{StandingApproval, StandingEnd, TaskFacts},
    time::Timestamp,
};

use super::{Task, call::Call, values};

/// The maximum number of standing approvals in a task. A further one replaces the oldest.
const APPROVALS_MAX: usize = 16;

impl Call {
    /// Identifies what a standing approval keeps fixed if the inputs in `vary` may differ.
    pub fn fixed_part(&self, vary: &BTreeSet<String>) -> Fingerprint {
        let fields: Vec<_> = self
            .fields
            .iter()
            .filter(|(name, _)| !vary.contains(*name))
            .collect();
        let sensitive: BTreeSet<_> = (self.sensitive.iter().flatten())
            // An unreadable value could be anything, so all inputs must then be the same.
            .map(|it| it.text.as_ref().map_or_else(|| Fingerprint::of(facts_digest(&self.fields)), |text| values::exact(&it.kind, text)))
            .collect();
        Fingerprint::of(facts_digest(&(&self.requester, fields, sensitive)))
    }

    /// Identifies what a standing approval with a scope keeps fixed.
    pub fn requester_part(&self) -> Fingerprint {
        Fingerprint::of(facts_digest(&self.requester))
    }
}

impl Task {
    fn covers(&self, approval: &StandingApproval, call: &Call) -> bool {
        let is_within_amount = match (&call.amount, &approval.amount_max) {
            (Some(own), Some(max)) => own.currency == max.currency && own.minor <= max.minor,
            (own, max) => own.is_none() && max.is_none(),
        };
        if (&call.uses, &call.action) != (&approval.uses, &approval.action) || !is_within_amount {
            return false;
        }
        match &approval.scope {
            Some(scope) => {
                call.requester_part() == approval.covers && self.is_in_scope(call, scope)
            }
            None => call.fixed_part(&approval.vary) == approval.covers,
        }
    }

    /// Returns the approval that the call has already used, or else the narrowest one that covers it.
    pub(super) fn standing_approval(
        &self,
        call: &Call,
        now: Timestamp,
    ) -> Option<&StandingApproval> {
        let used = self.earlier_record(call).and_then(|it| it.standing);
        let is_own =
            |it: &StandingApproval| used == Some(it.id) && !it.revoked && now < it.expires_at;
        let is_available =
            |it: &StandingApproval| it.is_active(now) && call.forecast.leaves_use_of(it);
        let approvals = self.summary.approvals.iter().rev();
        let covering =
            approvals.filter(|it| (is_available(it) || is_own(it)) && self.covers(it, call));
        covering.min_by_key(|it| {
            (
                !is_own(it),
                it.scope.is_some(),
                it.vary.len(),
                it.amount_max.as_ref().map(|it| it.minor),
            )
        })
    }

    pub(super) fn standing_end(&self, call: &Call, now: Timestamp) -> Option<StandingEnd> {
        let mut approvals = self.summary.approvals.iter();
        approvals.rfind(|it| self.covers(it, call))?.end(now)
    }

    pub(super) fn approvals_after(
        &self,
        facts: &TaskFacts,
        granted: Option<&StandingApproval>,
        now: Timestamp,
    ) -> Vec<StandingApproval> {
        // A revoked or used-up approval stays until it expires, so that a repeated verdict cannot grant it again.
        let mut approvals = self.summary.approvals.clone();
        approvals.extend(granted.cloned());
        approvals.retain(|it| now < it.expires_at);
        let used = facts.standing.as_ref().map(|it| it.id);
        if let Some(approval) = approvals.iter_mut().find(|it| Some(it.id) == used) {
            approval.uses_left = approval.uses_left.saturating_sub(1);
        }
        if approvals.len() > APPROVALS_MAX {
            let ended = approvals.iter().position(|it| !it.is_active(now));
            // Votes on reads create approvals for identical calls, which must not displace wider ones.
            let narrow = approvals
                .iter()
                .take(APPROVALS_MAX)
                .position(|it| facts.targets.is_some() && it.scope.is_none() && it.vary.is_empty());
            approvals.remove(ended.or(narrow).unwrap_or(0));
        }
        approvals
    }
}
