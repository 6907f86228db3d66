//! What calls have done to a session, and whether the next one can still rely on that.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use contracts::{
    canonical::Digest,
    facts::facts_digest,
    ids::Fingerprint,
    requester::Requester,
    selection::{Reliance, Selections, Stage},
    step_error::StepError,
};
use tokio::time::Instant;
use worker::{Call, Failure, Reply};

use super::selection::Loss;

/// The number of earlier selections that are kept for calls that were requested before they were replaced.
const HISTORY_MAX: usize = 64;

const REPLACED: &str = "the call was not sent, because the MCP server's session no longer has the selection, such as a database, \
                        that this work began with. Its requester must select that again before a retry, or submit the remaining \
                        work again. If the server keeps no such state, its owner can set `stateless: true`";

const LOST: &str = "the call was not sent, because the MCP server has lost its session: whatever earlier calls selected there, such \
                    as a database, is reset. Select it again, and repeat the call. If the server keeps no such state, its owner can \
                    set `stateless: true`";

const CHANGED: &str = "the call was not sent, because the MCP server has lost its session, or another call has selected something \
                       else there, while this one was waiting. Select what it needs, such as a database, and repeat the call. If \
                       the server keeps no such state, its owner can set `stateless: true`";

/// What a call does to its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Use {
    Read,
    Write,
    Select,
}

#[derive(Default)]
pub struct SessionState {
    /// Identifies the connection once it has run anything but a read, and so may differ from a new one.
    identity: Option<Fingerprint>,
    selections: Selections,
    /// The run that has made each selection.
    selected_by: BTreeMap<String, String>,
    /// Earlier selections, oldest first, each with the time at which it ended. They are absent if they are not known.
    history: VecDeque<(Option<Selections>, Instant)>,
    /// The selections of an earlier session that no call has made again. Absent until the markers have been read.
    lost: Option<BTreeSet<String>>,
    /// When a call has reported that loss. Calls that were requested earlier cannot have taken it into account.
    reported_at: Option<Instant>,
    /// The executions whose approvers were asked again because of that loss.
    warned: BTreeSet<String>,
    /// The actions whose [`Markers`](super::selection::Markers) were set for this connection.
    pub marked: BTreeSet<String>,
}

/// Stands for any session without a selection.
pub fn unselected() -> Fingerprint {
    Fingerprint::of(Digest::of(b"nothing is selected"))
}

impl SessionState {
    pub fn identity(&self) -> Option<Fingerprint> {
        self.identity.clone()
    }

    /// Identifies the connection together with its selections.
    pub fn identity_with_selections(&self) -> Option<Fingerprint> {
        let identity = self.identity.as_ref()?;
        Some(Fingerprint::of(facts_digest(&(identity, &self.selections))))
    }

    pub fn has_selection(&self) -> bool {
        !self.selections.is_empty()
    }

    pub const fn needs_markers(&self) -> bool {
        self.lost.is_none()
    }

    pub fn learn_loss(&mut self, loss: Loss) {
        if self.needs_markers() {
            let now = Instant::now();
            if !loss.actions.is_empty() {
                self.reported_at = loss
                    .reported_ago
                    .map(|it| now.checked_sub(it).unwrap_or(now));
                self.history
                    .push_back((None, self.reported_at.unwrap_or(now)));
            }
            self.lost = Some(loss.actions);
        }
    }

    /// Returns how long ago a call has reported the loss of a selection, unless another has tried to make it again.
    pub fn reported_ago(&self, action: &str) -> Option<Duration> {
        let is_lost = self.lost.as_ref()?.contains(action) && !self.marked.contains(action);
        self.reported_at
            .filter(|_at| is_lost)
            .map(|it| it.elapsed())
    }

    /// Fails if the call relies on another session or selection. Otherwise returns whether an earlier call may have changed the
    /// session.
    pub fn admit(
        &mut self,
        call: &Call,
        requester: Option<&Requester>,
        usage: Use,
        selecting: &BTreeSet<String>,
    ) -> Result<bool, Failure> {
        let had_identity = self.identity.is_some();
        let age = Duration::from_millis(requester.and_then(|it| it.age_ms).unwrap_or(0));
        let reliance = requester.and_then(|it| it.relies_on.as_ref());
        let bound = requester.and_then(|it| it.approved_session.as_ref());
        let needs_no_selection = usage == Use::Select
            || (usage == Use::Read
                && reliance.is_some_and(|it| it.stage == Stage::BeforeSelection));
        let unmet = reliance.filter(|it| {
            !needs_no_selection
                && !selecting
                    .iter()
                    .all(|action| self.meets(it, action, call, age))
        });
        let is_approved_as_is = self.warned.contains(&call.execution_id)
            && bound.is_some()
            && bound == self.identity_with_selections().as_ref();
        let checked = if let Some(reliance) = unmet {
            if matches!(reliance.stage, Stage::BeforeSelection | Stage::FirstRun) && self.has_loss()
            {
                self.reported_at.get_or_insert_with(Instant::now);
            }
            Err(permanent(REPLACED))
        } else if bound.is_some_and(|it| !self.is_identified_by(it)) {
            if self.has_loss() && self.reported_at.is_none_or(|it| it.elapsed() < age) {
                self.warned.insert(call.execution_id.clone());
            }
            Err(Failure::of(StepError::SessionLost, CHANGED))
        } else if needs_no_selection || reliance.is_some() || is_approved_as_is {
            Ok(())
        } else {
            self.report_loss(age)
        };
        // After a refusal, the next approval must cover this session, whatever runs in it until the vote.
        if usage == Use::Write || checked.is_err() {
            self.identify(call);
        }
        checked.map(|()| had_identity)
    }

