//! What calls have done to a session, and whether the next one can still rely on that.

use std::{collections::BTreeMap, time::Duration};

use contracts::{
    canonical::Digest, facts::facts_digest, ids::Fingerprint, requester::Requester,
    step_error::StepError,
};
use tokio::time::Instant;
use worker::{Call, Failure, Reply};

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
    /// The latest inputs of each selecting action.
    selections: BTreeMap<String, Digest>,
    loss: Loss,
    /// Whether this process has set the session's [`Marker`](super::selection::Marker).
    pub is_marked: bool,
}

/// Whether an earlier session had a selection that no call has made again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Loss {
    /// The marker has not been read yet.
    #[default]
    Unknown,
    Absent,
    Unreported,
    /// Calls that were requested before this time cannot have taken the loss into account.
    Reported(Instant),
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

    pub fn needs_marker(&self) -> bool {
        self.loss == Loss::Unknown
    }

    pub fn learn_loss(&mut self, is_lost: bool) {
        if self.needs_marker() {
            self.loss = if is_lost {
                Loss::Unreported
            } else {
                Loss::Absent
            };
        }
    }

    pub const fn has_reported_loss(&self) -> bool {
        matches!(self.loss, Loss::Reported(_))
    }

    /// Fails if the call relies on another session or selection. Otherwise returns whether an earlier call may have changed the
    /// session.
    pub fn admit(
        &mut self,
        call: &Call,
        requester: Option<&Requester>,
        usage: Use,
    ) -> Result<bool, Failure> {
        let had_identity = self.identity.is_some();
        let checked = self.check(requester, usage);
        // After a refusal, the next approval must cover this session, whatever runs in it until the vote.
        if usage == Use::Write || checked.is_err() {
            self.identify(call);
        }
        checked.map(|()| had_identity)
    }

    fn check(&mut self, requester: Option<&Requester>, usage: Use) -> Result<(), Failure> {
        if let Some(bound) = requester.and_then(|it| it.approved_session.as_ref()) {
            if Some(bound) == self.identity_with_selections().as_ref() {
                return Ok(());
            }
            let is_current = Some(bound) == self.identity.as_ref()
                || (*bound == unselected() && !self.has_selection());
            if !is_current {
                return Err(Failure::of(StepError::SessionLost, CHANGED));
            }
        }
        let age = Duration::from_millis(requester.and_then(|it| it.age_ms).unwrap_or(0));
        match self.loss {
            _ if usage == Use::Select => return Ok(()),
            Loss::Unreported => self.loss = Loss::Reported(Instant::now()),
            Loss::Reported(at) if at.elapsed() < age => {}
            Loss::Reported(_) | Loss::Unknown | Loss::Absent => return Ok(()),
        }
        // Another attempt would succeed, and so hide the loss from the requester.
        let mut failure = Failure::of(StepError::SessionLost, LOST);
        failure.retryable = false;
        Err(failure)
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
                self.loss = Loss::Absent;
                facts_digest(&call.inputs)
            }
        };
        self.identify(call);
        self.selections.insert(call.action.clone(), selected);
    }

    /// Starts over for a new connection.
    pub fn reset(&mut self) {
        if self.has_selection() {
            self.loss = Loss::Unreported;
        }
        self.identity = None;
        self.selections.clear();
    }

    fn identify(&mut self, call: &Call) {
        self.identity
            .get_or_insert_with(|| Fingerprint::of(attempt(call)));
    }
}

fn attempt(call: &Call) -> Digest {
    facts_digest(&(&call.idempotency_key, call.attempt))
}