    fn is_identified_by(&self, bound: &Fingerprint) -> bool {
        Some(bound) == self.identity.as_ref()
            || Some(bound) == self.identity_with_selections().as_ref()
            || (*bound == unselected() && !self.has_selection())
    }

    /// Returns whether an action's selection is the one that a call relies on.
    fn meets(&self, reliance: &Reliance, action: &str, call: &Call, age: Duration) -> bool {
        let current = self.selections.get(action);
        if reliance.stage != Stage::Compensation
            && self.selected_by.get(action) == Some(&call.run_id)
        {
            return true;
        }
        if let Some(own) = reliance.own.get(action) {
            return current == Some(own);
        }
        let is_lost = self.lost.as_ref().is_some_and(|it| it.contains(action));
        // A plan that makes its own selections is assumed to make all that it needs.
        let is_self_contained = !reliance.own.is_empty();
        if is_lost && !is_self_contained && self.reported_at.is_none_or(|it| it.elapsed() < age) {
            return false;
        }
        match self.history.iter().find(|it| it.1.elapsed() < age) {
            Some((Some(requested), _)) => current == requested.get(action),
            Some((None, _)) => is_self_contained || current.is_none(),
            None => true,
        }
    }

    fn has_loss(&self) -> bool {
        self.lost.as_ref().is_some_and(|it| !it.is_empty())
    }

    fn report_loss(&mut self, age: Duration) -> Result<(), Failure> {
        let is_informed = self.reported_at.is_some_and(|it| it.elapsed() >= age);
        if is_informed || !self.has_loss() {
            return Ok(());
        }
        self.reported_at.get_or_insert_with(Instant::now);
        Err(permanent(LOST))
    }

    /// Records the result of a selecting call. If its tool has reported an error, the earlier selection or its loss remains.
    pub fn select(&mut self, call: &Call, reply: &Reply) {
        let selected = match reply {
            Reply::Error(it)
                if !it.may_have_been_done || it.code == StepError::ToolFailed.as_str() =>
            {
                return;
            }
            Reply::Error(_) | Reply::InProgress(_) | Reply::Accepted(_) => attempt(call),
            Reply::Output(_) => {
                self.lost.get_or_insert_default().remove(&call.action);
                facts_digest(&call.inputs)
            }
        };
        self.identify(call);
        if self.selections.get(&call.action) != Some(&selected) {
            self.end_selections();
        }
        self.selections.insert(call.action.clone(), selected);
        self.selected_by
            .insert(call.action.clone(), call.run_id.clone());
    }

    /// Starts over for a new connection.
    pub fn reset(&mut self) {
        if self.has_selection() {
            self.end_selections();
            let lost = self.lost.get_or_insert_default();
            if self.reported_at.take().is_some() {
                lost.clear();
            }
            lost.extend(std::mem::take(&mut self.selections).into_keys());
        }
        self.identity = None;
        self.selected_by.clear();
        self.marked.clear();
        self.warned.clear();
    }

    fn end_selections(&mut self) {
        self.history
            .push_back((Some(self.selections.clone()), Instant::now()));
        if self.history.len() > HISTORY_MAX {
            self.history.pop_front();
            if let Some(oldest) = self.history.front_mut() {
                oldest.0 = None;
            }
        }
    }

    fn identify(&mut self, call: &Call) {
        self.identity
            .get_or_insert_with(|| Fingerprint::of(attempt(call)));
    }
}

/// Another attempt could succeed, and so hide the loss from the requester.
fn permanent(message: &str) -> Failure {
    let mut failure = Failure::of(StepError::SessionLost, message);
    failure.retryable = false;
    failure
}

fn attempt(call: &Call) -> Digest {
    facts_digest(&(&call.idempotency_key, call.attempt))
}
